/**
 * A top-k sketch: HeavyKeeper (Gong et al., 2018) with a min-heap of the k items that have the highest counts.
 *
 * The byte array of the sketch consists of cells, each a 32-bit fingerprint and a 32-bit count: first the k entries of
 * the heap, then `depth` rows of `width` buckets. String `i` of the sketch is the item of heap entry `i`.
 *
 * The hash functions and the order of equal counts in the heap are those that reproduce sketches recorded from Redis.
 * Decay uses a pseudo-random sequence whose position is saved, so that copies and replays stay equal.
 */
import type { Budget } from '../../../engine/api/budget.ts';
import { mix } from '../../bloom/filters.ts';
import { murmurHash32 } from '../murmur-hash-32.ts';
import type { Sketch } from '../sketch.ts';
import type { SketchCells } from '../sketch-draft.ts';
import type { SketchShape } from '../sketch-type.ts';

/** The fields of the sketch. `random` is the state of the generator, an unsigned 32-bit integer. */
export const TOP_K = { k: 0, width: 1, depth: 2, decay: 3, random: 4 } as const;
export const CELL_BYTES = 8;
/** These limits bound the work for one item, which searches the heap and may decay a bucket in each row. */
export const MAX_K = 100_000;
export const MAX_DEPTH = 100;
const FINGERPRINT_SEED = 1919;
/** 2^32 divided by the golden ratio, which spreads the consecutive states of the generator before they are mixed. */
const GOLDEN_RATIO = 0x9e3779b9;
const MAX_COUNT = 2 ** 32 - 1;
const WORK_PER_DRAW = 2;
const WORK_PER_POWER = 16;

const comparisonWork = (bytes: number): number => 64 + bytes / 8;

/** Returns the shape of an empty sketch. */
export function topKShape(k: number, width: number, depth: number, decay: number): SketchShape {
  return { fields: [k, width, depth, decay], bytes: CELL_BYTES * (k + width * depth), strings: k };
}

/** Computes base^exponent by squaring, because the result of Math.pow may differ between machines. */
function power(base: number, exponent: number): number {
  let result = 1;
  for (; exponent > 0; exponent >>>= 1, base *= base) if (exponent & 1) result *= base;
  return result;
}

/** Operations on one sketch. `select` chooses the item on which `estimate`, `heapIndex` and `add` work. */
export class HeavyKeeper<Cells extends SketchCells = Sketch> {
  readonly sketch: Cells;
  readonly k: number;
  readonly depth: number;
  private readonly width: number;
  private readonly budget: Budget;
  // ---- the selected item
  private buf!: Buffer;
  private start = 0;
  private end = 0;
  private fingerprint = 0;

  /** Decay and heap searches add their work to `budget`, but never throw. */
  constructor(sketch: Cells, budget: Budget) {
    this.sketch = sketch;
    this.budget = budget;
    this.k = sketch.get(TOP_K.k);
    this.width = sketch.get(TOP_K.width);
    this.depth = sketch.get(TOP_K.depth);
  }

  select(buf: Buffer, start: number, end: number): void {
    this.buf = buf;
    this.start = start;
    this.end = end;
    this.fingerprint = murmurHash32(buf, start, end, FINGERPRINT_SEED);
  }

  // ---- cells

  countAt(cell: number): number {
    return this.sketch.word(2 * cell + 1);
  }

  private fingerprintAt(cell: number): number {
    return this.sketch.word(2 * cell);
  }

  private setCell(cell: number, fingerprint: number, count: number): void {
    this.sketch.setWord(2 * cell, fingerprint);
    this.sketch.setWord(2 * cell + 1, count);
  }

  private bucketIn(row: number): number {
    return this.k + row * this.width + (murmurHash32(this.buf, this.start, this.end, row) % this.width);
  }

  // ---- buckets

  /** Returns the highest count among the buckets that the item holds. */
  estimate(): number {
    let count = 0;
    for (let row = 0; row < this.depth; row++) {
      const cell = this.bucketIn(row);
      if (this.fingerprintAt(cell) === this.fingerprint) count = Math.max(count, this.countAt(cell));
    }
    return count;
  }

  /** Returns the most work that `add` needs for an item of `bytes` bytes, without hashing and equal fingerprints. */
  maxWork(increment: number, bytes: number): number {
    return this.depth * increment * (WORK_PER_DRAW + WORK_PER_POWER) + this.k + comparisonWork(bytes);
  }

  /** Counts `increment` occurrences of the item. Calls `report` once, with the item that leaves the heap or null. */
  add(increment: number, report: (expelled: Buffer | null) => void): void {
    let highest = 0;
    for (let row = 0; row < this.depth; row++) {
      const cell = this.bucketIn(row);
      const before = this.countAt(cell);
      const isAvailable = before === 0 || this.fingerprintAt(cell) === this.fingerprint;
      const count = isAvailable ? Math.min(before + increment, MAX_COUNT) : this.decay(cell, increment);
      if (isAvailable || count > 0) this.setCell(cell, this.fingerprint, count);
      highest = Math.max(highest, count);
    }
    if (highest < this.countAt(0)) return report(null);
    const index = this.heapIndex();
    report(index < 0 ? this.sketch.string(0) : null);
    if (index < 0) this.sketch.setString(0, this.buf, this.start, this.end);
    this.sink(Math.max(index, 0), highest);
  }

  /**
   * Lets each occurrence decrement the count of another item's bucket with probability decay^count. If the count
   * reaches 0, returns the number of occurrences from that one on, with which the item takes the bucket. Otherwise
   * returns 0.
   */
  private decay(cell: number, increment: number): number {
    const { sketch } = this;
    const base = sketch.get(TOP_K.decay);
    let [random, count, left] = [sketch.get(TOP_K.random), this.countAt(cell), increment];
    for (let threshold = Math.floor(power(base, count) * 2 ** 32); left > 0 && threshold > 0; left--) {
      this.budget.work += WORK_PER_DRAW;
      random = (random + 1) >>> 0;
      if (mix(Math.imul(random, GOLDEN_RATIO)) >>> 0 >= threshold) continue;
      if (--count === 0) break;
      this.budget.work += WORK_PER_POWER;
      threshold = Math.floor(power(base, count) * 2 ** 32);
    }
    sketch.set(TOP_K.random, random);
    sketch.setWord(2 * cell + 1, count);
    return count === 0 ? left : 0;
  }

  // ---- the heap

  /** Returns the item's position in the heap, or -1. */
  heapIndex(): number {
    this.budget.work += this.k;
    for (let index = this.k - 1; index >= 0; index--) {
      if (this.fingerprintAt(index) !== this.fingerprint) continue;
      this.budget.work += comparisonWork(this.end - this.start);
      if (this.sketch.string(index)?.compare(this.buf, this.start, this.end) === 0) return index;
    }
    return -1;
  }

  /** Gives the item at `index` its new count, and moves it down. Only its first move can pass an equal count. */
  private sink(index: number, count: number): void {
    const start = index;
    for (let child = 2 * index + 1; child < this.k; index = child, child = 2 * index + 1) {
      if (child + 1 < this.k && this.countAt(child + 1) < this.countAt(child)) child++;
      if (this.countAt(child) > (index === start ? count : count - 1)) break;
      this.setCell(index, this.fingerprintAt(child), this.countAt(child));
      this.sketch.swapStrings(index, child);
    }
    this.setCell(index, this.fingerprint, count);
  }
}
