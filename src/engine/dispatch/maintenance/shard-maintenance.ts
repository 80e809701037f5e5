/**
 * Periodic work on shards: removes expired keys, earliest expiry time first, frees dropped values, and continues the
 * rehashing of tables. Runs in slices under the latch, and skips a shard whose latch is busy.
 */

import { estimateLifetimes } from '../../../storage/shard/lifetimes.ts';
import {
  OPEN_PARTS,
  PROCESS,
  SHARD,
  type ShardHeader,
  STATE,
  WAIT_BITS,
} from '../../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { removeExpiredFields, removeExpiredKey } from '../../api/records/expired-keys.ts';
import { writeAbort } from '../../api/records/part-records.ts';
import type { Executor } from '../run/executor.ts';
import { MaintenanceDebt } from './maintenance-debt.ts';

/** The max duration of a tick, in milliseconds. */
const TICK_BUDGET_MS = 1;
/**
 * The maximum duration of a tick for a shard whose work holds up writes: one that is ahead of the clock, whose writes
 * wait until all its expired keys are deleted, or one that has garbage while the process is above its ceiling.
 */
const URGENT_BUDGET_MS = 10;
/**
 * An expired key of a hidden slot is postponed by this many ms in the expiry heap, so that it does not block the keys
 * after it. The expiry time in the key's entry is unchanged.
 */
const HIDDEN_DELAY_MS = 1000;

export interface ShardMaintenanceDeps {
  executor: Executor;
  headers: readonly ShardHeader[];
  /** Returns true if this thread owns the shard. */
  owns: (shard: number) => boolean;
  /** Returns true if the shard's owner is stuck (rule "stuck workers"). */
  isAbandoned: (shard: number) => boolean;
  /**
   * Returns the free pages of a shard's journal and snapshot store to the page pool. Called under the shard's latch.
   */
  trimLogs?: (shard: number) => void;
  /** The shared words of the process, indexed by PROCESS. */
  process: Int32Array;
  uptimeMs: () => number;
}

/** Does one thread's periodic work on its shards, within a time budget for each tick. */
export class ShardMaintenance {
  /**
   * True if the last tick left a latch closed to shared readers (`Latch.isClosed`). The next tick should then run soon.
   */
  hasClosedLatch = false;
  /** True if a busy latch kept the last tick from continuing a shard's work. The next tick should then run soon. */
  wasInterrupted = false;
  readonly debt: MaintenanceDebt;
  private readonly deps: ShardMaintenanceDeps;
  private readonly executor: Executor;
  /** The shard that this tick begins with. */
  private first = 0;
  /** The shards whose latest slice has left work. */
  private readonly unfinished = new Set<number>();

  constructor(deps: ShardMaintenanceDeps) {
    this.deps = deps;
    this.executor = deps.executor;
    this.debt = new MaintenanceDebt(deps.executor.ctx, deps.headers);
  }

  /**
   * Maintains the shards that this thread owns, whose owner is stuck, or that are ahead of the clock. `nowMs` is in
   * unix ms. Returns true if work remains and the next tick should run immediately.
   */
  tick(nowMs: number): boolean {
    const { owns, isAbandoned, uptimeMs } = this.deps;
    const { ctx, time } = this.executor;
    const { latches } = this.executor.latched;
    const beganMs = uptimeMs();
    let more = false;
    this.hasClosedLatch = this.wasInterrupted = false;
    // Rotate the starting shard, because a single shard can use up the time budget of a tick.
    const shards = latches.length;
    this.first = (this.first + 1) % shards;
    for (let i = 0; i < shards; i++) {
      const shard = (this.first + i) % shards;
      const isAhead = time.isAhead(shard, nowMs);
      if (!isAhead && !owns(shard) && !isAbandoned(shard)) continue;
      const { garbage } = ctx.spaces[shard];
      let again = true;
      while (again && uptimeMs() < beganMs + (isAhead || garbage.isExceeded ? URGENT_BUDGET_MS : TICK_BUDGET_MS))
        again = this.trySlice(shard, nowMs);
      more = more || again;
      this.hasClosedLatch ||= latches[shard].isClosed;
    }
    return more;
  }

  /** Runs the slices that this thread owes, whichever thread owns their shards. The thread must hold no latch. */
  repay(nowMs: number): void {
    this.debt.repay((shard) => this.executor.tryShard(shard, true) && this.slice(shard, nowMs));
  }

  /**
   * Returns the earliest expiry time in the owned shards in unix ms, or 0 if a latch is busy. It reads all databases,
   * so it is meant for idle mode.
   */
  nextExpiry(): number {
    const { owns, process } = this.deps;
    const { ctx, latched } = this.executor;
    let next = Number.POSITIVE_INFINITY;
    if ((process[PROCESS.state] & STATE.replica) !== 0) return next;
    for (const [shard, latch] of latched.latches.entries()) {
      if (!owns(shard) || !ctx.leads(shard)) continue;
      if (!latch.tryAcquire()) return 0;
      const { openDatabases, expiries, fieldExpiries } = ctx.spaces[shard];
      for (const db of openDatabases) next = Math.min(next, expiries.firstExpiry(db), fieldExpiries.firstExpiry(db));
      latch.release();
    }
    return next;
  }

  /**
   * Runs one slice of maintenance on a shard. Returns true if work remains, and false if none does or the latch is
   * busy. It spins for the latch only if work is known to remain.
   */
  private trySlice(shard: number, nowMs: number): boolean {
    const isUnfinished = this.unfinished.has(shard);
    if (!this.executor.tryShard(shard, isUnfinished)) {
      this.wasInterrupted ||= isUnfinished;
      return false;
    }
    const hasMore = this.slice(shard, nowMs);
    if (hasMore) this.unfinished.add(shard);
    else this.unfinished.delete(shard);
    return hasMore;
  }

  /** Does the work of `trySlice` under the shard's latch, and releases the latch. */
  private slice(shard: number, nowMs: number): boolean {
    const { headers, process } = this.deps;
    const { ctx, latched, time } = this.executor;
    const ks = ctx.spaces[shard];
    ctx.refreshRules();
    // Only free garbage during a load. Keys must not expire yet, because a later record can remove the expiry time.
    if ((process[PROCESS.state] & STATE.loading) !== 0) {
      const hasMore = ks.freeInBackground(THRESHOLDS.maintenanceSteps);
      this.debt.countSteps(shard, 0, false);
      latched.release();
      return hasMore;
    }
    // Skip the shard until its blocked clients are served: the key that they are about to receive must not expire.
    if (ctx.isSettling(shard)) {
      latched.release();
      return false;
    }
    const now = time.advance(shard, nowMs);
    const isAhead = time.isAhead(shard);
    // Ignore DEBUG SET-ACTIVE-EXPIRE for a shard that is ahead of the clock, because its writes wait for these
    // deletions.
    const expired = (isAhead || process[PROCESS.expiryPaused] === 0) && this.expire(shard, now);
    // Postpone all other maintenance until the shard accepts writes again.
    if (isAhead && expired) {
      latched.release();
      return true;
    }
    if (headers[shard].i32[SHARD.openParts] === OPEN_PARTS.unowned && ctx.leads(shard)) this.abortParts(shard, now);
    if (isAhead) time.advance(shard, nowMs);
    else estimateLifetimes(ks, headers[shard], now);
    const { blocks } = ctx.versions!.shards[shard];
    const collected = blocks.collect(THRESHOLDS.maintenanceSteps);
    // A lagging journal only interrupts expiry, so the debt remains.
    if (expired || collected || !ctx.records.isBehind(shard, ctx.monotonicMs))
      this.debt.countSteps(shard, THRESHOLDS.maintenanceSteps, expired || collected);
    const freed = ks.freeInBackground(THRESHOLDS.maintenanceSteps);
    ks.arena.freeOrphans();
    ks.arena.trim();
    this.deps.trimLogs?.(shard);
    // Do not rehash during a load, which has presized the tables for keys that are still to come.
    const rehashed = ctx.placement?.isLoading(shard) !== true && ks.rehash(THRESHOLDS.maintenanceSteps);
    const evicted = this.evictTracked(shard);
    latched.release();
    return expired || collected || freed || rehashed || evicted;
  }

  /** Tells the readers of the journal to discard the parts of a value that will get no end record. */
  private abortParts(shard: number, now: number): void {
    const { ctx, dependencies } = this.executor;
    // A replacement of the AOF pauses writes, and fails if a journal grows. Raft's snapshots wait for this record.
    if ((this.deps.process[PROCESS.state] & STATE.pausedWrites) !== 0 && dependencies.ledger === null) return;
    ctx.beginBackground(0, now, false);
    writeAbort((argc) => ctx.records.journals.start(ctx, ctx.spaces[shard], 0, argc));
    this.executor.publish();
    ctx.headerWords[shard][SHARD.openParts] = OPEN_PARTS.none;
  }

  /** Evicts tracked keys in excess of tracking-table-max-keys. Returns true if more may need to be evicted. */
  private evictTracked(shard: number): boolean {
    const { reads } = this.executor.ctx;
    if (reads === null) return false;
    let evicted = 0;
    while (evicted < THRESHOLDS.maintenanceSteps && reads.evict(shard)) evicted++;
    return evicted === THRESHOLDS.maintenanceSteps;
  }

  /** Deletes expired keys and hash fields, earliest first. Returns true if it has used all steps of a slice. */
  private expire(shard: number, now: number): boolean {
    const { ctx } = this.executor;
    const state = this.deps.process[PROCESS.state];
    if ((state & (STATE.loading | STATE.replica | WAIT_BITS)) !== 0) return false;
    const ks = ctx.spaces[shard];
    ctx.beginBackground(0, now, false);
    let steps = THRESHOLDS.maintenanceSteps;
    for (const db of ks.openDatabases) {
      while (steps > 0 && ks.expiries.firstExpiry(db) <= now) {
        const h = ks.expiries.firstEntry(db);
        if (ctx.isHidden(ks, h)) ks.expiries.update(db, 0, now + HIDDEN_DELAY_MS);
        // Deletion fails if the journal is lagging. A later tick continues.
        else if (!removeExpiredKey(ctx, ks, db, h)) return this.expired(false);
        steps--;
      }
      while (steps > 0 && ks.fieldExpiries.firstExpiry(db) <= now) {
        const h = ks.fieldExpiries.firstEntry(db);
        if (ctx.isHidden(ks, h)) break;
        const fields = removeExpiredFields(ctx, ks, db, h, steps);
        if (fields === 0) return this.expired(false);
        steps -= fields;
      }
    }
    return this.expired(steps === 0);
  }

  private expired(more: boolean): boolean {
    this.executor.publishBackground();
    return more;
  }
}
