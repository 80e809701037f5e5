/*
 * StallWatch: lets one thread detect other threads that make no progress. It only reads heartbeats and latch words, so
 * it adds no cost to the watched threads.
 *
 * Invariant 1: a thread's stall time grows only while every check finds its beat count unchanged. A thread that is not
 *              required to beat regularly counts as stalled only while every check finds it holding a latch.
 * Invariant 2: each check adds at most MAX_STEP_MS. Time in which the watching thread did not run either (SIGSTOP, a
 *              paused virtual machine) is no evidence of a stall.
 *
 * A thread that is waiting for a CPU core also counts as stalled, because its clients wait just as long. The watching
 * thread mostly sleeps, so it is still scheduled on time: with fifteen busy threads per core, a command that needs a
 * third of a second of CPU appears as a five-second stall.
 */
import type { Heartbeats } from './heartbeats.ts';
import { type Latch, MAX_THREAD } from './latch.ts';

const MAX_STEP_MS = 1000;

/** Detects threads whose heartbeat has stopped. Call `check` regularly, and query the result with `stalledFor`. */
export class StallWatch {
  /**
   * Returns true while a thread is doing long work that must not count as a stall. Its stall time restarts from 0
   * afterwards.
   */
  isExcused: (thread: number) => boolean = () => false;
  private readonly latches: readonly Latch[];
  private readonly heartbeats: Heartbeats;
  private readonly mustBeat: (thread: number) => boolean;
  // These arrays are indexed by thread number.
  private readonly watched = new Uint8Array(MAX_THREAD + 1);
  private readonly beats = new Int32Array(MAX_THREAD + 1);
  private readonly stalledMs = new Float64Array(MAX_THREAD + 1);
  private lastCheckMs = Number.NaN;
  /** The thread with the longest stall at the last check, 0 = none. */
  private longest = 0;

  /** `mustBeat` returns true for a thread that is expected to beat regularly even when it has no work. */
  constructor(latches: readonly Latch[], heartbeats: Heartbeats, mustBeat: (thread: number) => boolean) {
    this.latches = latches;
    this.heartbeats = heartbeats;
    this.mustBeat = mustBeat;
  }

  /** Updates the stall times. Call it at least once per second, with `nowMs` from a monotonic clock. */
  check(nowMs: number): void {
    const stepMs = Number.isNaN(this.lastCheckMs) ? 0 : Math.min(nowMs - this.lastCheckMs, MAX_STEP_MS);
    this.lastCheckMs = nowMs;
    this.compare(stepMs);
  }

  /** Returns the number of a thread that has been stalled for at least `ms` and is still stalled, or 0. */
  stalledFor(ms: number): number {
    if (this.stalledMs[this.longest] < ms) return 0;
    // Check again, because the thread may have resumed since the last check.
    this.compare(0);
    return this.stalledMs[this.longest] < ms ? 0 : this.longest;
  }

  private compare(stepMs: number): void {
    const { watched, beats, stalledMs } = this;
    for (let thread = 1; thread <= MAX_THREAD; thread++) watched[thread] = Number(this.mustBeat(thread));
    for (const latch of this.latches) watched[latch.holder()] = 1;
    this.longest = 0;
    for (let thread = 1; thread <= MAX_THREAD; thread++) {
      const now = this.heartbeats.beats(thread);
      const isStalled = watched[thread] === 1 && now === beats[thread] && !this.isExcused(thread);
      stalledMs[thread] = isStalled ? stalledMs[thread] + stepMs : 0;
      beats[thread] = now;
      if (stalledMs[thread] > stalledMs[this.longest]) this.longest = thread;
    }
  }
}
