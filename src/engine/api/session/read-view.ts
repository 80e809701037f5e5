/** The data of an earlier moment, which a connection reads after CLIENT SNAPSHOT (src/engine/dispatch/modes). */
import type { TableWalk } from '../../../../native-free-shm/tables/table-walk.ts';
import type { ViewedEntry } from '../../../storage/keyspace/viewed-entry.ts';
import type { Operation } from '../records/operation.ts';
import type { Session } from './session.ts';

/** The view cannot be read. The message is the error reply. */
export class ReadViewError extends Error {}

/** The table of a database in a shard, as it was. `keys.entry` opens the entries that `walk` returns. */
export interface ReadViewTable {
  readonly walk: TableWalk;
  readonly keys: ViewedEntry;
  /** The number of internal keys among `walk.count` (own-keys.ts). */
  readonly internalKeys: number;
}

/** The methods need the latch of the shard, and may throw ReadViewError. */
export interface ReadView {
  /** The moment that it shows, in unix ms. */
  readonly atMs: number;
  /**
   * Returns the entry that a key had, or 0. Sets `ctx.ks` to the keyspace of the entry: the shard's, or a private one
   * with a copy.
   */
  find(ctx: Operation, shard: number, db: number, hash: number, key: Buffer): number;
  table(shard: number, db: number): ReadViewTable;
  /** Returns true if the key may differ now from what `find` returns. */
  hasChanged(ctx: Operation, shard: number, db: number, hash: number, key: Buffer): boolean;
  /** Closes the view. It needs no latch. */
  close(): void;
}

/** The views of one thread's clients. They are opened under all latches. */
export interface ReadViewOpener {
  /** True until `sweep` has given the pages of all copies back to the pool. The thread must not end before that. */
  readonly holdsPages: boolean;
  /** The number of open snapshots of all threads, and the old bytes that they keep. */
  readonly count: number;
  readonly keptBytes: number;
  sweep(): void;
  /** Opens a snapshot of the present. Returns null if there is no memory. */
  snapshot(ctx: Operation, session: Session): ReadView | null;
  history(ctx: Operation, session: Session, atMs: number): ReadView;
}
