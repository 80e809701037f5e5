/**
 * Acquires the latches of an operation's shards in ascending order, all or none (rule "latch protocol",
 * rule "wait without latches"), and repeats the admission under them (rule "decide under the latch").
 */

import type { Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { enqueueAll, type Latch } from '../../../../native-free-shm/sync/latch.ts';
import type { LatchPriority } from '../../../../native-free-shm/sync/latch-priority.ts';
import type { LatchQueue } from '../../../../native-free-shm/sync/latch-queue.ts';
import type { SpinLimits } from '../../../../native-free-shm/sync/spin-limits.ts';
import { ASSERTS_LATCHES } from '../../../env/runtime.ts';
import type { LatchSet } from '../../../storage/shard/latch-set.ts';
import type { ReadonlyShardList } from '../../../storage/shard/shard-list.ts';
import { PROCESS, PROCESS_BITS } from '../../../storage/shard/shared-memory.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { BUSY, DONE, type ExecutionResult, GATE, NEEDS_LATCHES } from '../../api/session/verdict.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import { STALL_MS } from '../../stats/stalls.ts';
import type { Attempt } from './attempt.ts';

const STATE_WORD = PROCESS.state;
const STORED_STATE_BITS = PROCESS_BITS;
const LATCH_HOLDS = COUNTER.latchHolds;
/** Returned by `beginWait` when the command waits for something other than a latch. */
const NO_LATCH_WAIT = -1;

export interface CommandLatchDeps {
  ctx: OperationContext;
  latched: LatchSet;
  latchPriority: LatchPriority;
  latchQueue: LatchQueue;
  spinLimits: SpinLimits;
  /** This thread's doorbell. */
  doorbell: Doorbell;
  uptimeMs: () => number;
  /** Wakes this thread when the journal has caught up. `positions` lists (shard, position) pairs to sync soon. */
  awaitJournal: (positions?: readonly number[]) => void;
}

/** Acquires the `wanted` latches for an operation that holds none, and keeps the statistics of the waits. */
export class CommandLatches {
  readonly latched: LatchSet;
  private readonly latches: readonly Latch[];
  readonly latchPriority: LatchPriority;
  readonly queue: LatchQueue;
  readonly spinLimits: SpinLimits;
  readonly awaitJournal: CommandLatchDeps['awaitJournal'];
  /**
   * True while a replicated command from the master is waiting with this thread's latch priority, which must be kept.
   */
  keepsPriority = false;
  /** The uptime in ms at which this thread last acquired a latch after spinning for it. */
  spinEndedMs = Number.NEGATIVE_INFINITY;
  private readonly ctx: OperationContext;
  private readonly deps: CommandLatchDeps;
  private readonly queued: Latch[];
  /** True if the last attempt found a latch busy, and neither `beginWait` nor `endWait` has been called since. */
  private wasBusy = false;

  constructor(deps: CommandLatchDeps) {
    this.ctx = deps.ctx;
    this.latched = deps.latched;
    this.latches = deps.latched.latches;
    this.latchPriority = deps.latchPriority;
    this.queue = deps.latchQueue;
    this.spinLimits = deps.spinLimits;
    this.awaitJournal = deps.awaitJournal;
    this.deps = deps;
    this.queued = this.latches.slice();
  }

  /**
   * Acquires the `wanted` latches exclusively, and checks that the server state still equals `gateBits`. If
   * `writes` is true and a journal lags, returns BUSY. The latches are held only if the result is DONE.
   */
  acquire(wanted: ReadonlyShardList, writes: boolean, gateBits: number, attempt: Attempt): ExecutionResult {
    if (writes && this.journalLags(wanted)) {
      if (attempt.priority) this.leavePriority();
      if (attempt.waits) this.awaitSinks();
      return BUSY;
    }
    const isHeld = attempt.waits ? this.acquireWaiting(wanted, attempt.priority) : this.acquireSpinning(wanted);
    return isHeld ? this.checkState(gateBits, attempt) : BUSY;
  }

  /**
   * Works like `acquire` with shared latches. Returns NEEDS_LATCHES if the caller must use `acquire` instead: the read
   * has side effects, or it must queue for a busy latch.
   */
  acquireShared(wanted: ReadonlyShardList, gateBits: number, attempt: Attempt): ExecutionResult | typeof NEEDS_LATCHES {
    if (this.hasReadEffects) return NEEDS_LATCHES;
    if (!attempt.waits) return this.acquireSpinning(wanted, true) ? this.checkState(gateBits, attempt) : BUSY;
    // `confirm` writes the time to the shards, so it needs exclusive latches.
    if (attempt.confirm !== null || attempt.read?.needsExclusive) return NEEDS_LATCHES;
    if (!this.acquireSpinning(wanted, true, true)) return NEEDS_LATCHES;
    // A read with priority shares too. As a holder it would make the reads of other workers wait and request priority.
    if (attempt.priority) this.leavePriority();
    return this.checkState(gateBits, attempt);
  }

  /** True if the next read has side effects: its keys are tracked, or `keymiss` notifications are enabled. */
  private get hasReadEffects(): boolean {
    const { reads, settings } = this.ctx;
    return settings.signalsMisses || (reads !== null && reads.readerWorker >= 0);
  }

  /**
   * Acquires the latches exclusively, or in shared mode if `shares` is true. Spins briefly on each busy latch, unless
   * the command has already waited. Returns false, holding no latch, if a latch stayed busy.
   */
  acquireSpinning(wanted: ReadonlyShardList, shares = false, hasWaited = false): boolean {
    const { latched, latches } = this;
    const { ids, count } = wanted;
    if (ASSERTS_LATCHES) latched.assertMayAcquire(wanted);
    for (let i = 0; i < count; i++) {
      const latch = latches[ids[i]];
      const isFree = shares ? latch.tryShare() : latch.tryAcquire(false);
      if (!isFree && (hasWaited || !this.spin(latch, shares))) return this.giveUp();
      latched.add(ids[i]);
    }
    return this.countAcquisition();
  }

  private giveUp(): false {
    this.latched.release();
    return false;
  }

  private spin(latch: Latch, shares: boolean): boolean {
    const { counters } = this.ctx;
    counters[COUNTER.latchCollisions]++;
    if (shares ? latch.shareSpin() : latch.acquireSpin(false)) {
      this.spinEndedMs = this.deps.uptimeMs();
      return true;
    }
    this.wasBusy = true;
    counters[COUNTER.latchWaits]++;
    latch.countWait();
    return false;
  }

  /**
   * Acquires the latches exclusively for a waiting command. If a latch is busy, returns false, and this thread is woken
   * when that latch is released. With `priority`, the command requests latch priority and keeps it until it has
   * acquired its latches (rule "wait without latches").
   */
  acquireWaiting(wanted: ReadonlyShardList, priority: boolean): boolean {
    const { queued } = this;
    const { ids, count } = wanted;
    if (ASSERTS_LATCHES) this.latched.assertMayAcquire(wanted);
    for (let i = 0; i < count; i++) queued[i] = this.latches[ids[i]];
    if (priority && this.latchPriority.request()) {
      this.latchPriority.want(queued, count);
      this.ctx.counters[COUNTER.latchTurns]++;
    }
    this.wasBusy = !enqueueAll(queued, count, this.deps.doorbell);
    if (this.wasBusy) return false;
    for (let i = 0; i < count; i++) this.latched.add(ids[i]);
    if (priority) this.leavePriority();
    return this.countAcquisition();
  }

  /**
   * Takes a ticket of each wanted latch; see `LatchQueue.take` for `admit`. Returns false, without any ticket, if that
   * is not possible now, or if `writes` is true and a journal lags. Otherwise the caller must call `awaitTickets`.
   */
  takeTickets(wanted: ReadonlyShardList, writes: boolean, admit: () => boolean): boolean {
    if (ASSERTS_LATCHES) this.latched.assertMayAcquire(wanted);
    if ((writes && this.journalLags(wanted)) || !this.queue.take(wanted.ids, wanted.count, admit)) return false;
    if (this.latches[wanted.ids[wanted.count - 1]].ticketsAhead() > 0) this.ctx.counters[COUNTER.latchCollisions]++;
    return true;
  }

  /**
   * Waits until one ticket is served, or with `needsAll` until the wanted latches are held. Returns false, without any
   * ticket, if the queues do not advance. See `LatchQueue.awaitFirst` for `hasLastStage`.
   */
  awaitTickets(wanted: ReadonlyShardList, needsAll: boolean, hasLastStage: boolean): boolean {
    if (!(needsAll ? this.queue.awaitAll() : this.queue.awaitFirst(hasLastStage))) return false;
    for (let i = 0; needsAll && i < wanted.count; i++) this.latched.add(wanted.ids[i]);
    this.ctx.counters[LATCH_HOLDS]++;
    return true;
  }

  private countAcquisition(): true {
    this.wasBusy = false;
    // A script without keys and a transaction without data commands take no latch.
    if (this.latched.shards.count > 0) this.ctx.counters[LATCH_HOLDS]++;
    return true;
  }

  /**
   * Starts timing the wait of a command that is being parked. Returns the uptime for `endWait` if a busy latch caused
   * the wait. Otherwise returns NO_LATCH_WAIT without reading the clock.
   */
  beginWait(): number {
    const { wasBusy } = this;
    this.wasBusy = false;
    return wasBusy ? this.deps.uptimeMs() : NO_LATCH_WAIT;
  }

  /**
   * Adds the time since `beginWait` to the latch wait time in INFO, and clears `wasBusy` so that an earlier failed
   * attempt is not taken as the cause of the next wait.
   */
  endWait(beganMs: number): void {
    this.wasBusy = false;
    if (beganMs === NO_LATCH_WAIT) return;
    const { counters } = this.ctx;
    const ms = this.deps.uptimeMs() - beganMs;
    counters[COUNTER.latchWaitMs] += ms;
    if (ms < STALL_MS) return;
    counters[COUNTER.longLatchWaits]++;
    counters[COUNTER.longLatchWaitMs] += ms;
  }

  /** Releases latch priority if this thread has it, so that the next thread can get it. */
  leavePriority(): void {
    if (this.latchPriority.mine()) this.latchPriority.end();
  }

  // ---- what may have changed since the gate

  /**
   * Returns true if writes must wait because a journal has too much unwritten data (rule "nothing fails under a latch")
   * or its fsync is overdue (rule "written before the reply"). First tries to write the pending data.
   */
  journalLags({ ids, count }: ReadonlyShardList): boolean {
    const { records, monotonicMs } = this.ctx;
    // A script without keys has no shard yet.
    if (count === 0) return records.stream?.isBehind() === true;
    for (let i = 0; i < count; i++) {
      if (!records.isBehind(ids[i], monotonicMs)) continue;
      records.catchUp(ids[i]);
      if (records.isBehind(ids[i], monotonicMs)) return true;
    }
    return false;
  }

  /**
   * After `journalLags` returned true, arranges for this thread to be woken when writes can resume. If the change
   * stream lags, no request is needed: its reader wakes all workers when it has caught up.
   */
  private awaitSinks(): void {
    if (this.ctx.records.stream?.isBehind() !== true) this.awaitJournal();
  }

  /** Rechecks admission under the latches (rule "decide under the latch"). On failure, releases them: GATE. */
  checkState(gateBits: number, { confirm }: Attempt): ExecutionResult {
    if (this.isStateUnchanged(gateBits) && (confirm === null || confirm())) return DONE;
    this.latched.release();
    return GATE;
  }

  /** Returns true if the server's state is still `gateBits`, an earlier result of `stateBits()`. */
  isStateUnchanged(gateBits: number): boolean {
    return this.ctx.process[STATE_WORD] === (gateBits & STORED_STATE_BITS);
  }
}
