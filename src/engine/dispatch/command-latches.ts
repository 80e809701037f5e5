/**
 * The latches of a command's shards (`ctx.held`): taken in ascending order, all or none (rule "latch protocol",
 * rule "wait without latches").
 */

import type { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { enqueueAll, type Latch } from '../../../native-free-shm/sync/latch.ts';
import type { LatchPriority } from '../../../native-free-shm/sync/latch-priority.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import type { CommandContext } from '../api/command-context.ts';
import { COUNTER } from '../stats/server-counters.ts';
import { HoldWidth } from './hold-width.ts';
import { LatchAssertions } from './latch-assertions.ts';

/** Microseconds that a thread spins for a busy latch (rule "latch protocol"). */
export const SPIN_MICROS = 20;
const LATCH_HOLDS = COUNTER.latchHolds;
/** What `beginWait` returns for a command that waits for something else. */
export const NO_LATCH_WAIT = -1;

export interface CommandLatchDeps {
  ctx: CommandContext;
  /** The latch of each shard. */
  latches: readonly Latch[];
  latchPriority: LatchPriority;
  /** This thread's doorbell. */
  doorbell: Doorbell;
  uptimeMs: () => number;
  /** Ends the process; never returns. */
  fail: (error: unknown) => never;
}

/** Takes and releases the latches that `ctx.held` names at the time of the call, so that must not change in between. */
export class CommandLatches {
  readonly latches: readonly Latch[];
  readonly latchPriority: LatchPriority;
  readonly holdWidth: HoldWidth;
  readonly assertions: LatchAssertions;
  /** A command of the master of this replica waits with this thread's priority. */
  keepsPriority = false;
  private readonly ctx: CommandContext;
  private readonly doorbell: Doorbell;
  private readonly wanted: Latch[];
  private readonly uptimeMs: () => number;
  /** True if the last attempt has failed, and no wait has begun or ended since. */
  private wasBusy = false;

  constructor(deps: CommandLatchDeps) {
    this.ctx = deps.ctx;
    this.latches = deps.latches;
    this.latchPriority = deps.latchPriority;
    this.doorbell = deps.doorbell;
    this.uptimeMs = deps.uptimeMs;
    this.assertions = new LatchAssertions(deps.latches, deps.fail);
    this.holdWidth = new HoldWidth(deps.latches.length);
    this.wanted = deps.latches.slice();
  }

  /**
   * Takes the latches, or with `shares` joins their readers. Spins briefly for each busy one. Returns false if one
   * stayed busy; then none is held.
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
    this.countHold();
    return true;
  }

  /** Works like `acquire` with `shares` for a command that has waited: it neither spins nor counts as waiting again. */
  shareIfFree(): boolean {
    const { ctx, latches } = this;
    if (ASSERTS_LATCHES) this.assertions.mayAcquire(ctx);
    for (let i = 0; i < ctx.heldCount; i++) {
      if (latches[ctx.held[i]].tryShare()) continue;
      while (--i >= 0) latches[ctx.held[i]].release();
      return false;
    }
    this.countHold();
    return true;
  }

  private spin(latch: Latch, shares: boolean): boolean {
    const { counters } = this.ctx;
    counters[COUNTER.latchCollisions]++;
    latch.lostRaces = 0;
    const isAcquired = shares ? latch.shareSpin(SPIN_MICROS) : latch.acquireSpin(SPIN_MICROS, false);
    if (latch.lostRaces > 0) this.holdWidth.decrease();
    if (isAcquired) return true;
    this.wasBusy = true;
    counters[COUNTER.latchWaits]++;
    latch.countWait();
    return false;
  }

  /**
   * Works like `acquire` for a command that waits: if a latch is busy, this thread is woken when it is released. With
   * `priority` the command requests priority (rule "wait without latches"), or keeps it, until it has its latches.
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
    this.countHold();
    return true;
  }

  private countHold(): void {
    this.wasBusy = false;
    // A script without keys and a transaction without data commands take no latch.
    if (this.ctx.heldCount > 0) this.ctx.counters[LATCH_HOLDS]++;
  }

  /**
   * Returns the uptime for `endWait` if a busy latch is the reason why a command is parked now, else NO_LATCH_WAIT.
   * So only commands that wait read the clock.
   */
  beginWait(): number {
    const { wasBusy } = this;
    this.wasBusy = false;
    return wasBusy ? this.uptimeMs() : NO_LATCH_WAIT;
  }

  /** Counts the time since `beginWait` for INFO. Attempts before this call are no reason for the next wait. */
  endWait(beganMs: number): void {
    this.wasBusy = false;
    if (beganMs !== NO_LATCH_WAIT) this.ctx.counters[COUNTER.latchWaitMs] += this.uptimeMs() - beganMs;
  }

  /** Gives up priority, so that another thread gets it. */
  leavePriority(): void {
    if (this.latchPriority.mine()) this.latchPriority.end();
  }

  release(): void {
    const { ctx, latches } = this;
    for (let i = 0; i < ctx.heldCount; i++) latches[ctx.held[i]].release();
  }
}
