/**
 * Splits and quotes the words of a configuration line; parses integers and memory sizes as redis.conf writes them.
 * Strings here are byte strings (latin1, one character per byte), so a value keeps all its bytes.
 */

import { Args } from '../resp/args.ts';
import { hexEscape } from '../resp/ascii.ts';
import { splitInline } from '../resp/inline-request.ts';
import { digitsValue, MAX_INT64, MIN_INT64, parseInt64 } from '../resp/numbers.ts';

/** Strips spaces, tabs, CR and LF from both ends. String.prototype.trim() would also strip other characters. */
export function trimLine(line: string): string {
  let start = 0;
  let end = line.length;
  while (start < end && ' \t\r\n'.includes(line[start])) start++;
  while (end > start && ' \t\r\n'.includes(line[end - 1])) end--;
  return line.slice(start, end);
}

/**
 * Splits a line at whitespace, like Redis's sdssplitargs(). Double quotes allow the escapes \n \r \t \b \a \xHH \", and
 * single quotes allow \'. A closing quote must be followed by whitespace or the end of the line. Returns null if the
 * quotes are unbalanced.
 */
export function splitWords(line: string): string[] | null {
  const args = new Args(0);
  if (!splitInline(Buffer.from(line, 'latin1'), 0, line.length, args)) return null;
  return Array.from({ length: args.count }, (_, i) => args.buf.toString('latin1', args.starts[i], args.ends[i]));
}

/**
 * Splits a trimmed configuration line into its directive and its trailing comment, which is '' or begins with the
 * preceding whitespace. A comment starts at an unquoted `#` between spaces, after at least one value. Any other `#` is
 * part of a value, as in `requirepass #1` and the password hashes of `user`.
 */
export function splitComment(line: string): [directive: string, comment: string] {
  for (const { index } of line.matchAll(/(?<![ \t])[ \t]+#(?=[ \t])/g))
    if ((splitWords(line.slice(0, index))?.length ?? 0) > 1) return [line.slice(0, index), line.slice(index)];
  return [line, ''];
}

const SHORT_ESCAPES: Readonly<Record<string, string>> = {
  '"': '\\"',
  '\\': '\\\\',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\x07': '\\a',
  '\b': '\\b',
};

/** Puts a word in double quotes and escapes all bytes outside printable ASCII. splitWords() restores it. */
export function quoteWord(word: string): string {
  return `"${word.replace(/[^ -~]|["\\]/gu, (byte) => SHORT_ESCAPES[byte] ?? hexEscape(byte))}"`;
}

/** Joins words into a line, quoting only where necessary. The inverse of splitWords(). */
export function joinWords(words: readonly string[]): string {
  return words.map((word) => (/^[!-~]+$/.test(word) && !/["']|^#$/.test(word) ? word : quoteWord(word))).join(' ');
}

/** Encodes a JavaScript string as UTF-8 and returns the bytes as a byte string. */
export function toByteString(text: string): string {
  return Buffer.from(text, 'utf8').toString('latin1');
}

/** Decodes a byte string that contains UTF-8 (a path, for example) to a JavaScript string. */
export function fromByteString(bytes: string): string {
  return Buffer.from(bytes, 'latin1').toString('utf8');
}

const UINT64_MAX = 2n ** 64n - 1n;

/**
 * Parses a signed 64-bit integer. Returns null for anything else, including a plus sign, whitespace or leading zeros.
 */
export function parseStrictInteger(word: string): bigint | null {
  return parseInt64(Buffer.from(word, 'latin1'), 0, word.length);
}

/**
 * Parses an integer like C's strtoll(): leading whitespace, a sign and leading zeros are allowed, the empty string is
 * 0, and out-of-range numbers are clamped to 64 bits. Returns null if anything follows the digits.
 */
export function parseLooseInteger(word: string, base: 8 | 10 = 10): bigint | null {
  const parts = /^[ \t-\r]*([+-]?)([0-9]+)$/.exec(word);
  if (parts === null) return word === '' ? 0n : null;
  if (base === 8 && /[89]/.test(parts[2])) return null;
  let value = digitsValue(parts[2], base);
  if (parts[1] === '-') value = -value;
  return value < MIN_INT64 ? MIN_INT64 : value > MAX_INT64 ? MAX_INT64 : value;
}

const MEMORY_UNITS: Record<string, bigint> = {
  '': 1n,
  b: 1n,
  k: 1000n,
  kb: 1n << 10n,
  m: 1000n ** 2n,
  mb: 1n << 20n,
  g: 1000n ** 3n,
  gb: 1n << 30n,
};

/**
 * Parses a memory size ("1gb", "64MB", "100k", "123") to bytes, or returns null if it is invalid. As in Redis, the
 * digits saturate at 2^64 - 1, and the multiplication by the unit wraps at 64 bits.
 */
export function parseMemory(word: string): bigint | null {
  const parts = /^([0-9]*)([a-zA-Z]*)$/.exec(word);
  if (parts === null) return null;
  const name = parts[2].toLowerCase();
  if (!Object.hasOwn(MEMORY_UNITS, name)) return null;
  const digits = digitsValue(parts[1]);
  return BigInt.asUintN(64, (digits > UINT64_MAX ? UINT64_MAX : digits) * MEMORY_UNITS[name]);
}

/** Returns the shortest exact notation of a size: 64mb, 3gb, 1000. */
export function memoryText(bytes: bigint): string {
  for (const unit of ['gb', 'mb', 'kb']) {
    const size = MEMORY_UNITS[unit];
    if (bytes !== 0n && bytes % size === 0n) return `${bytes / size}${unit}`;
  }
  return bytes.toString();
}
