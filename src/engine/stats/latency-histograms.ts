/**
 * A latency histogram for each command, in shared memory: INFO latencystats and LATENCY HISTOGRAM.
 *
 *   Float64:  [ thread 0: command 0: calls in bucket 0, 1, … | command 1 … ] [ thread 1 … ] … [ baseline of all
 *             commands ]
 *
 * Buckets are logarithmic: 16 for each power of two nanoseconds, so the error is at most 1/16. The last one ends at
 * 2^36 ns (a minute) and also counts all longer calls. A sampled call counts as often as the number of calls that it
 * represents.
 *
 * Invariant 1: each thread writes its own part only. A reset stores a baseline, which readers subtract.
 */
import { doublesOf, sparseBytes } from '../../../native-free-shm/shared-bytes.ts';

const STEP_BITS = 4;
const STEPS = 1 << STEP_BITS;
const MAX_EXPONENT = 36;
export const BUCKETS = (MAX_EXPONENT - STEP_BITS + 1) * STEPS;
const MAX_NANOS = 2 ** MAX_EXPONENT - 1;

export interface LatencyHistogramsMemory {
  words: SharedArrayBuffer;
  commands: number;
  threads: number;
}

/**
 * Allocates the histograms. Commands that are never called use no memory, because the system commits pages when they
 * are written.
 */
export function createLatencyHistograms(commands: number, threads: number): LatencyHistogramsMemory {
  return { words: sparseBytes((threads + 1) * commands * BUCKETS * 8), commands, threads };
}

function bucketOf(nanos: number): number {
  if (nanos < STEPS) return nanos;
  if (nanos >= 2 ** 31) return STEPS + bucketOf(Math.floor(nanos / 2));
  const shift = 31 - STEP_BITS - Math.clz32(nanos);
  return shift * STEPS + (nanos >> shift);
}

/** Returns the upper limit of a bucket, in nanoseconds. */
function longestOf(bucket: number): number {
  if (bucket < STEPS) return bucket;
  const exponent = Math.floor(bucket / STEPS) + STEP_BITS - 1;
  return (STEPS + (bucket % STEPS) + 1) * 2 ** (exponent - STEP_BITS) - 1;
}

/** Records the latencies of one thread by command id, and reads the histograms of all threads together. */
export class LatencyHistograms {
  private readonly all: Float64Array;
  private readonly own: Float64Array;
  private readonly commands: number;
  private readonly threads: number;

  /** `thread` selects the part that this object writes to. */
  constructor(memory: LatencyHistogramsMemory, thread: number) {
    if (!(thread >= 0 && thread < memory.threads)) throw new Error(`thread ${thread} has no latency histograms`);
    const part = memory.commands * BUCKETS;
    this.all = doublesOf(memory.words);
    this.own = new Float64Array(memory.words, thread * part * 8, part);
    this.commands = memory.commands;
    this.threads = memory.threads;
  }

  /** Records a call that took `micros` and represents `calls` calls. */
  add(command: number, micros: number, calls: number): void {
    const nanos = Math.min(Math.max(0, Math.floor(micros * 1000)), MAX_NANOS);
    this.own[command * BUCKETS + bucketOf(nanos)] += calls;
  }

  /** Returns a view of this thread's BUCKETS counts of a command. A reset does not change them. */
  ownBuckets(command: number): Float64Array {
    return this.own.subarray(command * BUCKETS, (command + 1) * BUCKETS);
  }

  /** Returns the histogram of these commands together, and the sum of its buckets. */
  private counts(commands: readonly number[]): { counts: Float64Array; total: number } {
    const stride = this.commands * BUCKETS;
    const counts = new Float64Array(BUCKETS);
    let total = 0;
    for (const command of commands) {
      for (let bucket = 0; bucket < BUCKETS; bucket++) {
        const word = command * BUCKETS + bucket;
        let sum = -this.all[this.threads * stride + word];
        for (let thread = 0; thread < this.threads; thread++) sum += this.all[thread * stride + word];
        counts[bucket] += sum;
        total += sum;
      }
    }
    return { counts, total };
  }

  /** Returns percentiles of these commands together, in microseconds, or null if no call was timed. */
  percentiles(commands: readonly number[], percents: readonly number[]): number[] | null {
    const { counts, total } = this.counts(commands);
    if (total === 0) return null;
    return percents.map((percent) => {
      const wanted = Math.max(1, (percent / 100) * total);
      let seen = 0;
      let bucket = -1;
      while (bucket < BUCKETS - 1 && seen < wanted - 1e-6) seen += counts[++bucket];
      return longestOf(bucket) / 1000;
    });
  }

  /**
   * Returns how many calls of these commands took how long: the upper limit of each bucket in microseconds, and its
   * calls. `without` has calls to subtract from each bucket. After a reset that can give a negative number, whose
   * growth is still right.
   */
  distribution(commands: readonly number[], without?: Float64Array): [micros: number, calls: number][] {
    const result: [number, number][] = [];
    this.counts(commands).counts.forEach((all, bucket) => {
      const calls = all - (without?.[bucket] ?? 0);
      if (calls !== 0) result.push([longestOf(bucket) / 1000, calls]);
    });
    return result;
  }

  /**
   * Returns the cumulative distribution of these commands: how many calls took at most 1, 2, 4 … microseconds. Steps
   * without calls are left out. Not all calls are timed, so the result is scaled to `calls` calls. It is empty if no
   * call was timed.
   */
  cumulative(commands: readonly number[], calls: number): [micros: number, calls: number][] {
    const { counts, total } = this.counts(commands);
    const result: [number, number][] = [];
    let seen = 0;
    let shown = 0;
    let limitMicros = 1;
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      if (counts[bucket] === 0) continue;
      while (longestOf(bucket) > limitMicros * 1000) {
        if (seen > shown) result.push([limitMicros, Math.round((seen / total) * calls)]);
        shown = seen;
        limitMicros *= 2;
      }
      seen += counts[bucket];
    }
    if (seen > shown) result.push([limitMicros, calls]);
    return result;
  }

  reset(): void {
    const stride = this.commands * BUCKETS;
    for (let word = 0; word < stride; word++) {
      let sum = 0;
      for (let thread = 0; thread < this.threads; thread++) sum += this.all[thread * stride + word];
      // Without a change there is no write, and the page stays uncommitted.
      if (sum !== this.all[this.threads * stride + word]) this.all[this.threads * stride + word] = sum;
    }
  }
}
