/**
 * The posting lists of the inverted index: sorted sets of doc ids. A set is a handle that may change with each
 * insertion or removal; 0 is the empty set.
 *
 *   list        | count, and the WIDE bit | ascending ids of 16 bits, or of 32 bits with WIDE … |
 *   directory   | -count | a list, or 0, for each range of ids … |        these lists store offsets within their range
 *
 * A list that outgrows MAX_LIST is converted to a directory, so an update moves at most a few KiB.
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { Blocks } from './blocks.ts';

const RANGE_BITS = 11;
const MAX_LIST = 1 << RANGE_BITS;
const WIDE = 1 << 30;
const MAX_NARROW = 0xffff;
const HEADER_BYTES = 4;

/** Returns the bytes per id in a list with this header word. */
const widthOf = (header: number): number => (header >= WIDE ? 4 : 2);

function numberAt(view: DataView, at: number, width: number): number {
  return width === 2 ? view.getUint16(at, true) : view.getInt32(at, true);
}

/**
 * Operations on the posting lists in one arena. `add` and `remove` return the set's new handle. Reserve `growthBytes`
 * before `add`.
 */
export class Postings extends Blocks {
  count(set: Handle): number {
    const header = this.headerOf(set);
    return header < 0 ? -header : header & ~WIDE;
  }

  /** Returns an upper bound on the bytes that one `add` allocates, given that all doc ids are below `end`. */
  growthBytes(set: Handle, end: number): number {
    if (this.isShortList(set)) return 8 * this.count(set) + 32;
    const directoryBytes = 16 * ((end >> RANGE_BITS) + 2);
    return this.headerOf(set) < 0 ? directoryBytes + 8 * MAX_LIST : 4 * directoryBytes + 64 * MAX_LIST;
  }

  has(set: Handle, number: number): boolean {
    const found: number[] = [];
    this.collect(set, number, number + 1, found);
    return found.length > 0;
  }

  /** Adds a doc id, which must not already be in the set. */
  add(set: Handle, number: number): Handle {
    if (this.isShortList(set)) return this.addToList(set, number);
    return this.addToDirectory(this.headerOf(set) < 0 ? set : this.split(set), number);
  }

  /** Removes a doc id, which must be in the set. Never allocates. */
  remove(set: Handle, number: number): Handle {
    const header = this.word(set, 0);
    if (header > 0) return this.removeFromList(set, number);
    const slot = 1 + (number >> RANGE_BITS);
    this.setWord(set, slot, this.removeFromList(this.word(set, slot) as Handle, number % MAX_LIST));
    this.setWord(set, 0, header + 1);
    if (header < -1) return set;
    this.arena.release(set);
    return 0;
  }

  /** Appends the set's doc ids in [from, to) to `out`, in ascending order. */
  collect(set: Handle, from: number, to: number, out: number[]): void {
    if (this.headerOf(set) >= 0) return this.collectList(set, 0, from, to, out);
    const end = Math.min(this.capacity(set) - 1, 1 + ((to - 1) >> RANGE_BITS));
    for (let range = from >> RANGE_BITS; range < end; range++)
      this.collectList(this.word(set, 1 + range) as Handle, range << RANGE_BITS, from, to, out);
  }

  release(set: Handle): void {
    if (set === 0) return;
    if (this.word(set, 0) < 0)
      for (let slot = this.capacity(set) - 1; slot > 0; slot--) this.release(this.word(set, slot) as Handle);
    this.arena.release(set);
  }

  private headerOf(set: Handle): number {
    return set === 0 ? 0 : this.word(set, 0);
  }

  private isShortList(set: Handle): boolean {
    const header = this.headerOf(set);
    return header >= 0 && (header & ~WIDE) < MAX_LIST;
  }

  /** Returns the offset of a list's end within its segment. */
  private endOf(list: Handle, header: number): number {
    return this.startOf(list) + HEADER_BYTES + (header & ~WIDE) * widthOf(header);
  }

  private collectList(list: Handle, base: number, from: number, to: number, out: number[]): void {
    if (list === 0) return;
    const view = this.viewOf(list);
    const header = this.word(list, 0);
    const width = widthOf(header);
    for (let at = this.position(list, from - base), end = this.endOf(list, header); at < end; at += width) {
      const number = base + numberAt(view, at, width);
      if (number >= to) return;
      out.push(number);
    }
  }

  /** Returns the offset, within the list's segment, of the first id that is at least `number`. */
  private position(list: Handle, number: number): number {
    const view = this.viewOf(list);
    const header = this.word(list, 0);
    const width = widthOf(header);
    const first = this.startOf(list) + HEADER_BYTES;
    let high = header & ~WIDE;
    let low = high > 0 && numberAt(view, first + (high - 1) * width, width) < number ? high : 0;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (numberAt(view, first + middle * width, width) < number) low = middle + 1;
      else high = middle;
    }
    return first + low * width;
  }

  private addToList(old: Handle, number: number): Handle {
    const before = this.headerOf(old);
    const header = number > MAX_NARROW ? before | WIDE : before;
    const width = widthOf(header);
    const bytes = HEADER_BYTES + ((header & ~WIDE) + 1) * width;
    const fits = header === before && bytes <= 4 * this.capacity(old);
    const list = fits ? old : this.moved(old, header, bytes + (bytes >> 2));
    const at = this.position(list, number);
    const end = this.endOf(list, header);
    if (at < end) this.bufferOf(list).copy(this.bufferOf(list), at + width, at, end);
    if (width === 2) this.viewOf(list).setUint16(at, number, true);
    else this.viewOf(list).setInt32(at, number, true);
    this.setWord(list, 0, header + 1);
    return list;
  }

  /**
   * Reallocates a list (0 means none) as a block of `bytes` bytes with this header, widening its ids if the header adds
   * WIDE.
   */
  private moved(old: Handle, header: number, bytes: number): Handle {
    const list = this.arena.allocate(bytes);
    this.setWord(list, 0, header);
    if (old === 0) return list;
    const count = header & ~WIDE;
    if (header === this.word(old, 0)) {
      const words = (count * widthOf(header) + 3) >> 2;
      for (let at = 1; at <= words; at++) this.setWord(list, at, this.word(old, at));
    } else {
      const first = this.startOf(old) + HEADER_BYTES;
      for (let i = 0; i < count; i++) this.setWord(list, 1 + i, numberAt(this.viewOf(old), first + 2 * i, 2));
    }
    this.arena.release(old);
    return list;
  }

  private removeFromList(list: Handle, number: number): Handle {
    const header = this.word(list, 0);
    const width = widthOf(header);
    const at = this.position(list, number);
    const end = this.endOf(list, header);
    if (at === end || numberAt(this.viewOf(list), at, width) !== number)
      throw new Error(`doc id ${number} is missing from the posting list it is being removed from`);
    if (at + width < end) this.bufferOf(list).copy(this.bufferOf(list), at, at + width, end);
    this.setWord(list, 0, header - 1);
    if ((header & ~WIDE) > 1) return list;
    this.arena.release(list);
    return 0;
  }

  private addToDirectory(old: Handle, number: number): Handle {
    const slot = 1 + (number >> RANGE_BITS);
    const directory = slot < this.capacity(old) ? old : this.resized(old, 2 * slot + 2);
    this.setWord(directory, slot, this.addToList(this.word(directory, slot) as Handle, number % MAX_LIST));
    this.setWord(directory, 0, this.word(directory, 0) - 1);
    return directory;
  }

  private split(list: Handle): Handle {
    const numbers: number[] = [];
    this.collectList(list, 0, 0, Number.POSITIVE_INFINITY, numbers);
    this.arena.release(list);
    let directory = this.resized(0, 2 + (numbers.at(-1)! >> RANGE_BITS));
    for (const number of numbers) directory = this.addToDirectory(directory, number);
    return directory;
  }
}
