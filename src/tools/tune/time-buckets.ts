/** A histogram of times from a microsecond to ten minutes. Each bucket is 1 % wider than the one before it. */

const BUCKETS = 2048;
const PER_E = 100;

/** Returns an empty histogram. Two of them can be added element by element. */
export function newBuckets(): Float64Array {
  return new Float64Array(BUCKETS);
}

/** Adds `count` samples of the duration `ms`. A duration outside the range goes to the first or last bucket. */
export function addTime(buckets: Float64Array, ms: number, count: number): void {
  buckets[Math.min(BUCKETS - 1, Math.round(Math.log(Math.max(1, ms * 1000)) * PER_E))] += count;
}

/** Returns a percentile of the merged histograms, in ms. `share` is a fraction, such as 0.99. */
export function timeAt(histograms: readonly Float64Array[], share: number): number {
  const merged = newBuckets().map((_, i) => histograms.reduce((sum, buckets) => sum + buckets[i], 0));
  let left = share * merged.reduce((sum, count) => sum + count, 0);
  let i = 0;
  for (; left > merged[i]; i++) left -= merged[i];
  return Math.exp(i / PER_E) / 1000;
}
