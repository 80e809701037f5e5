/**
 * LATENCY: events of all threads that took longer than latency-monitor-threshold, in shared memory.
 *
 *   Int32:    [ lock, padding to 64 bytes ]
 *   Float64:  for each event: number of samples | highest latency ms | ring of 160 samples: unix seconds, latency ms
 *
 * All threads read and write under the lock. That is cheap enough, because recorded events take milliseconds.
 * Invariant 1: sample n is at index n % 160. Events of the same second share a sample, which has the highest latency.
 */
import { underWordLock } from '../../../native-free-shm/sync/word-lock.ts';

export const LATENCY_EVENTS = [
  ...(['command', 'fast-command', 'command-unblocking'] as const),
  ...(['expire-cycle', 'eviction-cycle', 'aof-write', 'aof-fsync-always', 'active-defrag-cycle'] as const),
  ...(['aof-write-pending-fsync', 'aof-rename', 'log-fsync', 'admin-fsync'] as const),
] as const;
export type LatencyEvent = (typeof LATENCY_EVENTS)[number];

const SAMPLES = 160;
const LOCK = 0;
const HEAD_BYTES = 64;
const EVER = 0;
const HIGHEST = 1;
const FIRST_SAMPLE = 2;
const EVENT_DOUBLES = FIRST_SAMPLE + SAMPLES * 2;

export interface LatencySample {
  unixSeconds: number;
  latencyMs: number;
}

export interface LatencySeries {
  event: LatencyEvent;
  /** The samples, oldest first. */
  samples: LatencySample[];
  /** The highest latency since the last reset. */
  highestMs: number;
}

/** Allocates the shared memory for the samples of all LATENCY_EVENTS. */
export function createLatencyEvents(): SharedArrayBuffer {
  return new SharedArrayBuffer(HEAD_BYTES + LATENCY_EVENTS.length * EVENT_DOUBLES * 8);
}

/**
 * A thread's view of the shared latency samples. The caller compares a latency with the threshold before it adds it.
 */
export class LatencyEvents {
  private readonly words: Int32Array;
  private readonly f64: Float64Array;

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory, 0, HEAD_BYTES / 4);
    this.f64 = new Float64Array(memory, HEAD_BYTES);
  }

  /** Records that an event took `ms`. Fractions of a millisecond are cut off. */
  add(event: LatencyEvent, ms: number, unixMs: number): void {
    const latencyMs = Math.floor(ms);
    const unixSeconds = Math.floor(unixMs / 1000);
    const base = LATENCY_EVENTS.indexOf(event) * EVENT_DOUBLES;
    underWordLock(this.words, LOCK, () => {
      const { f64 } = this;
      f64[base + HIGHEST] = Math.max(f64[base + HIGHEST], latencyMs);
      const ever = f64[base + EVER];
      const last = base + FIRST_SAMPLE + ((ever + SAMPLES - 1) % SAMPLES) * 2;
      if (ever > 0 && f64[last] === unixSeconds) {
        f64[last + 1] = Math.max(f64[last + 1], latencyMs);
        return;
      }
      const at = base + FIRST_SAMPLE + (ever % SAMPLES) * 2;
      f64[at] = unixSeconds;
      f64[at + 1] = latencyMs;
      f64[base + EVER] = ever + 1;
    });
  }

  /** Returns the events that have samples. */
  all(): LatencySeries[] {
    return LATENCY_EVENTS.map((event) => this.series(event)).filter(({ samples }) => samples.length > 0);
  }

  /** Returns the samples of an event, or null if there is no such event or it has no samples. */
  byName(name: string): LatencySeries | null {
    const event = LATENCY_EVENTS.find((one) => one === name.toLowerCase());
    if (event === undefined) return null;
    const series = this.series(event);
    return series.samples.length === 0 ? null : series;
  }

  private series(event: LatencyEvent): LatencySeries {
    const base = LATENCY_EVENTS.indexOf(event) * EVENT_DOUBLES;
    return underWordLock(this.words, LOCK, () => {
      const ever = this.f64[base + EVER];
      const samples: LatencySample[] = [];
      for (let n = Math.max(0, ever - SAMPLES); n < ever; n++) {
        const at = base + FIRST_SAMPLE + (n % SAMPLES) * 2;
        samples.push({ unixSeconds: this.f64[at], latencyMs: this.f64[at + 1] });
      }
      return { event, samples, highestMs: this.f64[base + HIGHEST] };
    });
  }

  /** Clears these events, or all if `names` is empty. Returns how many had samples. */
  reset(names: readonly string[]): number {
    let count = 0;
    for (const { event } of this.all()) {
      if (names.length > 0 && !names.some((name) => name.toLowerCase() === event)) continue;
      const base = LATENCY_EVENTS.indexOf(event) * EVENT_DOUBLES;
      underWordLock(this.words, LOCK, () => this.f64.fill(0, base, base + EVENT_DOUBLES));
      count++;
    }
    return count;
  }
}
