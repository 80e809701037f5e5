/*
 * StallWatch: lets one thread find another that makes no progress. It only reads heartbeats and latch words, so it
 * costs the watched threads nothing.
 *
 * Invariant 1: a stall continues only while every check finds the same number of beats. A thread that need not beat
 *              regularly counts only while every check finds it with a latch.
 * Invariant 2: a check adds at most MAX_STEP_MS. Time in which the watching thread did not run either (SIGSTOP, a
 *              paused virtual machine) says nothing about the others.
 *
 * A thread that waits for a core stalls like any other, because its clients wait just as long. The watching thread
 * mostly sleeps, so it gets a core in time: with fifteen busy threads to a core, a command of a third of a second is a
 * stall of five.
 */
import type { Heartbeats } from './heartbeats.ts';
import { type Latch, MAX_THREAD } from './latch.ts';

const MAX_STEP_MS = 1000;

/** Finds threads that have stopped beating. Call `check` regularly, and ask `stalledFor`. */
export class StallWatch {
  /** Returns true while a thread does long work that is no stall. Its stall time begins anew afterwards. */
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

  /** `mustBeat` tells whether a thread beats regularly, also when it has no work. */
  constructor(latches: readonly Latch[], heartbeats: Heartbeats, mustBeat: (thread: number) => boolean) {
    this.latches = latches;
    this.heartbeats = heartbeats;
    this.mustBeat = mustBeat;
  }

  /** Updates the stall times. Call it at least once a second, with `nowMs` from a clock that does not jump. */
  check(nowMs: number): void {
    const stepMs = Number.isNaN(this.lastCheckMs) ? 0 : Math.min(nowMs - this.lastCheckMs, MAX_STEP_MS);
    this.lastCheckMs = nowMs;
    this.compare(stepMs);
  }

  /** Returns a thread that has stalled for at least `ms` and still does, or 0. */
  stalledFor(ms: number): number {
    if (this.stalledMs[this.longest] < ms) return 0;
    // It may have continued since the last check.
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
