/**
 * Encodes RESP2 or RESP3 replies consecutively into a thread's reply buffer.
 *
 *   buf   | taken over | replies so far |          free          |
 *         0            ^floor           ^pos                     ^buf.length
 *
 * The buffer doubles when it is full. If a socket cannot send the written bytes immediately, the caller takes ownership
 * of them with `takeOver`. The writer then continues after them, or in a new buffer if little space is left.
 *
 * The buffer does not grow beyond `max`. The output is then *truncated*: further writes only advance `pos`, so that a
 * handler that has begun to modify data can finish. Code that sets `max` must check `isTruncated` before it uses the
 * bytes.
 *
 * If there is no memory for a larger buffer, a write throws a RangeError, or truncates the output if `mustFinish`
 * returns true.
 *
 * Invariant 1: bytes below `floor` belong to the callers of `takeOver` and are never overwritten.
 * Invariant 2: positions (`pos`, marks) stay valid when the buffer grows: `buf` is replaced, but bytes keep their
 *              offsets.
 */

import { canAllocateBuffers, newBuffer, tryAllocate } from '../../native-free-shm/available-memory.ts';
import { copyInto, copyOf } from '../../native-free-shm/bytes.ts';
import { THRESHOLDS } from '../thresholds.ts';
import {
  COLON,
  COMMA,
  CR,
  DOLLAR,
  HASH_SIGN,
  LETTER_K,
  LETTER_O,
  LETTER_T,
  LF,
  MINUS,
  OPEN_PARENTHESIS,
  PERCENT,
  PLUS,
  SPACE,
  STAR,
  TILDE,
  UNDERSCORE,
  ZERO,
} from './ascii.ts';
import { formatDouble, integerBytes, writeInteger } from './numbers.ts';

/** The bytes of a bulk string that `insertBulks` inserts. A Buffer is one. */
export interface BulkSource {
  copy(target: Buffer, at: number, start: number, end: number): number;
}

const NOT_TRUNCATED = -1;

/** The space for a header or number: type byte, sign, 19 digits, CR LF, and the CR LF after a payload. */
const HEADER_BYTES = 32;
/** Strings up to this length are copied by a loop, which is faster than calling Buffer.write. */
const LOOP_CHARACTERS = 24;
/** Payloads up to this length are copied through DataViews, and longer payloads with Buffer.copy. */
const VIEW_BYTES = 192;

/** CR and LF as one little-endian number. */
const CR_LF = CR | (LF << 8);
/** Bulk strings below this length have a one- or two-digit length, and use SHORT_HEADERS. */
const SHORT_BYTES = 100;
/** The first four bytes of a bulk string's header as one little-endian number, indexed by the string's length. */
const SHORT_HEADERS = Int32Array.from({ length: SHORT_BYTES }, (_, length) =>
  Buffer.from(`$${length}\r\n`).readInt32LE(0),
);
const GREATER = 62;
const EQUALS = 61;
const BAR = 124;
const LETTER_F = 102;
const QUEUED = Buffer.from('+QUEUED\r\n');

/** Encodes replies for the protocol version in `resp`. Strings are written as latin1, one byte per character. */
export class ReplyWriter {
  buf: Buffer;
  pos = 0;
  /** The RESP version of the client. */
  resp: 2 | 3 = 2;
  /**
   * The output buffer limit, as a position in `buf`. A client whose replies exceed it is disconnected, so a long reply
   * may be left incomplete there.
   */
  max = Number.POSITIVE_INFINITY;
  /**
   * Called before the buffer grows. If it returns true, the running code must not be interrupted by an exception, so a
   * failed allocation truncates the output instead of throwing.
   */
  mustFinish: (() => boolean) | null = null;
  private floor = 0;
  /** The position of the first dropped byte, or NOT_TRUNCATED. */
  private truncatedAt = NOT_TRUNCATED;
  /** The length of `buf`, or 0 while the output is truncated, which sends every write to `grow`. */
  private limit: number;
  /** A view of all of `buf`. */
  view: DataView;
  private readonly allocate: (bytes: number) => Buffer;

  /** `firstBytes` is not checked, so it must be small. `allocate` returns the larger buffers, or throws. */
  constructor(firstBytes: number = THRESHOLDS.replyBufferBytes, allocate: (bytes: number) => Buffer = newBuffer) {
    this.allocate = allocate;
    this.buf = Buffer.allocUnsafeSlow(firstBytes);
    this.view = new DataView(this.buf.buffer, this.buf.byteOffset, firstBytes);
    this.limit = firstBytes;
  }

  // ---- simple types

  ok(): void {
    if (this.pos + HEADER_BYTES > this.limit && !this.grow(HEADER_BYTES)) return;
    const buf = this.buf;
    const pos = this.pos;
    buf[pos] = PLUS;
    buf[pos + 1] = LETTER_O;
    buf[pos + 2] = LETTER_K;
    buf[pos + 3] = CR;
    buf[pos + 4] = LF;
    this.pos = pos + 5;
  }

  /** Writes the reply to a command that is queued for EXEC. */
  queued(): void {
    if (this.pos + HEADER_BYTES > this.limit && !this.grow(HEADER_BYTES)) return;
    const { buf, pos } = this;
    for (let i = 0; i < QUEUED.length; i++) buf[pos + i] = QUEUED[i];
    this.pos = pos + QUEUED.length;
  }

  /** Writes a simple string (status) reply. CR and LF in `text` are replaced by spaces, or dropped at its end. */
  simple(text: string): void {
    this.line(PLUS, text);
  }

  /**
   * Writes an error reply. `text` must start with the error code ('ERR …'). CR and LF are replaced by spaces, or
   * dropped at its end.
   */
  error(text: string): void {
    this.line(MINUS, text);
  }

  /** Writes an error reply and returns `result`, the value by which a parser tells its caller that it has failed. */
  reject<const T>(text: string, result: T): T {
    this.error(text);
    return result;
  }

  /** Writes an integer reply, |n| < 2^53. */
  integer(n: number): void {
    if (this.pos + HEADER_BYTES > this.limit && !this.grow(HEADER_BYTES)) return;
    const buf = this.buf;
    let pos = this.pos;
    buf[pos] = COLON;
    if (n >= 0 && n < 10) {
      buf[pos + 1] = ZERO + n;
      pos += 2;
    } else {
      pos = writeInteger(buf, pos + 1, n);
    }
    buf[pos] = CR;
    buf[pos + 1] = LF;
    this.pos = pos + 2;
  }

  /** Writes a 64-bit integer reply. */
  bigInteger(n: bigint): void {
    this.line(COLON, n.toString());
  }

  /** Writes #t or #f in RESP3, and :1 or :0 in RESP2. */
  boolean(value: boolean): void {
    if (this.resp === 2) {
      this.integer(value ? 1 : 0);
      return;
    }
    if (!this.reserve(HEADER_BYTES)) return;
    this.buf[this.pos] = HASH_SIGN;
    this.buf[this.pos + 1] = value ? LETTER_T : LETTER_F;
    this.endLine(this.pos + 2);
  }

  /** Writes a double, formatted by `formatDouble`. In RESP2 it is a bulk string. */
  double(x: number): void {
    // Fast path for integers, which most scores are: no string is created. Zero is excluded, because it may be -0.
    if (this.resp === 2 && x !== 0 && Number.isSafeInteger(x)) this.bulkNumber(x);
    else this.doubleText(formatDouble(x));
  }

  /** Writes an already formatted number, such as a long double, as a RESP3 double or a RESP2 bulk string. */
  doubleText(text: string): void {
    if (this.resp === 2) this.bulkText(text);
    else this.line(COMMA, text);
  }

  /** Works like `doubleText` for the text in bytes[start, end). `view` is as in `bulkView`. */
  doubleView(view: DataView, bytes: Buffer, start: number, end: number): void {
    if (this.resp === 2) return this.bulkView(view, bytes, start, end);
    const length = end - start;
    if (!this.reserve(length + HEADER_BYTES)) return;
    this.buf[this.pos] = COMMA;
    copyInto(this.buf, this.pos + 1, bytes, start, length);
    this.endLine(this.pos + 1 + length);
  }

  /** Writes a number of any size in decimal. In RESP2 it is a bulk string. */
  bigNumber(text: string): void {
    if (this.resp === 2) this.bulkText(text);
    else this.line(OPEN_PARENTHESIS, text);
  }

  /** Writes null. In RESP2 it is the null bulk string. */
  null(): void {
    if (this.pos + HEADER_BYTES > this.limit && !this.grow(HEADER_BYTES)) return;
    if (this.resp === 2) this.minusOne(DOLLAR);
    else this.underscore();
  }

  /** Writes null in place of an array. In RESP2 it is the null array. */
  nullArray(): void {
    if (!this.reserve(HEADER_BYTES)) return;
    if (this.resp === 2) this.minusOne(STAR);
    else this.underscore();
  }

  // ---- strings

  /** Writes bytes[start, end) as a bulk string. */
  bulk(bytes: Buffer, start: number, end: number): void {
    const length = end - start;
    if (this.pos + length + HEADER_BYTES > this.limit && !this.grow(length + HEADER_BYTES)) return;
    if (length < 10) {
      this.shortBulk(bytes, start, length);
      return;
    }
    this.header(DOLLAR, length);
    copyInto(this.buf, this.pos, bytes, start, length);
    this.endLine(this.pos + length);
  }

  /** Like `bulk`, but encloses bytes[start, end) between the bytes `first` and `last`. */
  bulkBetween(first: number, bytes: Buffer, start: number, end: number, last: number): void {
    const length = end - start + 2;
    if (this.pos + length + HEADER_BYTES > this.limit && !this.grow(length + HEADER_BYTES)) return;
    this.header(DOLLAR, length);
    this.buf[this.pos] = first;
    copyInto(this.buf, this.pos + 1, bytes, start, end - start);
    this.buf[this.pos + length - 1] = last;
    this.endLine(this.pos + length);
  }

  /**
   * Works like `bulk`, for callers that also have a DataView of the memory of `bytes`, with the same offsets. It is
   * four times as fast for 32 to 128 bytes, and copies up to 8 bytes without a loop.
   */
  bulkView(view: DataView, bytes: Buffer, start: number, end: number): void {
    const length = end - start;
    if (length > VIEW_BYTES || start + 8 > bytes.length) {
      this.bulk(bytes, start, end);
      return;
    }
    if (this.pos + length + HEADER_BYTES > this.limit && !this.grow(length + HEADER_BYTES)) return;
    const to = this.view;
    let pos = this.pos;
    if (length < SHORT_BYTES) {
      to.setInt32(pos, SHORT_HEADERS[length], true);
      pos += 4;
      if (length > 9) to.setInt8(pos++, LF);
    } else {
      this.header(DOLLAR, length);
      pos = this.pos;
    }
    // Copy eight bytes at a time; the final word may overlap the previous word. For a string under eight bytes, the
    // excess bytes are overwritten by the CR LF or lie beyond `pos`.
    const last = Math.max(length - 8, 0);
    for (let i = 0; i < last; i += 8) to.setBigInt64(pos + i, view.getBigInt64(start + i, true), true);
    to.setBigInt64(pos + last, view.getBigInt64(start + last, true), true);
    to.setInt16(pos + length, CR_LF, true);
    this.pos = pos + length + 2;
  }

  /** Writes a string as a bulk string, one byte per character (latin1). */
  bulkText(text: string): void {
    const length = text.length;
    if (!this.reserve(length + HEADER_BYTES)) return;
    this.header(DOLLAR, length);
    this.characters(text);
    this.endLine(this.pos);
  }

  /** Writes an array of bulk strings (latin1). */
  bulkTexts(texts: readonly string[]): void {
    this.array(texts.length);
    for (const text of texts) this.bulkText(text);
  }

  /** Writes an integer, |n| < 2^53, as a bulk string. */
  bulkNumber(n: number): void {
    if (!this.reserve(2 * HEADER_BYTES)) return;
    const { view, pos } = this;
    // Write the digits first, because the header contains their count. The header takes 4 bytes for up to nine
    // characters, and otherwise 5.
    const start = n > -1e8 && n < 1e9 ? pos + 4 : pos + 5;
    const end = writeInteger(this.buf, start, n);
    view.setInt8(start - 1, LF);
    view.setInt32(pos, SHORT_HEADERS[end - start], true);
    view.setInt16(end, CR_LF, true);
    this.pos = end + 2;
  }

  /** Writes a verbatim string (latin1). `format` has three letters: 'txt', 'mkd'. In RESP2 it is a bulk string. */
  verbatim(text: string, format: string): void {
    if (this.resp === 2) {
      this.bulkText(text);
      return;
    }
    if (!this.reserve(text.length + 4 + HEADER_BYTES)) return;
    this.header(EQUALS, text.length + 4);
    this.characters(format);
    this.buf[this.pos++] = COLON;
    this.characters(text);
    this.endLine(this.pos);
  }

  /** Appends bytes that are already RESP-encoded, such as one or more complete replies. */
  raw(bytes: Buffer, start: number, end: number): void {
    if (end <= start || !this.reserve(end - start)) return;
    copyInto(this.buf, this.pos, bytes, start, end - start);
    this.pos += end - start;
  }

  /**
   * Appends the output of another writer, which must not be used again. A long output keeps its buffer if that has
   * space for the earlier bytes, because filling a new buffer would cause a page fault for each page.
   */
  adopt({ buf, pos: bytes }: ReplyWriter): void {
    const { floor, pos } = this;
    if (bytes <= THRESHOLDS.keptReplyBytes || this.isTruncated || pos + bytes > Math.min(this.max, buf.length))
      return this.raw(buf, 0, bytes);
    buf.copyWithin(pos, 0, bytes);
    this.buf.copy(buf, floor, floor, pos);
    this.use(buf);
    this.pos += bytes;
  }

  // ---- aggregates: these methods write only the header; the caller then writes the elements

  array(count: number): void {
    this.aggregate(STAR, count);
  }

  emptyArray(): void {
    this.aggregate(STAR, 0);
  }

  /** Begins a map of `pairs` keys, each followed by its value. In RESP2 it is an array of twice as many elements. */
  map(pairs: number): void {
    if (this.resp === 2) this.aggregate(STAR, pairs * 2);
    else this.aggregate(PERCENT, pairs);
  }

  /** Begins a set. In RESP2 it is an array. */
  set(count: number): void {
    this.aggregate(this.resp === 2 ? STAR : TILDE, count);
  }

  /** Begins a push message, which is out of band and not the reply to a command. In RESP2 it is an array. */
  push(count: number): void {
    this.aggregate(this.resp === 2 ? STAR : GREATER, count);
  }

  /**
   * Begins a RESP3 attribute: key-value pairs that annotate the next reply. Throws in RESP2, which has no attributes.
   */
  attribute(pairs: number): void {
    if (this.resp === 2) throw new Error('RESP2 has no attributes');
    this.aggregate(BAR, pairs);
  }

  /** Inserts the header of an array at `mark`, when its count is known only after its elements are written. */
  arrayBefore(mark: number, count: number): void {
    this.headerBefore(mark, STAR, count);
  }

  /** Works like `arrayBefore`, for a map of `pairs` keys and values. */
  mapBefore(mark: number, pairs: number): void {
    if (this.resp === 2) this.headerBefore(mark, STAR, pairs * 2);
    else this.headerBefore(mark, PERCENT, pairs);
  }

  /** Works like `arrayBefore`, for a set. */
  setBefore(mark: number, count: number): void {
    this.headerBefore(mark, this.resp === 2 ? STAR : TILDE, count);
  }

  /**
   * Inserts bulk strings into the written bytes: sources[i][starts[i], ends[i]) at offsets[i], for `first` <= i <
   * `count`. The offsets must ascend. The bytes after them move, so marks after the first one become invalid.
   */
  insertBulks(
    count: number,
    offsets: readonly number[],
    sources: readonly BulkSource[],
    starts: readonly number[],
    ends: readonly number[],
    first = 0,
  ): void {
    let bytes = 0;
    for (let i = first; i < count; i++) bytes += bulkBytes(ends[i] - starts[i]);
    if (!this.reserve(bytes)) return;
    const { buf } = this;
    let end = this.pos;
    const newEnd = end + bytes;
    let to = newEnd;
    for (let i = count - 1; i >= first; i--) {
      const length = ends[i] - starts[i];
      const tail = end - offsets[i];
      buf.copyWithin(to - tail, offsets[i], end);
      end = offsets[i];
      to -= tail + bulkBytes(length);
      this.pos = to;
      this.header(DOLLAR, length);
      sources[i].copy(buf, this.pos, starts[i], ends[i]);
      this.endLine(this.pos + length);
    }
    this.pos = newEnd;
  }

  // ---- the buffer

  /** Returns the current write position, for a later `rewind` or as the start of a range of `buf`. */
  mark(): number {
    return this.pos;
  }

  /** The number of written bytes that `takeOver` has not given away. */
  get ownBytes(): number {
    return this.pos - this.floor;
  }

  /** Discards the bytes written since `mark`, except those that `takeOver` has given away. */
  rewind(mark: number): void {
    if (mark <= this.truncatedAt) {
      this.truncatedAt = NOT_TRUNCATED;
      this.limit = this.buf.length;
    }
    if (mark > this.floor) {
      this.pos = mark;
      return;
    }
    this.pos = this.floor;
    if (this.limit > THRESHOLDS.keptReplyBytes) this.replace(Buffer.allocUnsafeSlow(THRESHOLDS.replyBufferBytes));
  }

  /**
   * Transfers ownership of all bytes below `pos` to the caller, and returns the buffer that contains them. The writer
   * never overwrites them.
   */
  takeOver(): Buffer {
    const given = this.buf;
    if (this.limit - this.pos >= THRESHOLDS.worthKeepingReplyBytes && this.limit <= THRESHOLDS.keptReplyBytes)
      this.floor = this.pos;
    else this.replace(Buffer.allocUnsafeSlow(THRESHOLDS.replyBufferBytes));
    return given;
  }

  /**
   * True if output has been dropped. It stays true until a `rewind` to a position at or before the first dropped byte.
   */
  get isTruncated(): boolean {
    return this.truncatedAt !== NOT_TRUNCATED;
  }

  /**
   * Returns a copy of the bytes from `start` on, to be sent later. Returns null if the output is truncated, or if there
   * is not enough memory for both the copy and the buffer from which it will be sent.
   */
  copyFrom(start: number): Buffer | null {
    return this.isTruncated || !canAllocateBuffers(2 * (this.pos - start)) ? null : copyOf(this.buf, start, this.pos);
  }

  /**
   * Like `raw`, for the reply of a command that has already been executed. If there is not enough memory, it truncates
   * the output instead of throwing.
   */
  rawOrTruncate(bytes: Buffer, start = 0, end = bytes.length): void {
    const length = end - start;
    if (this.tryReserve(length)) this.raw(bytes, start, end);
    else this.truncate(length);
  }

  /** Works like `reserve`, but returns false if there is no memory, whatever `allocate` would throw. */
  tryReserve(bytes: number): boolean {
    return this.pos + bytes <= this.limit || this.tryGrow(bytes);
  }

  private tryGrow(bytes: number): boolean {
    return tryAllocate(() => this.grow(bytes, newBuffer));
  }

  /** Marks the output as truncated and advances `pos`, as if a write of `bytes` (at least 1) had not fitted. */
  truncate(bytes: number): void {
    if (this.truncatedAt === NOT_TRUNCATED) {
      this.truncatedAt = this.pos;
      // Clear the byte at this position, so that a stale '-' from an earlier reply does not make this reply look like
      // an error.
      if (this.pos < this.limit) this.buf[this.pos] = 0;
      this.limit = 0;
    }
    this.pos += bytes;
  }

  /**
   * Runs `write` while another client's reply is in progress, and returns a copy of its output, or null if the output
   * exceeds `maxBytes`. Restores the writer's previous state afterwards.
   */
  writeAside(maxBytes: number, write: () => void): Buffer | null {
    const { pos, resp, max, isTruncated } = this;
    if (isTruncated) this.rewind(this.truncatedAt);
    const mark = this.pos;
    this.max = mark + maxBytes;
    write();
    const bytes = this.copyFrom(mark);
    this.rewind(mark);
    if (isTruncated) this.truncate(pos - mark);
    this.resp = resp;
    this.max = max;
    return bytes;
  }

  /**
   * Ensures capacity for `bytes` more. Returns false if the output is truncated instead. Callers that write to `buf`
   * directly must call it first.
   */
  reserve(bytes: number): boolean {
    return this.pos + bytes <= this.limit || this.grow(bytes);
  }

  private grow(bytes: number, allocate = this.allocate): boolean {
    // `bytes` is an estimate that includes space for up to two headers.
    const maxSize = this.max + 2 * HEADER_BYTES;
    if (this.isTruncated || this.pos + bytes > maxSize) {
      this.truncate(Math.max(bytes, 1));
      return false;
    }
    let size = this.limit * 2;
    while (size < this.pos + bytes) size *= 2;
    if (size > THRESHOLDS.keptReplyBytes)
      size = Math.min(size, Math.max(maxSize, this.limit + THRESHOLDS.keptReplyBytes));
    const from = this.buf;
    const floor = this.floor;
    const pos = this.pos;
    if (this.mustFinish?.() !== true) this.replace(allocate(size));
    else if (!tryAllocate(() => this.replace(allocate(size)))) {
      this.truncate(Math.max(bytes, 1));
      return false;
    }
    from.copy(this.buf, floor, floor, pos);
    this.pos = pos;
    return true;
  }

  private replace(buf: Buffer): void {
    this.use(buf);
    this.floor = 0;
    this.pos = 0;
  }

  private use(buf: Buffer): void {
    this.buf = buf;
    this.view = new DataView(buf.buffer, buf.byteOffset, buf.length);
    this.limit = buf.length;
  }

  // ---- encoding helpers; the caller must have reserved the space

  private shortBulk(bytes: Buffer, start: number, length: number): void {
    const buf = this.buf;
    const pos = this.pos;
    buf[pos] = DOLLAR;
    buf[pos + 1] = ZERO + length;
    buf[pos + 2] = CR;
    buf[pos + 3] = LF;
    for (let i = 0; i < length; i++) buf[pos + 4 + i] = bytes[start + i];
    this.endLine(pos + 4 + length);
  }

  private aggregate(type: number, count: number): void {
    if (!this.reserve(HEADER_BYTES)) return;
    this.header(type, count);
  }

  private header(type: number, count: number): void {
    const buf = this.buf;
    const pos = this.pos;
    buf[pos] = type;
    if (count < 10) {
      buf[pos + 1] = ZERO + count;
      this.endLine(pos + 2);
    } else if (count < 100) {
      const tens = ((count | 0) / 10) | 0;
      buf[pos + 1] = ZERO + tens;
      buf[pos + 2] = ZERO + count - tens * 10;
      this.endLine(pos + 3);
    } else {
      this.endLine(writeInteger(buf, pos + 1, count));
    }
  }

  private headerBefore(mark: number, type: number, count: number): void {
    if (!this.reserve(HEADER_BYTES)) return;
    const bytes = 3 + integerBytes(count);
    const end = this.pos + bytes;
    this.buf.copyWithin(mark + bytes, mark, this.pos);
    this.pos = mark;
    this.header(type, count);
    this.pos = end;
  }

  private endLine(pos: number): void {
    this.buf[pos] = CR;
    this.buf[pos + 1] = LF;
    this.pos = pos + 2;
  }

  private characters(text: string): void {
    const length = text.length;
    const pos = this.pos;
    if (length <= LOOP_CHARACTERS) {
      const buf = this.buf;
      for (let i = 0; i < length; i++) buf[pos + i] = text.charCodeAt(i);
    } else {
      this.buf.write(text, pos, 'latin1');
    }
    this.pos = pos + length;
  }

  /**
   * Writes a single-line reply. CR and LF in `text` would break the protocol, so they are dropped at its end and
   * replaced by spaces elsewhere.
   */
  private line(type: number, text: string): void {
    let length = text.length;
    while (length > 0 && lineByte(text.charCodeAt(length - 1)) !== text.charCodeAt(length - 1)) length--;
    if (!this.reserve(length + HEADER_BYTES)) return;
    const buf = this.buf;
    let pos = this.pos;
    buf[pos++] = type;
    for (let i = 0; i < length; i++) buf[pos++] = lineByte(text.charCodeAt(i));
    this.endLine(pos);
  }

  private minusOne(type: number): void {
    const pos = this.pos;
    this.buf[pos] = type;
    this.buf[pos + 1] = MINUS;
    this.buf[pos + 2] = ZERO + 1;
    this.endLine(pos + 3);
  }

  private underscore(): void {
    this.buf[this.pos] = UNDERSCORE;
    this.endLine(this.pos + 1);
  }
}

/** Returns the size of a bulk string with `length` bytes: type, length, line end, payload, line end. */
export function bulkBytes(length: number): number {
  return 5 + integerBytes(length) + length;
}

/** Maps CR and LF to a space, and returns any other byte unchanged. */
function lineByte(byte: number): number {
  return byte === CR || byte === LF ? SPACE : byte;
}
