/** Writes numbers and strings as JSON. */
import { MINUS, QUOTE, ZERO } from '../../../resp/ascii.ts';
import { BUFFER_BYTES, reserve, writeByte, written } from '../byte-writer.ts';

/** The maximum length of an escaped byte: \u00XX. */
const MAX_ESCAPED = 6;
/** Long strings are escaped in segments of this many bytes. */
const PART_BYTES = BUFFER_BYTES / 8;
/** The maximum output length of `writeInteger`. */
const INTEGER_BYTES = 15;
/** Integers are written in two groups of this many digits, so that each group fits into 32 bits. */
const HALF_DIGITS = 7;
const HALF = 10 ** HALF_DIGITS;

/** The JSON escape sequence of each byte, or undefined if the byte needs no escaping. */
const ESCAPES: (string | undefined)[] = new Array(256).fill(undefined);
const IS_ESCAPED = new Uint8Array(256);
for (let byte = 0; byte < 0x20; byte++) escapeAs(byte, `\\u00${byte.toString(16).padStart(2, '0')}`);
escapeAs(0x7f, '\\u007f');
for (const [letter, byte] of ['""', '\\\\', '//', 'b\b', 't\t', 'n\n', 'f\f', 'r\r']) {
  escapeAs(byte!.charCodeAt(0), `\\${letter}`);
}

function escapeAs(byte: number, text: string): void {
  ESCAPES[byte] = text;
  IS_ESCAPED[byte] = 1;
}

/** Writes a whole number of at most 14 digits. */
export function writeInteger(n: number): void {
  reserve(INTEGER_BYTES);
  if (n < 0) writeByte(MINUS);
  const size = Math.abs(n);
  if (size < HALF) return writeDigits(size, digitsOf(size));
  const high = Math.floor(size / HALF);
  writeDigits(high, digitsOf(high));
  writeDigits(size - high * HALF, HALF_DIGITS);
}

function digitsOf(size: number): number {
  let digits = 1;
  for (let limit = 10; size >= limit; limit *= 10) digits++;
  return digits;
}

function writeDigits(size: number, digits: number): void {
  const { bytes, used } = written;
  let rest = size | 0;
  for (let to = used + digits - 1; to >= used; to--) {
    const tens = (rest / 10) | 0;
    bytes[to] = ZERO + rest - tens * 10;
    rest = tens;
  }
  written.used = used + digits;
}

/** Writes a string in quotes. */
export function writeString(text: string): void {
  const { length } = text;
  if (length > PART_BYTES) return writeLongString(text);
  const start = reserve(length * MAX_ESCAPED + 2);
  const { bytes } = written;
  bytes[start] = QUOTE;
  const end = escapeInto(text, 0, length, start + 1);
  bytes[end] = QUOTE;
  written.used = end + 1;
}

function writeLongString(text: string): void {
  const { length } = text;
  writeByte(QUOTE);
  for (let from = 0; from < length; from += PART_BYTES) {
    const end = Math.min(length, from + PART_BYTES);
    written.used = escapeInto(text, from, end, reserve(PART_BYTES * MAX_ESCAPED));
  }
  writeByte(QUOTE);
}

/** Escapes the range [from, end) of `text` into the buffer at offset `start`. Returns the offset after the output. */
function escapeInto(text: string, from: number, end: number, start: number): number {
  const { bytes } = written;
  let to = start;
  for (let i = from; i < end; i++) {
    const byte = text.charCodeAt(i);
    if (IS_ESCAPED[byte] === 0) bytes[to++] = byte;
    else to = writeEscape(byte, to);
  }
  return to;
}

/** Writes the escape sequence of a byte at offset `start`, and returns the offset after it. */
function writeEscape(byte: number, start: number): number {
  const text = ESCAPES[byte]!;
  for (let i = 0; i < text.length; i++) written.bytes[start + i] = text.charCodeAt(i);
  return start + text.length;
}
