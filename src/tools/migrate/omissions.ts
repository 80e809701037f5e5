/**
 * Tracks the keys and other items that cannot be migrated, or only partially. The operator must allow each kind of
 * omission with an option, and gets a list of the affected items.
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

/** Joins the first EXAMPLES names with commas, followed by `...` if there are more. */
export function examples(names: Iterable<string>): string {
  const first = [...names].slice(0, EXAMPLES + 1);
  return first.length > EXAMPLES ? `${first.slice(0, EXAMPLES).join(', ')}, ...` : first.join(', ');
}

/** Collects the omissions of a run, each key once. It never aborts the run: the caller must check `obstacles`. */
export class Omissions {
  /** Keys of types that Skein does not support. Maps each key's display name to its line in the report. */
  private readonly unknown = new Map<string, string>();
  /** Keys with field or member expiry times, idempotent producers or nacked entries that the target cannot hold. */
  private readonly lossy = new Set<string>();
  /** The destinations of compaction rules whose open bucket has another result at the target. */
  private readonly buckets = new Set<string>();
  /** The number of entries of `unknown`, `lossy` and `buckets` that `list` has already printed. */
  private listed = { unknown: 0, lossy: 0, buckets: 0 };
  /** The functions, indexes and users that were missing or different at the target when last compared, by kind. */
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

  recordOpenBucket(db: number, destination: string): void {
    this.buckets.add(keyName(db, destination));
  }

  /**
   * Records the items of a kind that are missing or different at the target. Replaces the previous record for that
   * kind.
   */
  recordMissing(kind: StateKind, names: readonly string[]): void {
    const quoted = names.map(quoteWord);
    const sentence = `The target is missing, or has a different version of, ${countedItems(kind, names.length)} of the source: ${examples(quoted)}.`;
    if (names.length === 0) this.missing.delete(kind);
    else this.missing.set(kind, { sentence, names: quoted.map((name) => `${kind.title[0]} ${name}`) });
  }

  /** Records the items of a kind that cannot be migrated. Each of `problems` names an item and gives the reason. */
  recordProblems(kind: StateKind, problems: readonly string[]): void {
    const sentence = `Some ${kind.title[1]} cannot be migrated, so the target would lack: ${examples(problems)}.`;
    if (problems.length === 0) this.missing.delete(kind);
    else this.missing.set(kind, { sentence, names: problems });
  }

  /** Records that a server does not allow listing the items of a kind, so any of them may be missing. */
  recordHidden(kind: StateKind, role: 'source' | 'target'): void {
    const names = [`any ${kind.title[1]}: the ${role} does not show them`];
    this.missing.set(kind, { sentence: `The ${role} does not show its ${kind.title[1]}.`, names });
  }

  /** Prints what was found since the last call. */
  list(): void {
    const { unknown, lossy, buckets, listed } = this;
    showLines('Left out, because Skein does not support their type', [...unknown.values()].slice(listed.unknown));
    showLines(
      'Without their field or member expiry times, idempotent producers or nacked entries',
      [...lossy].slice(listed.lossy),
    );
    showLines('With another result for the open bucket of their compaction rule', [...buckets].slice(listed.buckets));
    this.listed = { unknown: unknown.size, lossy: lossy.size, buckets: buckets.size };
    const items = [...this.missing.values()].flatMap(({ names }) => names);
    showLines(
      'Not moved',
      items.filter((item) => !this.listedItems.has(item)),
    );
    for (const item of items) this.listedItems.add(item);
  }

  /** Returns a message for each kind of omission that has occurred and that the operator has not allowed. */
  obstacles(): string[] {
    const { unknown, lossy, buckets, options } = this;
    const obstacles: string[] = [];
    if (unknown.size > 0 && !options.skipsUnknownTypes)
      obstacles.push(
        `Skein does not support the type of ${counted(unknown.size, 'keys')}: ${examples(unknown.values())}. --skip-unknown-types leaves them out.`,
      );
    if (lossy.size > 0 && !options.acceptsLosses)
      obstacles.push(
        `The target cannot hold the field or member expiry times, idempotent producers or nacked entries of ${counted(lossy.size, 'keys')}: ` +
          `${examples(lossy)}. --accept-losses moves them without these.`,
      );
    if (buckets.size > 0 && !options.acceptsLosses)
      obstacles.push(
        `The open bucket of a compaction rule cannot be rebuilt at the target for ${counted(buckets.size, 'keys')}: ` +
          `${examples(buckets)}. --method replica keeps it, and --accept-losses moves the rules without it.`,
      );
    for (const [{ name, advice }, { sentence }] of this.missing)
      if (!options.acceptedMissing.includes(name))
        obstacles.push(`${sentence} ${advice} --accept-missing ${name} continues without them.`);
    return obstacles;
  }
}
