/**
 * A latency histogram for each command, in shared memory: INFO latencystats and LATENCY HISTOGRAM.
 *
 *   places       Int32: [ thread 0: command 0, 1 … ] [ thread 1 … ] … [ the number of histograms ]
 *                each is the index of a histogram + 1, or 0 before the first timed call
 *   histograms   Float64: [ calls in bucket 0, 1, … | their baselines ] …
 *   reported     Int32 lock | Float64: [ command 0: calls reported for the limit 1, 2, 4 … µs | command 1 … ]
 *
 * Buckets are logarithmic: 16 for each power of two nanoseconds, so the error is at most 1/16. The last one ends at
 * 2^36 ns (a minute) and also counts all longer calls. A sampled call counts as often as the number of calls that it
 * represents.
 *
 * Invariant 1: each thread writes its own histograms only. A reset stores a baseline, which readers subtract.
 * Invariant 2: a reported call never moves to another limit (rule "counters never decrease").
 */
import { createGrowingMemory, GrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { doublesOf, sparseBytes, wordsOf } from '../../../native-free-shm/shared-bytes.ts';
import { underWordLock } from '../../../native-free-shm/sync/word-lock.ts';
import type { CommandStats } from './command-stats.ts';

const STEP_BITS = 4;
const STEPS = 1 << STEP_BITS;
const MAX_EXPONENT = 36;
export const BUCKETS = (MAX_EXPONENT - STEP_BITS + 1) * STEPS;
const HISTOGRAM_DOUBLES = 2 * BUCKETS;
const MAX_NANOS = 2 ** MAX_EXPONENT - 1;
const LIMITS = limitOf(BUCKETS - 1) + 1;

export interface LatencyHistogramsMemory {
  places: SharedArrayBuffer;
  histograms: SharedArrayBuffer;
  reported: SharedArrayBuffer;
  commands: number;
  threads: number;
}

/** Reserves the histograms. Commands that a thread never calls use no memory. */
export function createLatencyHistograms(commands: number, threads: number): LatencyHistogramsMemory {
  const count = threads * commands;
  const histograms = createGrowingMemory(count * HISTOGRAM_DOUBLES * 8);
  const reported = sparseBytes((1 + commands * LIMITS) * 8);
  return { places: sparseBytes((count + 1) * 4), histograms, reported, commands, threads };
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

/** Returns the smallest n for which the calls of a bucket took at most 2^n microseconds. */
function limitOf(bucket: number): number {
  return Math.max(0, Math.ceil(Math.log2(longestOf(bucket) / 1000)));
}

/** Records the latencies of one thread by command id, and reads the histograms of all threads together. */
export class LatencyHistograms {
  private readonly places: Int32Array;
  private readonly histograms: GrowingMemory;
  private readonly lock: Int32Array;
  private readonly reported: Float64Array;
  private readonly commands: number;
  private readonly threads: number;
  private readonly thread: number;

  /** `thread` selects the histograms that this object writes to. */
  constructor(memory: LatencyHistogramsMemory, thread: number) {
    if (!(thread >= 0 && thread < memory.threads)) throw new Error(`thread ${thread} has no latency histograms`);
    this.places = wordsOf(memory.places);
    this.histograms = new GrowingMemory(memory.histograms);
    this.lock = new Int32Array(memory.reported, 0, 1);
    this.reported = doublesOf(memory.reported, 8);
    this.commands = memory.commands;
    this.threads = memory.threads;
    this.thread = thread;
  }

  /**
   * Records a call that took `micros` and represents `calls` calls. The call is dropped if memory for the histogram
   * cannot be committed.
   */
  add(command: number, micros: number, calls: number): void {
    const place = this.places[this.thread * this.commands + command] || this.open(command);
    if (place === 0) return;
    const nanos = Math.min(Math.max(0, Math.floor(micros * 1000)), MAX_NANOS);
    this.histograms.f64[(place - 1) * HISTOGRAM_DOUBLES + bucketOf(nanos)] += calls;
  }

  private open(command: number): number {
    const { places } = this;
    const countAt = this.threads * this.commands;
    for (;;) {
      const count = Atomics.load(places, countAt);
      if (!this.histograms.reach((count + 1) * HISTOGRAM_DOUBLES * 8)) return 0;
      if (Atomics.compareExchange(places, countAt, count, count + 1) === count)
        return Atomics.store(places, this.thread * this.commands + command, count + 1);
    }
  }

  /** Returns a view of a histogram and its baselines, or null if the thread has timed no call of the command. */
  private histogramOf(thread: number, command: number): Float64Array | null {
    const place = Atomics.load(this.places, thread * this.commands + command);
    if (place === 0) return null;
    return this.histograms.f64.subarray((place - 1) * HISTOGRAM_DOUBLES, place * HISTOGRAM_DOUBLES);
  }

  /** Returns this thread's BUCKETS counts of a command. A reset does not change them. */
  ownBuckets(command: number): Float64Array {
    return this.histogramOf(this.thread, command)?.subarray(0, BUCKETS) ?? new Float64Array(BUCKETS);
  }

  /** Returns the histogram of these commands together, and the sum of its buckets. */
  private counts(commands: readonly number[]): { counts: Float64Array; total: number } {
    const counts = new Float64Array(BUCKETS);
    let total = 0;
    for (const command of commands) {
      for (let thread = 0; thread < this.threads; thread++) {
        const histogram = this.histogramOf(thread, command);
        for (let bucket = 0; histogram !== null && bucket < BUCKETS; bucket++) {
          const calls = histogram[bucket] - histogram[BUCKETS + bucket];
          counts[bucket] += calls;
          total += calls;
        }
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
   * Returns the latency distribution of these commands, as pairs of a bucket's upper bound in microseconds and its
   * number of calls. `without` contains counts to subtract from each bucket. After a reset this can produce negative
   * counts, but the differences between successive results remain correct.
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
   * without calls are left out. The last step includes all calls in `stats`, except those of a command that has never
   * been timed.
   */
  cumulative(commands: readonly number[], stats: Pick<CommandStats, 'calls'>): [micros: number, calls: number][] {
    const parts = commands
      .filter((command) => stats.calls(command) > 0)
      .map((command) => underWordLock(this.lock, 0, () => this.report(command, stats.calls(command))));
    const result: [number, number][] = [];
    let seen = 0;
    for (let limit = 0; limit < LIMITS; limit++) {
      const calls = parts.reduce((sum, part) => sum + part[limit], 0);
      if (calls > 0) result.push([2 ** limit, (seen += calls)]);
    }
    return result;
  }

  /**
   * Returns the command's calls for each limit. Not all calls are timed, so the histogram is scaled to `calls`. The
   * calls since the last report go to the limits that have less than their share, starting with the slowest.
   */
  private report(command: number, calls: number): Float64Array {
    const reported = this.reported.subarray(command * LIMITS, (command + 1) * LIMITS);
    const { counts, total } = this.counts([command]);
    const timed = new Float64Array(LIMITS);
    for (let bucket = 0; bucket < BUCKETS; bucket++) if (counts[bucket] > 0) timed[limitOf(bucket)] += counts[bucket];
    let newCalls = calls - reported.reduce((sum, count) => sum + count);
    let slower = 0;
    for (let limit = LIMITS - 1; limit >= 0 && newCalls > 0 && total > 0; limit--) {
      // Round the cumulative counts, so that the shares add up to `calls`.
      const share = Math.round(((slower + timed[limit]) / total) * calls) - Math.round((slower / total) * calls);
      slower += timed[limit];
      const added = Math.min(Math.max(0, share - reported[limit]), newCalls);
      reported[limit] += added;
      newCalls -= added;
    }
    return reported.slice();
  }

  /** Call it after `CommandStats.reset`, so that no call from before the reset is reported again. */
  reset(): void {
    underWordLock(this.lock, 0, () => {
      for (let thread = 0; thread < this.threads; thread++)
        for (let command = 0; command < this.commands; command++)
          this.histogramOf(thread, command)?.copyWithin(BUCKETS, 0, BUCKETS);
      this.reported.fill(0);
    });
  }
}
