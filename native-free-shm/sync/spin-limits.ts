/*
 * Adaptive spinning: how long a thread spins for another thread. Spinning pays only if it lasts about as long as the
 * awaited work, which depends on the machine. So the limits are multiples of a measured *unit*: the median duration of
 * the shortest operations that run under a latch.
 *
 * Layout (Int32Array words, SPIN_LIMITS_WORDS = one cache line; `index` is the first word):
 *
 *   word 0  the unit in nanoseconds, or 0 before the first sample     any thread, by plain stores
 *
 * A race between two threads loses one sample.
 */

import type { Scheduler } from './scheduler.ts';

export const SPIN_LIMITS_WORDS = 16;

/** The unit before the first sample, and its range. The maximum bounds the delay of a spinning thread's other work. */
const FIRST_UNIT_NANOS = 500;
const MIN_UNIT_NANOS = 32;
const MAX_UNIT_NANOS = 4000;
/** Each sample moves the unit by 1/16 towards itself, so the unit follows the median and ignores preempted calls. */
const STEP_SHIFT = 4;
const NANOS_PER_MS = 1e6;
/** The units for which a thread spins on a holder or sharer, whose operation may take any time. */
const HOLDER_UNITS = 64;
/** The units for which a thread spins on a ticket holder, which runs a bounded number of short operations. */
const QUEUE_UNITS = 512;
/** Each timeout in a row halves the next spin, this many times at most. */
const MAX_TIMEOUTS = 4;

/** One thread's access to the spin limits of the process. */
export class SpinLimits {
  /** Provides the clock that the limits refer to, and the waits that follow a spin. */
  readonly scheduler: Scheduler;
  private readonly words: Int32Array;
  private readonly index: number;
  /** The number of this thread's last spins that have timed out, up to MAX_TIMEOUTS. */
  private timeouts = 0;

  /** Without `words`, the object has its own unit. */
  constructor(scheduler: Scheduler, words: Int32Array = new Int32Array(1), index = 0) {
    this.scheduler = scheduler;
    this.words = words;
    this.index = index;
  }

  /** Reads the clock for spin loops, in ms. */
  nowMs(): number {
    return this.scheduler.spinClockMs();
  }

  /** How long to spin for a holder or a sharer, in ms. */
  get holderMs(): number {
    return (HOLDER_UNITS * this.unitNanos) / NANOS_PER_MS;
  }

  /** How long to spin for a latch queue that does not advance, in ms. */
  get queueMs(): number {
    return (QUEUE_UNITS * this.unitNanos) / NANOS_PER_MS;
  }

  /** How long a thread with tickets may keep starting slow work, in ms. The threads behind it then still spin. */
  get ticketWorkMs(): number {
    return this.queueMs / 2;
  }

  /** `queueMs`, or less after timeouts. With more threads than cores, spinning only delays the awaited thread. */
  get queueSpinMs(): number {
    return this.queueMs / (1 << this.timeouts);
  }

  /** Records whether a spin for a ticket has ended in time. */
  recordSpin(hasSucceeded: boolean): void {
    this.timeouts = hasSucceeded ? 0 : Math.min(this.timeouts + 1, MAX_TIMEOUTS);
  }

  private get unitNanos(): number {
    return this.words[this.index] || FIRST_UNIT_NANOS;
  }

  /** Adds the duration of one short operation, in ms. */
  addSample(ms: number): void {
    const unit = this.unitNanos;
    const step = ms * NANOS_PER_MS > unit ? unit >> STEP_SHIFT : -(unit >> STEP_SHIFT);
    this.words[this.index] = Math.min(Math.max(unit + step, MIN_UNIT_NANOS), MAX_UNIT_NANOS);
  }
}
