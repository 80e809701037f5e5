/**
 * Reads the format of RDB files (layout: rdb-writer.ts). Invalid data throws a DamagedRdbError. No length is trusted
 * before the bytes are known to exist.
 */

import { newBuffer, newPooledBuffer } from '../../../../native-free-shm/available-memory.ts';
import { copyInto } from '../../../../native-free-shm/bytes.ts';
import { writeInteger } from '../../../resp/numbers.ts';
import { LzfExpansion, lzfExpand } from './lzf.ts';

const INTEGER_TEXT_BYTES = 24;
const NO_BYTES = Buffer.alloc(0);
/** The longest string, in bytes. */
const MAX_STRING_BYTES = 2 ** 31 - 1;
/** The number of the special string encoding for LZF compression. */
const PACKED = 3;
const PART_BYTES = 64 * 1024;
/**
 * The chunk size for compressed input. It is smaller than PART_BYTES because LZF data expands by a factor of up to 88.
 */
const PACKED_PART_BYTES = 8 * 1024;

/** Thrown if the bytes of an RDB file or DUMP payload are invalid or end too early. */
export class DamagedRdbError extends Error {
  constructor(what: string) {
    super(what);
    this.name = 'DamagedRdbError';
  }
}

/** Thrown for a collection without elements, after all its bytes were read. No server writes one on purpose. */
export class EmptyValueError extends DamagedRdbError {
  constructor() {
    super('an empty collection');
  }
}

/** The field names that compact hashes of Redis share: `count` RDB strings in `names`. */
export interface HashTemplate {
  readonly count: number;
  readonly names: Buffer;
}

/**
 * Reads RDB lengths, strings and numbers from buf[pos, end) and advances `pos`. Throws DamagedRdbError on invalid data.
 */
export class RdbReader {
  buf: Buffer;
  pos: number;
  end: number;

  // ---- registers of `string`
  /** The last string is sBuf[sStart, sEnd). It is valid until the next string is read. */
  sBuf: Buffer;
  sStart = 0;
  sEnd = 0;
  /** True if the result of `lengthOrForm` is not a length but the number of a special string encoding. */
  isSpecial = false;
  /** The templates that the file has defined so far, by id. */
  hashTemplates: Map<number, HashTemplate> | null = null;

  /**
   * True if a hash may repeat a field, as earlier versions wrote by mistake. The first value is kept, because HGET
   * returned that one. It is false for the payloads of clients.
   */
  allowsRepeatedFields = false;

  // Every RESTORE creates a reader, so these buffers are allocated lazily.
  private number: Buffer = NO_BYTES;
  private expanded: Buffer = NO_BYTES;
  private held: Buffer = NO_BYTES;

  constructor(buf: Buffer, start: number, end: number) {
    this.buf = buf;
    this.pos = start;
    this.end = end;
    this.sBuf = buf;
  }

  /**
   * Checks that `bytes` more bytes exist at `pos`. A file reader overrides this method to refill `buf`, which discards
   * the bytes before `pos`. So a saved `pos` or `buf` is invalid after any read.
   */
  need(bytes: number): void {
    if (this.pos + bytes > this.end) throw new DamagedRdbError('unexpected end');
  }

  /** The number of the next byte in the whole input. Unlike `pos`, it does not fall when `buf` is refilled. */
  get offset(): number {
    return this.pos;
  }

  /** Checks that a long string of `bytes` bytes can follow, before memory is allocated for it. */
  protected checkLength(bytes: number): void {
    this.needPlain(bytes);
  }

  byte(): number {
    this.need(1);
    return this.buf[this.pos++];
  }

  /**
   * Reads a length, which is rounded beyond 2^53. If it sets `isSpecial`, the result is instead the number of a special
   * string encoding.
   */
  lengthOrForm(): number {
    const first = this.byte();
    this.isSpecial = false;
    switch (first >> 6) {
      case 0:
        return first;
      case 1:
        return ((first & 63) << 8) | this.byte();
      case 3:
        this.isSpecial = true;
        return first & 63;
    }
    if (first === 0x80) {
      this.need(4);
      this.pos += 4;
      return this.buf.readUInt32BE(this.pos - 4);
    }
    if (first !== 0x81) throw new DamagedRdbError(`invalid length encoding (first byte ${first})`);
    const big = this.unsigned64();
    return Number(big);
  }

  /** Reads a length or number from 0 to 2^53 - 1. */
  length(): number {
    const n = this.lengthOrForm();
    if (this.isSpecial) throw new DamagedRdbError('a length was expected');
    if (n > Number.MAX_SAFE_INTEGER) throw new DamagedRdbError('a length is too large');
    return n;
  }

  /** Reads a number up to 2^64 - 1 that is encoded as a length. */
  bigLength(): bigint {
    this.need(1);
    if (this.buf[this.pos] !== 0x81) return BigInt(this.length());
    this.pos++;
    return this.unsigned64();
  }

  /** Like `bigLength`, but does not advance the read position. */
  peekBigLength(): bigint {
    this.need(1);
    const first = this.buf[this.pos];
    // Fetch all bytes of the number before saving `pos`, because a file reader may move the buffered bytes when it
    // refills.
    this.need(first === 0x81 ? 9 : first === 0x80 ? 5 : first >> 6 === 1 ? 2 : 1);
    const { pos } = this;
    const number = this.bigLength();
    this.pos = pos;
    return number;
  }

  private unsigned64(): bigint {
    this.need(8);
    this.pos += 8;
    return this.buf.readBigUInt64BE(this.pos - 8);
  }

  /** Reads a string into `sBuf`, `sStart` and `sEnd`. */
  string(): void {
    const length = this.lengthOrForm();
    if (!this.isSpecial) this.plainString(length);
    else if (length === PACKED) this.packedString(this.length(), this.length());
    else this.integerString(length);
  }

  private plainString(length: number): void {
    this.needPlain(length);
    this.sBuf = this.buf;
    this.sStart = this.pos;
    this.sEnd = this.pos += length;
  }

  private integerString(form: number): void {
    if (form > 2) throw new DamagedRdbError(`unknown string encoding ${form}`);
    const bytes = 1 << form;
    this.need(bytes);
    const value = this.buf.readIntLE(this.pos, bytes);
    this.pos += bytes;
    if (this.number === NO_BYTES) this.number = Buffer.alloc(INTEGER_TEXT_BYTES);
    this.sBuf = this.number;
    this.sStart = 0;
    this.sEnd = writeInteger(this.number, 0, value);
  }

  private packedString(packed: number, length: number): void {
    this.needPacked(packed, length);
    if (this.expanded.length < length) this.expanded = newBuffer(length);
    if (!lzfExpand(this.buf, this.pos, this.pos + packed, this.expanded, length))
      throw new DamagedRdbError('an LZF-compressed string is damaged');
    this.pos += packed;
    this.sBuf = this.expanded;
    this.sStart = 0;
    this.sEnd = length;
  }

  private needPlain(length: number): void {
    if (length > MAX_STRING_BYTES) throw new DamagedRdbError('a string is too long');
    this.need(length);
  }

  private needPacked(packed: number, length: number): void {
    // LZF expands 3 bytes to at most 264.
    if (length > MAX_STRING_BYTES || length > packed * 88 + 264)
      throw new DamagedRdbError('an LZF-compressed string is too long');
    this.need(packed);
  }

  /**
   * Reads a string like `string`. A long string is read in chunks into the buffer that `bufferFor` returns for its
   * length, with a yield after each chunk.
   */
  *stringInParts(bufferFor: (bytes: number) => Buffer): Generator<void> {
    const form = this.lengthOrForm();
    if (this.isSpecial && form !== PACKED) return this.integerString(form);
    const isPacked = this.isSpecial;
    const stored = isPacked ? this.length() : form;
    const length = isPacked ? this.length() : form;
    if (length <= PART_BYTES) return isPacked ? this.packedString(stored, length) : this.plainString(length);
    if (isPacked) this.needPacked(stored, length);
    else this.checkLength(length);
    const to = bufferFor(length);
    yield* isPacked ? this.expandInParts(stored, to) : this.copyInParts(to);
    this.sBuf = to;
    this.sStart = 0;
    this.sEnd = length;
  }

  private *copyInParts(to: Buffer): Generator<void> {
    for (let at = 0; at < to.length;) {
      this.need(1);
      const copied = this.buf.copy(to, at, this.pos, Math.min(this.pos + PART_BYTES, this.end));
      this.pos += copied;
      at += copied;
      yield;
    }
  }

  private *expandInParts(packed: number, to: Buffer): Generator<void> {
    const end = this.pos + packed;
    const expansion = new LzfExpansion(this.buf, this.pos, end, to, to.length);
    while (this.pos < end) {
      if (!expansion.runUntil(Math.min(this.pos + PACKED_PART_BYTES, end)))
        throw new DamagedRdbError('an LZF-compressed string is damaged');
      this.pos = expansion.pos;
      yield;
    }
  }

  /**
   * Reads a string like `string`, but copies the bytes to a separate buffer: they stay valid until the next call of
   * `heldString`.
   */
  heldString(): void {
    this.string();
    const length = this.sEnd - this.sStart;
    if (this.held.length < length) this.held = newPooledBuffer(Math.max(length, 256));
    copyInto(this.held, 0, this.sBuf, this.sStart, length);
    this.sBuf = this.held;
    this.sStart = 0;
    this.sEnd = length;
  }

  /** Skips `bytes` bytes. */
  skip(bytes: number): void {
    this.need(bytes);
    this.pos += bytes;
  }

  /** Skips `count` strings. */
  skipStrings(count: number): void {
    for (; count > 0; count--) this.skipString();
  }

  /** Skips a string. */
  skipString(): void {
    const length = this.lengthOrForm();
    if (!this.isSpecial) return this.skip(length);
    if (length < PACKED) return this.skip(1 << length);
    if (length > PACKED) throw new DamagedRdbError(`unknown string encoding ${length}`);
    const packed = this.length();
    this.length();
    this.skip(packed);
  }

  /** Reads a string as text, one character per byte. Slow. */
  stringText(): string {
    this.string();
    return this.sBuf.toString('latin1', this.sStart, this.sEnd);
  }

  /** Reads a double of 8 bytes, little-endian. */
  double(): number {
    this.need(8);
    this.pos += 8;
    return this.buf.readDoubleLE(this.pos - 8);
  }

  /** Reads a double that is stored as text after its length, as in the oldest format of sorted sets. */
  doubleText(): number {
    const length = this.byte();
    if (length === 253) return Number.NaN;
    if (length === 254) return Number.POSITIVE_INFINITY;
    if (length === 255) return Number.NEGATIVE_INFINITY;
    this.need(length);
    const text = this.buf.toString('latin1', this.pos, this.pos + length);
    this.pos += length;
    return Number(text);
  }

  /** Reads unix ms: 8 bytes, signed, little-endian. The result stays within ±2^53, so that it can be written again. */
  millis(): number {
    this.need(8);
    this.pos += 8;
    const ms = Number(this.buf.readBigInt64LE(this.pos - 8));
    return Math.max(Number.MIN_SAFE_INTEGER, Math.min(ms, Number.MAX_SAFE_INTEGER));
  }

  /** Reads unix seconds: 4 bytes, little-endian. */
  seconds(): number {
    this.need(4);
    this.pos += 4;
    return this.buf.readInt32LE(this.pos - 4);
  }
}
