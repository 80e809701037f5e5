/**
 * Rates and the memory peak for INFO. The acceptor takes a sample ten times a second; all threads read.
 *
 *   Float64:  [ time of the last sample, next index in the rings, counters at the last sample, memory
 *             above maxmemory: ms in
 *               all, monotonic ms since when ]
 *             [ a ring of 16 rates per second for each of RATES ]
 */
import { ContainerLimit, createContainerLimit } from './container-limit.ts';
import { createHighWaterMarks, HighWaterMarks } from './high-water-marks.ts';
import type { CounterName, ServerCounters } from './server-counters.ts';

const RING = 16;
const RATES: readonly CounterName[] = [
  'commandsProcessed',
  'netInputBytes',
  'netOutputBytes',
  'replicaOutputBytes',
  'replicationInputBytes',
  'loopCycles',
  'loopMs',
];
const AT_MS = 0;
const AT_RING_INDEX = 1;
const AT_RAW = 2;
const AT_EXCEEDED_MS = AT_RAW + RATES.length;
const AT_EXCEEDED_SINCE = AT_EXCEEDED_MS + 1;
const AT_RINGS = AT_EXCEEDED_SINCE + 1;
const WORDS = AT_RINGS + RATES.length * RING;

export interface ServerSamplesMemory {
  words: SharedArrayBuffer;
  marks: SharedArrayBuffer;
  container: SharedArrayBuffer;
}

/** Allocates the shared memory for the rates and the memory peak. */
export function createServerSamples(): ServerSamplesMemory {
  return { words: new SharedArrayBuffer(WORDS * 8), marks: createHighWaterMarks(), container: createContainerLimit() };
}

/** A thread's view of the shared samples. Only one thread may call `sample`. All times are monotonic ms. */
export class ServerSamples {
  readonly container: ContainerLimit;
  readonly marks: HighWaterMarks;
  private readonly f64: Float64Array;

  constructor(memory: ServerSamplesMemory) {
    this.f64 = new Float64Array(memory.words);
    this.marks = new HighWaterMarks(memory.marks);
    this.container = new ContainerLimit(memory.container);
  }

  /** Takes a sample. `usedBytes` is the memory that the data uses now. `maxBytes` is maxmemory, or 0 for no limit. */
  sample(nowMs: number, counters: ServerCounters, usedBytes: number, maxBytes: number): void {
    const f64 = this.f64;
    const isExceeded = maxBytes !== 0 && usedBytes > maxBytes;
    if (isExceeded && f64[AT_EXCEEDED_SINCE] === 0) f64[AT_EXCEEDED_SINCE] = nowMs;
    if (!isExceeded) {
      // Update both words under the lock of the marks, so that no reader counts the period twice.
      this.marks.raise('exceededMs', () => {
        f64[AT_EXCEEDED_MS] += this.exceededMs(nowMs);
        f64[AT_EXCEEDED_SINCE] = 0;
        return f64[AT_EXCEEDED_MS];
      });
    }
    this.peakBytes(usedBytes);
    const elapsedMs = nowMs - f64[AT_MS];
    const isFirst = f64[AT_MS] === 0;
    const ringIndex = f64[AT_RING_INDEX];
    for (let i = 0; i < RATES.length; i++) {
      const raw = counters.sum(RATES[i]);
      const grown = raw - f64[AT_RAW + i];
      // Skip the rate if the clock did not advance, and clamp it to 0, because the counters decrease when they are
      // reset.
      if (!isFirst && elapsedMs > 0) f64[AT_RINGS + i * RING + ringIndex] = Math.max(0, (grown * 1000) / elapsedMs);
      f64[AT_RAW + i] = raw;
    }
    f64[AT_RING_INDEX] = isFirst ? 0 : (ringIndex + 1) % RING;
    f64[AT_MS] = nowMs;
  }

  /** Returns for how many milliseconds memory has exceeded maxmemory, or 0 if it does not. */
  exceededMs(nowMs: number): number {
    const since = this.f64[AT_EXCEEDED_SINCE];
    return since === 0 ? 0 : nowMs - since;
  }

  totalExceededMs(nowMs: number): number {
    return this.marks.raise('exceededMs', () => this.f64[AT_EXCEEDED_MS] + this.exceededMs(nowMs));
  }

  private rate(index: number): number {
    let sum = 0;
    for (let i = 0; i < RING; i++) sum += this.f64[AT_RINGS + index * RING + i];
    return sum / RING;
  }

  /** Returns the commands per second. Like the other rates, it is the average of the last 1.6 s. */
  opsPerSecond(): number {
    return Math.round(this.rate(0));
  }

  inputBytesPerSecond(): number {
    return this.rate(1);
  }

  outputBytesPerSecond(): number {
    return this.rate(2);
  }

  replicaBytesPerSecond(): number {
    return this.rate(3);
  }

  masterBytesPerSecond(): number {
    return this.rate(4);
  }

  /** Returns the cycles of all workers' event loops per second. */
  cyclesPerSecond(): number {
    return Math.round(this.rate(5));
  }

  microsPerCycle(): number {
    return this.rate(5) === 0 ? 0 : Math.round((this.rate(6) * 1000) / this.rate(5));
  }

  /** Records the current memory use, and returns the highest memory use so far. */
  peakBytes(usedBytesNow: number): number {
    return this.marks.raise('usedBytes', () => usedBytesNow);
  }

  /** Clears the rates, for CONFIG RESETSTAT. */
  resetRates(): void {
    this.f64.fill(0, AT_RINGS, WORDS);
  }
}
