/**
 * Members with scores that a command collects before it modifies anything or replies. They are stored in the thread's
 * private memory, which every command reuses.
 *
 *   element  its score, and its member bytes[starts[i], starts[i] + lengths[i])
 *   index    the hashes of elements 0 … indexed - 1, and an open-addressing table, at most half full, whose slots
 *            contain 1 + the element's number, or 0 if free
 *
 * The index is built by the first `find`, so commands that only collect and sort do not pay for it.
 */

import { newArray, newBuffer } from '../../../../native-free-shm/available-memory.ts';
import { copyInto } from '../../../../native-free-shm/bytes.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { afterEachServer } from '../../../env/module-state.ts';
import { type CompareTied, sortIndexes } from './index-sort.ts';
import { compareBytes } from './score-range.ts';

const FIRST_ELEMENTS = 256;
const FIRST_BYTES = 8192;
/**
 * `clear` releases arrays and buffers that exceed these sizes, unless the last result has needed them. A huge command
 * that is repeated would otherwise allocate them each time, faster than V8 frees them.
 */
const KEPT_ELEMENTS = 65536;
const KEPT_BYTES = 4 * 1024 * 1024;

/**
 * A list of members with scores that can be searched and sorted. It copies the members' bytes; `clear` empties it for
 * the next command.
 */
export class ScoreCollector {
  count = 0;
  /** Bytes of all members. */
  memberBytes = 0;
  bytes: Buffer = Buffer.allocUnsafeSlow(FIRST_BYTES);
  scores: Float64Array = new Float64Array(FIRST_ELEMENTS);
  starts: Float64Array = new Float64Array(FIRST_ELEMENTS);
  lengths: Int32Array = new Int32Array(FIRST_ELEMENTS);
  /** order[0, orderCount) are the numbers of the elements in order, set by `sort`, `sortBy` or `inGivenOrder`. */
  order: Uint32Array = new Uint32Array(0);
  orderCount = 0;
  private hashes: Int32Array = new Int32Array(FIRST_ELEMENTS);
  private slots: Int32Array = new Int32Array(FIRST_ELEMENTS * 2);
  private indexed = 0;
  private hash = 0;

  /** A collector lasts as long as its module. */
  constructor() {
    afterEachServer(() => this.release());
  }

  /** Removes all elements. */
  clear(): void {
    const { indexed } = this;
    const isOversized =
      this.scores.length > Math.max(KEPT_ELEMENTS, 4 * this.count) ||
      this.bytes.length > Math.max(KEPT_BYTES, 4 * this.memberBytes);
    if (isOversized) return this.release();
    this.orderCount = this.indexed = this.count = this.memberBytes = 0;
    this.freeSlots(indexed);
  }

  /** Removes all elements, and returns the arrays and the buffer to their first sizes. */
  private release(): void {
    this.orderCount = this.indexed = this.count = this.memberBytes = 0;
    this.resize(FIRST_ELEMENTS);
    this.resizeIndex(FIRST_ELEMENTS);
    this.bytes = Buffer.allocUnsafeSlow(FIRST_BYTES);
    this.order = new Uint32Array(0);
  }

  /**
   * Clears the index slots of the first `elements` elements. Zero-filling the whole table could be slow, because an
   * earlier command may have made it very large.
   */
  private freeSlots(elements: number): void {
    const { slots, hashes } = this;
    const mask = slots.length - 1;
    for (let i = 0; i < elements; i++)
      for (let slot = hashes[i] & mask; slots[slot] !== 0; slot = (slot + 1) & mask) slots[slot] = 0;
  }

  /** Returns the number of the element with this member, or -1. */
  find(hasher: HalfSipHash, buf: Buffer, start: number, end: number): number {
    while (this.indexed < this.count) {
      const from = this.starts[this.indexed];
      this.index(hasher.hash(this.bytes, from, from + this.lengths[this.indexed]));
    }
    const hash = (this.hash = hasher.hash(buf, start, end));
    const { slots, hashes, lengths, starts, bytes } = this;
    const mask = slots.length - 1;
    for (let slot = hash & mask; slots[slot] !== 0; slot = (slot + 1) & mask) {
      const i = slots[slot] - 1;
      if (hashes[i] !== hash || lengths[i] !== end - start) continue;
      if (compareBytes(bytes, starts[i], starts[i] + lengths[i], buf, start, end) === 0) return i;
    }
    return -1;
  }

  /** Adds the member that the last `find` did not find. */
  addMissing(buf: Buffer, start: number, end: number, score: number): void {
    this.append(buf, start, end, score);
    this.index(this.hash);
  }

  /** Adds a member that is known not to be in the collector. Returns its element number. */
  append(buf: Buffer, start: number, end: number, score: number): number {
    const i = this.count;
    if (i === this.scores.length) this.resize(i * 2);
    const length = end - start;
    const at = this.memberBytes;
    if (at + length > this.bytes.length) this.growBytes(at + length);
    copyInto(this.bytes, at, buf, start, length);
    this.count = i + 1;
    this.memberBytes = at + length;
    this.scores[i] = score;
    this.starts[i] = at;
    this.lengths[i] = length;
    return i;
  }

  /** Removes the element that was appended last. `find` must not have been called since. */
  dropLast(): void {
    this.memberBytes -= this.lengths[--this.count];
  }

  /** Adds the next element to the index. */
  private index(hash: number): void {
    const i = this.indexed;
    if (i === this.hashes.length) this.resizeIndex(i * 2);
    this.hashes[i] = hash;
    this.indexed = i + 1;
    this.occupy(hash, i);
  }

  private occupy(hash: number, i: number): void {
    const { slots } = this;
    const mask = slots.length - 1;
    let slot = hash & mask;
    while (slots[slot] !== 0) slot = (slot + 1) & mask;
    slots[slot] = i + 1;
  }

  /** Resizes the index for `elements` elements. */
  private resizeIndex(elements: number): void {
    const { hashes } = this;
    const kept = Math.min(this.indexed, elements);
    [this.hashes, this.slots] = [newArray(Int32Array, elements), newArray(Int32Array, elements * 2)];
    this.hashes.set(hashes.subarray(0, kept));
    for (let i = 0; i < kept; i++) this.occupy(hashes[i], i);
  }

  private resize(elements: number): void {
    const { scores, starts, lengths, count } = this;
    // Allocate all arrays before assigning any, so that they keep equal lengths if an allocation fails.
    [this.scores, this.starts, this.lengths] = [
      newArray(Float64Array, elements),
      newArray(Float64Array, elements),
      newArray(Int32Array, elements),
    ];
    this.scores.set(scores.subarray(0, count));
    this.starts.set(starts.subarray(0, count));
    this.lengths.set(lengths.subarray(0, count));
  }

  private growBytes(needed: number): void {
    let size = this.bytes.length * 2;
    while (size < needed) size *= 2;
    const wider = newBuffer(size);
    this.bytes.copy(wider, 0, 0, this.memberBytes);
    this.bytes = wider;
  }

  /** Returns the length of the longest member. */
  longestBytes(): number {
    let longest = 0;
    for (let i = 0; i < this.count; i++) if (this.lengths[i] > longest) longest = this.lengths[i];
    return longest;
  }

  /** Puts the numbers of all elements into `order`, by (score, member bytes). */
  sort(): void {
    this.sortBy(this.compareMembers, false, this.count);
  }

  /** Compares the bytes of two elements, like `compareBytes`. */
  readonly compareMembers: CompareTied = (a, b) => {
    const { starts, lengths, bytes } = this;
    return compareBytes(bytes, starts[a], starts[a] + lengths[a], bytes, starts[b], starts[b] + lengths[b]);
  };

  /** Puts the numbers of the first `limit` elements into `order`, by score and then by `compareTied`. It is stable. */
  sortBy(compareTied: CompareTied, isDescending: boolean, limit: number): void {
    this.reserveOrder(2 * this.count);
    this.inGivenOrder();
    this.orderCount = Math.min(limit, this.count);
    sortIndexes(this.order, this.count, this.scores, compareTied, isDescending ? -1 : 1, this.orderCount);
  }

  /** Puts the numbers of the first `limit` elements into `order`, in the order in which they were added. */
  inGivenOrder(limit = this.count): void {
    const count = Math.min(limit, this.count);
    this.reserveOrder(count);
    const { order } = this;
    for (let i = 0; i < count; i++) order[i] = i;
    this.orderCount = count;
  }

  private reserveOrder(length: number): void {
    if (this.order.length < length) this.order = newArray(Uint32Array, length);
  }
}
