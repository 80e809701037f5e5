/*
 * LatchWatch: detects threads that hold latches for a long time, so that they can be logged. Long work under a latch is
 * not an error; other threads simply wait. The watch only reads latch words and heartbeats, so it adds no cost to
 * acquiring a latch.
 *
 * A latch that is never released is a bug, which only its holder can detect: each thread calls `heldByMe` at the start
 * of an event loop iteration, when it must hold no latch.
 *
 * Invariant 1: the measured hold time keeps growing only while every check finds the thread holding some latch with an
 *              unchanged beat count, which means that its event loop has not run since the first of these checks.
 * Invariant 2: each check adds at most MAX_STEP_MS, so time during which the process was suspended (SIGSTOP, a sleeping
 *              laptop) is not counted.
 */
import type { Heartbeats } from './heartbeats.ts';
import { type Latch, MAX_THREAD } from './latch.ts';

const MAX_STEP_MS = 500;

/** After each report, the hold time that triggers the next report is multiplied by this factor. */
const REPORT_FACTOR = 4;

/** A thread that has held latches for long without an event loop iteration. */
export interface LongHold {
  readonly thread: number;
  /** The indexes of the latches that it holds. */
  readonly latches: readonly number[];
  readonly ms: number;
}

/** Returns the index of a latch that this thread holds, or -1. `latches` must be this thread's objects. */
export function heldByMe(latches: readonly Latch[]): number {
  for (let i = 0; i < latches.length; i++) if (latches[i].held()) return i;
  return -1;
}

/** Reports threads that hold latches for long while their event loop does not run. */
export class LatchWatch {
  private readonly latches: readonly Latch[];
  private readonly heartbeats: Heartbeats;
  private readonly firstReportMs: number;
  // These arrays are indexed by thread number.
  private readonly holds = new Uint8Array(MAX_THREAD + 1);
  private readonly beats = new Int32Array(MAX_THREAD + 1);
  private readonly heldMs = new Float64Array(MAX_THREAD + 1);
  private readonly reportMs = new Float64Array(MAX_THREAD + 1);
  private lastCheckMs = Number.NaN;

  /**
   * `latches` must be the watching thread's own Latch objects. A long hold is first reported after `firstReportMs`, and
   * then at exponentially growing intervals.
   */
  constructor(latches: readonly Latch[], heartbeats: Heartbeats, firstReportMs: number) {
    this.latches = latches;
    this.heartbeats = heartbeats;
    this.firstReportMs = firstReportMs;
  }

  /**
   * Samples the latches, and returns a long hold that is due to be reported, or null. Call it several times per second,
   * with `nowMs` from a monotonic clock.
   */
  check(nowMs: number): LongHold | null {
    const stepMs = Number.isNaN(this.lastCheckMs) ? 0 : Math.min(Math.max(nowMs - this.lastCheckMs, 0), MAX_STEP_MS);
    this.lastCheckMs = nowMs;
    this.holds.fill(0);
    for (const latch of this.latches) this.holds[latch.holder()] = 1;
    let due = 0;
    for (let thread = 1; thread <= MAX_THREAD; thread++) if (this.isDue(thread, stepMs)) due = thread;
    if (due === 0) return null;
    this.reportMs[due] *= REPORT_FACTOR;
    const held = this.latches.flatMap((latch, position) => (latch.holder() === due ? [position] : []));
    return { thread: due, latches: held, ms: this.heldMs[due] };
  }

  private isDue(thread: number, stepMs: number): boolean {
    const { holds, beats, heldMs, reportMs } = this;
    if (holds[thread] !== 0 && reportMs[thread] !== 0 && beats[thread] === this.heartbeats.beats(thread)) {
      heldMs[thread] += stepMs;
      return heldMs[thread] >= reportMs[thread];
    }
    heldMs[thread] = 0;
    beats[thread] = this.heartbeats.beats(thread);
    reportMs[thread] = holds[thread] === 0 ? 0 : this.firstReportMs;
    return false;
  }
}
