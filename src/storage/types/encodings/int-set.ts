/**
 * A sorted array of distinct 64-bit integers in one block. It uses Redis's intset format, so that RDB files and DUMP
 * payloads contain it unchanged.
 *
 *   block:  | bytes per integer u32: 2, 4 or 8 | integers u32 | integer | integer | …      little endian, the block may be longer
 *
 * A set is identified by the handle of its block. Methods that modify a set may reallocate it, and return its current
 * handle.
 *
 * Invariant 1: the integers are in ascending order, without duplicates.
 * Invariant 2: all integers are as wide as the widest one ever added; they never become narrower.
 */

import { moveWithin } from '../../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import { parseInt64, parseInteger, writeInteger } from '../../../resp/numbers.ts';
import { MAX_INTEGER_TEXT, TEXT_SLOT_BYTES, TEXT_SLOTS } from './readonly-compact-list.ts';

const HEADER_BYTES = 8;
const TWO_32 = 4294967296;
/** The limit of Redis: sizes must fit into 32 bits. */
export const MAX_INT_SET_ENTRIES = 2 ** 30;

/**
 * Returns the index of the first integer that is not below `probe`, among `count` integers of 2 or 4 bytes from byte
 * `first` on. The last integer must not be below `probe`. The binary search does not branch on the data, which is
 * unpredictable. With `searchWide` for all widths, SINTERCARD of two sets of 500 integers took 1.34 times the CPU time.
 */
function searchNarrow(view: DataView, first: number, count: number, width: number, probe: number): number {
  const shift = width >> 1;
  let low = 0;
  for (let length = count; length > 1; length -= length >> 1) {
    const half = length >> 1;
    const at = first + ((low + half - 1) << shift);
    const value = width === 2 ? view.getInt16(at, true) : view.getInt32(at, true);
    low += Math.imul(half, +(value < probe));
  }
  return low;
}

/**
 * Operates on any intset of one arena. First set the probe (the integer to look up), then call `find`, and then `add`
 * or `remove`.
 */
export class IntSet {
  readonly arena: Arena;

  // ---- the probe: the integer for `find`, `add` and `remove`; low is unsigned
  private probeHigh = 0;
  private probeLow = 0;
  /** The probe's value, rounded beyond ±2^53. */
  private probe = 0;
  /** The index of the probe, or where to insert it. Set by `find`. */
  private probeIndex = 0;

  // ---- registers of `read`
  /** The integer as text: tBuf[tStart, tEnd), valid until 8 more integers were read. */
  readonly tBuf = Buffer.alloc(TEXT_SLOTS * TEXT_SLOT_BYTES);
  readonly tView = new DataView(this.tBuf.buffer, this.tBuf.byteOffset, this.tBuf.length);
  tStart = 0;
  tEnd = 0;
  /** The 32-bit halves of the integer. */
  high = 0;
  low = 0;

  constructor(arena: Arena) {
    this.arena = arena;
  }

  /** Creates an empty set. */
  create(): Handle {
    const h = this.arena.allocate(HEADER_BYTES);
    const at = wordIndex(h);
    const i32 = this.arena.i32[segmentOf(h)];
    i32[at] = 2;
    i32[at + 1] = 0;
    return h;
  }

  /** Creates a set by copying the intset bytes[start, end), which must be valid (`isValidIntSet`). */
  createFrom(bytes: Buffer, start: number, end: number): Handle {
    const h = this.arena.allocate(end - start);
    bytes.copy(this.arena.buf[segmentOf(h)], byteIndex(h), start, end);
    return h;
  }

  /** Returns the bytes per integer. */
  width(h: Handle): number {
    return this.arena.i32[segmentOf(h)][wordIndex(h)];
  }

  count(h: Handle): number {
    return this.arena.i32[segmentOf(h)][wordIndex(h) + 1];
  }

  /** Returns the bytes of the whole set. */
  bytes(h: Handle): number {
    return HEADER_BYTES + this.width(h) * this.count(h);
  }

  // ---- the probe

  /**
   * Sets the probe to the integer whose canonical text is bytes[start, end). Returns false if it is not a 64-bit
   * integer.
   */
  probeText(bytes: Buffer, start: number, end: number): boolean {
    const length = end - start;
    if (length === 0 || length > MAX_INTEGER_TEXT) return false;
    const value = parseInteger(bytes, start, end);
    if (!Number.isNaN(value)) {
      this.probe = value;
      this.probeLow = value >>> 0;
      this.probeHigh = Math.floor(value / TWO_32);
      return true;
    }
    const big = length > 15 ? parseInt64(bytes, start, end) : null;
    if (big === null) return false;
    this.probeHalves(Number(big >> 32n), Number(big & 0xffffffffn));
    return true;
  }

  /** Sets the probe to high * 2^32 + low. */
  probeHalves(high: number, low: number): void {
    this.probeHigh = high;
    this.probeLow = low;
    this.probe = high * TWO_32 + low;
  }

  /** Returns the bytes per integer that the probe needs. */
  private probeWidth(): number {
    const value = this.probe;
    if (value >= -32768 && value < 32768) return 2;
    return value >= -2147483648 && value < 2147483648 ? 4 : 8;
  }

  /** Returns true if the probe is in the set. Remembers its index for `add` and `remove`. */
  find(h: Handle): boolean {
    const width = this.width(h);
    const count = this.count(h);
    if (this.probeWidth() > width) {
      this.probeIndex = this.probe < 0 ? 0 : count;
      return false;
    }
    const view = this.arena.view[segmentOf(h)];
    const first = byteIndex(h) + HEADER_BYTES;
    // This is a fast path for members that are added in ascending order.
    if (count === 0 || this.compare(view, first + (count - 1) * width, width) < 0) {
      this.probeIndex = count;
      return false;
    }
    const low =
      width === 8 ? this.searchWide(view, first, count) : searchNarrow(view, first, count, width, this.probe | 0);
    this.probeIndex = low;
    return this.compare(view, first + low * width, width) === 0;
  }

  /** Works like `searchNarrow` for integers of 8 bytes and the probe. */
  private searchWide(view: DataView, first: number, count: number): number {
    let low = 0;
    for (let length = count; length > 1; length -= length >> 1) {
      const half = length >> 1;
      low += half * Number(this.compare(view, first + (low + half - 1) * 8, 8) < 0);
    }
    return low;
  }

  /** Compares the integer at byte `at` with the probe, which fits into `width`: < 0, 0 or > 0. */
  private compare(view: DataView, at: number, width: number): number {
    if (width === 2) return view.getInt16(at, true) - this.probe;
    if (width === 4) return view.getInt32(at, true) - this.probe;
    const high = view.getInt32(at + 4, true) - this.probeHigh;
    return high !== 0 ? high : view.getUint32(at, true) - this.probeLow;
  }

  /** Adds the probe, which the last `find` did not find in this set; returns the set. */
  add(h: Handle): Handle {
    const width = this.width(h);
    const needed = this.probeWidth();
    const count = this.count(h);
    if (needed > width) h = this.widen(h, needed);
    else h = this.open(h, width, count);
    this.writeProbe(h, this.probeIndex);
    this.arena.i32[segmentOf(h)][wordIndex(h) + 1] = count + 1;
    return h;
  }

  /** Makes space for one more integer at `probeIndex`. */
  private open(h: Handle, width: number, count: number): Handle {
    const arena = this.arena;
    const base = byteIndex(h);
    const end = base + HEADER_BYTES + count * width;
    const gap = base + HEADER_BYTES + this.probeIndex * width;
    if (end + width - base <= arena.blockBytes(h)) {
      arena.willChange(h);
      if (gap < end) moveWithin(arena.buf[segmentOf(h)], gap + width, gap, end);
      return h;
    }
    const next = arena.allocate(end + width - base);
    const from = arena.buf[segmentOf(h)];
    const to = arena.buf[segmentOf(next)];
    const nextBase = byteIndex(next);
    from.copy(to, nextBase, base, gap);
    from.copy(to, nextBase + gap - base + width, gap, end);
    arena.release(h);
    return next;
  }

  /** Moves the set to a new block with wider integers and space at `probeIndex`, which is 0 or the end. */
  private widen(h: Handle, width: number): Handle {
    const arena = this.arena;
    const count = this.count(h);
    const next = arena.allocate(HEADER_BYTES + (count + 1) * width);
    const at = wordIndex(next);
    const i32 = arena.i32[segmentOf(next)];
    i32[at] = width;
    i32[at + 1] = count;
    const shift = this.probeIndex === 0 ? 1 : 0;
    for (let i = 0; i < count; i++) {
      this.load(h, i);
      this.write(next, i + shift, this.high, this.low);
    }
    arena.release(h);
    return next;
  }

  private writeProbe(h: Handle, index: number): void {
    this.write(h, index, this.probeHigh, this.probeLow);
  }

  private write(h: Handle, index: number, high: number, low: number): void {
    const width = this.width(h);
    const at = byteIndex(h) + HEADER_BYTES + index * width;
    const view = this.arena.view[segmentOf(h)];
    if (width === 2) return view.setInt16(at, low, true);
    view.setInt32(at, low, true);
    if (width === 8) view.setInt32(at + 4, high, true);
  }

  /** Removes the probe, which the last `find` found in this set; returns the set. */
  remove(h: Handle): Handle {
    return this.removeAt(h, this.probeIndex);
  }

  /** Removes integer `index`; returns the set. */
  removeAt(h: Handle, index: number): Handle {
    const arena = this.arena;
    const width = this.width(h);
    const count = this.count(h);
    const base = byteIndex(h);
    const end = base + HEADER_BYTES + count * width;
    const gap = base + HEADER_BYTES + index * width;
    arena.willChange(h);
    if (gap + width < end) moveWithin(arena.buf[segmentOf(h)], gap, gap + width, end);
    arena.i32[segmentOf(h)][wordIndex(h) + 1] = count - 1;
    return this.shrunk(h);
  }

  /** Reallocates a set to a smaller block if it uses less than about half of its block. Returns the set. */
  private shrunk(h: Handle): Handle {
    const arena = this.arena;
    const bytes = this.bytes(h);
    if (bytes * 2 + 64 > arena.blockBytes(h) || !arena.reserve(bytes)) return h;
    const base = byteIndex(h);
    const next = this.createFrom(arena.buf[segmentOf(h)], base, base + bytes);
    arena.release(h);
    return next;
  }

  // ---- reading

  /** Loads the integer at `index` into `high` and `low`. */
  load(h: Handle, index: number): void {
    const width = this.width(h);
    const at = byteIndex(h) + HEADER_BYTES + index * width;
    const view = this.arena.view[segmentOf(h)];
    if (width === 8) {
      this.high = view.getInt32(at + 4, true);
      this.low = view.getUint32(at, true);
      return;
    }
    const value = width === 2 ? view.getInt16(at, true) : view.getInt32(at, true);
    this.high = value >> 31;
    this.low = value >>> 0;
  }

  /** Fills the registers with integer `index`. */
  read(h: Handle, index: number): void {
    this.load(h, index);
    const start = this.tStart === (TEXT_SLOTS - 1) * TEXT_SLOT_BYTES ? 0 : this.tStart + TEXT_SLOT_BYTES;
    this.tStart = start;
    const value = this.high * TWO_32 + this.low;
    if (Number.isSafeInteger(value)) this.tEnd = writeInteger(this.tBuf, start, value);
    else this.tEnd = start + this.tBuf.write(this.exactValue().toString(), start, 'latin1');
  }

  /** Returns the last integer that was loaded. */
  exactValue(): bigint {
    return BigInt(this.high) * BigInt(TWO_32) + BigInt(this.low);
  }

  /**
   * Returns the maximum decimal length of the set's integers. Only the first and the last integer need to be checked.
   */
  longestText(h: Handle): number {
    this.read(h, 0);
    const first = this.tEnd - this.tStart;
    this.read(h, this.count(h) - 1);
    return Math.max(first, this.tEnd - this.tStart);
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(h: Handle): void {
    const bytes = this.bytes(h);
    if (bytes > this.arena.blockBytes(h)) throw new Error('int set: longer than its block');
    const base = byteIndex(h);
    const buf = this.arena.buf[segmentOf(h)];
    if (this.count(h) > 0 && !isValidIntSet(buf, base, base + bytes)) throw new Error('int set: damaged');
  }
}

/** Returns true if these bytes are a valid set that is not empty. */
export function isValidIntSet(bytes: Buffer, start: number, end: number): boolean {
  if (end - start < HEADER_BYTES) return false;
  const width = bytes.readUInt32LE(start);
  const count = bytes.readUInt32LE(start + 4);
  if (width !== 2 && width !== 4 && width !== 8) return false;
  if (count === 0 || HEADER_BYTES + count * width !== end - start) return false;
  let last = Number.NEGATIVE_INFINITY;
  let lastLow = 0;
  for (let at = start + HEADER_BYTES; at < end; at += width) {
    if (width === 8) {
      const high = bytes.readInt32LE(at + 4);
      const low = bytes.readUInt32LE(at);
      if (high < last || (high === last && low <= lastLow)) return false;
      last = high;
      lastLow = low;
    } else {
      const value = width === 2 ? bytes.readInt16LE(at) : bytes.readInt32LE(at);
      if (value <= last) return false;
      last = value;
    }
  }
  return true;
}
