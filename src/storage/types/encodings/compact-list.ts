/**
 * A list of short strings and integers in one block. It uses Redis's listpack format, so that RDB files and DUMP
 * payloads contain it unchanged.
 *
 *   block:    | lead: bytes of the owner | gap | total bytes u32 | elements u16 | element | element | … | 0xff |
 *   element:  encoding and data, then its length (1 to 5 bytes) for reading backwards                   compact-element.ts
 *
 * A list is identified by the handle of its block. Methods that modify a list may reallocate it, and return its current
 * handle. Positions (`at`) are byte offsets from the `total bytes` field; 0 means none.
 *
 * Invariant 1: total bytes counts from its own field to the 0xff inclusive; the block may be longer.
 * Invariant 2: a string that is the canonical decimal form of a 64-bit integer is stored as an integer.
 * Invariant 3: elements = 65535 means that the list has at least that many elements, which must be counted.
 * Invariant 4: only lists with `hasGap` have a gap; the last word of the lead stores its length.
 */

import { copyByView, LastView, MAX_VIEW_COPY, moveWithin } from '../../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import {
  backBytes,
  EMPTY_COMPACT_BYTES,
  END,
  elementBytes,
  HEADER_BYTES,
  INT_13,
  INT_16,
  INT_24,
  INT_32,
  INT_64,
  isShortText,
  isValidCompactList,
  STRING_6,
  STRING_12,
  STRING_32,
  UNKNOWN_COUNT,
  writeShortText,
} from './compact-element.ts';
import { ReadonlyCompactList } from './readonly-compact-list.ts';

const MAX_LOOP_COPY = 24;

/** The compact lists (listpacks) of one arena. The caller holds the latch and reserves memory before a change. */
export class CompactList extends ReadonlyCompactList<Arena> {
  /** The offset of the new element, set by `insert`, `append` and `replace`. */
  writeOffset = 0;
  private readonly sources = new LastView();

  /** Creates an empty list with space for `bytes`. Its lead is undefined. */
  create(bytes: number = EMPTY_COMPACT_BYTES): Handle {
    const h = this.arena.allocate(this.lead + Math.max(bytes, EMPTY_COMPACT_BYTES));
    const view = this.arena.view[segmentOf(h)];
    const base = this.firstBase(h);
    view.setUint32(base, EMPTY_COMPACT_BYTES, true);
    view.setUint16(base + 4, 0, true);
    view.setUint8(base + HEADER_BYTES, END);
    return h;
  }

  /** Creates a list by copying the listpack bytes[start, end), which must be valid (`isValidCompactList`). */
  createFrom(bytes: Buffer, start: number, end: number): Handle {
    const h = this.arena.allocate(this.lead + end - start);
    bytes.copy(this.arena.buf[segmentOf(h)], this.firstBase(h), start, end);
    return h;
  }

  /** Initializes the gap of a new block to 0, and returns its `base`. */
  private firstBase(h: Handle): number {
    const base = byteIndex(h) + this.lead;
    if (this.hasGap) this.arena.i32[segmentOf(h)][(base >> 2) - 1] = 0;
    return base;
  }

  /** Returns the number of bytes from `base` to the end of the block. */
  protected capacityFrom(h: Handle, base: number): number {
    return this.arena.blockBytes(h) - (base - byteIndex(h));
  }

  /**
   * Inserts bytes[start, end) before offset `at`, or at the end if `at` is 0. The bytes must not be in this list.
   * Returns the list.
   */
  insert(h: Handle, at: number, bytes: Buffer, start: number, end: number): Handle {
    if (this.insertShort(h, at, bytes, start, end)) return h;
    const size = this.measure(bytes, start, end);
    h = this.open(h, at, size);
    this.writeElement(h, bytes, start, end);
    this.changeCount(h, 1);
    return h;
  }

  /** The fast path of `insert`, for a short string that fits into the block. Returns false if it did nothing. */
  private insertShort(h: Handle, at: number, bytes: Buffer, start: number, end: number): boolean {
    if (!isShortText(bytes, start, end)) return false;
    const length = end - start;
    const arena = this.arena;
    const view = arena.view[segmentOf(h)];
    const base = this.base(h);
    const total = view.getUint32(base, true);
    if (total + length + 2 > this.capacityFrom(h, base)) return false;
    if (at === 0) at = total - 1;
    this.writeOffset = at;
    const p = base + at;
    const behind = p + length + 2;
    arena.willChange(h);
    if (at === total - 1) view.setUint8(behind, END);
    else moveWithin(arena.buf[segmentOf(h)], behind, p, base + total);
    view.setUint32(base, total + length + 2, true);
    writeShortText(view, p, bytes, start, end);
    const count = view.getUint16(base + 4, true);
    if (count !== UNKNOWN_COUNT) view.setUint16(base + 4, count + 1, true);
    return true;
  }

  append(h: Handle, bytes: Buffer, start: number, end: number): Handle {
    return this.insert(h, 0, bytes, start, end);
  }

  prepend(h: Handle, bytes: Buffer, start: number, end: number): Handle {
    return this.insert(h, HEADER_BYTES, bytes, start, end);
  }

  /** Inserts an integer (within ±2^53) before offset `at`, or at the end if that is 0. Returns the list. */
  insertInteger(h: Handle, at: number, value: number): Handle {
    const size = this.measureInteger(value);
    h = this.open(h, at, size);
    this.writeElement(h, this.texts, 0, 0);
    this.changeCount(h, 1);
    return h;
  }

  /** Replaces the element at `at` by bytes[start, end), which must not be in this list. Returns the list. */
  replace(h: Handle, at: number, bytes: Buffer, start: number, end: number): Handle {
    const size = this.measure(bytes, start, end);
    return this.exchange(h, at, size, bytes, start, end);
  }

  /** Replaces the element at `at` by an integer within ±2^53. Returns the list. */
  replaceInteger(h: Handle, at: number, value: number): Handle {
    const size = this.measureInteger(value);
    return this.exchange(h, at, size, this.texts, 0, 0);
  }

  private exchange(h: Handle, at: number, size: number, bytes: Buffer, start: number, end: number): Handle {
    const old = elementBytes(this.arena.u8[segmentOf(h)], this.base(h) + at);
    if (size > old) {
      h = this.open(h, at, size - old);
    } else {
      this.arena.willChange(h);
      if (size < old) this.close(h, at, old - size);
      this.writeOffset = at;
    }
    this.writeElement(h, bytes, start, end);
    return h;
  }

  /**
   * Removes up to `count` elements starting at `at`, and returns the list. The following element is then at `at`,
   * unless `atEnd` is true.
   */
  remove(h: Handle, at: number, count = 1): Handle {
    const u8 = this.arena.u8[segmentOf(h)];
    const base = this.base(h);
    let p = base + at;
    let removed = 0;
    while (removed < count && u8[p] !== END) {
      p += elementBytes(u8, p);
      removed++;
    }
    if (removed === 0) return h;
    const many = this.arena.view[segmentOf(h)].getUint16(base + 4, true) === UNKNOWN_COUNT;
    this.arena.willChange(h);
    this.close(h, at, p - base - at);
    if (many) this.recount(h);
    else this.changeCount(h, -removed);
    return this.shrunk(h);
  }

  /** Makes space for `size` bytes at `at` (0 means the end), in a new block if necessary. Returns the list. */
  protected open(h: Handle, at: number, size: number): Handle {
    const arena = this.arena;
    const base = this.base(h);
    const total = arena.view[segmentOf(h)].getUint32(base, true);
    if (at === 0) at = total - 1;
    this.writeOffset = at;
    if (total + size <= this.capacityFrom(h, base)) {
      arena.willChange(h);
      moveWithin(arena.buf[segmentOf(h)], base + at + size, base + at, base + total);
      arena.view[segmentOf(h)].setUint32(base, total + size, true);
      return h;
    }
    const next = arena.allocate(this.lead + total + size);
    this.copyLead(h, next);
    const nextBase = this.firstBase(next);
    const from = arena.buf[segmentOf(h)];
    const to = arena.buf[segmentOf(next)];
    from.copy(to, nextBase, base, base + at);
    from.copy(to, nextBase + at + size, base + at, base + total);
    arena.view[segmentOf(next)].setUint32(nextBase, total + size, true);
    arena.release(h);
    return next;
  }

  private copyLead(from: Handle, to: Handle): void {
    const source = this.arena.i32[segmentOf(from)];
    const target = this.arena.i32[segmentOf(to)];
    for (let i = 0; i < this.lead >> 2; i++) target[wordIndex(to) + i] = source[wordIndex(from) + i];
  }

  /** Removes `size` bytes at `at`; the caller has called willChange. */
  private close(h: Handle, at: number, size: number): void {
    const base = this.base(h);
    const view = this.arena.view[segmentOf(h)];
    const total = view.getUint32(base, true);
    moveWithin(this.arena.buf[segmentOf(h)], base + at, base + at + size, base + total);
    view.setUint32(base, total - size, true);
  }

  /** Reallocates a list to a smaller block if it uses less than about half of its block. Returns the list. */
  protected shrunk(h: Handle): Handle {
    return (this.lead + this.bytes(h)) * 2 + 64 > this.arena.blockBytes(h) ? h : this.shrinkToFit(h);
  }

  /** Reallocates a list to a block that just fits it, if memory is available. Returns the list. */
  shrinkToFit(h: Handle): Handle {
    const arena = this.arena;
    const bytes = this.lead + this.bytes(h);
    if (!arena.reserve(bytes)) return h;
    const next = arena.allocate(bytes);
    const start = this.base(h);
    this.copyLead(h, next);
    arena.buf[segmentOf(h)].copy(arena.buf[segmentOf(next)], this.firstBase(next), start, start + bytes - this.lead);
    arena.release(h);
    return next;
  }

  protected changeCount(h: Handle, change: number): void {
    const view = this.arena.view[segmentOf(h)];
    const at = this.base(h) + 4;
    const count = view.getUint16(at, true);
    if (count !== UNKNOWN_COUNT) view.setUint16(at, Math.min(count + change, UNKNOWN_COUNT), true);
  }

  protected recount(h: Handle): void {
    const u8 = this.arena.u8[segmentOf(h)];
    const base = this.base(h);
    let count = 0;
    for (let p = base + HEADER_BYTES; u8[p] !== END && count < UNKNOWN_COUNT; p += elementBytes(u8, p)) count++;
    this.arena.view[segmentOf(h)].setUint16(base + 4, count, true);
  }

  /** Writes the measured element at `writeOffset`. */
  protected writeElement(h: Handle, bytes: Buffer, start: number, end: number): void {
    const segment = segmentOf(h);
    const view = this.arena.view[segment];
    const p = this.base(h) + this.writeOffset;
    const value = this.integer;
    switch (this.encoding) {
      case 0:
        view.setUint16(p, value | 0x100, true);
        return;
      case INT_13:
        view.setUint8(p, INT_13 | ((value & 0x1fff) >> 8));
        view.setUint8(p + 1, value & 255);
        view.setUint8(p + 2, 2);
        return;
      case INT_16:
        view.setUint8(p, INT_16);
        view.setInt16(p + 1, value, true);
        view.setUint8(p + 3, 3);
        return;
      case INT_24:
        view.setUint8(p, INT_24);
        view.setInt16(p + 1, value, true);
        view.setUint8(p + 3, (value >> 16) & 255);
        view.setUint8(p + 4, 4);
        return;
      case INT_32:
        view.setUint8(p, INT_32);
        view.setInt32(p + 1, value, true);
        view.setUint8(p + 5, 5);
        return;
      case INT_64:
        view.setUint8(p, INT_64);
        view.setInt32(p + 1, this.low, true);
        view.setInt32(p + 5, this.high, true);
        view.setUint8(p + 9, 9);
        return;
    }
    this.writeString(segment, p, bytes, start, end);
  }

  private writeString(segment: number, p: number, bytes: Buffer, start: number, end: number): void {
    const buf = this.arena.buf[segment];
    const length = end - start;
    let data = p + 1;
    if (this.encoding === STRING_6) {
      buf[p] = STRING_6 | length;
    } else if (this.encoding === STRING_12) {
      buf[p] = STRING_12 | (length >> 8);
      buf[p + 1] = length & 255;
      data = p + 2;
    } else {
      buf[p] = STRING_32;
      buf.writeUInt32LE(length, p + 1);
      data = p + 5;
    }
    if (length > MAX_VIEW_COPY) bytes.copy(buf, data, start, end);
    else if (length > MAX_LOOP_COPY) copyByView(this.arena.view[segment], data, this.sources.of(bytes), start, length);
    else for (let i = 0; i < length; i++) buf[data + i] = bytes[start + i];
    const size = data + length - p;
    const back = backBytes(size);
    let at = data + length + back - 1;
    let rest = size;
    buf[data + length] = 0;
    for (let i = 0; i < back; i++) {
      buf[at--] = (rest & 127) | (i === back - 1 ? 0 : 128);
      rest = Math.floor(rest / 128);
    }
  }

  /**
   * Moves the elements from offset `at` onwards to a new list, whose lead is undefined, and stores the new list's
   * handle in `writeOffset`. Returns the handle of the shortened list. `at` must be neither 0 nor the first offset.
   */
  split(h: Handle, at: number): Handle {
    const arena = this.arena;
    const total = this.bytes(h);
    const tail = this.create(HEADER_BYTES + total - at);
    const base = this.base(h);
    arena.buf[segmentOf(h)].copy(arena.buf[segmentOf(tail)], this.base(tail) + HEADER_BYTES, base + at, base + total);
    arena.view[segmentOf(tail)].setUint32(this.base(tail), HEADER_BYTES + total - at, true);
    this.recount(tail);
    arena.willChange(h);
    arena.u8[segmentOf(h)][base + at] = END;
    arena.view[segmentOf(h)].setUint32(base, at + 1, true);
    this.recount(h);
    const head = this.shrunk(h);
    this.writeOffset = tail;
    return head;
  }

  /**
   * Appends all elements of `other` to `h`, without changing `other`. Returns the handle of the combined list, which
   * may have been reallocated.
   */
  concatenate(h: Handle, other: Handle): Handle {
    const arena = this.arena;
    const body = this.bytes(other) - EMPTY_COMPACT_BYTES;
    h = this.open(h, 0, body);
    const from = this.base(other) + HEADER_BYTES;
    arena.buf[segmentOf(other)].copy(arena.buf[segmentOf(h)], this.base(h) + this.writeOffset, from, from + body);
    this.recount(h);
    return h;
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(h: Handle): void {
    const bytes = this.bytes(h);
    if (bytes > this.capacityFrom(h, this.base(h))) throw new Error('compact list: longer than its block');
    const base = this.base(h);
    if (!isValidCompactList(this.arena.buf[segmentOf(h)], base, base + bytes)) throw new Error('compact list: damaged');
  }
}
