/** Copies and compares what is not a key, by the list in ../check/other-state.ts. */
import { isDeepStrictEqual } from 'node:util';
import { quoteWord } from '../../config/settings-words.ts';
import { countedItems, type Items, OTHER_STATE, type StateKind } from '../check/other-state.ts';
import { say } from './migrate-screen.ts';
import { examples, type Omissions } from './omissions.ts';
import { MigrateError, type Peer } from './peer.ts';

export interface Ends {
  readonly source: Peer;
  readonly target: Peer;
  readonly omissions: Omissions;
  /** The aliases of indexes that the operator has named, or null. */
  readonly aliases: readonly string[] | null;
}

/** A kind that both servers show exactly, and that can be copied. */
interface MovingKind {
  readonly kind: StateKind;
  readonly wanted: Items['commands'];
  readonly present: Items['commands'];
  /** True if `wanted` was made from what another server says of its items. Its snapshots do not bring them. */
  readonly isDescribed: boolean;
  removal(name: string): readonly string[];
}

/** Returns the names of the items that `other` lacks, or has in another form. */
function unmatched(items: Items['commands'], other: Items['commands'] | undefined): string[] {
  return [...items.keys()].filter((name) => !isDeepStrictEqual(items.get(name), other?.get(name)));
}

/**
 * Reads all kinds at both servers. Returns those that move, and notes as omissions what the target lacks of the others.
 */
export async function surveyState({ source, target, omissions, aliases }: Ends): Promise<MovingKind[]> {
  const moving: MovingKind[] = [];
  await Promise.all([source.select(0), target.select(0)]);
  for (const kind of OTHER_STATE) {
    const [from, to] = await Promise.all([kind.read(source), kind.read(target)]);
    const { removal } = kind;
    if (from === null) omissions.recordHidden(kind, 'source');
    else if (removal && from.isExact && to?.isExact) {
      omissions.recordProblems(kind, from.problems ?? []);
      moving.push({ kind, removal, wanted: from.commands, present: to.commands, isDescribed: false });
    } else if (removal && kind.describe && !source.isSkein && to?.isExact) {
      const { commands, problems } = await kind.describe(source, [...from.commands.keys()], to.commands, aliases);
      omissions.recordProblems(kind, problems);
      // The operator may have given the target a substitute for an item that cannot move.
      const present = new Map([...to.commands].filter(([name]) => commands.has(name) || !from.commands.has(name)));
      moving.push({ kind, removal, wanted: commands, present, isDescribed: true });
    } else if (to === null && from.commands.size > 0) omissions.recordHidden(kind, 'target');
    // A name alone does not prove that the target has the same item.
    else omissions.recordMissing(kind, unmatched(from.commands, from.isExact ? to?.commands : undefined));
  }
  return moving;
}

/** Returns a text such as `2 search indexes` for each kind of data that the server has. */
export async function heldState(peer: Peer): Promise<string[]> {
  const held: string[] = [];
  for (const kind of OTHER_STATE) {
    if (kind.removal === undefined) continue;
    const items = await kind.read(peer);
    if (items === null) held.push(`perhaps ${kind.title[1]}, which it does not show`);
    else if (items.commands.size > 0) held.push(countedItems(kind, items.commands.size));
  }
  return held;
}

/**
 * Gives the target the items of the source. Equal ones stay, so their indexes are not built again. A target that
 * `isReplica` gets only those that replication does not bring.
 */
export async function copyState(ends: Ends, isReplica = false): Promise<void> {
  for (const { wanted, present, removal, isDescribed } of await surveyState(ends)) {
    if (isReplica && !isDescribed) continue;
    // The removals come first, because an alias or a function may have passed from one item to another.
    await ends.target.writeAll(unmatched(present, wanted).map(removal));
    for (const name of unmatched(wanted, present)) await ends.target.writeAll(wanted.get(name)!);
  }
}

/** Throws if an item that moves differs. The source must take no writes. */
export async function compareState(ends: Ends): Promise<void> {
  for (const { kind, wanted, present } of await surveyState(ends)) {
    const names = new Set([...unmatched(wanted, present), ...unmatched(present, wanted)]);
    if (names.size > 0)
      throw new MigrateError(
        `The target differs from the source in ${countedItems(kind, names.size)} (${examples([...names].map(quoteWord))}).`,
      );
    if (wanted.size > 0) say(`Compared ${countedItems(kind, wanted.size)}.`);
  }
}
