/**
 * The fast path of JSON validation. It recognizes typical compact documents, as JSON.stringify writes them. It is
 * faster than the full validator (check-text.ts) because it does not rewrite, yield or report errors: on any other
 * input it bails out, and the full validator decides. docs/internals/decisions.md records the gain.
 *
 * Invariant 1: every text accepted here is also accepted by the full validator, unchanged and with the same depth.
 * Invariant 2: the last byte of the text is a closing bracket. Scanning a number, or reading the byte after a string,
 *              therefore needs no bounds check.
 */

import { isUtf8 } from 'node:buffer';
import {
  BACKSLASH,
  CLOSE_BRACE,
  CLOSE_BRACKET,
  COLON,
  COMMA,
  OPEN_BRACE,
  OPEN_BRACKET,
  QUOTE,
} from '../../../resp/ascii.ts';
import { ESCAPED, MAX_DEPTH } from './compact-text.ts';
import { mayHaveEqualNames } from './equal-names.ts';

/** The value that the functions in this file return when they bail out. */
const BAIL_OUT = -1;
/** The value of `firstMember` in an array. */
const ARRAY = -1;
const TOP_BITS = 0x80808080 | 0;
const MAX_OPEN_MEMBERS = 512;
/** A number of this length is finite with every exponent of two digits. */
const MAX_NUMBER_BYTES = 200;
/** The last four letters of `true`, `false` and `null`, as little-endian words. */
const LETTERS = { true: 0x65757274, alse: 0x65736c61, null: 0x6c6c756e } as const;

/** The stack of saved `firstMember` values of the enclosing arrays and objects. */
const outerFirstMembers = new Int32Array(MAX_DEPTH);
/** A stack with a cheap hash of each member name in the open objects. */
const nameHashes = new Int32Array(MAX_OPEN_MEMBERS);
/**
 * The bitwise OR of all words that `skipRestOfString` has read. Its top bits show whether the text contains non-ASCII
 * bytes.
 */
let stringBits = 0;

/**
 * Returns the nesting depth of the compact array or object in buf[start, end), or -1 if the full validator is needed.
 * `view` must cover the same bytes as `buf`.
 */
export function fastPathDepth(buf: Buffer, view: DataView, start: number, end: number): number {
  if (end - start < 2 || !isOpener(buf[start]) || buf[end - 1] !== closerOf(buf[start])) return BAIL_OUT;
  stringBits = 0;
  const depth = depthOfValues(buf, view, start, end);
  return depth === BAIL_OUT || (stringBits & TOP_BITS) === 0 || isUtf8(buf.subarray(start, end)) ? depth : BAIL_OUT;
}

function depthOfValues(buf: Buffer, view: DataView, at: number, end: number): number {
  let level = 0;
  let depth = 0;
  let members = 0;
  let firstMember = ARRAY;
  for (;;) {
    if (firstMember !== ARRAY) {
      if (members === MAX_OPEN_MEMBERS) return BAIL_OUT;
      at = skipName(buf, view, at, end, members++);
      if (at === BAIL_OUT) return BAIL_OUT;
    }
    const first = buf[at];
    if (first === QUOTE) at = skipString(buf, view, at + 1, end);
    else if (first <= 57) at = skipNumber(buf, at);
    else if (!isOpener(first)) at = skipLiteral(view, first, at, end);
    else {
      if (level === MAX_DEPTH) return BAIL_OUT;
      if (level === depth) depth++;
      if (buf[++at] !== closerOf(first)) {
        outerFirstMembers[level++] = firstMember;
        firstMember = first === OPEN_BRACKET ? ARRAY : members;
        continue;
      }
      at++;
    }
    if (at === BAIL_OUT) return BAIL_OUT;
    for (;;) {
      if (level === 0 || at === end) return level === 0 && at === end ? depth : BAIL_OUT;
      const next = buf[at++];
      if (next === COMMA) break;
      if (next !== (firstMember === ARRAY ? CLOSE_BRACKET : CLOSE_BRACE)) return BAIL_OUT;
      if (firstMember !== ARRAY) {
        if (mayHaveEqualNames(nameHashes, firstMember, members)) return BAIL_OUT;
        members = firstMember;
      }
      firstMember = outerFirstMembers[--level];
    }
  }
}

// These helpers are duplicated, because the hot loops would reload an imported function at each use.
const closerOf = (opener: number): number => opener + 2;
const isOpener = (byte: number): boolean => (byte | 32) === OPEN_BRACE;
const isDigit = (byte: number): boolean => byte >= 48 && byte <= 57;

/**
 * Tests four bytes at once. Returns 0 if all are plain ASCII. Otherwise the lowest set bit is in the first byte that is
 * a control character, a quote, a backslash or above 127.
 */
const specialBytes = (word: number): number =>
  (((word ^ 0x02020202) - 0x21212121) | ((word ^ 0x5c5c5c5c) - 0x01010101) | word) & TOP_BITS;
const firstFlagged = (special: number): number => (31 - Math.clz32(special & -special)) >> 3;

/** Skips an ASCII member name without escapes, and its colon. Stores the name's hash at index `member`. */
function skipName(buf: Buffer, view: DataView, at: number, end: number, member: number): number {
  if (buf[at++] !== QUOTE) return BAIL_OUT;
  for (let nameHash = 0; at + 4 <= end; at += 4) {
    const word = view.getInt32(at, true);
    const special = specialBytes(word);
    // Mask out the bytes after the closing quote, so that they do not affect the hash.
    nameHash = Math.imul(nameHash ^ (word & (special - 1) & ~special), 0x01000193);
    if (special === 0) continue;
    nameHashes[member] = nameHash;
    at += firstFlagged(special);
    return buf[at] === QUOTE && buf[at + 1] === COLON ? at + 2 : BAIL_OUT;
  }
  return BAIL_OUT;
}

/** Skips a string whose content starts at `at`. */
function skipString(buf: Buffer, view: DataView, at: number, end: number): number {
  for (; at + 4 <= end; at += 4) {
    const word = view.getInt32(at, true);
    const special = specialBytes(word);
    if (special === 0) continue;
    at += firstFlagged(special);
    if (buf[at] === QUOTE) return at + 1;
    break;
  }
  return skipRestOfString(buf, view, at, end);
}

/** Like `skipString`, but also accepts non-ASCII characters and all two-character escapes except `\/`. */
function skipRestOfString(buf: Buffer, view: DataView, at: number, end: number): number {
  while (at < end) {
    // With fewer than four bytes left, read one byte at a time and pad the word with spaces.
    const isWhole = at + 4 <= end;
    const word = isWhole ? view.getInt32(at, true) : buf[at] | 0x20202000;
    const special = specialBytes(word) & ~word;
    stringBits |= word;
    if (special === 0) {
      at += isWhole ? 4 : 1;
      continue;
    }
    at += firstFlagged(special);
    if (buf[at] === QUOTE) return at + 1;
    if (buf[at] !== BACKSLASH || buf[at + 1] === 47 || ESCAPED[buf[at + 1]] === undefined) break;
    at += 2;
  }
  return BAIL_OUT;
}

function skipLiteral(view: DataView, first: number, at: number, end: number): number {
  const letters = first === 102 ? LETTERS.alse : first === 116 ? LETTERS.true : LETTERS.null;
  if (first === 102) at++;
  return at + 4 <= end && view.getInt32(at, true) === letters ? at + 4 : BAIL_OUT;
}

function skipNumber(buf: Buffer, start: number): number {
  let at = start;
  let byte = buf[at];
  if (byte === 45) byte = buf[++at];
  if (byte === 48) byte = buf[++at];
  else if (byte < 48 || byte > 57) return BAIL_OUT;
  else while (byte >= 48 && byte <= 57) byte = buf[++at];
  if (byte === 46) {
    const point = at;
    do byte = buf[++at];
    while (byte >= 48 && byte <= 57);
    if (at === point + 1) return BAIL_OUT;
  }
  if (at - start > MAX_NUMBER_BYTES) return BAIL_OUT;
  return byte === 101 ? skipExponent(buf, at + 1) : at;
}

/** Skips a sign and up to two digits. */
function skipExponent(buf: Buffer, at: number): number {
  if (buf[at] === 43 || buf[at] === 45) at++;
  if (!isDigit(buf[at])) return BAIL_OUT;
  return isDigit(buf[at + 1]) ? at + 2 : at + 1;
}
