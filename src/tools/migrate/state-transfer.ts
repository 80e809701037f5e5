/** Copies and compares the state other than keys (functions, indexes, users), as listed in ../check/other-state.ts. */
import { isDeepStrictEqual } from 'node:util';
import { quoteWord } from '../../config/settings-words.ts';
import { countedItems, type Items, OTHER_STATE, type StateKind } from '../check/other-state.ts';
import { say } from './migrate-screen.ts';
import { examples, type Omissions } from './omissions.ts';
import { MigrateError, type Peer } from './peer.ts';

export interface MigrationPeers {
  readonly source: Peer;
  readonly target: Peer;
  readonly omissions: Omissions;
  /** The aliases of indexes that the operator has named, or null. */
  readonly aliases: readonly string[] | null;
}

/** A kind of state that can be copied, with its items at the source (`wanted`) and at the target (`present`). */
interface MovingKind {
  readonly kind: StateKind;
  readonly wanted: Items['commands'];
  readonly present: Items['commands'];
  /**
   * True if `wanted` was reconstructed from a Redis or Valkey server's descriptions. That server's snapshots do not
   * transfer these items.
   */
  readonly isDescribed: boolean;
  readonly removal: NonNullable<StateKind['removal']>;
}

/** Returns the names of the items that `other` lacks, or has in another form. */
function unmatched(items: Items['commands'], other: Items['commands'] | undefined): string[] {
  return [...items.keys()].filter((name) => !isDeepStrictEqual(items.get(name), other?.get(name)));
}

/**
 * Reads every kind of state from both servers, and returns the kinds that can be copied. For the other kinds, records
 * the items that the target lacks as omissions.
 */
export async function surveyState({ source, target, omissions, aliases }: MigrationPeers): Promise<MovingKind[]> {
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
      // Leave a target item alone if its source item cannot be migrated, because the operator may have created it as a
      // substitute.
      const present = new Map([...to.commands].filter(([name]) => commands.has(name) || !from.commands.has(name)));
      moving.push({ kind, removal, wanted: commands, present, isDescribed: true });
    } else if (to === null && from.commands.size > 0) omissions.recordHidden(kind, 'target');
    // If the source reports only names, treat every item as missing, because an equal name does not prove an equal
    // definition.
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
 * Makes the target's items match the source's. Equal items are kept, so their indexes are not rebuilt. With
 * `isReplica`, copies only the items that replication does not transfer.
 */
export async function copyState(ends: MigrationPeers, isReplica = false): Promise<void> {
  for (const { wanted, present, removal, isDescribed } of await surveyState(ends)) {
    if (isReplica && !isDescribed) continue;
    // Delete first, because an alias or a function name may have moved from one item to another.
    await ends.target.writeAll(unmatched(present, wanted).map((name) => removal(name, present.get(name)!)));
    for (const name of unmatched(wanted, present)) await ends.target.writeAll(wanted.get(name)!);
  }
}

/** Throws if any copied item differs between the servers. Writes at the source must be paused. */
export async function compareState(ends: MigrationPeers): Promise<void> {
  for (const { kind, wanted, present } of await surveyState(ends)) {
    const names = new Set([...unmatched(wanted, present), ...unmatched(present, wanted)]);
    if (names.size > 0)
      throw new MigrateError(
        `The target differs from the source in ${countedItems(kind, names.size)} (${examples([...names].map(quoteWord))}).`,
      );
    if (wanted.size > 0) say(`Compared ${countedItems(kind, wanted.size)}.`);
  }
}
