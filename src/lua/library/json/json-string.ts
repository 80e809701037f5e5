/** Reads JSON strings with escapes. */

import { BACKSLASH, QUOTE } from '../../../resp/ascii.ts';
import { allocate, spend } from '../../runtime/limits.ts';

/** Longer strings are decoded in segments of this length. */
const PART_BYTES = 16 * 1024;
/** The maximum number of bytes that one escape sequence decodes to. */
const MAX_ADDED = 4;

/** Maps the character after a backslash to the decoded byte, or to 0 if the escape is invalid. */
const ESCAPES = new Uint8Array(256);
for (const [letter, meaning] of ['""', '\\\\', '//', 'b\b', 't\t', 'n\n', 'f\f', 'r\r']) {
  ESCAPES[letter!.charCodeAt(0)] = meaning!.charCodeAt(0);
}

const part = Buffer.alloc(PART_BYTES + MAX_ADDED);

/**
 * The result of `readJsonString`. `error` is '' on success. `end` is the offset of the closing quote, or of the error.
 */
export interface ReadString {
  value: string;
  end: number;
  error: string;
}

/** Reads a string from `start`, which is just after its opening quote. */
export function readJsonString(text: string, start: number): ReadString {
  let value = '';
  let used = 0;
  let at = start;
  for (;;) {
    const c = at < text.length ? text.charCodeAt(at) : 0;
    if (c === QUOTE) return { value: value + part.toString('latin1', 0, used), end: at, error: '' };
    if (c === 0) return { value, end: at, error: 'unexpected end of string' };
    if (used >= PART_BYTES) {
      spend(used);
      allocate(used);
      value += part.toString('latin1', 0, used);
      used = 0;
    }
    if (c !== BACKSLASH) {
      part[used++] = c;
      at++;
      continue;
    }
    const letter = text.charCodeAt(at + 1);
    if (letter === 0x75) {
      const point = codePoint(text, at);
      if (point < 0) return { value, end: at, error: 'invalid unicode escape code' };
      used = writeUtf8(point, used);
      at += point > 0xffff ? 12 : 6;
      continue;
    }
    const meaning = ESCAPES[letter];
    if (!meaning) return { value, end: at, error: 'invalid escape code' };
    part[used++] = meaning;
    at += 2;
  }
}

/** Returns the code point of a \uXXXX escape or a surrogate pair of them, or -1 if the escape is invalid. */
function codePoint(text: string, at: number): number {
  const unit = hexadecimal(text, at + 2);
  if (unit < 0xd800 || unit > 0xdfff) return unit;
  if (unit >= 0xdc00 || text.charCodeAt(at + 6) !== BACKSLASH || text.charCodeAt(at + 7) !== 0x75) return -1;
  const low = hexadecimal(text, at + 8);
  return low >= 0xdc00 && low <= 0xdfff ? ((unit & 0x3ff) << 10) + (low & 0x3ff) + 0x10000 : -1;
}

/** Returns the value of four hexadecimal digits, or -1. */
function hexadecimal(text: string, at: number): number {
  let n = 0;
  for (let i = at; i < at + 4; i++) {
    const c = text.charCodeAt(i);
    const letter = c | 0x20;
    if (c >= 0x30 && c <= 0x39) n = n * 16 + c - 0x30;
    else if (letter >= 0x61 && letter <= 0x66) n = n * 16 + letter - 0x57;
    else return -1;
  }
  return n;
}

/** Writes a code point as UTF-8 into `part`, and returns the offset after it. */
function writeUtf8(point: number, at: number): number {
  if (point < 0x80) {
    part[at] = point;
    return at + 1;
  }
  let end = at;
  if (point < 0x800) part[end++] = 0xc0 | (point >> 6);
  else {
    if (point < 0x10000) part[end++] = 0xe0 | (point >> 12);
    else {
      part[end++] = 0xf0 | (point >> 18);
      part[end++] = 0x80 | ((point >> 12) & 0x3f);
    }
    part[end++] = 0x80 | ((point >> 6) & 0x3f);
  }
  part[end++] = 0x80 | (point & 0x3f);
  return end;
}
