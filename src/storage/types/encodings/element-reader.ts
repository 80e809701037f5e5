/**
 * Reads the elements of a compact list one by one, forwards or backwards. For streams, whose entries are records of
 * several elements. Layout of an element: compact-element.ts.
 *
 * Registers are valid until the list changes.
 */
import {
  backBytes,
  END,
  elementBytes,
  INT_16,
  INT_24,
  INT_32,
  INT_64,
  STRING_32,
  sameBytes,
} from './compact-element.ts';
import type { Segments } from './readonly-compact-list.ts';

const TWO_32 = 4294967296;
const ALL_BITS = 0xffffffff;

/**
 * A cursor over the elements of a compact list in an arena. `open` takes a segment and the byte position of an element
 * in it.
 */
export class ElementReader {
  buf: Buffer;
  view: DataView;
  /** Position in `buf` of the next element. */
  p = 0;

  // ---- registers
  /**
   * True if the element is an integer. Its value is `integer` (rounded beyond ±2^53), or exactly `high` and `low` in
   * two's complement.
   */
  isInteger = false;
  integer = Number.NaN;
  high = 0;
  low = 0;
  /** A string element is buf[vStart, vEnd). */
  vStart = 0;
  vEnd = 0;

  private u8: Uint8Array;
  private readonly arena: Segments;

  constructor(arena: Segments) {
    this.arena = arena;
    this.buf = arena.buf[0];
    this.view = arena.view[0];
    this.u8 = arena.u8[0];
  }

  open(segment: number, p: number): void {
    this.buf = this.arena.buf[segment];
    this.view = this.arena.view[segment];
    this.u8 = this.arena.u8[segment];
    this.p = p;
  }

  atEnd(): boolean {
    return this.u8[this.p] === END;
  }

  /** Reads an element that must be an integer. */
  nextInteger(): number {
    const first = this.u8[this.p];
    if (first < 0x80) {
      this.p += 2;
      this.high = 0;
      this.low = first;
      return first;
    }
    return this.wideInteger(first);
  }

  private wideInteger(first: number): number {
    const { view, p } = this;
    let value: number;
    if ((first & 0xe0) === 0xc0) {
      value = ((((first & 31) << 8) | this.u8[p + 1]) << 19) >> 19;
      this.p = p + 3;
    } else if (first === INT_16) {
      value = view.getInt16(p + 1, true);
      this.p = p + 4;
    } else if (first === INT_24) {
      value = view.getUint16(p + 1, true) | (view.getInt8(p + 3) << 16);
      this.p = p + 5;
    } else if (first === INT_32) {
      value = view.getInt32(p + 1, true);
      this.p = p + 6;
    } else if (first === INT_64) {
      this.p = p + 10;
      this.low = view.getUint32(p + 1, true);
      this.high = view.getUint32(p + 5, true);
      return (this.high | 0) * TWO_32 + this.low;
    } else {
      throw new Error(`compact list: not an integer, first byte ${first}`);
    }
    this.low = value >>> 0;
    this.high = value < 0 ? ALL_BITS : 0;
    return value;
  }

  next(): void {
    const { u8, p } = this;
    const first = u8[p];
    if (first >= 0x80 && first < 0xc0) this.string(p + 1, first & 63);
    else if (first >= 0xe0 && first < 0xf0) this.string(p + 2, ((first & 15) << 8) | u8[p + 1]);
    else if (first === STRING_32) this.string(p + 5, this.view.getUint32(p + 1, true));
    else {
      this.integer = this.nextInteger();
      this.isInteger = true;
    }
  }

  private string(start: number, length: number): void {
    this.isInteger = false;
    this.vStart = start;
    this.vEnd = start + length;
    this.p = this.vEnd + backBytes(this.vEnd - this.p);
  }

  /** Returns the last integer that was read, as a decimal string. */
  integerText(): string {
    if (Number.isSafeInteger(this.integer)) return String(this.integer);
    return BigInt.asIntN(64, (BigInt(this.high) << 32n) + BigInt(this.low)).toString();
  }

  /**
   * Returns true if the last element equals bytes[start, end). `integer` must be `parseInteger` of these bytes, so that
   * a search can compare integer elements without formatting them.
   */
  equals(bytes: Buffer, start: number, end: number, integer: number): boolean {
    const length = end - start;
    if (!this.isInteger)
      return this.vEnd - this.vStart === length && sameBytes(this.buf, this.vStart, bytes, start, length);
    if (Number.isSafeInteger(this.integer)) return this.integer === integer;
    const text = this.integerText();
    return text.length === length && text === bytes.toString('latin1', start, end);
  }

  skip(elements: number): void {
    const { u8 } = this;
    let p = this.p;
    for (; elements > 0; elements--) p += elementBytes(u8, p);
    this.p = p;
  }

  /** Moves the position back by `elements` elements. */
  back(elements: number): void {
    const { u8 } = this;
    let p = this.p;
    for (; elements > 0; elements--) {
      let length = u8[p - 1];
      let bytes = 1;
      if (length >= 128) {
        length &= 127;
        for (let scale = 128; ; scale *= 128) {
          const byte = u8[p - 1 - bytes];
          bytes++;
          length += (byte & 127) * scale;
          if (byte < 128) break;
        }
      }
      p -= length + bytes;
    }
    this.p = p;
  }
}
