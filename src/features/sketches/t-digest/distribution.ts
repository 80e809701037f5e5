/**
 * The distribution that a t-digest estimates, as a piecewise linear relation between values and ranks. A centroid of
 * weight 1 is an exact observation, and covers a whole unit of rank. Any other is a point in the middle of its ranks.
 */
import type { SketchView } from '../sketch.ts';
import { between, centroidsOf, DIGEST } from './centroids.ts';

/** Returns the first index in [0, length) for which `isReached` holds, or `length`. It must hold from there on. */
function firstIndex(length: number, isReached: (index: number) => boolean): number {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isReached(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** The estimates of one digest. The methods need a digest that is not empty. */
export class Distribution {
  readonly total: number;
  readonly min: number;
  readonly max: number;
  /** The means of the centroids, between the minimum and the maximum as points without weight. */
  private readonly means: number[];
  /** The total weight before each point, and finally the total. */
  private readonly before = [0, 0];

  constructor(sketch: SketchView) {
    this.total = sketch.get(DIGEST.weight);
    this.min = sketch.get(DIGEST.min);
    this.max = sketch.get(DIGEST.max);
    this.means = [this.min];
    const centroids = centroidsOf(sketch);
    for (let at = 0, weight = 0; at < centroids.length; at += 2) {
      weight += centroids[at + 1];
      this.means.push(centroids[at]);
      this.before.push(weight);
    }
    this.means.push(this.max);
    this.before.push(this.total);
  }

  /** Returns the lowest (`side` 0) or the highest (`side` 1) rank of a point. */
  private edge(point: number, side: 0 | 1): number {
    const weight = this.before[point + 1] - this.before[point];
    return this.before[point] + (weight === 1 ? side : weight / 2);
  }

  /** Returns the value that has `rank` observations below it. */
  valueAt(rank: number): number {
    if (rank < 1) return this.min;
    if (rank >= this.total - 1) return this.max;
    const { means } = this;
    const next = firstIndex(means.length - 1, (point) => this.edge(point, 0) > rank);
    const start = this.edge(next - 1, 1);
    if (rank <= start) return means[next - 1];
    return between(means[next - 1], means[next], rank - start, this.edge(next, 0) - start);
  }

  /** Returns the number of observations below `value`, plus half of those that equal it. */
  rankOf(value: number): number {
    if (value < this.min) return 0;
    if (value > this.max) return this.total;
    const { means, before } = this;
    const first = firstIndex(means.length, (point) => means[point] >= value);
    const next = firstIndex(means.length, (point) => means[point] > value);
    if (first < next) return (before[first] + before[next]) / 2;
    // Halving avoids an overflow of the differences.
    const share = (value / 2 - means[next - 1] / 2) / (means[next] / 2 - means[next - 1] / 2);
    return between(this.edge(next - 1, 1), this.edge(next, 0), share || 0, 1);
  }

  /** Returns the mean of the observations between two quantiles, which are rounded outwards to whole observations. */
  trimmedMean(low: number, high: number): number {
    const start = Math.min(Math.floor(low * this.total), this.total - 1);
    const end = Math.max(Math.ceil(high * this.total), start + 1);
    let [sum, scaledSum] = [0, 0];
    for (const [point, mean] of this.means.entries()) {
      const weight = Math.max(Math.min(this.before[point + 1], end) - Math.max(this.before[point], start), 0);
      sum += mean * weight;
      scaledSum += mean * (weight / (end - start));
    }
    return Number.isFinite(sum) ? sum / (end - start) : scaledSum;
  }
}
