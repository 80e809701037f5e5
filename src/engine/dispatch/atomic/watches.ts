/**
 * The keys that the clients of one thread WATCH. A watch stops having any effect as soon as it ends, but may be removed
 * from the interest table later.
 */

import {
  type CleanupSteps,
  type DeferredCleanup,
  latchFor,
} from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import type { Latch } from '../../../../native-free-shm/sync/latch.ts';
import type { InterestTable } from '../../../storage/shard/interest-table.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { Operation } from '../../api/records/operation.ts';
import type { Session } from '../../api/session/session.ts';
import type { WatchedKey, WatchedKeys } from '../../api/session/waiting.ts';
import type { ClientRecords } from '../../stats/client-records.ts';

/**
 * The bytes charged to the session per watch, in addition to its key. Most of this memory is in the interest table, but
 * it is charged anyway so that one client cannot fill that table.
 */
const WATCH_BYTES = 192;

/** Registers the watches of sessions in the shards' interest tables, and charges them to each session's heap budget. */
export class Watches implements WatchedKeys {
  readonly tables: readonly InterestTable[];
  private readonly latches: readonly Latch[];
  private readonly clients: ClientRecords;
  private readonly cleanup: DeferredCleanup;

  constructor(
    tables: readonly InterestTable[],
    latches: readonly Latch[],
    clients: ClientRecords,
    cleanup: DeferredCleanup,
  ) {
    this.cleanup = cleanup;
    this.tables = tables;
    this.latches = latches;
    this.clients = clients;
  }

  /** Watches key argument `arg` for a session. Needs the latch of its shard. Returns false if there is no memory. */
  add(ctx: Operation, session: Session, arg: number): boolean {
    const { clients } = this;
    const { args, db } = ctx;
    const bytes = WATCH_BYTES + args.length(arg);
    if (!session.heap.reserve(bytes)) return false;
    if (session.watched.length === 0) session.watchTicket = clients.newWatchTicket(session.record);
    const shard = ctx.shardOfArg[arg];
    const index = clients.watchIndex(session.record);
    const watch = this.tables[shard].watch(
      db,
      ctx.hashes[arg],
      args.buf,
      args.starts[arg],
      args.ends[arg],
      index,
      session.watchTicket,
      ctx.nowMs,
    );
    if (watch === null || watch === 0) {
      session.heap.release(bytes);
      return watch === null;
    }
    this.cleanup.expect(1);
    session.watchedBytes += bytes;
    session.watched.push({ shard, watch });
    clients.setWatched(session.record, session.watched.length);
    return true;
  }

  keyCount(): number {
    return this.tables.reduce((sum, table) => sum + table.watchedKeyCount(), 0);
  }

  /**
   * Returns true if a watched key was modified, or has expired at unix ms `nowMs`. Needs the latches of all watched
   * keys.
   */
  broken(session: Session, nowMs: number): boolean {
    if (session.watched.length === 0) return false;
    if (this.clients.watchTouched(session.record, session.watchTicket)) return true;
    return session.watched.some(({ shard, watch }) => this.tables[shard].watchExpired(watch, nowMs));
  }

  /** Ends the watches of a session, whose shards are all latched. If there are many, they are removed later. */
  endLatched(session: Session): void {
    const { watched } = session;
    this.forget(session);
    if (watched.length > THRESHOLDS.latchedWatches) this.cleanup.addDuringOperation(this.remove(watched));
    else for (const { shard, watch } of watched) this.tables[shard].unwatch(watch);
  }

  /** Ends the watches of a session. Needs no latches. */
  end(session: Session): void {
    for (const state of session.stateList) state.endWatch();
    const { watched } = session;
    if (watched.length === 0) return;
    this.forget(session);
    this.cleanup.add(this.remove(watched));
  }

  private forget(session: Session): void {
    if (session.watched.length === 0) return;
    session.watched = [];
    session.heap.release(session.watchedBytes);
    session.watchedBytes = 0;
    this.clients.newWatchTicket(session.record);
    this.clients.setWatched(session.record, 0);
  }

  private *remove(watched: readonly WatchedKey[]): CleanupSteps {
    for (const { shard, watch } of watched) {
      const latch = this.latches[shard];
      while (!latchFor(latch)) yield false;
      this.tables[shard].unwatch(watch);
      latch.release();
      yield true;
    }
  }
}
