/** Finds the rows of a RowList by their fingerprints. */
import { newArray } from '../../../../native-free-shm/available-memory.ts';
import type { Random } from '../../../env/random.ts';
import type { RowList } from './graph-access.ts';

/**
 * A hash table with linear probing and one slot for each distinct fingerprint. Rows with equal vectors form a chain, so
 * duplicates do not lengthen the probe sequences.
 */
export class FingerprintIndex {
  private readonly fingerprints: Int32Array;
  /**
   * The first row of a chain + 1, or 0 for an empty slot. An exhausted chain keeps its last row + 1, negated, so that
   * probe sequences stay intact.
   */
  private readonly slots: Int32Array;
  /** The next row of the chain + 1, or 0. */
  private readonly next: Int32Array;
  private readonly shift: number;
  /** Random odd multipliers (multiply-shift hashing), because clients can choose vectors with any fingerprint. */
  private readonly lowFactor: number;
  private readonly highFactor: number;

  /** The index starts empty. Throws a RangeError if the allocation fails. */
  constructor({ count, links, fingerprints }: RowList, random: Random) {
    this.lowFactor = random.uint32() | 1;
    this.highFactor = random.uint32() | 1;
    this.fingerprints = fingerprints;
    this.shift = Math.clz32(Math.max(1, 2 * count - 1));
    this.slots = newArray(Int32Array, 2 ** (32 - this.shift));
    this.next = newArray(Int32Array, links.length);
  }

  add(row: number): void {
    const slot = this.slotOf(this.fingerprints[2 * row], this.fingerprints[2 * row + 1]);
    this.next[row] = this.slots[slot];
    this.slots[slot] = row + 1;
  }

  has(low: number, high: number): boolean {
    return this.slots[this.slotOf(low, high)] > 0;
  }

  /** Removes a row with this fingerprint and returns it, or returns -1. `add` must not be called afterwards. */
  take(low: number, high: number): number {
    const slot = this.slotOf(low, high);
    const row = this.slots[slot] - 1;
    if (row < 0) return -1;
    this.slots[slot] = this.next[row] || -(row + 1);
    return row;
  }

  private slotOf(low: number, high: number): number {
    const { slots, fingerprints } = this;
    let slot = (Math.imul(low, this.lowFactor) + Math.imul(high, this.highFactor)) >>> this.shift;
    for (; slots[slot] !== 0; slot = (slot + 1) & (slots.length - 1)) {
      const row = Math.abs(slots[slot]) - 1;
      if (fingerprints[2 * row] === low && fingerprints[2 * row + 1] === high) break;
    }
    return slot;
  }
}
