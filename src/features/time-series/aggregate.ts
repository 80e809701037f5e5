/** Time buckets and the aggregators of their samples. Range queries, compaction rules and GROUPBY all use them. */
import type { Sample } from './gorilla.ts';

/** The aggregators. An aggregator's index plus 1 is its number in Redis's files. */
export const AGGREGATORS = [
  ...(['min', 'max', 'sum', 'avg', 'count', 'first', 'last', 'range'] as const),
  ...(['std.p', 'std.s', 'var.p', 'var.s', 'twa', 'countnan', 'countall'] as const),
] as const;
export type Aggregator = (typeof AGGREGATORS)[number];

/** Buckets of `duration` ms, one of which begins at the timestamp `alignment`. */
export interface Buckets {
  readonly duration: number;
  readonly alignment: number;
}

/** The `start` of an aggregate that has no bucket yet. */
export const NO_BUCKET = -1;
/** The number of doubles that `Aggregate.save` writes. */
export const AGGREGATE_NUMBERS = 14;
const copied = new Float64Array(AGGREGATE_NUMBERS);
const copiedView = new DataView(copied.buffer);

/** Returns true for the standard deviations and the variances. */
export function isVariance(aggregator: Aggregator): boolean {
  return aggregator.includes('.');
}

/** Returns the aggregator with this name, in any case, or undefined. */
export function aggregatorOf(name: string): Aggregator | undefined {
  return AGGREGATORS.find((one) => one === name.toLowerCase());
}

/** Returns the first timestamp after the bucket that contains `timestamp`. */
export function bucketEnd({ duration, alignment }: Buckets, timestamp: number): number {
  const offset = (timestamp - alignment) % duration;
  return timestamp - offset + (offset < 0 ? 0 : duration);
}

/** Returns the first timestamp of the bucket that contains `timestamp`. As in Redis, no bucket begins before 0. */
export function bucketStart({ duration, alignment }: Buckets, timestamp: number): number {
  const offset = (timestamp - alignment) % duration;
  return Math.max(timestamp - offset - (offset < 0 ? duration : 0), 0);
}

/** The state of all aggregators for one bucket. Only `countnan` and `countall` see samples that are NaN. */
export class Aggregate {
  start = NO_BUCKET;
  /** The numbers of samples that are numbers, and of those that are NaN. */
  count = 0;
  nans = 0;
  sum = 0;
  /** The sum of the squares. Only Redis's format needs it. */
  squares = 0;
  /**
   * The sums of the differences from `first`, and of their squares. A variance from unshifted sums would lose all its
   * digits if the values are large and close (Chan, Golub and LeVeque, "Algorithms for computing the sample variance").
   */
  shiftedSum = 0;
  shiftedSquares = 0;
  min = Number.POSITIVE_INFINITY;
  max = Number.NEGATIVE_INFINITY;
  first = Number.NaN;
  /** The latest sample that is a number, also if it precedes the bucket. Both are NaN if there is none. */
  last = Number.NaN;
  lastAt = Number.NaN;
  /** The integral of the linearly interpolated values from the timestamp `areaFrom` to `lastAt`. */
  area = 0;
  areaFrom = 0;

  /** Begins the bucket at `start`. The latest sample stays, as the predecessor of the bucket's samples. */
  open(start: number): void {
    this.start = this.areaFrom = start;
    this.count = this.nans = this.sum = this.squares = this.shiftedSum = this.shiftedSquares = this.area = 0;
    this.min = Number.POSITIVE_INFINITY;
    this.max = Number.NEGATIVE_INFINITY;
    this.first = Number.NaN;
  }

  /** Sets the predecessor of the next samples. */
  follow(previous: Sample | null): void {
    this.last = previous?.value ?? Number.NaN;
    this.lastAt = previous?.timestamp ?? Number.NaN;
  }

  /** Adds the next sample of the bucket. */
  add(timestamp: number, value: number): void {
    if (Number.isNaN(value)) {
      this.nans++;
      return;
    }
    if (this.count++ > 0) this.area += ((this.last + value) / 2) * (timestamp - this.lastAt);
    else {
      this.first = value;
      if (Number.isNaN(this.lastAt)) this.areaFrom = timestamp;
      else this.area = ((this.interpolate(this.start, timestamp, value) + value) / 2) * (timestamp - this.start);
    }
    this.sum += value;
    this.squares += value * value;
    const shifted = value - this.first;
    this.shiftedSum += shifted;
    this.shiftedSquares += shifted * shifted;
    if (value < this.min) this.min = value;
    if (value > this.max) this.max = value;
    this.last = value;
    this.lastAt = timestamp;
  }

  /** Returns the value at `at` on the line from the latest sample to the sample (timestamp, value). */
  private interpolate(at: number, timestamp: number, value: number): number {
    return this.last + ((value - this.last) * (at - this.lastAt)) / (timestamp - this.lastAt);
  }

  /** Returns true if the bucket has a sample that the aggregator sees. */
  hasSamples(aggregator: Aggregator): boolean {
    if (aggregator === 'countnan') return this.nans > 0;
    return this.count > 0 || (aggregator === 'countall' && this.nans > 0);
  }

  /**
   * Returns the aggregator's result, which for an empty bucket is that of the option EMPTY. Only `twa` uses the `end`
   * of the bucket and the `next` sample after it.
   */
  result(aggregator: Aggregator, end = 0, next: Sample | null = null): number {
    const { count } = this;
    if (aggregator === 'sum') return this.sum;
    if (aggregator === 'count') return count;
    if (aggregator === 'countnan') return this.nans;
    if (aggregator === 'countall') return count + this.nans;
    if (aggregator === 'last') return this.last;
    if (aggregator === 'twa') return this.timeWeightedAverage(end, next);
    if (count === 0) return Number.NaN;
    if (aggregator === 'avg') return this.sum / count;
    if (aggregator === 'range') return this.max - this.min;
    if (aggregator === 'min' || aggregator === 'max' || aggregator === 'first') return this[aggregator];
    const deviations = Math.max(this.shiftedSquares - (this.shiftedSum * this.shiftedSum) / count, 0);
    const variance = count === 1 ? 0 : deviations / (aggregator.endsWith('.p') ? count : count - 1);
    return aggregator.startsWith('std') ? Math.sqrt(variance) : variance;
  }

  private timeWeightedAverage(end: number, next: Sample | null): number {
    const { last, lastAt, area, areaFrom } = this;
    if (next === null) return this.count === 0 ? Number.NaN : lastAt === areaFrom ? last : area / (lastAt - areaFrom);
    const atEnd = this.interpolate(end, next.timestamp, next.value);
    if (this.count === 0) return (this.interpolate(this.start, next.timestamp, next.value) + atEnd) / 2;
    return end === areaFrom ? last : (area + ((last + atEnd) / 2) * (end - lastAt)) / (end - areaFrom);
  }

  /** Takes the state of another aggregate. */
  copy(other: Aggregate): void {
    other.save(copied, 0);
    this.load(copiedView, 0);
  }

  /** Writes the state to the AGGREGATE_NUMBERS doubles from index `at` on. */
  save(to: Float64Array, at: number): void {
    to[at] = this.start;
    to[at + 1] = this.count;
    to[at + 2] = this.nans;
    to[at + 3] = this.sum;
    to[at + 4] = this.squares;
    to[at + 5] = this.min;
    to[at + 6] = this.max;
    to[at + 7] = this.first;
    to[at + 8] = this.last;
    to[at + 9] = this.lastAt;
    to[at + 10] = this.area;
    to[at + 11] = this.areaFrom;
    to[at + 12] = this.shiftedSum;
    to[at + 13] = this.shiftedSquares;
  }

  /** Reads what `save` has written, from byte `at` of `from`. Returns this object. */
  load(from: DataView, at: number): this {
    this.start = from.getFloat64(at, true);
    this.count = from.getFloat64(at + 8, true);
    this.nans = from.getFloat64(at + 16, true);
    this.sum = from.getFloat64(at + 24, true);
    this.squares = from.getFloat64(at + 32, true);
    this.min = from.getFloat64(at + 40, true);
    this.max = from.getFloat64(at + 48, true);
    this.first = from.getFloat64(at + 56, true);
    this.last = from.getFloat64(at + 64, true);
    this.lastAt = from.getFloat64(at + 72, true);
    this.area = from.getFloat64(at + 80, true);
    this.areaFrom = from.getFloat64(at + 88, true);
    this.shiftedSum = from.getFloat64(at + 96, true);
    this.shiftedSquares = from.getFloat64(at + 104, true);
    return this;
  }
}
