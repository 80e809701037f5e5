/**
 * Stream entry ids: two unsigned 64-bit numbers, milliseconds and sequence, each stored as two 32-bit words. Every id
 * is therefore exact, and no bigint is allocated for the ids that occur in practice.
 *
 *   in a block, four words:  | ms high | ms low | seq high | seq low |
 *   as text:                 ms-seq, decimal
 */

import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { TieBreak } from '../../../../native-free-shm/tables/ordered-tree.ts';
import { MINUS, OPEN_PARENTHESIS, PLUS, ZERO } from '../../../resp/ascii.ts';
import { digitsValue, writeInteger } from '../../../resp/numbers.ts';

const TWO_32 = 4294967296;
const MAX_WORD = 0xffffffff;
/** A number whose high word is below this is within 2^53. */
const SAFE_HIGH = 0x200000;
/** Numbers of up to this many digits are exact in a double. */
const EXACT_DIGITS = 15;
const MAX_U64 = 2n ** 64n - 1n;
/** What strtoull accepts: blanks, a sign and digits. */
const LENIENT = /^[\t-\r ]*([+-]?)(\d+)$/;
/** Matches the strings that Redis rejects as negative numbers before it calls strtoull. */
const NEGATIVE = /^-[1-9]\d*$/;
const MIN_I64 = 2n ** 63n;
const MAX_ARGUMENT_BYTES = 127;
/** The maximum length of an id as text. */
export const ID_TEXT_BYTES = 41;

/** Results of `parse`: invalid; a complete id; or `ms-*`, an id whose sequence number the server chooses. */
export const ID_FORM = { none: 0, whole: 1, openSequence: 2 } as const;

/** A mutable stream id, as four unsigned 32-bit words. Objects are reused, so `copy` an id to keep it. */
export class StreamId {
  msHigh = 0;
  msLow = 0;
  seqHigh = 0;
  seqLow = 0;

  copy(other: StreamId): void {
    this.msHigh = other.msHigh;
    this.msLow = other.msLow;
    this.seqHigh = other.seqHigh;
    this.seqLow = other.seqLow;
  }

  setZero(): void {
    this.msHigh = this.msLow = this.seqHigh = this.seqLow = 0;
  }

  setMax(): void {
    this.msHigh = this.msLow = this.seqHigh = this.seqLow = MAX_WORD;
  }

  /** Sets the id to `ms`-0, where 0 <= ms < 2^53. */
  setMs(ms: number): void {
    this.msHigh = Math.floor(ms / TWO_32);
    this.msLow = ms >>> 0;
    this.seqHigh = this.seqLow = 0;
  }

  load(words: Int32Array, at: number): void {
    this.msHigh = words[at] >>> 0;
    this.msLow = words[at + 1] >>> 0;
    this.seqHigh = words[at + 2] >>> 0;
    this.seqLow = words[at + 3] >>> 0;
  }

  store(words: Int32Array, at: number): void {
    words[at] = this.msHigh;
    words[at + 1] = this.msLow;
    words[at + 2] = this.seqHigh;
    words[at + 3] = this.seqLow;
  }

  isZero(): boolean {
    return this.msLow === 0 && this.seqLow === 0 && this.msHigh === 0 && this.seqHigh === 0;
  }

  isMax(): boolean {
    return this.seqLow === MAX_WORD && this.seqHigh === MAX_WORD && this.hasMaxMs();
  }

  private hasMaxMs(): boolean {
    return this.msLow === MAX_WORD && this.msHigh === MAX_WORD;
  }

  hasMaxSequence(): boolean {
    return this.seqLow === MAX_WORD && this.seqHigh === MAX_WORD;
  }

  sameMs(other: StreamId): boolean {
    return this.msLow === other.msLow && this.msHigh === other.msHigh;
  }

  /** Returns -1 if this id is before `other`, 0 if they are equal, and 1 if it is after `other`. */
  compare(other: StreamId): number {
    if (this.msHigh !== other.msHigh) return this.msHigh < other.msHigh ? -1 : 1;
    if (this.msLow !== other.msLow) return this.msLow < other.msLow ? -1 : 1;
    if (this.seqHigh !== other.seqHigh) return this.seqHigh < other.seqHigh ? -1 : 1;
    if (this.seqLow !== other.seqLow) return this.seqLow < other.seqLow ? -1 : 1;
    return 0;
  }

  /** Compares like `compare`, with an id in a block. */
  compareWith(words: Int32Array, at: number): number {
    let other = words[at] >>> 0;
    if (this.msHigh !== other) return this.msHigh < other ? -1 : 1;
    other = words[at + 1] >>> 0;
    if (this.msLow !== other) return this.msLow < other ? -1 : 1;
    other = words[at + 2] >>> 0;
    if (this.seqHigh !== other) return this.seqHigh < other ? -1 : 1;
    other = words[at + 3] >>> 0;
    if (this.seqLow !== other) return this.seqLow < other ? -1 : 1;
    return 0;
  }

  /** Returns the milliseconds as the key of an ordered tree: rounded beyond 2^53, but still in order. */
  treeKey(): number {
    return this.msHigh * TWO_32 + this.msLow;
  }

  /** Changes this to the next id. Returns false if there is none. */
  increment(): boolean {
    if (this.seqLow !== MAX_WORD) {
      this.seqLow++;
      return true;
    }
    if (this.isMax()) return false;
    this.seqLow = 0;
    if (this.seqHigh !== MAX_WORD) {
      this.seqHigh++;
      return true;
    }
    this.seqHigh = 0;
    if (this.msLow === MAX_WORD) {
      this.msLow = 0;
      this.msHigh++;
    } else {
      this.msLow++;
    }
    return true;
  }

  /** Changes this to the previous id. Returns false if there is none. */
  decrement(): boolean {
    if (this.seqLow !== 0) {
      this.seqLow--;
      return true;
    }
    if (this.isZero()) return false;
    this.seqLow = MAX_WORD;
    if (this.seqHigh !== 0) {
      this.seqHigh--;
      return true;
    }
    this.seqHigh = MAX_WORD;
    if (this.msLow === 0) {
      this.msLow = MAX_WORD;
      this.msHigh--;
    } else {
      this.msLow--;
    }
    return true;
  }

  // ---- text

  /** Writes the text at buf[pos], which must have space for ID_TEXT_BYTES. Returns the position after it. */
  write(buf: Buffer, pos: number): number {
    pos = writeUnsigned(buf, pos, this.msHigh, this.msLow);
    buf[pos] = MINUS;
    return writeUnsigned(buf, pos + 1, this.seqHigh, this.seqLow);
  }

  toString(): string {
    return `${(BigInt(this.msHigh) << 32n) + BigInt(this.msLow)}-${(BigInt(this.seqHigh) << 32n) + BigInt(this.seqLow)}`;
  }

  /**
   * Parses `ms-seq`, `ms` or `ms-*` in buf[start, end); returns an ID_FORM. With `lastOfMs`, `ms` alone means its last
   * id, not its first.
   */
  parse(buf: Buffer, start: number, end: number, lastOfMs: boolean): number {
    let i = start;
    let ms = 0;
    for (; i < end; i++) {
      const digit = buf[i] - ZERO;
      if (digit >>> 0 > 9) break;
      ms = ms * 10 + digit;
    }
    if (i === start || i - start > EXACT_DIGITS) return this.parseSlow(buf, start, end, lastOfMs);
    this.msHigh = Math.floor(ms / TWO_32);
    this.msLow = ms >>> 0;
    if (i === end) {
      this.seqHigh = this.seqLow = lastOfMs ? MAX_WORD : 0;
      return ID_FORM.whole;
    }
    if (buf[i] !== MINUS) return this.parseSlow(buf, start, end, lastOfMs);
    const seqStart = ++i;
    let seq = 0;
    for (; i < end; i++) {
      const digit = buf[i] - ZERO;
      if (digit >>> 0 > 9) break;
      seq = seq * 10 + digit;
    }
    if (i !== end || i === seqStart || i - seqStart > EXACT_DIGITS) return this.parseSlow(buf, start, end, lastOfMs);
    this.seqHigh = Math.floor(seq / TWO_32);
    this.seqLow = seq >>> 0;
    return ID_FORM.whole;
  }

  /**
   * The slow path of `parse`, for all input except ids with short decimal numbers. As in Redis, a NUL byte terminates
   * the string, and numbers have the syntax that strtoull accepts.
   */
  private parseSlow(buf: Buffer, start: number, end: number, lastOfMs: boolean): number {
    if (end - start > MAX_ARGUMENT_BYTES) return ID_FORM.none;
    let text = buf.toString('latin1', start, end);
    const nul = text.indexOf('\0');
    if (nul >= 0) text = text.slice(0, nul);
    const dash = text.indexOf('-');
    const ms = lenientUnsigned(dash < 0 ? text : text.slice(0, dash));
    if (ms < 0n) return ID_FORM.none;
    const seqText = dash < 0 ? null : text.slice(dash + 1);
    const isOpen = seqText === '*';
    const seq = seqText === null ? (lastOfMs ? MAX_U64 : 0n) : isOpen ? 0n : lenientUnsigned(seqText);
    if (seq < 0n) return ID_FORM.none;
    this.msHigh = Number(ms >> 32n);
    this.msLow = Number(ms & 0xffffffffn);
    this.seqHigh = Number(seq >> 32n);
    this.seqLow = Number(seq & 0xffffffffn);
    return isOpen ? ID_FORM.openSequence : ID_FORM.whole;
  }

  /**
   * Parses a bound of an id range: an id, `(` and an id, `-` or `+`. An id without a sequence number means the first id
   * of its millisecond if `isStart` is true, and the last otherwise. Returns an INTERVAL_END; for an exclusive bound,
   * the caller must increment or decrement the id.
   */
  parseEnd(buf: Buffer, start: number, end: number, isStart: boolean): number {
    if (end - start > 1 && buf[start] === OPEN_PARENTHESIS) {
      const form = this.parse(buf, start + 1, end, !isStart);
      return form === ID_FORM.whole ? INTERVAL_END.excluded : INTERVAL_END.none;
    }
    if (end - start === 1 && buf[start] === MINUS) this.setZero();
    else if (end - start === 1 && buf[start] === PLUS) this.setMax();
    else if (this.parse(buf, start, end, !isStart) !== ID_FORM.whole) return INTERVAL_END.none;
    return INTERVAL_END.included;
  }
}

/** Results of `parseEnd`. */
export const INTERVAL_END = { none: 0, included: 1, excluded: 2 } as const;

function writeUnsigned(buf: Buffer, pos: number, high: number, low: number): number {
  if (high < SAFE_HIGH) return writeInteger(buf, pos, high * TWO_32 + low);
  return pos + buf.write(((BigInt(high) << 32n) + BigInt(low)).toString(), pos, 'latin1');
}

/** Returns the unsigned 64-bit number that strtoull reads, or -1n. */
function lenientUnsigned(text: string): bigint {
  const match = LENIENT.exec(text);
  if (match === null) return -1n;
  const value = digitsValue(match[2]);
  if (value > MAX_U64) return -1n;
  if (match[1] !== '-') return value;
  return NEGATIVE.test(text) && value <= MIN_I64 ? -1n : BigInt.asUintN(64, -value);
}

/**
 * The tie-breaker for ordered trees whose key is the milliseconds of an id: compares the id at the start of a block
 * with `probe`.
 */
export class IdOrder implements TieBreak {
  readonly probe = new StreamId();
  private readonly i32: readonly Int32Array[];

  constructor(arena: Arena) {
    this.i32 = arena.i32;
  }

  compare(entry: Handle): number {
    return -this.probe.compareWith(this.i32[segmentOf(entry)], wordIndex(entry));
  }
}

/** The smallest and the greatest id. They are shared and must not be modified. */
export const ZERO_ID: StreamId = new StreamId();
export const MAX_ID: StreamId = new StreamId();
MAX_ID.setMax();
