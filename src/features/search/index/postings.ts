/**
 * Sets of document numbers. A set is a handle that may change with each addition and removal; 0 is the empty set.
 *
 *   list        | count | ascending numbers … |
 *   directory   | -count | a list, or 0, for each range of RANGE numbers … |
 *
 * A list that outgrows MAX_LIST becomes a directory, so a change moves at most a few KiB.
 */
import { Blocks } from './blocks.ts';

const OFFSET_MASK = 0x3ffffff;
const RANGE_BITS = 11;
const MAX_LIST = 1 << RANGE_BITS;

export class Postings extends Blocks {
  count(set: number): number {
    return set === 0 ? 0 : Math.abs(this.word(set, 0));
  }

  /** Returns the most bytes that one `add` allocates if all numbers are below `end`. */
  growthBytes(set: number, end: number): number {
    const count = set === 0 ? 0 : this.word(set, 0);
    if (count >= 0 && count < MAX_LIST) return 8 * count + 32;
    const directoryBytes = 16 * ((end >> RANGE_BITS) + 2);
    return count < 0 ? directoryBytes + 8 * MAX_LIST : 4 * directoryBytes + 64 * MAX_LIST;
  }

  /** Adds a number that is not in the set. */
  add(set: number, number: number): number {
    const count = set === 0 ? 0 : this.word(set, 0);
    if (count >= 0 && count < MAX_LIST) return this.addToList(set, number);
    return this.addToDirectory(count < 0 ? set : this.split(set), number);
  }

  /** Removes a number that is in the set. It allocates nothing. */
  remove(set: number, number: number): number {
    const count = this.word(set, 0);
    if (count > 0) return this.removeFromList(set, number);
    const slot = 1 + (number >> RANGE_BITS);
    this.setWord(set, slot, this.removeFromList(this.word(set, slot), number));
    this.setWord(set, 0, count + 1);
    if (count < -1) return set;
    this.arena.release(set);
    return 0;
  }

  /** Appends the numbers in [from, to) to `out`. */
  collect(set: number, from: number, to: number, out: number[]): void {
    if (set === 0) return;
    const count = this.word(set, 0);
    if (count < 0) {
      const end = Math.min(this.capacity(set), 2 + ((to - 1) >> RANGE_BITS));
      for (let slot = 1 + (from >> RANGE_BITS); slot < end; slot++) this.collect(this.word(set, slot), from, to, out);
      return;
    }
    for (let at = this.position(set, from); at <= count && this.word(set, at) < to; at++) out.push(this.word(set, at));
  }

  release(set: number): void {
    if (set === 0) return;
    if (this.word(set, 0) < 0)
      for (let slot = this.capacity(set) - 1; slot > 0; slot--) this.release(this.word(set, slot));
    this.arena.release(set);
  }

  /** Returns the word of a list that has the first number which is not less than this one. */
  private position(list: number, number: number): number {
    const words = this.arena.i32[list >>> 26];
    const base = (list & OFFSET_MASK) << 2;
    let low = 1;
    let high = words[base] + 1;
    if (words[base + high - 1] < number) return high;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (words[base + middle] < number) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private addToList(old: number, number: number): number {
    const count = this.count(old);
    const list = count + 2 > this.capacity(old) ? this.resized(old, count + (count >> 2) + 4) : old;
    const words = this.arena.i32[list >>> 26];
    const base = (list & OFFSET_MASK) << 2;
    const at = base + this.position(list, number);
    if (at <= base + count) words.copyWithin(at + 1, at, base + count + 1);
    words[at] = number;
    words[base] = count + 1;
    return list;
  }

  private removeFromList(list: number, number: number): number {
    const words = this.arena.i32[list >>> 26];
    const base = (list & OFFSET_MASK) << 2;
    const at = base + this.position(list, number);
    if (words[at] !== number) throw new Error(`postings: ${number} is not in its list`);
    words.copyWithin(at, at + 1, base + words[base] + 1);
    if (--words[base] > 0) return list;
    this.arena.release(list);
    return 0;
  }

  private addToDirectory(old: number, number: number): number {
    const slot = 1 + (number >> RANGE_BITS);
    const directory = slot < this.capacity(old) ? old : this.resized(old, 2 * slot + 2);
    this.setWord(directory, slot, this.addToList(this.word(directory, slot), number));
    this.setWord(directory, 0, this.word(directory, 0) - 1);
    return directory;
  }

  private split(list: number): number {
    const count = this.word(list, 0);
    let directory = this.resized(0, 2 + (this.word(list, count) >> RANGE_BITS));
    for (let at = 1; at <= count; at++) directory = this.addToDirectory(directory, this.word(list, at));
    this.arena.release(list);
    return directory;
  }
}
