/** A point-in-time view of the data, which a connection reads after CLIENT SNAPSHOT (src/engine/dispatch/modes). */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { TableWalk } from '../../../../native-free-shm/tables/table-walk.ts';
import type { ViewedEntry } from '../../../storage/keyspace/viewed-entry.ts';
import type { Operation } from '../records/operation.ts';
import type { Session } from './session.ts';

/** Thrown when the view cannot be read. The message is the error reply. */
export class ReadViewError extends Error {}

/**
 * The key table of one database in one shard, as of the view's time. `keys.entry` opens the entries that `walk`
 * returns.
 */
export interface ReadViewTable {
  readonly walk: TableWalk;
  readonly keys: ViewedEntry;
  /** The number of internal keys among `walk.count` (own-keys.ts). */
  readonly internalKeys: number;
}

/** A read-only view of the data at time `atMs`. Its methods require the shard's latch and may throw ReadViewError. */
export interface ReadView {
  /** The point in time that the view shows, in Unix ms. */
  readonly atMs: number;
  /**
   * Returns the key's entry as of the view's time, or 0 if the key did not exist. Sets `ctx.ks` to the keyspace that
   * contains the entry: either the shard's keyspace or a private keyspace that holds a copy.
   */
  find(ctx: Operation, shard: number, db: number, hash: number, key: Buffer): Handle;
  table(shard: number, db: number): ReadViewTable;
  /** Returns true if the key's current value may differ from the value that `find` returns. */
  hasChanged(ctx: Operation, shard: number, db: number, hash: number, key: Buffer): boolean;
  /** Closes the view. It needs no latch. */
  close(): void;
}

/** Opens read views for the clients of one thread. Opening a view requires all latches. */
export interface ReadViewOpener {
  /**
   * True until `sweep` has returned the pages of all private copies to the page pool. The thread must not exit before
   * then.
   */
  readonly holdsPages: boolean;
  /** The number of open snapshots in all threads, and the size in bytes of the old versions that they retain. */
  readonly count: number;
  readonly keptBytes: number;
  sweep(): void;
  /** Opens a snapshot of the current data. Returns null if there is not enough memory. */
  snapshot(ctx: Operation, session: Session): ReadView | null;
  history(ctx: Operation, session: Session, atMs: number): ReadView;
}
