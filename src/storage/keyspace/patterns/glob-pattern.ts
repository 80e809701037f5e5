/**
 * A glob pattern that is matched against many strings, as in KEYS. A client may send a pattern of megabytes, such as
 * `[aaaa…]` or a million stars. Matching would reread it for each byte of each key, so a long pattern is first
 * rewritten to a shorter equivalent.
 */

import { newArray } from '../../../../native-free-shm/available-memory.ts';
import { BACKSLASH, CARET, CLOSE_BRACKET, MINUS, OPEN_BRACKET, STAR } from '../../../resp/ascii.ts';
import { globMatch } from './glob.ts';

/** Longer patterns are shortened. */
const LONG_BYTES = 1024;
/** The length of a class that lists each byte once, escaped. */
const MAX_CLASS_BYTES = 2 * 256 + 2;

/** A reusable glob pattern with the syntax of `globMatch`. It matches everything until `set` is called. */
export class GlobPattern {
  /** True if the pattern is `*` or none was set, so that every string matches. */
  isAll = true;
  private buf: Uint8Array = new Uint8Array(0);
  private start = 0;
  private end = 0;

  /** Sets the pattern to buf[start, end). The bytes must not change while the pattern is in use. */
  set(buf: Uint8Array, start: number, end: number): void {
    this.isAll = end - start === 1 && buf[start] === STAR;
    const isLong = end - start > LONG_BYTES;
    this.buf = isLong ? shortened(buf.subarray(start, end)) : buf;
    this.start = isLong ? 0 : start;
    this.end = isLong ? this.buf.length : end;
  }

  /** Returns true if text[start, end) matches the pattern, case-sensitively. */
  fits(text: Uint8Array, start: number, end: number): boolean {
    return this.isAll || globMatch(this.buf, this.start, this.end, text, start, end, false);
  }
}

/** Returns an equivalent pattern without long runs of stars and without duplicate members in long character classes. */
function shortened(pattern: Uint8Array): Uint8Array {
  const out = newArray(Uint8Array, pattern.length);
  let length = 0;
  for (let p = 0; p < pattern.length;) {
    const from = p;
    if (pattern[p] === STAR) {
      while (p < pattern.length && pattern[p] === STAR) p++;
      // Keep two stars, not one: the pattern `*` matches the empty string, but `**` does not.
      out.fill(STAR, length, (length += Math.min(p - from, 2)));
      continue;
    }
    if (pattern[p] === OPEN_BRACKET) {
      const members = new Uint8Array(256);
      p = readClass(pattern, p, members);
      if (p - from > MAX_CLASS_BYTES) {
        length = writeClass(members, out, length);
        continue;
      }
    } else p += pattern[p] === BACKSLASH && p + 1 < pattern.length ? 2 : 1;
    out.set(pattern.subarray(from, p), length);
    length += p - from;
  }
  return out.slice(0, length);
}

/**
 * Sets members[byte] for each byte in the class that begins at pattern[p]; returns its end. Same syntax as in glob.ts.
 */
function readClass(pattern: Uint8Array, p: number, members: Uint8Array): number {
  const end = pattern.length;
  p++;
  const isNegated = p < end && pattern[p] === CARET;
  if (isNegated) p++;
  while (p < end && pattern[p] !== CLOSE_BRACKET) {
    if (pattern[p] === BACKSLASH && end - p >= 2) {
      members[pattern[p + 1]] = 1;
      p += 2;
    } else if (end - p >= 3 && pattern[p + 1] === MINUS) {
      const [a, b] = [(pattern[p] << 24) >> 24, (pattern[p + 2] << 24) >> 24];
      for (let byte = Math.min(a, b); byte <= Math.max(a, b); byte++) members[byte & 0xff] = 1;
      p += 3;
    } else members[pattern[p++]] = 1;
  }
  if (isNegated) for (let byte = 0; byte < 256; byte++) members[byte] ^= 1;
  return Math.min(p + 1, end);
}

function writeClass(members: Uint8Array, out: Uint8Array, at: number): number {
  out[at++] = OPEN_BRACKET;
  for (let byte = 0; byte < 256; byte++) {
    if (members[byte] === 0) continue;
    out[at++] = BACKSLASH;
    out[at++] = byte;
  }
  out[at++] = CLOSE_BRACKET;
  return at;
}
