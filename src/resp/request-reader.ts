/**
 * Parses commands from a connection's input: RESP multibulk frames and inline commands. The input may arrive in chunks
 * of any size.
 *
 * `read` contains the fast path, for a complete, canonical frame. It is the server's hottest loop, and writes the
 * argument ranges directly into the thread's Args. All other input (incomplete, unusual or malformed frames, and inline
 * commands) goes to the slow path, `resume`, which keeps its state in this object:
 *
 *   frame   *3\r\n$3\r\nSET\r\n$5\r\nhel|          | = end of the bytes so far
 *           ^0                     ^done  ^scanned  offsets from the frame's first byte
 *
 * Invariant 1: between two reads, the state consists only of relative offsets. So the caller may move the frame to
 *              another buffer, and pass the new position of its first byte.
 * Invariant 2: no byte is scanned twice, even if a frame arrives in many small chunks.
 * Invariant 3: the result does not depend on the chunk boundaries.
 */

import { newArray } from '../../native-free-shm/available-memory.ts';
import type { Args } from './args.ts';
import { CR, DOLLAR, LF, STAR } from './ascii.ts';
import { splitInline } from './inline-request.ts';
import { parseLong } from './numbers.ts';

/** Result of `read`: the frame is incomplete. Call again, starting at the same frame, when more bytes have arrived. */
export const NEED_MORE = -1;
/** Result of `read`: the input is malformed and the connection must be closed. `error` contains the message. */
export const PROTOCOL_ERROR = -2;

/** The maximum length of a line: an inline command, the argument count or an argument's length. */
const MAX_LINE_BYTES = 64 * 1024;
const MAX_ARGUMENTS = 0x7fffffff;
const MAX_UNAUTHENTICATED_ARGUMENTS = 10;
const MAX_UNAUTHENTICATED_BULK_BYTES = 16384;
/** Lower bound of all limits on an argument's length, so the fast path need not check arguments up to this length. */
const MIN_BULK_LIMIT = 1000;
/**
 * The maximum frame size, because offsets are int32. The query buffer limit (1 GiB) disconnects a client long before.
 */
const MAX_FRAME_BYTES = 0x7fffffff - 64;
const DEFAULT_MAX_BULK_BYTES = 512 * 1024 * 1024;

/** Commands with more arguments take the slow path, which allocates only for arguments that have arrived. */
const FAST_ARGUMENTS = 4096;

const KIND_NONE = 0;
const KIND_INLINE = 1;
const KIND_MULTIBULK = 2;

const NO_RANGES = new Int32Array(0);
/** A connection keeps `ranges` for its next incomplete frame, unless the array is longer than this. */
const KEPT_RANGES = 128;

/** The command parser of one connection or file. It keeps the state of an incomplete frame between calls of `read`. */
export class RequestReader {
  /** The setting proto-max-bulk-len, at least MIN_BULK_LIMIT. */
  maxBulkBytes = DEFAULT_MAX_BULK_BYTES;
  /**
   * False until the client has authenticated. While it is false, Redis's stricter limits on argument count and length
   * apply.
   */
  authenticated = true;
  /** A command is rejected when more arguments than this have arrived. At least FAST_ARGUMENTS. */
  readonly maxArguments: number;
  /** The text of the error after PROTOCOL_ERROR, without its code. */
  error = '';
  /**
   * After NEED_MORE, the minimum size of the whole frame, so that the caller can allocate a sufficient buffer in one
   * step. Otherwise 0.
   */
  needBytes = 0;

  // The state of an incomplete frame follows. Offsets count from its first byte.
  private kind = KIND_NONE;
  /** The offset of the first unparsed byte: the start of a line or of an argument's payload. */
  private done = 0;
  /** The offset up to which the line at `done` has been searched for its end. */
  private scanned = 0;
  /**
   * True if the current line contains a NUL byte. Redis searches for the line end with strchr, which stops at a NUL, so
   * such a line is treated as never ending.
   */
  private lineHasNul = false;
  /** The argument count from the `*count` line, or -1 if that line has not been read yet. */
  private announced = -1;
  private parsed = 0;
  /** The length of the argument that starts at `done`, or -1 if its length line has not been read. */
  private bulkBytes = -1;
  /** True if all line ends so far were CR LF. */
  private canonical = true;
  /** The start and the end of each parsed argument. */
  private ranges: Int32Array = NO_RANGES;

  constructor(maxArguments = MAX_ARGUMENTS) {
    this.maxArguments = maxArguments;
  }

  /**
   * Parses one command out of buf[pos, end) into `args`. Returns the position after it, NEED_MORE or PROTOCOL_ERROR.
   * An empty command (blank line, `*0`, `*-1`) gives args.count = 0, and the caller ignores it.
   */
  read(buf: Buffer, pos: number, end: number, args: Args): number {
    if (this.kind !== KIND_NONE) return this.resume(buf, pos, end, args);
    if (end - pos < 4 || buf[pos] !== STAR) return this.begin(buf, pos, end, args);
    let count = buf[pos + 1] - 48;
    if ((count - 1) >>> 0 > 8) return this.begin(buf, pos, end, args);
    let p = pos + 2;
    if (buf[p] !== CR) {
      do {
        const digit = buf[p] - 48;
        if (digit >>> 0 > 9) return this.begin(buf, pos, end, args);
        count = count * 10 + digit;
        if (++p >= end || count > FAST_ARGUMENTS) return this.begin(buf, pos, end, args);
      } while (buf[p] !== CR);
      if (count > MAX_UNAUTHENTICATED_ARGUMENTS && !this.authenticated) return this.begin(buf, pos, end, args);
    }
    p += 2;
    if (p > end || buf[p - 1] !== LF) return this.begin(buf, pos, end, args);
    if (count > args.starts.length) args.grow(count);
    const starts = args.starts;
    const ends = args.ends;
    for (let i = 0; i < count; i++) {
      if (end - p < 6 || buf[p] !== DOLLAR) return this.leaveFastPath(buf, pos, end, args, count, i, p);
      let length = buf[p + 1] - 48;
      if (length >>> 0 > 9) return this.leaveFastPath(buf, pos, end, args, count, i, p);
      let q = p + 2;
      let byte = buf[q];
      if (byte !== CR) {
        // A length with a leading zero is invalid; let the slow path report it.
        if (length === 0) return this.leaveFastPath(buf, pos, end, args, count, i, p);
        do {
          const digit = byte - 48;
          if (digit >>> 0 > 9) return this.leaveFastPath(buf, pos, end, args, count, i, p);
          length = length * 10 + digit;
          if (++q >= end || length > 99_999_999) return this.leaveFastPath(buf, pos, end, args, count, i, p);
          byte = buf[q];
        } while (byte !== CR);
        if (
          length > MIN_BULK_LIMIT &&
          (length > this.maxBulkBytes || (length > MAX_UNAUTHENTICATED_BULK_BYTES && !this.authenticated))
        ) {
          return this.leaveFastPath(buf, pos, end, args, count, i, p);
        }
      }
      q += 2;
      const stop = q + length;
      if (stop + 2 > end || buf[q - 1] !== LF || buf[stop] !== CR || buf[stop + 1] !== LF) {
        return this.leaveFastPath(buf, pos, end, args, count, i, p);
      }
      starts[i] = q;
      ends[i] = stop;
      p = stop + 2;
    }
    args.buf = buf;
    args.count = count;
    args.frameStart = pos;
    args.frameEnd = p;
    return p;
  }

  /** Discards the state of an incomplete or malformed frame. The next read() parses from the start of a frame. */
  forget(): void {
    this.kind = KIND_NONE;
    this.needBytes = 0;
  }

  /** Starts the slow path at the first byte of a command. */
  private begin(buf: Buffer, pos: number, end: number, args: Args): number {
    if (pos >= end) {
      this.needBytes = 1;
      return NEED_MORE;
    }
    this.kind = buf[pos] === STAR ? KIND_MULTIBULK : KIND_INLINE;
    this.done = this.scanned = 0;
    this.lineHasNul = false;
    this.announced = this.bulkBytes = -1;
    this.parsed = 0;
    this.canonical = true;
    return this.resume(buf, pos, end, args);
  }

  /**
   * Continues a multibulk frame on the slow path, keeping the `parsed` arguments that the fast path has already read.
   * `p` is the position of the next argument.
   */
  private leaveFastPath(
    buf: Buffer,
    pos: number,
    end: number,
    args: Args,
    count: number,
    parsed: number,
    p: number,
  ): number {
    this.kind = KIND_MULTIBULK;
    this.done = this.scanned = p - pos;
    this.lineHasNul = false;
    this.announced = count;
    this.bulkBytes = -1;
    this.canonical = true;
    this.parsed = parsed;
    this.reserveForRanges(parsed);
    const ranges = this.ranges;
    for (let i = 0; i < parsed; i++) {
      ranges[2 * i] = args.starts[i] - pos;
      ranges[2 * i + 1] = args.ends[i] - pos;
    }
    return this.resume(buf, pos, end, args);
  }

  private resume(buf: Buffer, pos: number, end: number, args: Args): number {
    this.needBytes = 0;
    return this.kind === KIND_INLINE ? this.inline(buf, pos, end, args) : this.multibulk(buf, pos, end, args);
  }

  private inline(buf: Buffer, pos: number, end: number, args: Args): number {
    const found = this.lineEnd(buf, pos, end, LF);
    if (found < 0) return this.noLine(pos, end, 'Protocol error: too big inline request');
    const start = pos + this.done;
    const stop = found > start && buf[found - 1] === CR ? found - 1 : found;
    this.kind = KIND_NONE;
    if (!splitInline(buf, start, stop, args)) return this.fail('Protocol error: unbalanced quotes in request');
    return found + 1;
  }

  private multibulk(buf: Buffer, pos: number, end: number, args: Args): number {
    if (this.announced < 0) {
      const outcome = this.countLine(buf, pos, end);
      if (outcome !== 0) return outcome;
      if (this.announced === 0) {
        this.kind = KIND_NONE;
        args.count = 0;
        args.frameStart = -1;
        return pos + this.done;
      }
    }
    while (this.parsed < this.announced) {
      if (this.parsed === this.maxArguments) return this.fail('Protocol error: too many arguments');
      if (this.bulkBytes < 0) {
        const outcome = this.lengthLine(buf, pos, end);
        if (outcome !== 0) return outcome;
      }
      const start = this.done;
      const stop = start + this.bulkBytes;
      if (stop + 2 > end - pos) {
        this.needBytes = stop + 2;
        return NEED_MORE;
      }
      if (buf[pos + stop] !== CR || buf[pos + stop + 1] !== LF) this.canonical = false;
      const i = this.parsed++;
      this.reserveForRanges(i + 1);
      this.ranges[2 * i] = start;
      this.ranges[2 * i + 1] = stop;
      this.bulkBytes = -1;
      this.done = this.scanned = stop + 2;
    }
    return this.complete(buf, pos, args);
  }

  /** Reads `*count`. Returns 0 when done, otherwise the result for `read`. */
  private countLine(buf: Buffer, pos: number, end: number): number {
    const found = this.wholeLine(buf, pos, end, 'Protocol error: too big mbulk count string');
    if (found < 0) return found;
    const count = parseLong(buf, pos + 1, found);
    if (!(count <= MAX_ARGUMENTS)) return this.fail('Protocol error: invalid multibulk length');
    if (count > MAX_UNAUTHENTICATED_ARGUMENTS && !this.authenticated) {
      return this.fail('Protocol error: unauthenticated multibulk length');
    }
    this.announced = Math.max(count, 0);
    this.nextLine(buf, pos, found);
    return 0;
  }

  /** Reads `$length`. Returns 0 when done, otherwise the result for `read`. */
  private lengthLine(buf: Buffer, pos: number, end: number): number {
    const found = this.wholeLine(buf, pos, end, 'Protocol error: too big bulk count string');
    if (found < 0) return found;
    const first = buf[pos + this.done];
    if (first !== DOLLAR) return this.fail(`Protocol error: expected '$', got '${String.fromCharCode(first)}'`);
    const length = parseLong(buf, pos + this.done + 1, found);
    if (!(length >= 0 && length <= this.maxBulkBytes) || this.done + length > MAX_FRAME_BYTES) {
      return this.fail('Protocol error: invalid bulk length');
    }
    if (length > MAX_UNAUTHENTICATED_BULK_BYTES && !this.authenticated) {
      return this.fail('Protocol error: unauthenticated bulk length');
    }
    this.bulkBytes = length;
    this.nextLine(buf, pos, found);
    return 0;
  }

  /**
   * Returns the position of the CR that ends the current line, once the following byte (the LF) has also arrived.
   * Otherwise returns NEED_MORE or PROTOCOL_ERROR.
   */
  private wholeLine(buf: Buffer, pos: number, end: number, tooBig: string): number {
    const found = this.lineEnd(buf, pos, end, CR);
    if (found < 0) return this.noLine(pos, end, tooBig);
    if (found + 2 > end) {
      this.needBytes = found + 2 - pos;
      return NEED_MORE;
    }
    return found;
  }

  /** Moves to the next line. Like Redis, it accepts any byte after the CR in place of the LF. */
  private nextLine(buf: Buffer, pos: number, found: number): void {
    if (buf[found + 1] !== LF) this.canonical = false;
    this.done = this.scanned = found + 2 - pos;
  }

  /** Returns the position of the byte that ends the line at `done`, or -1. */
  private lineEnd(buf: Buffer, pos: number, end: number, mark: number): number {
    if (this.lineHasNul) return -1;
    const limit = Math.min(end, pos + this.done + MAX_LINE_BYTES + 1);
    for (let i = pos + this.scanned; i < limit; i++) {
      const byte = buf[i];
      if (byte === mark) {
        this.scanned = i - pos;
        return i;
      }
      if (byte === 0) {
        this.lineHasNul = true;
        return -1;
      }
    }
    this.scanned = Math.max(this.scanned, limit - pos);
    return -1;
  }

  private noLine(pos: number, end: number, tooBig: string): number {
    if (end - pos - this.done > MAX_LINE_BYTES) return this.fail(tooBig);
    this.needBytes = end - pos + 1;
    return NEED_MORE;
  }

  private complete(buf: Buffer, pos: number, args: Args): number {
    const count = this.parsed;
    if (count > args.starts.length) args.grow(count);
    else args.shrink(count);
    const { starts, ends } = args;
    const ranges = this.ranges;
    for (let i = 0; i < count; i++) {
      starts[i] = pos + ranges[2 * i];
      ends[i] = pos + ranges[2 * i + 1];
    }
    if (ranges.length > KEPT_RANGES) this.ranges = NO_RANGES;
    this.kind = KIND_NONE;
    args.buf = buf;
    args.count = count;
    args.frameStart = this.canonical ? pos : -1;
    args.frameEnd = this.canonical ? pos + this.done : -1;
    return pos + this.done;
  }

  private fail(text: string): number {
    this.kind = KIND_NONE;
    this.ranges = NO_RANGES;
    this.error = text;
    return PROTOCOL_ERROR;
  }

  private reserveForRanges(count: number): void {
    if (2 * count <= this.ranges.length) return;
    const grown = newArray(Int32Array, Math.max(16, 4 * count));
    grown.set(this.ranges);
    this.ranges = grown;
  }
}
