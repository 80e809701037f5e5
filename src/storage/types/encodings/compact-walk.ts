/**
 * Reads the elements of a compact list in any buffer: a file, a payload, the block of a snapshot. The list must be
 * valid.
 */
import { writeInteger } from '../../../resp/numbers.ts';
import { END, elementBytes, HEADER_BYTES } from './compact-element.ts';

const NUMBER_BYTES = 24;

/** The result of an iterator over strings and integers that are stored in `buf`. */
export abstract class ElementWalk {
  /** The bytes of the element that `next` read. For an integer they are its text, valid until the next call. */
  vBuf: Buffer = Buffer.alloc(0);
  vStart = 0;
  vEnd = 0;
  protected buf: Buffer = Buffer.alloc(0);
  protected readonly number = Buffer.alloc(NUMBER_BYTES);

  protected setString(start: number, length: number): void {
    this.vBuf = this.buf;
    this.vStart = start;
    this.vEnd = start + length;
  }

  protected setInteger(value: number): void {
    this.vBuf = this.number;
    this.vStart = 0;
    this.vEnd = writeInteger(this.number, 0, value);
  }
}

/** Iterates forwards over a listpack. Call `begin`, then `next`, which leaves each element in the fields. */
export class CompactWalk extends ElementWalk {
  private at = 0;

  /**
   * Begins with the list at buf[start]; returns the number of elements in its header (65535 means that many or more).
   */
  begin(buf: Buffer, start: number): number {
    this.buf = buf;
    this.at = start + HEADER_BYTES;
    return buf.readUInt16LE(start + 4);
  }

  /** Begins with the list at buf[start] and reads its first element. Returns false if the list is empty. */
  readFirst(buf: Buffer, start: number): boolean {
    this.begin(buf, start);
    return this.next();
  }

  /** Reads the next element. Returns false at the end. */
  next(): boolean {
    const { buf, at } = this;
    const first = buf[at];
    if (first === END) return false;
    this.at = at + elementBytes(buf, at);
    if (first < 0x80) this.setInteger(first);
    else if (first < 0xc0) this.setString(at + 1, first & 63);
    else if (first < 0xe0) this.setInteger(((((first & 31) << 8) | buf[at + 1]) << 19) >> 19);
    else if (first < 0xf0) this.setString(at + 2, ((first & 15) << 8) | buf[at + 1]);
    else this.long(first, at + 1);
    return true;
  }

  private long(first: number, at: number): void {
    const { buf } = this;
    if (first === 0xf0) return this.setString(at + 4, buf.readUInt32LE(at));
    if (first === 0xf1) return this.setInteger(buf.readInt16LE(at));
    if (first === 0xf2) return this.setInteger(buf.readIntLE(at, 3));
    if (first === 0xf3) return this.setInteger(buf.readInt32LE(at));
    const big = buf.readBigInt64LE(at);
    this.vBuf = this.number;
    this.vStart = 0;
    this.vEnd = this.number.write(big.toString(), 0, 'latin1');
  }
}
