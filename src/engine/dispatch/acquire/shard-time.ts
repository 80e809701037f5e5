/**
 * Keeps each shard's time close to the system clock, which can be set back (rule "time per shard"). A shard is *ahead*
 * if its time is more than TOLERANCE_MS later than the clock. Its time is then frozen until it can be lowered without
 * resurrecting an expired key.
 *
 *   master, leader      lowers the time once maintenance has deleted all keys and hash fields expired at the old time
 *   replica, follower   cannot delete keys. It lowers the time once no such key is left, or once the records show that
 *                       the master will not delete them: the master writes something else, or has deleted nothing for
 *                       DELETION_TIMEOUT_MS
 *
 * Each executor has one instance. The caller must hold the latches of the shards involved.
 *
 * Invariant 1: a shard's time moves by more than TOLERANCE_MS only based on a clock reading taken under its latch. So
 *              keys cannot expire because of a single wrong reading, or a reading that a quantum took before the clock
 *              was changed.
 */

import { ASSERTS_LATCHES } from '../../../env/runtime.ts';
import type { Args } from '../../../resp/args.ts';
import type { KeyUsage } from '../../../storage/keyspace/key-usage.ts';
import { isHistoryKey } from '../../../storage/keyspace/own-keys.ts';
import type { LatchSet } from '../../../storage/shard/latch-set.ts';
import type { ReadonlyShardList } from '../../../storage/shard/shard-list.ts';
import { PROCESS, SHARD_F64, STATE } from '../../../storage/shard/shared-memory.ts';
import type { Command } from '../../api/command.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { MAX_HISTORY_BLUR_MS } from '../../api/records/key-history.ts';

/** If the clock is set back by no more than this, a shard's time simply stays frozen until the clock has caught up. */
export const TOLERANCE_MS = 50;
/** How long a replica waits for the master's deletions. Even an idle master detects a clock change within a second. */
export const DELETION_TIMEOUT_MS = 2000;
const NEWEST_MS = SHARD_F64.newestMs;

export interface ShardTimeDeps {
  ctx: OperationContext;
  latched: LatchSet;
  /** Reads the system clock, in unix ms. */
  nowMs: () => number;
  uptimeMs: () => number;
  /** Schedules maintenance of the shards whose time is ahead of the system clock, and wakes this thread afterwards. */
  awaitShardTime?: () => void;
}

/** Reads and updates the time in each shard's header. All timestamps are in unix ms. */
export class ShardTime {
  /** The system clock reading for the current quantum. */
  quantumClockMs = 0;
  /** True if a shard of the running operation is ahead of the clock. `enter` sets it. */
  isOperationAhead = false;
  /** The clock reading that the last `advance` or `enterByClock` used. */
  private clockMs = 0;
  /** See TOLERANCE_MS. It is 0 once a test has changed the clock of an embedded server. */
  toleranceMs = TOLERANCE_MS;
  private readonly deps: ShardTimeDeps;
  private readonly ctx: OperationContext;
  private readonly f64s: readonly Float64Array[];
  private readonly usage: KeyUsage;

  constructor(deps: ShardTimeDeps) {
    this.deps = deps;
    this.ctx = deps.ctx;
    this.f64s = deps.ctx.headerTimes;
    this.usage = deps.ctx.ks.usage;
  }

  /** Stores the clock readings for the next quantum, in ms. See Clock.monotonicMs. */
  beginQuantum(clockMs: number, monotonicMs: number): void {
    this.quantumClockMs = clockMs;
    this.ctx.monotonicMs = monotonicMs;
  }

  /**
   * Sets and returns the operation's time in unix ms: the clock or the latest time of its shards, whichever
   * is later (rule "time per shard"). The latches must be held.
   */
  enter(shards = this.ctx.commandShards): number {
    const { f64s } = this;
    const { ids, count } = shards;
    const clockMs = this.quantumClockMs;
    if (ASSERTS_LATCHES) this.deps.latched.assertHas(shards, 'sets the time of');
    let now = clockMs;
    this.isOperationAhead = false;
    for (let i = 0; i < count; i++) {
      const newestMs = f64s[ids[i]][NEWEST_MS];
      if (Math.abs(newestMs - clockMs) > this.toleranceMs && !this.isReplay) return this.enterByClock(shards);
      now = Math.max(now, newestMs);
    }
    this.enterAt(shards, now);
    return now;
  }

  /**
   * Works like `enter` under shared latches, and leaves the times of the shards unchanged. That is safe because a
   * shared read never treats anything as expired.
   */
  enterShared({ ids, count }: ReadonlyShardList): number {
    const clock = this.usageBits();
    let now = this.quantumClockMs;
    for (let i = 0; i < count; i++) {
      now = Math.max(now, this.f64s[ids[i]][NEWEST_MS]);
      this.ctx.spaces[ids[i]].clock = clock;
    }
    this.isOperationAhead = now > this.quantumClockMs + this.toleranceMs;
    return now;
  }

  /**
   * Works like `enter` while the operation takes its tickets. Older operations may still be running on the shards, each
   * at the time that it got here. So this reads no data, and leaves a shard that is ahead of the clock unchanged.
   */
  enterQueued(shards: ReadonlyShardList): number {
    const { f64s } = this;
    const { ids, count } = shards;
    let isFar = false;
    let now = 0;
    for (let i = 0; i < count; i++) {
      const newestMs = f64s[ids[i]][NEWEST_MS];
      isFar ||= Math.abs(newestMs - this.quantumClockMs) > this.toleranceMs;
      now = Math.max(now, newestMs);
    }
    if (isFar) this.quantumClockMs = this.deps.nowMs();
    now = Math.max(now, this.quantumClockMs);
    this.isOperationAhead = false;
    for (let i = 0; isFar && i < count; i++) this.isOperationAhead ||= this.isAhead(ids[i], this.quantumClockMs);
    if (!this.isOperationAhead) this.enterAt(shards, now);
    return now;
  }

  /** True while a file is being replayed. A replay runs at the time that its caller sets, which is 0 for a journal. */
  private get isReplay(): boolean {
    return this.ctx.origin.replaysRecords && !this.ctx.origin.obeysUpstream;
  }

  /**
   * The slow path of `enter`, for a shard whose time is far from the quantum's clock reading: the shard was idle,
   * the reading is old, or the system clock was changed.
   */
  private enterByClock(shards: ReadonlyShardList): number {
    const { ctx } = this;
    const { ids, count } = shards;
    let now = (this.quantumClockMs = this.clockMs = this.deps.nowMs());
    for (let i = 0; i < count; i++) now = Math.max(now, this.follow(ids[i]));
    for (let i = 0; i < count; i++) this.isOperationAhead ||= this.isAhead(ids[i]);
    if (!this.isOperationAhead) {
      this.enterAt(shards, now);
      return now;
    }
    for (const shard of shards) {
      // Do not propagate the time from before the clock change to shards that already follow the new clock.
      if (this.isAhead(shard) && !this.appliesRecords) this.f64s[shard][NEWEST_MS] = now;
      ctx.spaces[shard].clock = this.usageBits();
    }
    return this.appliesRecords ? this.clockMs : now;
  }

  /**
   * Returns true if an operation at unix time `now` must wait because its shards are ahead of the clock. Writes must
   * wait, because their expiry times would be based on the old time. If true, the caller must release the latches, and
   * this thread is woken later.
   */
  waitsForTime(writes: boolean, now: number, shards = this.ctx.commandShards): boolean {
    if (this.appliesRecords || !(writes || this.hidesLiveKeys(shards, now))) return false;
    this.deps.awaitShardTime?.();
    return true;
  }

  private enterAt({ ids, count }: ReadonlyShardList, now: number): void {
    const { ctx, f64s } = this;
    const clock = this.usageBits();
    for (let i = 0; i < count; i++) {
      const shard = ids[i];
      // The time changes only once per millisecond. Storing it for every command would invalidate the cache line for
      // the other workers.
      if (f64s[shard][NEWEST_MS] !== now) f64s[shard][NEWEST_MS] = now;
      ctx.spaces[shard].clock = clock;
    }
  }

  /** Returns the LRU/LFU clock value to store in keys that are accessed now. */
  usageBits(): number {
    const { usage } = this;
    return usage.clockAt(usage.seconds);
  }

  /** Moves a shard's time as close to the clock as is allowed, and returns it. `clockMs` is a recent clock reading. */
  advance(shard: number, clockMs: number): number {
    const isNear = Math.abs(this.f64s[shard][NEWEST_MS] - clockMs) <= this.toleranceMs;
    this.clockMs = isNear ? clockMs : this.deps.nowMs();
    return this.follow(shard);
  }

  /**
   * True if the operation applies records from the master or leader. False for records of a slot import, because this
   * node is the master of their keys.
   */
  get appliesRecords(): boolean {
    const { ctx } = this;
    return ctx.origin.obeysUpstream && (ctx.origin.replaysRecords || this.isReplica);
  }

  private get isReplica(): boolean {
    return (this.ctx.process[PROCESS.state] & STATE.replica) !== 0;
  }

  /** Returns true if the shard is ahead of the unix time `clockMs`. Without its latch the answer is only a hint. */
  isAhead(shard: number, clockMs: number = this.clockMs): boolean {
    return this.f64s[shard][NEWEST_MS] > this.targetMs(shard, clockMs) + this.toleranceMs;
  }

  /** Returns true if a shard may be added to an operation that runs at unix time `nowMs`, and adopt that time. */
  canJoin(shard: number, nowMs: number): boolean {
    const gapMs = nowMs - this.f64s[shard][NEWEST_MS];
    if (gapMs <= this.toleranceMs) return gapMs >= 0;
    return nowMs <= this.targetMs(shard, this.deps.nowMs()) + this.toleranceMs;
  }

  /**
   * Returns true if a read at unix time `nowMs` would wrongly treat a key or hash field as expired, in a shard that
   * is not ahead.
   */
  private hidesLiveKeys({ ids, count }: ReadonlyShardList, nowMs: number): boolean {
    for (let i = 0; i < count; i++) if (!this.isAhead(ids[i]) && this.hasExpired(ids[i], nowMs)) return true;
    return false;
  }

  /**
   * Must be called before a record from the master or leader changes shards that may be ahead. A master deletes
   * everything that expired at its old time before it writes anything else. So any record other than a deletion proves
   * that the remaining keys are alive, and the shard's time is lowered.
   */
  markRecord(command: Command, args: Args): void {
    const { ids, count } = this.ctx.commandShards;
    // Writes to a history key count as part of an expiry, because expiring a key also appends to its history.
    const isExpiry =
      command.spec.freesOnly === true || (args.count > 1 && isHistoryKey(args.buf, args.starts[1], args.ends[1]));
    for (let i = 0; i < count; i++) {
      if (!this.isAhead(ids[i])) continue;
      if (isExpiry) this.f64s[ids[i]][SHARD_F64.deletionTimeoutMs] = this.deps.uptimeMs() + DELETION_TIMEOUT_MS;
      else this.lower(ids[i]);
    }
  }

  private follow(shard: number): number {
    const f64 = this.f64s[shard];
    if (!this.isAhead(shard)) f64[SHARD_F64.deletionTimeoutMs] = 0;
    else if (!this.hasExpired(shard, f64[NEWEST_MS]) || this.hasMasterStopped(shard)) this.lower(shard);
    return (f64[NEWEST_MS] = Math.max(f64[NEWEST_MS], this.clockMs));
  }

  private lower(shard: number): void {
    const f64 = this.f64s[shard];
    const nowMs = this.targetMs(shard, this.clockMs);
    if (f64[NEWEST_MS] - nowMs > MAX_HISTORY_BLUR_MS) f64[SHARD_F64.setBackToMs] = nowMs;
    f64[NEWEST_MS] = nowMs;
    f64[SHARD_F64.deletionTimeoutMs] = f64[SHARD_F64.lifetimesMs] = 0;
  }

  /** Returns the latest time that a shard may have when the clock shows `clockMs`. */
  private targetMs(shard: number, clockMs: number): number {
    const offsetMs = this.f64s[shard][SHARD_F64.leaderOffsetMs];
    return offsetMs !== 0 && this.followsMaster(shard) ? clockMs + offsetMs : clockMs;
  }

  private followsMaster(shard: number): boolean {
    return this.isReplica || this.appliesRecords || this.ctx.placement?.follows(shard) === true;
  }

  /** Returns true if a replica or follower has timed out waiting for deletions. The first call starts the timeout. */
  private hasMasterStopped(shard: number): boolean {
    if (!this.followsMaster(shard)) return false;
    const uptimeMs = this.deps.uptimeMs();
    return uptimeMs >= (this.f64s[shard][SHARD_F64.deletionTimeoutMs] ||= uptimeMs + DELETION_TIMEOUT_MS);
  }

  private hasExpired(shard: number, nowMs: number): boolean {
    const { ctx } = this;
    const ks = ctx.spaces[shard];
    for (const db of ks.openDatabases) {
      if (ks.expiries.firstExpiry(db) <= nowMs) return true;
      // Maintenance cannot delete the fields of a slot that is being imported, and writes must not wait for the import.
      if (ks.fieldExpiries.firstExpiry(db) <= nowMs && !ctx.isHidden(ks, ks.fieldExpiries.firstEntry(db))) return true;
    }
    return false;
  }
}
