/** Counts how often one document has each term in each field. It makes no object or string per word. */

const FIRST_CAPACITY = 1024;
/** A position is below 2^21, because a document has at most MAX_INDEXED_BYTES, and a term and its separator have two. */
const POSITIONS = 2 ** 21;

export class TermCounts {
  /** The number of pairs of a term and a field. The three arrays have them by position. */
  size = 0;
  terms = new Int32Array(FIRST_CAPACITY);
  fields = new Int32Array(FIRST_CAPACITY);
  counts = new Int32Array(FIRST_CAPACITY);
  /** A hash table with linear probing. A slot has a position plus 1, or 0. */
  private slots = new Int32Array(2 * FIRST_CAPACITY);

  clear(): void {
    if (this.size === 0) return;
    this.size = 0;
    if (this.terms.length > FIRST_CAPACITY) this.resize(FIRST_CAPACITY);
    else this.slots.fill(0);
  }

  add(term: number, field: number): void {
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

  /** Visits the positions in the order of their terms, and gives each its rank. */
  eachInOrder(visit: (position: number, rank: number) => void): void {
    const { size, terms } = this;
    if (size === 1) return visit(0, 0);
    const order = new Float64Array(size);
    for (let i = 0; i < size; i++) order[i] = (terms[i] + 2 ** 31) * POSITIONS + i;
    order.sort();
    for (let rank = 0; rank < size; rank++) visit(order[rank] & (POSITIONS - 1), rank);
  }

  private slotOf(term: number, field: number): number {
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
    this.slots = new Int32Array(2 * capacity);
    for (let i = 0; i < this.size; i++) this.slots[this.slotOf(this.terms[i], this.fields[i])] = i + 1;
  }
}
