/**
 * The keys and other items that cannot move, or not completely. The operator must allow each kind, and gets their list.
 */
import { quoteWord } from '../../config/settings-words.ts';
import { countedItems, type StateKind } from '../check/other-state.ts';
import { showLines } from '../tune/tune-screen.ts';
import type { MigrateOptions } from './migrate-options.ts';
import { counted } from './migrate-screen.ts';

const EXAMPLES = 5;

type Allowances = Pick<MigrateOptions, 'skipsUnknownTypes' | 'acceptsLosses' | 'acceptedMissing'>;

/** Returns how reports name a key: quoted, and with its database. */
export function keyName(db: number, key: string): string {
  return `${quoteWord(key)} in database ${db}`;
}

/** Returns the first names as a part of a sentence. */
export function examples(names: Iterable<string>): string {
  const first = [...names].slice(0, EXAMPLES + 1);
  return first.length > EXAMPLES ? `${first.slice(0, EXAMPLES).join(', ')}, ...` : first.join(', ');
}

/** Collects them during a run, each key once. It only reports: the caller must ask for `obstacles`. */
export class Omissions {
  /** Keys of types that Skein does not have: the line of the report for each name. */
  private readonly unknown = new Map<string, string>();
  /** Keys with field or member expiry times, idempotent producers or nacked entries that the target cannot hold. */
  private readonly lossy = new Set<string>();
  /** How many of each kind have been listed. */
  private listed = { unknown: 0, lossy: 0 };
  /** The functions, indexes and users that the target lacked in the latest comparison, by kind. */
  private readonly missing = new Map<StateKind, { sentence: string; names: readonly string[] }>();
  private readonly listedItems = new Set<string>();
  private readonly options: Allowances;

  constructor(options: Allowances) {
    this.options = options;
  }

  recordUnknown(db: number, key: string, type: string): void {
    const name = keyName(db, key);
    if (!this.unknown.has(name)) this.unknown.set(name, `${name} (${type})`);
  }

  recordLossy(db: number, key: string): void {
    this.lossy.add(keyName(db, key));
  }

  /** Notes all items of a kind that the target lacks, or has in another form. */
  recordMissing(kind: StateKind, names: readonly string[]): void {
    const quoted = names.map(quoteWord);
    const sentence = `The target would lack, or differ in, ${countedItems(kind, names.length)} of the source: ${examples(quoted)}.`;
    if (names.length === 0) this.missing.delete(kind);
    else this.missing.set(kind, { sentence, names: quoted.map((name) => `${kind.title[0]} ${name}`) });
  }

  /** Notes what cannot move of a kind, as texts that name the items and say why. */
  recordProblems(kind: StateKind, problems: readonly string[]): void {
    const sentence = `Of the ${kind.title[1]} of the source, the target would lack: ${examples(problems)}.`;
    if (problems.length === 0) this.missing.delete(kind);
    else this.missing.set(kind, { sentence, names: problems });
  }

  /** Notes that a server does not show the items of a kind, so that any of them may be missing. */
  recordHidden(kind: StateKind, role: 'source' | 'target'): void {
    const names = [`any ${kind.title[1]}: the ${role} does not show them`];
    this.missing.set(kind, { sentence: `The ${role} does not show its ${kind.title[1]}.`, names });
  }

  /** Prints what was found since the last call. */
  list(): void {
    const { unknown, lossy, listed } = this;
    showLines('Left out, because Skein does not have their type', [...unknown.values()].slice(listed.unknown));
    showLines(
      'Without their field or member expiry times, idempotent producers or nacked entries',
      [...lossy].slice(listed.lossy),
    );
    this.listed = { unknown: unknown.size, lossy: lossy.size };
    const items = [...this.missing.values()].flatMap(({ names }) => names);
    showLines(
      'Not moved',
      items.filter((item) => !this.listedItems.has(item)),
    );
    for (const item of items) this.listedItems.add(item);
  }

  /** Returns a sentence for each kind that the operator has not allowed. */
  obstacles(): string[] {
    const { unknown, lossy, options } = this;
    const obstacles: string[] = [];
    if (unknown.size > 0 && !options.skipsUnknownTypes)
      obstacles.push(
        `Skein does not have the type of ${counted(unknown.size, 'keys')}: ${examples(unknown.values())}. --skip-unknown-types leaves them out.`,
      );
    if (lossy.size > 0 && !options.acceptsLosses)
      obstacles.push(
        `The target cannot hold the field or member expiry times, idempotent producers or nacked entries of ${counted(lossy.size, 'keys')}: ` +
          `${examples(lossy)}. --accept-losses moves them without these.`,
      );
    for (const [{ name, advice }, { sentence }] of this.missing)
      if (!options.acceptedMissing.includes(name))
        obstacles.push(`${sentence} ${advice} --accept-missing ${name} goes on without them.`);
    return obstacles;
  }
}
