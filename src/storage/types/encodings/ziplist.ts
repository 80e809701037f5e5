/**
 * Reads the two compact formats that Redis used before the listpack. They are never written.
 *
 *   ziplist  | bytes u32 | offset of the last u32 | elements u16 | element … | 0xff |
 *            element: length of the one before (1 byte, or 0xfe and 4), then 00LLLLLL | 01LLLLLL L | 0x80 LLLL (big-endian)
 *            and the string, or 0xc0 i16, 0xd0 i32, 0xe0 i64, 0xf0 i24, 0xfe i8, 0xf1 … 0xfd = 0 … 12
 *   zipmap   | pairs u8 | length, field, length, spare u8, value, spare bytes | … | 0xff |   length: 1 byte, or 0xfe and 4
 */

import { ElementWalk } from './compact-walk.ts';
import { DamagedRdbError } from './rdb-reader.ts';

const END = 0xff;
const LONG = 0xfe;
const ZIPLIST_HEADER = 10;
const UNKNOWN_COUNT = 0xffff;

/** Iterates once over a ziplist or zipmap. `next` fills vBuf, vStart and vEnd. */
export class ZipWalk extends ElementWalk {
  private pos: number;
  private readonly end: number;
  private readonly isMap: boolean;
  private isValue = false;
  /**
   * The number of ziplist elements read so far, and the length of the last one, which must match the next element's
   * prevlen field.
   */
  private taken = 0;
  private lastBytes = 0;
  private readonly start: number;

  /** Begins with buf[start, end); throws a DamagedRdbError if that is not a ziplist or zipmap. */
  constructor(buf: Buffer, start: number, end: number, isMap: boolean) {
    super();
    this.buf = buf;
    this.start = start;
    this.end = end;
    this.isMap = isMap;
    this.pos = start + (isMap ? 1 : ZIPLIST_HEADER);
    const shortest = isMap ? 2 : ZIPLIST_HEADER + 1;
    if (end - start < shortest || buf[end - 1] !== END) throw new DamagedRdbError('damaged ziplist');
    if (!isMap && buf.readUInt32LE(start) !== end - start) throw new DamagedRdbError('damaged ziplist');
  }

  /** Reads the next element. Returns false at the end. */
  next(): boolean {
    if (this.pos >= this.end) throw new DamagedRdbError('damaged ziplist');
    if (this.buf[this.pos] === END) {
      if (this.pos !== this.end - 1 || this.isValue) throw new DamagedRdbError('damaged ziplist');
      if (!this.isMap) this.checkHeader();
      return false;
    }
    if (this.isMap) this.mapElement();
    else this.listElement();
    return true;
  }

  private take(bytes: number): number {
    const at = this.pos;
    if (bytes > this.end - 1 - at) throw new DamagedRdbError('damaged ziplist');
    this.pos = at + bytes;
    return at;
  }

  private mapElement(): void {
    let length = this.buf[this.take(1)];
    if (length === LONG) length = this.buf.readUInt32LE(this.take(4));
    const spare = this.isValue ? this.buf[this.take(1)] : 0;
    this.setString(this.take(length), length);
    this.take(spare);
    this.isValue = !this.isValue;
  }

  /** Checks the offset of the last element and the number of elements in the header; 0xffff stands for any number. */
  private checkHeader(): void {
    const { buf, start } = this;
    const last = buf.readUInt32LE(start + 4);
    const count = buf.readUInt16LE(start + 8);
    const isValid = start + last === this.pos - this.lastBytes && (count === UNKNOWN_COUNT || count === this.taken);
    if (!isValid) throw new DamagedRdbError('damaged ziplist');
  }

  private listElement(): void {
    const at = this.pos;
    let before = this.buf[this.take(1)];
    if (before === LONG) before = this.buf.readUInt32LE(this.take(4));
    if (before !== this.lastBytes) throw new DamagedRdbError('damaged ziplist');
    this.listValue();
    this.lastBytes = this.pos - at;
    this.taken++;
  }

  private listValue(): void {
    const first = this.buf[this.take(1)];
    switch (first >> 6) {
      case 0:
        return this.setString(this.take(first & 63), first & 63);
      case 1: {
        const length = ((first & 63) << 8) | this.buf[this.take(1)];
        return this.setString(this.take(length), length);
      }
      case 2: {
        const length = this.buf.readUInt32BE(this.take(4));
        return this.setString(this.take(length), length);
      }
    }
    this.integerElement(first);
  }

  private integerElement(first: number): void {
    const buf = this.buf;
    if (first === 0xc0) return this.setInteger(buf.readInt16LE(this.take(2)));
    if (first === 0xd0) return this.setInteger(buf.readInt32LE(this.take(4)));
    if (first === 0xf0) return this.setInteger(buf.readIntLE(this.take(3), 3));
    if (first === 0xfe) return this.setInteger(buf.readInt8(this.take(1)));
    if (first > 0xf0 && first < 0xfe) return this.setInteger(first - 0xf1);
    if (first !== 0xe0) throw new DamagedRdbError('damaged ziplist');
    this.vBuf = this.number;
    this.vStart = 0;
    this.vEnd = this.number.write(buf.readBigInt64LE(this.take(8)).toString(), 0, 'latin1');
  }
}
