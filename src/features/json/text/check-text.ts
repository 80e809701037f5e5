/**
 * Checks the JSON of a client and makes it compact: no white space, one spelling for each string, the last of equal names. The order of members
 * and the digits of numbers stay. Text that is compact already, as that of JSON.stringify, is not copied.
 */
import { isUtf8 } from 'node:buffer';
import type { HalfSipHash } from '../../../../native-free-shm/half-siphash.ts';
import { JsonError } from '../json-error.ts';
import { ESCAPED, encodeString, MAX_DEPTH, type Text } from './compact-text.ts';
import { keepMembers, keptMembers } from './equal-names.ts';
import { TextBuffer } from './text-buffer.ts';

/** Compact text, and the number of arrays and objects around its deepest value. */
export interface CheckedText extends Text {
  readonly depth: number;
}

/** Up to this many members, comparing the marks of all pairs is faster than a table. */
const FEW_MEMBERS = 48;
const KEPT_MEMBERS = 1024;
/** A number becomes a string for arithmetic, so its length has a bound. */
const MAX_NUMBER_BYTES = 4096;
/** A number without an exponent that is no longer than this is finite. */
const FINITE_DIGITS = 308;
const END = -1;

/** For each member of the open objects: its offset in the result, and a cheap hash of its name. */
let memberStarts = new Int32Array(KEPT_MEMBERS);
let memberMarks = new Int32Array(KEPT_MEMBERS);

/** Returns the compact form of buf[start, end), which may be these very bytes. Throws JsonError with the line and column of a mistake. */
export function checkText(buf: Buffer, start: number, end: number, hasher: HalfSipHash): CheckedText {
  try {
    return new TextCheck(buf, start, end, hasher).run();
  } finally {
    if (memberStarts.length > KEPT_MEMBERS) resizeMembers(KEPT_MEMBERS);
  }
}

function resizeMembers(capacity: number): void {
  const [starts, marks] = [memberStarts.subarray(0, capacity), memberMarks.subarray(0, capacity)];
  memberStarts = new Int32Array(capacity);
  memberMarks = new Int32Array(capacity);
  memberStarts.set(starts);
  memberMarks.set(marks);
}

/** Each method that reads takes the offset of its first byte, and returns the offset behind its last. */
class TextCheck {
  private readonly buf: Buffer;
  private readonly start: number;
  private readonly end: number;
  private readonly hasher: HalfSipHash;
  /** The result so far is `out`, followed by the input from `copied` on. It is null until the two differ. */
  private out: TextBuffer | null = null;
  private copied: number;
  private members = 0;
  private depth = 0;
  private isAscii = true;
  private escapes = 0;

  constructor(buf: Buffer, start: number, end: number, hasher: HalfSipHash) {
    this.buf = buf;
    this.start = this.copied = start;
    this.end = end;
    this.hasher = hasher;
  }

  run(): CheckedText {
    const { buf, start, end } = this;
    const at = this.space(this.value(this.space(start), 0));
    if (at < end) this.fail('trailing characters', at);
    if (!this.isAscii && !isUtf8(buf.subarray(start, end))) throw new JsonError('ERR the JSON is not valid UTF-8');
    if (this.out === null) return { buf, start, end, depth: this.depth };
    const out = this.replace(end, end);
    return { buf: out.buf, start: 0, end: out.end, depth: this.depth };
  }

  private peek(at: number): number {
    return at < this.end ? this.buf[at] : END;
  }

  /** Leaves out the input from `from` to `to`. Returns the result so far, to which the caller may add other bytes. */
  private replace(from: number, to: number): TextBuffer {
    this.out ??= new TextBuffer(this.end - this.start);
    this.out.raw(this.buf, this.copied, from);
    this.copied = to;
    return this.out;
  }

  private space(at: number): number {
    return this.buf[at] > 32 ? at : this.dropSpace(at);
  }

  private dropSpace(from: number): number {
    let at = from;
    for (let byte = this.peek(at); byte === 32 || byte === 10 || byte === 13 || byte === 9; ) byte = this.peek(++at);
    if (at > from) this.replace(from, at);
    return at;
  }

  private value(at: number, depth: number): number {
    const byte = this.peek(at);
    if (byte === 34) return this.string(at);
    if (byte === 45 || (byte >= 48 && byte <= 57)) return this.number(at);
    if (byte === 116) return this.word(at, 'true');
    if (byte === 102) return this.word(at, 'false');
    if (byte === 110) return this.word(at, 'null');
    if (byte !== 91 && byte !== 123) this.fail('expected value', at);
    if (depth === MAX_DEPTH) this.fail('recursion limit exceeded', at);
    if (depth >= this.depth) this.depth = depth + 1;
    at = this.space(at + 1);
    if (this.peek(at) === byte + 2) return at + 1;
    return byte === 91 ? this.elements(at, depth + 1) : this.object(at, depth + 1);
  }

  private word(at: number, word: string): number {
    for (let i = 1; i < word.length; i++)
      if (this.peek(at + i) !== word.charCodeAt(i)) this.fail('expected ident', at + i);
    return at + word.length;
  }

  private elements(at: number, depth: number): number {
    for (;;) {
      at = this.space(this.value(at, depth));
      const byte = this.peek(at);
      if (byte === 93) return at + 1;
      if (byte !== 44) this.fail('expected `,` or `]`', at);
      at = this.space(at + 1);
    }
  }

  private object(at: number, depth: number): number {
    const first = this.members;
    const { escapes } = this;
    for (;;) {
      at = this.space(this.name(at));
      if (this.peek(at) !== 58) this.fail('expected `:`', at);
      at = this.space(this.value(this.space(at + 1), depth));
      const byte = this.peek(at);
      if (byte === 125) break;
      if (byte !== 44) this.fail('expected `,` or `}`', at);
      at = this.space(at + 1);
    }
    // Marks are made from the input, in which equal names may have different spellings.
    if (this.escapes !== escapes || this.mayHaveEqualNames(first)) this.dropEqualNames(first, at);
    this.members = first;
    return at + 1;
  }

  private name(start: number): number {
    if (this.peek(start) !== 34) this.fail('key must be a string', start);
    const member = this.members++;
    if (member === memberStarts.length) resizeMembers(member * 2);
    memberStarts[member] = start - this.copied + (this.out === null ? 0 : this.out.end);
    const end = this.string(start);
    let mark = 0;
    for (let at = start + 1; at < end - 1; at++) mark = (Math.imul(mark, 31) + this.buf[at]) | 0;
    memberMarks[member] = mark;
    return end;
  }

  private mayHaveEqualNames(first: number): boolean {
    const { members } = this;
    const marks = memberMarks;
    if (members - first > FEW_MEMBERS) return true;
    // Each mark sets one bit, and only a mark whose bit is set already is compared with the others.
    let seen = 0;
    for (let i = first; i < members; i++) {
      const bit = 1 << (Math.imul(marks[i], 0x9e3779b1) >>> 27);
      if ((seen & bit) !== 0) for (let k = first; k < i; k++) if (marks[k] === marks[i]) return true;
      seen |= bit;
    }
    return false;
  }

  private dropEqualNames(first: number, closer: number): void {
    const starts = memberStarts.subarray(first, this.members);
    const text = this.out === null ? this.buf.subarray(this.start, closer) : this.replace(closer, closer).buf;
    const kept = keptMembers(text, starts, this.hasher);
    if (kept !== null) keepMembers(this.replace(closer, closer), starts, kept);
  }

  private string(at: number): number {
    const { buf, end } = this;
    let bits = 0;
    for (at++; at < end; at++) {
      const byte = buf[at];
      bits |= byte;
      if (byte > 34 && byte !== 92) continue;
      if (byte === 34) {
        if (bits > 127) this.isAscii = false;
        return at + 1;
      }
      if (byte === 92) at = this.escape(at) - 1;
      else if (byte < 32) this.fail('control character (\\u0000-\\u001F) found while parsing a string', at);
    }
    this.fail('', end);
  }

  private escape(at: number): number {
    const letter = this.peek(at + 1);
    if (letter === 117) return this.unicodeEscape(at);
    if (ESCAPED[letter] === undefined) this.fail('invalid escape', at + 1);
    if (letter === 47) {
      this.escapes++;
      this.replace(at, at + 1);
    }
    return at + 2;
  }

  private unicodeEscape(start: number): number {
    let end = start + 6;
    let character = this.codeUnit(start);
    if (!character.isWellFormed() && this.peek(end) === 92 && this.peek(end + 1) === 117) {
      character += this.codeUnit(end);
      end += 6;
    }
    if (!character.isWellFormed()) this.fail('lone surrogate in hex escape', end - 1);
    const spelling = encodeString(character);
    this.escapes++;
    this.replace(start, end).raw(spelling, 1, spelling.length - 1);
    return end;
  }

  private codeUnit(at: number): string {
    const digits = this.buf.toString('latin1', at + 2, Math.min(at + 6, this.end));
    if (!/^[0-9a-f]{4}$/i.test(digits)) this.fail('invalid escape', at + 5);
    return String.fromCharCode(Number.parseInt(digits, 16));
  }

  private number(start: number): number {
    let at = this.buf[start] === 45 ? start + 1 : start;
    at = this.peek(at) === 48 ? at + 1 : this.digits(at);
    if (this.peek(at) === 46) at = this.digits(at + 1);
    const hasExponent = (this.peek(at) | 32) === 101;
    if (hasExponent) at = this.digits(this.peek(at + 1) === 43 || this.peek(at + 1) === 45 ? at + 2 : at + 1);
    if (!hasExponent && at - start <= FINITE_DIGITS) return at;
    if (at - start > MAX_NUMBER_BYTES || !Number.isFinite(Number(this.buf.toString('latin1', start, at))))
      this.fail('number out of range', at - 1);
    return at;
  }

  private digits(start: number): number {
    const { buf, end } = this;
    let at = start;
    while (at < end && buf[at] >= 48 && buf[at] <= 57) at++;
    if (at === start) this.fail('invalid number', at);
    return at;
  }

  private fail(what: string, at: number): never {
    const last = Math.min(at, this.end - 1);
    let line = 1;
    let lineStart = this.start;
    for (let i = this.start; i < last; i++) {
      if (this.buf[i] !== 10) continue;
      line++;
      lineStart = i + 1;
    }
    const text = at >= this.end ? 'EOF while parsing a value' : what;
    throw new JsonError(`ERR ${text} at line ${line} column ${last + 1 - lineStart}`);
  }
}
