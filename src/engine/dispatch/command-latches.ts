/**
 * Acquires the latches of a command's shards (`ctx.held`) in ascending order, all or none (rule "latch protocol",
 * rule "wait without latches").
 */

import type { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { enqueueAll, type Latch } from '../../../native-free-shm/sync/latch.ts';
import type { LatchPriority } from '../../../native-free-shm/sync/latch-priority.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import type { CommandContext } from '../api/command-context.ts';
import { COUNTER } from '../stats/server-counters.ts';
import { BatchWidth } from './batch-width.ts';
import { LatchAssertions } from './latch-assertions.ts';

/** Microseconds that a thread spins for a busy latch (rule "latch protocol"). */
export const SPIN_MICROS = 20;
const LATCH_HOLDS = COUNTER.latchHolds;
/** Returned by `beginWait` when the command waits for something other than a latch. */
export const NO_LATCH_WAIT = -1;

export interface CommandLatchDeps {
  ctx: CommandContext;
  /** The latch of each shard. */
  latches: readonly Latch[];
  latchPriority: LatchPriority;
  /** This thread's doorbell. */
  doorbell: Doorbell;
  uptimeMs: () => number;
  /** Terminates the process; never returns. */
  fail: (error: unknown) => never;
}

/**
 * Acquires and releases the latches of the shards listed in `ctx.held`. The list is read on each call, so it must not
 * change between acquisition and release.
 */
export class CommandLatches {
  readonly latches: readonly Latch[];
  readonly latchPriority: LatchPriority;
  readonly batchWidth: BatchWidth;
  readonly assertions: LatchAssertions;
  /**
   * True while a replicated command from the master is waiting with this thread's latch priority, which must be kept.
   */
  keepsPriority = false;
  private readonly ctx: CommandContext;
  private readonly doorbell: Doorbell;
  private readonly wanted: Latch[];
  private readonly uptimeMs: () => number;
  /** True if the last attempt found a latch busy, and neither `beginWait` nor `endWait` has been called since. */
  private wasBusy = false;

  constructor(deps: CommandLatchDeps) {
    this.ctx = deps.ctx;
    this.latches = deps.latches;
    this.latchPriority = deps.latchPriority;
    this.doorbell = deps.doorbell;
    this.uptimeMs = deps.uptimeMs;
    this.assertions = new LatchAssertions(deps.latches, deps.fail);
    this.batchWidth = new BatchWidth(deps.latches.length);
    this.wanted = deps.latches.slice();
  }

  /**
   * Acquires the latches exclusively, or in shared mode if `shares` is true. Spins briefly on each busy latch. Returns
   * false, holding no latch, if a latch stayed busy.
   */
  acquire(shares = false): boolean {
    const { ctx, latches } = this;
    if (ASSERTS_LATCHES) this.assertions.mayAcquire(ctx);
    for (let i = 0; i < ctx.heldCount; i++) {
      const latch = latches[ctx.held[i]];
      if ((shares ? latch.tryShare() : latch.tryAcquire(false)) || this.spin(latch, shares)) continue;
      while (--i >= 0) latches[ctx.held[i]].release();
      return false;
    }
    this.countAcquisition();
    return true;
  }

  /**
   * Acquires the latches in shared mode for a command that has already waited. Unlike `acquire`, it does not spin and
   * does not count another wait. Returns false, holding no latch, if a latch is busy.
   */
  shareIfFree(): boolean {
    const { ctx, latches } = this;
    if (ASSERTS_LATCHES) this.assertions.mayAcquire(ctx);
    for (let i = 0; i < ctx.heldCount; i++) {
      if (latches[ctx.held[i]].tryShare()) continue;
      while (--i >= 0) latches[ctx.held[i]].release();
      return false;
    }
    this.countAcquisition();
    return true;
  }

  private spin(latch: Latch, shares: boolean): boolean {
    const { counters } = this.ctx;
    counters[COUNTER.latchCollisions]++;
    latch.lostRaces = 0;
    const isAcquired = shares ? latch.shareSpin(SPIN_MICROS) : latch.acquireSpin(SPIN_MICROS, false);
    if (latch.lostRaces > 0) this.batchWidth.decrease();
    if (isAcquired) return true;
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
  acquireWaiting(priority: boolean): boolean {
    const { ctx, wanted } = this;
    if (ASSERTS_LATCHES) this.assertions.mayAcquire(ctx);
    for (let i = 0; i < ctx.heldCount; i++) wanted[i] = this.latches[ctx.held[i]];
    if (priority && this.latchPriority.request()) {
      this.latchPriority.want(wanted, ctx.heldCount);
      ctx.counters[COUNTER.latchTurns]++;
    }
    this.wasBusy = !enqueueAll(wanted, ctx.heldCount, this.doorbell);
    if (this.wasBusy) return false;
    if (priority) this.leavePriority();
    this.countAcquisition();
    return true;
  }

  private countAcquisition(): void {
    this.wasBusy = false;
    // A script without keys and a transaction without data commands take no latch.
    if (this.ctx.heldCount > 0) this.ctx.counters[LATCH_HOLDS]++;
  }

  /**
   * Starts timing the wait of a command that is being parked. Returns the uptime for `endWait` if a busy latch caused
   * the wait. Otherwise returns NO_LATCH_WAIT without reading the clock.
   */
  beginWait(): number {
    const { wasBusy } = this;
    this.wasBusy = false;
    return wasBusy ? this.uptimeMs() : NO_LATCH_WAIT;
  }

  /**
   * Adds the time since `beginWait` to the latch wait time in INFO, and clears `wasBusy` so that an earlier failed
   * attempt is not taken as the cause of the next wait.
   */
  endWait(beganMs: number): void {
    this.wasBusy = false;
    if (beganMs !== NO_LATCH_WAIT) this.ctx.counters[COUNTER.latchWaitMs] += this.uptimeMs() - beganMs;
  }

  /** Releases latch priority if this thread has it, so that the next thread can get it. */
  leavePriority(): void {
    if (this.latchPriority.mine()) this.latchPriority.end();
  }

  release(): void {
    const { ctx, latches } = this;
    for (let i = 0; i < ctx.heldCount; i++) latches[ctx.held[i]].release();
  }
}
