/**
 * Validates a client's JSON and converts it to compact text: whitespace is removed, strings get canonical escapes, and
 * the last of duplicate member names wins. Member order and the digits of numbers are preserved. Text that is already
 * compact, such as the output of JSON.stringify, is not copied.
 */

import { isUtf8 } from 'node:buffer';
import { newArray } from '../../../../native-free-shm/available-memory.ts';
import { LastView } from '../../../../native-free-shm/bytes.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { afterEachServer } from '../../../env/module-state.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { JsonError } from '../json-error.ts';
import { ESCAPED, encodeString, MAX_DEPTH, type Text } from './compact-text.ts';
import { keepMembers, keptMembers, mayHaveEqualNames } from './equal-names.ts';
import { TextBuffer } from './text-buffer.ts';
import { fastPathDepth } from './usual-text.ts';

/** Validated compact text, with its maximum nesting depth of arrays and objects. */
export interface CheckedText extends Text {
  readonly depth: number;
}

const KEPT_MEMBERS = 1024;
/** The length of a number is limited because arithmetic converts it to a JavaScript string. */
const MAX_NUMBER_BYTES = 4096;
/** A number without an exponent that is no longer than this is finite. */
const FINITE_DIGITS = 308;
const END = -1;
/** The upper five bits of the code units 0xd800 to 0xdfff. */
const SURROGATES = 0x1b;
const TOP_BITS = 0x80808080 | 0;
/** The value of `firstMembers` for an array. */
const ARRAY = -1;

/** The parser's stack of open arrays and objects. */
class OpenValues {
  /**
   * Per nesting level: the index of the object's first member (or ARRAY), and the number of escapes rewritten before
   * the level was opened.
   */
  readonly firstMembers = new Int32Array(MAX_DEPTH);
  readonly escapes = new Int32Array(MAX_DEPTH);
  /** These arrays hold each member's offset in the result, and a cheap hash of its name. */
  starts = new Int32Array(KEPT_MEMBERS);
  nameHashes = new Int32Array(KEPT_MEMBERS);

  growMembers(): void {
    const { starts, nameHashes } = this;
    // Both arrays are replaced in one assignment, so their lengths stay equal if an allocation fails.
    [this.starts, this.nameHashes] = [newArray(Int32Array, 2 * starts.length), newArray(Int32Array, 2 * starts.length)];
    this.starts.set(starts);
    this.nameHashes.set(nameHashes);
  }
}

const views = new LastView();
let reused: OpenValues | null = null;
afterEachServer(() => (reused = null));

/**
 * Validates buf[start, end) and returns it as compact text, which may alias the input. Throws JsonError with the line
 * and column of a syntax error.
 */
export function checkText(buf: Buffer, start: number, end: number, hasher: HalfSipHash): CheckedText {
  const depth = fastPathDepth(buf, views.of(buf), start, end);
  return depth < 0 ? checkFully(buf, start, end, hasher) : { buf, start, end, depth };
}

/** Like `checkText`, but without the fast path for typical compact text. */
export function checkFully(buf: Buffer, start: number, end: number, hasher: HalfSipHash): CheckedText {
  reused ??= new OpenValues();
  try {
    const check = new TextCheck(buf, start, end, hasher, reused);
    check.step(end - start);
    return check.result();
  } finally {
    if (reused.starts.length > KEPT_MEMBERS) reused = null;
  }
}

/**
 * Like `checkText`, but yields between values about every 32 KiB. The input must not change until the generator
 * finishes.
 */
export function* checkTextInSteps({ buf, start, end }: Text, hasher: HalfSipHash): Generator<void, CheckedText> {
  if (end - start <= FEATURE_THRESHOLDS.jsonCheckBytesPerStep) return checkText(buf, start, end, hasher);
  const check = new TextCheck(buf, start, end, hasher, new OpenValues());
  while (check.step(FEATURE_THRESHOLDS.jsonCheckBytesPerStep)) yield;
  return check.result();
}

/**
 * The full validator. Each parsing method takes the offset of the first byte to read and returns the offset after the
 * last byte consumed.
 */
class TextCheck {
  private readonly buf: Buffer;
  private readonly view: DataView;
  private readonly open: OpenValues;
  private readonly start: number;
  private readonly end: number;
  private readonly hasher: HalfSipHash;
  /**
   * The result so far is `out` followed by the input from offset `copied` on. `out` stays null while the result equals
   * the input.
   */
  private out: TextBuffer | null = null;
  private copied: number;
  /** The input offset and the nesting level at which the next step resumes. */
  private at: number;
  private level = 0;
  private members = 0;
  private depth = 0;
  private isAscii = true;
  private escapes = 0;

  constructor(buf: Buffer, start: number, end: number, hasher: HalfSipHash, open: OpenValues) {
    this.buf = buf;
    this.view = views.of(buf);
    this.open = open;
    this.start = this.copied = this.at = start;
    this.end = end;
    this.hasher = hasher;
  }

  /**
   * Validates values until about `bytes` bytes are consumed. Returns true if values remain. The whitespace tests are
   * inlined by hand, because V8 would not inline that many calls.
   */
  step(bytes: number): boolean {
    const { buf, end } = this;
    const { firstMembers } = this.open;
    const limit = this.at + bytes;
    let { at, level } = this;
    while (at <= limit) {
      if (level > 0 && firstMembers[level - 1] !== ARRAY) at = this.name(at);
      if (at < end && buf[at] <= 32) at = this.space(at);
      const first = at < end ? buf[at] : END;
      if (first === 34) at = this.string(at + 1);
      else if ((first | 32) !== 123) at = this.scalar(at, first);
      else {
        at = this.begin(at, level, first);
        if (this.peek(at) !== first + 2) {
          level++;
          continue;
        }
        at++;
      }
      while (at === end || buf[at] !== 44) {
        if (at < end && buf[at] <= 32) at = this.space(at);
        if (level === 0 || this.peek(at) === 44) break;
        this.close(at++, --level);
      }
      if (level === 0) break;
      at++;
    }
    this.at = at;
    this.level = level;
    return level > 0;
  }

  result(): CheckedText {
    const { buf, start, end } = this;
    if (this.at < end) this.fail('trailing characters', this.at);
    if (!this.isAscii && !isUtf8(buf.subarray(start, end))) throw new JsonError('ERR the JSON is not valid UTF-8');
    if (this.out === null) return { buf, start, end, depth: this.depth };
    const out = this.replace(end, end);
    return { buf: out.buf, start: 0, end: out.end, depth: this.depth };
  }

  private peek(at: number): number {
    return at < this.end ? this.buf[at] : END;
  }

  /**
   * Omits the input range [from, to) from the result. Returns the result so far, to which the caller may append a
   * replacement.
   */
  private replace(from: number, to: number): TextBuffer {
    this.out ??= new TextBuffer(this.end - this.start);
    this.out.raw(this.buf, this.copied, from);
    this.copied = to;
    return this.out;
  }

  /** Skips any whitespace at `from` and omits it from the result. */
  private space(from: number): number {
    let at = from;
    for (let byte = this.peek(at); byte === 32 || byte === 10 || byte === 13 || byte === 9;) byte = this.peek(++at);
    if (at > from) this.replace(from, at);
    return at;
  }

  private scalar(at: number, first: number): number {
    if (first === 45 || (first >= 48 && first <= 57)) return this.number(at);
    if (first === 116) return this.word(at, 'true');
    if (first === 102) return this.word(at, 'false');
    return first === 110 ? this.word(at, 'null') : this.fail('expected value', at);
  }

  private word(at: number, word: string): number {
    for (let i = 1; i < word.length; i++)
      if (this.peek(at + i) !== word.charCodeAt(i)) this.fail('expected ident', at + i);
    return at + word.length;
  }

  /** Reads the opening bracket of an array or object. */
  private begin(at: number, level: number, opener: number): number {
    if (level === MAX_DEPTH) this.fail('recursion limit exceeded', at);
    if (level >= this.depth) this.depth = level + 1;
    this.open.firstMembers[level] = opener === 91 ? ARRAY : this.members;
    this.open.escapes[level] = this.escapes;
    return this.peek(at + 1) > 32 ? at + 1 : this.space(at + 1);
  }

  /** Checks that the array or object of this level ends at `at`. */
  private close(at: number, level: number): void {
    const first = this.open.firstMembers[level];
    if (first === ARRAY) {
      if (this.peek(at) !== 93) this.fail('expected `,` or `]`', at);
      return;
    }
    if (this.peek(at) !== 125) this.fail('expected `,` or `}`', at);
    // The name hashes are computed from the raw input, where equal names can be escaped differently. So always check
    // for duplicates if an escape was rewritten inside this object.
    if (this.escapes !== this.open.escapes[level] || mayHaveEqualNames(this.open.nameHashes, first, this.members))
      this.dropEqualNames(first, at);
    this.members = first;
  }

  /** Reads the name of a member, and its colon. */
  private name(start: number): number {
    const { buf, end, open } = this;
    if (this.peek(start) !== 34) start = this.expect(start, 34, 'key must be a string');
    const member = this.members++;
    if (member === open.starts.length) open.growMembers();
    open.starts[member] = start - this.copied + (this.out === null ? 0 : this.out.end);
    let nameHash = 0;
    let at = start + 1;
    // Fast path: most names contain only plain ASCII, and are scanned and hashed in a single pass.
    for (; at < end && buf[at] > 34 && buf[at] < 128 && buf[at] !== 92; at++)
      nameHash = (Math.imul(nameHash, 31) + buf[at]) | 0;
    if (this.peek(at) !== 34)
      for (const quote = this.string(at) - 1; at < quote; at++) nameHash = (Math.imul(nameHash, 31) + buf[at]) | 0;
    open.nameHashes[member] = nameHash;
    return this.peek(at + 1) === 58 ? at + 2 : this.expect(at + 1, 58, 'expected `:`') + 1;
  }

  /** Returns the offset of `byte`, which must come next, perhaps after white space. */
  private expect(from: number, byte: number, error: string): number {
    const at = this.space(from);
    return this.peek(at) === byte ? at : this.fail(error, at);
  }

  private dropEqualNames(first: number, closer: number): void {
    const starts = this.open.starts.subarray(first, this.members);
    const text = this.out === null ? this.buf.subarray(this.start, closer) : this.replace(closer, closer).buf;
    const kept = keptMembers(text, starts, this.hasher);
    if (kept !== null) keepMembers(this.replace(closer, closer), starts, kept);
  }

  /** Reads the rest of a string whose content starts at `at`, including the closing quote. */
  private string(at: number): number {
    const { buf, view, end } = this;
    let bits = 0;
    while (at < end) {
      if (at + 4 <= end) {
        const word = view.getInt32(at, true);
        bits |= word;
        // The lowest set bit of `special` is in the first byte that is a control character, a quote or a backslash.
        const special = (((word ^ 0x02020202) - 0x21212121) | ((word ^ 0x5c5c5c5c) - 0x01010101)) & ~word & TOP_BITS;
        if (special === 0) {
          at += 4;
          continue;
        }
        at += (31 - Math.clz32(special & -special)) >> 3;
      }
      const byte = buf[at];
      bits |= byte;
      if (byte === 34) {
        if ((bits & TOP_BITS) !== 0) this.isAscii = false;
        return at + 1;
      }
      if (byte < 32) this.fail('control character (\\u0000-\\u001F) found while parsing a string', at);
      at = byte === 92 ? this.escape(at) : at + 1;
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

  /**
   * Rewrites a `\uXXXX` escape or surrogate pair in canonical form. Avoids allocating a string, because Python escapes
   * every non-ASCII character this way.
   */
  private unicodeEscape(start: number): number {
    let end = start + 6;
    let code = this.codeUnit(start);
    if (code >> 11 === SURROGATES) {
      const hasSecond = this.peek(end) === 92 && this.peek(end + 1) === 117;
      const low = hasSecond ? this.codeUnit(end) : 0;
      if (hasSecond) end += 6;
      if (code >= 0xdc00 || low < 0xdc00 || low > 0xdfff) this.fail('lone surrogate in hex escape', end - 1);
      code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
    }
    this.escapes++;
    writeCharacter(this.replace(start, end), code);
    return end;
  }

  private codeUnit(start: number): number {
    let code = 0;
    for (let at = start + 2; at < start + 6; at++) {
      const byte = this.peek(at);
      const letter = byte | 32;
      if (byte >= 48 && byte <= 57) code = code * 16 + byte - 48;
      else if (letter >= 97 && letter <= 102) code = code * 16 + letter - 87;
      else this.fail('invalid escape', start + 5);
    }
    return code;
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

/** A cache of the canonical JSON encodings of ASCII characters, including the quotes. */
const spellings: Buffer[] = [];

/** Writes a code point in canonical form: UTF-8, or the escape that JSON.stringify uses. */
function writeCharacter(out: TextBuffer, code: number): void {
  if (code < 0x80) {
    spellings[code] ??= encodeString(String.fromCharCode(code));
    return out.raw(spellings[code], 1, spellings[code].length - 1);
  }
  const following = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
  out.byte(((0xff80 >> following) & 0xff) | (code >> (6 * following)));
  for (let shift = 6 * (following - 1); shift >= 0; shift -= 6) out.byte(0x80 | ((code >> shift) & 0x3f));
}
