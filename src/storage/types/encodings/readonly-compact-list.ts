/** The methods that read compact lists. compact-list.ts describes the format, and has the methods that change them. */

import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, segmentOf } from '../../../../native-free-shm/memory/handle.ts';
import { parseInt64, parseInteger, writeInteger } from '../../../resp/numbers.ts';
import {
  backBytes,
  END,
  elementBytes,
  HEADER_BYTES,
  INT_13,
  INT_16,
  INT_24,
  INT_32,
  INT_64,
  integerOf,
  STRING_6,
  STRING_12,
  STRING_32,
  sameBytes,
  skipElements,
  UNKNOWN_COUNT,
} from './compact-element.ts';

const TWO_32 = 4294967296;

/** The maximum length of a 64-bit integer in decimal. */
export const MAX_INTEGER_TEXT = 20;
/** The number of recently read integers whose decimal strings stay valid in the scratch buffer. */
export const TEXT_SLOTS = 8;
export const TEXT_SLOT_BYTES = 24;

/** The memory that handles refer to: an arena, or a thread's buffer with a decompressed list node. */
export type Segments = Pick<Arena, 'u8' | 'i32' | 'buf' | 'view'>;

/** Reads the compact lists in `arena`. */
export class ReadonlyCompactList<Memory extends Segments = Segments> {
  readonly arena: Memory;
  /** The size in bytes of the prefix that precedes the list in its block and belongs to the list's owner. */
  readonly lead: number;
  protected readonly hasGap: boolean;

  // ---- registers of `read`
  /** The element as text: vBuf[vStart, vEnd), valid until the list changes or 8 more integers were read. */
  vBuf: Buffer;
  vStart = 0;
  vEnd = 0;
  private vSegment = 0;
  isInteger = false;
  /** The value of an integer. Beyond ±2^53 it is rounded. */
  value = Number.NaN;

  // ---- registers of `measure`: the element to be written or found
  protected encoding = 0;
  private dataBytes = 0;
  protected integer = Number.NaN;
  /**
   * The signed 32-bit halves of a 64-bit integer. Timestamps need this encoding, and a bigint would cause an
   * allocation.
   */
  protected high = 0;
  protected low = 0;

  protected readonly texts = Buffer.alloc(TEXT_SLOTS * TEXT_SLOT_BYTES);
  private readonly textView = new DataView(this.texts.buffer, this.texts.byteOffset, this.texts.length);
  private textAt = 0;

  constructor(arena: Memory, lead = 0, hasGap = false) {
    this.arena = arena;
    this.lead = lead;
    this.hasGap = hasGap;
    this.vBuf = this.texts;
  }

  /** Returns the byte position of the list in its segment's buffer. */
  base(h: Handle): number {
    const base = byteIndex(h) + this.lead;
    return this.hasGap ? base + this.arena.i32[segmentOf(h)][(base >> 2) - 1] : base;
  }

  /** Returns the bytes of the list without its lead. */
  bytes(h: Handle): number {
    return this.arena.view[segmentOf(h)].getUint32(this.base(h), true);
  }

  count(h: Handle): number {
    const count = this.arena.view[segmentOf(h)].getUint16(this.base(h) + 4, true);
    if (count !== UNKNOWN_COUNT) return count;
    let elements = 0;
    for (let at = this.first(h); at !== 0; at = this.next(h, at)) elements++;
    return elements;
  }

  /** Returns the offset of the first element, or 0 if the list is empty. */
  first(h: Handle): number {
    return this.arena.u8[segmentOf(h)][this.base(h) + HEADER_BYTES] === END ? 0 : HEADER_BYTES;
  }

  last(h: Handle): number {
    return this.before(h, this.bytes(h) - 1);
  }

  /** Returns the offset of the element `count` places further on, or 0 if there is none. */
  next(h: Handle, at: number, count = 1): number {
    const base = this.base(h);
    const p = skipElements(this.arena.u8[segmentOf(h)], base + at, count);
    return p === 0 ? 0 : p - base;
  }

  prev(h: Handle, at: number): number {
    return this.before(h, at);
  }

  /** Returns the offset of the element that ends at `at`, or 0 if there is none. */
  private before(h: Handle, at: number): number {
    if (at === HEADER_BYTES) return 0;
    const u8 = this.arena.u8[segmentOf(h)];
    const end = this.base(h) + at - 1;
    let length = 0;
    for (let i = 0, scale = 1; ; i++, scale *= 128) {
      const byte = u8[end - i];
      length += (byte & 127) * scale;
      if ((byte & 128) === 0) break;
    }
    return at - length - backBytes(length);
  }

  /** Returns the offset of element `index`, counted from the end if negative, or 0 if there is none. */
  seek(h: Handle, index: number): number {
    const count = this.arena.view[segmentOf(h)].getUint16(this.base(h) + 4, true);
    if (count !== UNKNOWN_COUNT) {
      if (index >= count || index < -count) return 0;
      if (index >= 0 && index > count >> 1) index -= count;
      else if (index < 0 && -index > (count >> 1) + 1) index += count;
    }
    let at: number;
    if (index >= 0) {
      at = this.first(h);
      if (at !== 0) at = this.next(h, at, index);
    } else {
      at = this.last(h);
      while (++index < 0 && at !== 0) at = this.prev(h, at);
    }
    return at;
  }

  /** Fills the registers with the element at `at`. */
  read(h: Handle, at: number): void {
    const segment = segmentOf(h);
    const u8 = this.arena.u8[segment];
    const p = this.base(h) + at;
    const first = u8[p];
    if (first < 0x80) return this.readInteger(first);
    if (first < 0xc0) return this.readString(segment, p + 1, first & 63);
    if ((first & 0xf0) === STRING_12) return this.readString(segment, p + 2, ((first & 15) << 8) | u8[p + 1]);
    const view = this.arena.view[segment];
    if (first === STRING_32) return this.readString(segment, p + 5, view.getUint32(p + 1, true));
    const value = integerOf(view, p);
    if (Number.isSafeInteger(value)) return this.readInteger(value);
    if (first !== INT_64) throw new Error(`compact list: invalid first byte ${first}`);
    this.readBig(view.getBigInt64(p + 1, true));
  }

  /**
   * Returns the integer at `at` without formatting it as a string, or NaN if the element is a string. It is rounded
   * beyond ±2^53.
   */
  integerAt(h: Handle, at: number): number {
    return integerOf(this.arena.view[segmentOf(h)], this.base(h) + at);
  }

  private readString(segment: number, start: number, length: number): void {
    this.isInteger = false;
    this.vSegment = segment;
    this.vBuf = this.arena.buf[segment];
    this.vStart = start;
    this.vEnd = start + length;
  }

  private readInteger(value: number): void {
    this.isInteger = true;
    this.value = value;
    const start = this.textSlot();
    this.vEnd = writeInteger(this.texts, start, value);
  }

  private readBig(big: bigint): void {
    this.isInteger = true;
    this.value = Number(big);
    const start = this.textSlot();
    this.vEnd = start + this.texts.write(big.toString(), start, 'latin1');
  }

  private textSlot(): number {
    this.textAt = this.textAt === (TEXT_SLOTS - 1) * TEXT_SLOT_BYTES ? 0 : this.textAt + TEXT_SLOT_BYTES;
    this.vBuf = this.texts;
    this.vStart = this.textAt;
    return this.textAt;
  }

  /** The DataView of the last element read (vBuf), for replies. */
  get vView(): DataView {
    return this.isInteger ? this.textView : this.arena.view[this.vSegment];
  }

  /** Returns true if the element at `at` equals bytes[start, end). Overwrites the registers of `read`. */
  equals(h: Handle, at: number, bytes: Buffer, start: number, end: number): boolean {
    this.read(h, at);
    const length = end - start;
    if (this.vEnd - this.vStart !== length) return false;
    return sameBytes(this.vBuf, this.vStart, bytes, start, length);
  }

  /**
   * Returns the offset of the first element at or after `at` that equals bytes[start, end), or 0. Skips `skip` elements
   * after each comparison.
   */
  find(h: Handle, at: number, bytes: Buffer, start: number, end: number, skip: number): number {
    if (at === 0) return 0;
    const u8 = this.arena.u8[segmentOf(h)];
    const base = this.base(h);
    this.measure(bytes, start, end);
    const encoding = this.encoding;
    const length = end - start;
    // Compare the first encoded byte first: it is the same for equal elements, and differs for most others.
    const firstByte = this.firstByte();
    let p = base + at;
    for (;;) {
      if (u8[p] === END) return 0;
      if (u8[p] === firstByte && this.sameElement(h, u8, p, encoding, bytes, start, length)) return p - base;
      p += elementBytes(u8, p);
      for (let i = skip; i > 0 && u8[p] !== END; i--) p += elementBytes(u8, p);
    }
  }

  /**
   * Searches the first element of every pair, like `find` with a `skip` of 1. Tries offset `near` first, because hash
   * fields are often set in their stored order.
   */
  findNear(h: Handle, near: number, bytes: Buffer, start: number, end: number): number {
    if (near !== 0) {
      this.measure(bytes, start, end);
      const u8 = this.arena.u8[segmentOf(h)];
      const p = this.base(h) + near;
      if (u8[p] === this.firstByte() && this.sameElement(h, u8, p, this.encoding, bytes, start, end - start))
        return near;
    }
    return this.find(h, this.first(h), bytes, start, end, 1);
  }

  private firstByte(): number {
    switch (this.encoding) {
      case 0:
        return this.integer;
      case STRING_6:
        return STRING_6 | this.dataBytes;
      case INT_13:
        return INT_13 | ((this.integer & 0x1fff) >> 8);
      case STRING_12:
        return STRING_12 | (this.dataBytes >> 8);
    }
    return this.encoding;
  }

  private sameElement(
    h: Handle,
    u8: Uint8Array,
    p: number,
    encoding: number,
    bytes: Buffer,
    start: number,
    length: number,
  ): boolean {
    switch (encoding) {
      case 0:
        return true;
      case STRING_6:
        return sameBytes(this.arena.buf[segmentOf(h)], p + 1, bytes, start, length);
      case STRING_12:
        return u8[p + 1] === (length & 255) && sameBytes(this.arena.buf[segmentOf(h)], p + 2, bytes, start, length);
      case STRING_32:
        return (
          this.arena.view[segmentOf(h)].getUint32(p + 1, true) === length &&
          sameBytes(this.arena.buf[segmentOf(h)], p + 5, bytes, start, length)
        );
      case INT_13:
        return u8[p + 1] === (this.integer & 255);
    }
    const view = this.arena.view[segmentOf(h)];
    if (encoding !== INT_64) return integerOf(view, p) === this.integer;
    return view.getInt32(p + 1, true) === this.low && view.getInt32(p + 5, true) === this.high;
  }

  /** Returns the size that an element with these bytes needs in a list. */
  elementBytes(bytes: Buffer, start: number, end: number): number {
    return this.measure(bytes, start, end);
  }

  /** Returns true if `at` is the end of the list. */
  atEnd(h: Handle, at: number): boolean {
    return this.arena.u8[segmentOf(h)][this.base(h) + at] === END;
  }

  /** Chooses the encoding of an element to be written; returns the bytes of the whole element. */
  protected measure(bytes: Buffer, start: number, end: number): number {
    const length = end - start;
    if (length > 0 && length <= MAX_INTEGER_TEXT) {
      const value = parseInteger(bytes, start, end);
      if (!Number.isNaN(value)) return this.measureInteger(value);
      if (length > 15) {
        const big = parseInt64(bytes, start, end);
        if (big !== null) {
          this.encoding = INT_64;
          this.high = Number(big >> 32n);
          this.low = Number(BigInt.asIntN(32, big));
          return 10;
        }
      }
    }
    this.dataBytes = length;
    this.encoding = length < 64 ? STRING_6 : length < 4096 ? STRING_12 : STRING_32;
    const size = length + (length < 64 ? 1 : length < 4096 ? 2 : 5);
    return size + backBytes(size);
  }

  protected measureInteger(value: number): number {
    this.integer = value;
    if (value >= 0 && value < 128) {
      this.encoding = 0;
      return 2;
    }
    if (value >= -4096 && value < 4096) {
      this.encoding = INT_13;
      return 3;
    }
    if (value >= -32768 && value < 32768) {
      this.encoding = INT_16;
      return 4;
    }
    if (value >= -8388608 && value < 8388608) {
      this.encoding = INT_24;
      return 5;
    }
    if (value >= -2147483648 && value < 2147483648) {
      this.encoding = INT_32;
      return 6;
    }
    this.encoding = INT_64;
    this.high = Math.floor(value / TWO_32) | 0;
    this.low = value | 0;
    return 10;
  }

  /** Returns the size of the element at `at`. */
  sizeAt(h: Handle, at: number): number {
    return elementBytes(this.arena.u8[segmentOf(h)], this.base(h) + at);
  }
}
