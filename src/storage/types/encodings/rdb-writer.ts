/**
 * Writes lengths, strings and numbers in RDB format into a growing buffer. rdb-value-writer.ts builds whole values from
 * these primitives.
 *
 *   length   00LLLLLL | 01LLLLLL LLLLLLLL | 0x80 and 4 bytes, big-endian | 0x81 and 8 bytes, big-endian
 *   string   length and bytes | 0xc0 i8 | 0xc1 i16 | 0xc2 i32 (little-endian) | 0xc3 compressed length, length, LZF bytes
 */

import { newBuffer } from '../../../../native-free-shm/available-memory.ts';
import { copyInto } from '../../../../native-free-shm/bytes.ts';
import { parseInteger } from '../../../resp/numbers.ts';
import type { CompressionBackoff } from './compression-backoff.ts';
import { Crc64 } from './crc64.ts';
import { isWorthCompressing, lzfCompress } from './lzf.ts';

const FIRST_BYTES = 4096;
/** Compressing shorter strings saves too little. */
const MIN_PACKED_BYTES = 20;
const MAX_INT32_TEXT = 11;
const INT_8 = 0xc0;
const INT_16 = 0xc1;
const INT_32 = 0xc2;
const PACKED = 0xc3;
const KEPT_BYTES = 1 << 20;

/** Builds RDB data in private memory. The output is buf[0, pos), and `buf` is replaced when it grows. */
export class RdbWriter {
  buf: Buffer = Buffer.allocUnsafeSlow(FIRST_BYTES);
  pos = 0;
  /** Whether to compress strings over 20 bytes if that makes them shorter (rdbcompression). */
  packs = true;
  /** Set for snapshots. Without it, as for DUMP, the encoding of a string does not depend on earlier strings. */
  backoff: CompressionBackoff | null = null;
  /** True for an RDB file in Skein's own dialect, where an AUX field may follow a value. */
  takesAuxFields = false;
  private packed: Buffer = Buffer.alloc(0);
  private readonly crc = new Crc64();
  private readonly allocate: (bytes: number) => Buffer;

  /** `allocate` returns a larger buffer for the output. */
  constructor(allocate = (bytes: number): Buffer => newBuffer(bytes)) {
    this.allocate = allocate;
  }

  /** Discards the output, and releases buffers that have grown beyond KEPT_BYTES. */
  clear(): void {
    this.pos = 0;
    if (this.buf.length > KEPT_BYTES) this.buf = Buffer.allocUnsafeSlow(FIRST_BYTES);
    if (this.packed.length > KEPT_BYTES) this.packed = Buffer.alloc(0);
  }

  /** Makes space for `bytes` more bytes. */
  reserve(bytes: number): void {
    if (this.pos + bytes <= this.buf.length) return;
    const next = this.allocate(Math.max(this.buf.length * 2, this.pos + bytes));
    this.buf.copy(next, 0, 0, this.pos);
    this.buf = next;
  }

  byte(value: number): void {
    this.reserve(1);
    this.buf[this.pos++] = value;
  }

  raw(bytes: Buffer, start: number, end: number): void {
    this.reserve(end - start);
    copyInto(this.buf, this.pos, bytes, start, end - start);
    this.pos += end - start;
  }

  text(latin1: string): void {
    this.reserve(latin1.length);
    this.buf.write(latin1, this.pos, 'latin1');
    this.pos += latin1.length;
  }

  /** Writes a length or number from 0 to 2^53. */
  length(n: number): void {
    this.reserve(9);
    const { buf, pos } = this;
    if (n < 64) {
      buf[pos] = n;
      this.pos = pos + 1;
    } else if (n < 16384) {
      buf[pos] = 0x40 | (n >> 8);
      buf[pos + 1] = n & 255;
      this.pos = pos + 2;
    } else if (n <= 0xffffffff) {
      buf[pos] = 0x80;
      buf.writeUInt32BE(n, pos + 1);
      this.pos = pos + 5;
    } else {
      buf[pos] = 0x81;
      buf.writeBigUInt64BE(BigInt(n), pos + 1);
      this.pos = pos + 9;
    }
  }

  /** Writes a number up to 2^64 - 1 in the encoding of a length. */
  bigLength(n: bigint): void {
    if (n <= 0xffffffffn) return this.length(Number(n));
    this.reserve(9);
    this.buf[this.pos] = 0x81;
    this.buf.writeBigUInt64BE(n, this.pos + 1);
    this.pos += 9;
  }

  /**
   * Writes a string. A 32-bit integer is written in the integer encoding, and a long string is compressed with LZF if
   * `packs` is set and that makes it shorter.
   */
  string(bytes: Buffer, start: number, end: number): void {
    const length = end - start;
    if (length > 0 && length <= MAX_INT32_TEXT) {
      const value = parseInteger(bytes, start, end);
      if (value >= -2147483648 && value <= 2147483647) return this.integerString(value);
    }
    if (this.packs && length > MIN_PACKED_BYTES && this.packedString(bytes, start, end)) return;
    this.length(length);
    this.raw(bytes, start, end);
  }

  stringText(latin1: string): void {
    const bytes = Buffer.from(latin1, 'latin1');
    this.string(bytes, 0, bytes.length);
  }

  private integerString(value: number): void {
    this.reserve(5);
    const { buf, pos } = this;
    if (value >= -128 && value <= 127) {
      buf[pos] = INT_8;
      buf.writeInt8(value, pos + 1);
      this.pos = pos + 2;
    } else if (value >= -32768 && value <= 32767) {
      buf[pos] = INT_16;
      buf.writeInt16LE(value, pos + 1);
      this.pos = pos + 3;
    } else {
      buf[pos] = INT_32;
      buf.writeInt32LE(value, pos + 1);
      this.pos = pos + 5;
    }
  }

  private packedString(bytes: Buffer, start: number, end: number): boolean {
    const length = end - start;
    if (this.backoff?.admits(length) === false || !isWorthCompressing(bytes, start, end)) return false;
    if (this.packed.length < length) this.packed = newBuffer(length + (length >> 2));
    const packedBytes = lzfCompress(bytes, start, end, this.packed, length - 4);
    if (packedBytes === 0) return false;
    this.backoff?.recordSuccess(length);
    this.byte(PACKED);
    this.length(packedBytes);
    this.length(length);
    this.raw(this.packed, 0, packedBytes);
    return true;
  }

  /** Writes a double in 8 bytes, little-endian. */
  double(x: number): void {
    this.reserve(8);
    this.buf.writeDoubleLE(x, this.pos);
    this.pos += 8;
  }

  /** Writes unix ms in 8 bytes, little-endian. */
  millis(ms: number): void {
    this.reserve(8);
    this.buf.writeBigInt64LE(BigInt(ms), this.pos);
    this.pos += 8;
  }

  /** Writes the end of a DUMP payload: the RDB version, and the checksum of everything from `start` on. */
  sealPayload(start: number, version: number): void {
    this.reserve(10);
    this.buf.writeUInt16LE(version, this.pos);
    this.pos += 2;
    this.crc.reset();
    this.crc.update(this.buf, start, this.pos);
    this.crc.writeTo(this.buf, this.pos);
    this.pos += 8;
  }
}
