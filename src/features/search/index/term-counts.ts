/** Counts the term frequencies of one document per field, without allocating an object or string per token. */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';

const FIRST_CAPACITY = 1024;

/** A reusable term frequency table. For each document, call `clear`, then `add` for each occurrence, then `sort`. */
export class TermCounts {
  /** The number of distinct (term, field) pairs. `terms`, `fields` and `counts` are parallel arrays of this length. */
  size = 0;
  terms = new Int32Array(FIRST_CAPACITY);
  fields = new Int32Array(FIRST_CAPACITY);
  counts = new Int32Array(FIRST_CAPACITY);
  /** After `sort`, contains two words per rank: the position in the parallel arrays, and the term. */
  private order = new Int32Array(2 * FIRST_CAPACITY);
  /** A hash table with linear probing. Each slot contains a position plus 1, or 0 if it is free. */
  private slots = new Int32Array(2 * FIRST_CAPACITY);

  clear(): void {
    if (this.size === 0) return;
    this.size = 0;
    if (this.terms.length > FIRST_CAPACITY) this.resize(FIRST_CAPACITY);
    else this.slots.fill(0);
  }

  add(term: Handle, field: number): void {
    if (this.size === this.terms.length) this.resize(2 * this.size);
    const slot = this.slotOf(term, field);
    if (this.slots[slot] !== 0) {
      this.counts[this.slots[slot] - 1]++;
      return;
    }
    this.terms[this.size] = term;
    this.fields[this.size] = field;
    this.counts[this.size] = 1;
    this.slots[slot] = ++this.size;
  }

  /** Orders the positions by their terms. Call it after the last `add`. */
  sort(): void {
    const { size, terms, order } = this;
    for (let i = 0; i < size; i++) {
      order[2 * i] = i;
      order[2 * i + 1] = terms[i];
    }
    // Sort the pairs as 64-bit integers, in which the term is the high half.
    if (size > 1) new BigInt64Array(order.buffer, 0, size).sort();
  }

  positionAt(rank: number): number {
    return this.order[2 * rank];
  }

  private slotOf(term: Handle, field: number): number {
    const { slots } = this;
    const mask = slots.length - 1;
    let slot = Math.imul(term + Math.imul(field, 0x7feb352d), 0x9e3779b1) >>> Math.clz32(mask);
    while (slots[slot] !== 0 && (this.terms[slots[slot] - 1] !== term || this.fields[slots[slot] - 1] !== field))
      slot = (slot + 1) & mask;
    return slot;
  }

  private resize(capacity: number): void {
    const resized = (old: Int32Array): Int32Array<ArrayBuffer> => {
      const next = new Int32Array(capacity);
      next.set(old.subarray(0, this.size));
      return next;
    };
    [this.terms, this.fields, this.counts] = [this.terms, this.fields, this.counts].map(resized);
    this.order = new Int32Array(2 * capacity);
    this.slots = new Int32Array(2 * capacity);
    for (let i = 0; i < this.size; i++) this.slots[this.slotOf(this.terms[i] as Handle, this.fields[i])] = i + 1;
  }
}
