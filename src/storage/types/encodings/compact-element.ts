/**
 * The element encoding of a compact list (a Redis listpack), and the validation of lists that come from files or
 * clients.
 *
 *   first byte  0xxxxxxx  integer 0 … 127            | 10xxxxxx  string up to 63 bytes
 *               110xxxxx  integer of 13 bits (2)     | 1110xxxx  string up to 4095 bytes (2)
 *               0xf0      string (5)                 | 0xf1 … 0xf4  integer of 16, 24, 32, 64 bits (3, 4, 5, 9)
 *
 * The numbers in parentheses are the bytes of the encoding. Each element ends with its back length: the size of its
 * encoding and data, in 1 to 5 bytes of 7 bits each, the lowest bits last. All of these bytes except the first have
 * their top bit set.
 */

import { newBuffer } from '../../../../native-free-shm/available-memory.ts';
import { MINUS, ZERO } from '../../../resp/ascii.ts';

export const HEADER_BYTES = 6;
export const END = 0xff;
export const UNKNOWN_COUNT = 65535;
export const STRING_6 = 0x80;
export const INT_13 = 0xc0;
export const STRING_12 = 0xe0;
export const STRING_32 = 0xf0;
export const INT_16 = 0xf1;
export const INT_24 = 0xf2;
export const INT_32 = 0xf3;
export const INT_64 = 0xf4;
const MAX_SHORT_TEXT = 63;
const TWO_32 = 4294967296;
/** Bytes of an empty list. */
export const EMPTY_COMPACT_BYTES = HEADER_BYTES + 1;

/** Returns the size of the whole element that begins at u8[p]. */
export function elementBytes(u8: Uint8Array, p: number): number {
  const first = u8[p];
  if (first < 0x80) return 2;
  if (first < 0xc0) return 2 + (first & 63);
  const size = encodedBytes(u8, p);
  return size + backBytes(size);
}

/** Returns the position `count` elements after the element at u8[p], or 0 if the list has no element there. */
export function skipElements(u8: Uint8Array, p: number, count: number): number {
  for (; count > 0; count--) {
    p += elementBytes(u8, p);
    if (u8[p] === END) return 0;
  }
  return p;
}

/** Returns the size of the encoding and data of the element that begins at u8[p]. */
function encodedBytes(u8: Uint8Array, p: number): number {
  const first = u8[p];
  if (first < 0x80) return 1;
  if (first < 0xc0) return 1 + (first & 63);
  if (first < 0xe0) return 2;
  if (first < 0xf0) return 2 + (((first & 15) << 8) | u8[p + 1]);
  switch (first) {
    case INT_16:
      return 3;
    case INT_24:
      return 4;
    case INT_32:
      return 5;
    case INT_64:
      return 9;
    case STRING_32:
      return 5 + u8[p + 1] + u8[p + 2] * 0x100 + u8[p + 3] * 0x10000 + u8[p + 4] * 0x1000000;
  }
  throw new Error(`compact list: invalid first byte ${first}`);
}

/** Returns the value of the element at byte `p`, rounded beyond ±2^53, or NaN if the element is a string. */
export function integerOf(view: DataView, p: number): number {
  const first = view.getUint8(p);
  if (first < 0x80) return first;
  if (first < 0xc0) return Number.NaN;
  if (first < STRING_12) return (view.getUint16(p) << 19) >> 19;
  switch (first) {
    case INT_16:
      return view.getInt16(p + 1, true);
    case INT_24:
      return view.getUint16(p + 1, true) | (view.getInt8(p + 3) << 16);
    case INT_32:
      return view.getInt32(p + 1, true);
    case INT_64:
      return view.getInt32(p + 5, true) * TWO_32 + view.getUint32(p + 1, true);
  }
  return Number.NaN;
}

/** Returns the size of the back length that follows an element whose encoding and data take `size` bytes. */
export function backBytes(size: number): number {
  if (size < 128) return 1;
  if (size < 16384) return 2;
  if (size < 2097152) return 3;
  return size < 268435456 ? 4 : 5;
}

/**
 * Returns true if the `length` bytes at a[aStart] equal those at b[bStart]. Both ranges must lie within their buffers.
 */
export function sameBytes(a: Buffer, aStart: number, b: Buffer, bStart: number, length: number): boolean {
  if (length > 64) return a.compare(b, bStart, bStart + length, aStart, aStart + length) === 0;
  for (let i = 0; i < length; i++) if (a[aStart + i] !== b[bStart + i]) return false;
  return true;
}

/** Returns true if these bytes are a valid list. Checks every element. */
export function isValidCompactList(bytes: Buffer, start: number, end: number): boolean {
  if (end - start < EMPTY_COMPACT_BYTES || bytes.readUInt32LE(start) !== end - start) return false;
  if (bytes[end - 1] !== END) return false;
  const last = end - 1;
  let count = 0;
  let p = start + HEADER_BYTES;
  while (p < last) {
    const size = validElementBytes(bytes, p, last);
    if (size === 0) return false;
    p += size;
    count++;
  }
  const expected = bytes.readUInt16LE(start + 4);
  return p === last && (expected === UNKNOWN_COUNT || expected === count);
}

/** Returns true if the element at p has a known encoding, and its header ends before `last`. */
function hasHeader(bytes: Buffer, p: number, last: number): boolean {
  const first = bytes[p];
  return first <= INT_64 && p + (first === STRING_32 ? 5 : first >= STRING_12 ? 2 : 1) <= last;
}

/** Returns the size of the element at p, or 0 if it is invalid or does not end before `last`. */
function validElementBytes(bytes: Buffer, p: number, last: number): number {
  if (!hasHeader(bytes, p, last)) return 0;
  const data = encodedBytes(bytes, p);
  const back = backBytes(data);
  if (p + data + back > last) return 0;
  let length = 0;
  for (let i = 0; i < back; i++) {
    const byte = bytes[p + data + back - 1 - i];
    if (byte >= 128 !== i < back - 1) return 0;
    length += (byte & 127) * 2 ** (7 * i);
  }
  return length === data ? data + back : 0;
}

/**
 * Returns a copy of a list in which each back length has its minimal size, or null if the list is invalid. Older
 * versions of Redis and Valkey write a leading zero byte for elements of exactly 2^14 - 1, 2^21 - 1 or 2^28 - 1 bytes.
 */
export function withMinimalBackLengths(bytes: Buffer, start: number, end: number): Buffer | null {
  if (end - start < EMPTY_COMPACT_BYTES || bytes.readUInt32LE(start) !== end - start) return null;
  const last = end - 1;
  const out = newBuffer(end - start);
  let [length, copied] = [0, start];
  for (let p = start + HEADER_BYTES; p < last;) {
    if (!hasHeader(bytes, p, last)) return null;
    const data = encodedBytes(bytes, p);
    const back = backBytes(data);
    p += data;
    if (p < last && bytes[p] === 0 && back > 1 && backBytes(data + 1) > back) {
      length += bytes.copy(out, length, copied, p);
      // The next byte becomes the first one of the back length, so it loses its top bit.
      out[length++] = bytes[++p] ^ 128;
      copied = p + 1;
    }
    p += back;
  }
  length += bytes.copy(out, length, copied, end);
  out.writeUInt32LE(length, 0);
  return isValidCompactList(out, 0, length) ? out.subarray(0, length) : null;
}

/**
 * Returns true if bytes[start, end) is a string of 1 to 63 bytes whose first byte rules out an integer. This is the
 * most common kind of element.
 */
export function isShortText(bytes: Buffer, start: number, end: number): boolean {
  const length = end - start;
  const first = bytes[start];
  return length > 0 && length <= MAX_SHORT_TEXT && (first - ZERO) >>> 0 >= 10 && first !== MINUS;
}

/** Writes a string for which `isShortText` is true as an element at `p`. Returns the size of the element in bytes. */
export function writeShortText(view: DataView, p: number, bytes: Buffer, start: number, end: number): number {
  const length = end - start;
  view.setUint8(p++, STRING_6 | length);
  while (start < end) view.setUint8(p++, bytes[start++]);
  view.setUint8(p, length + 1);
  return length + 2;
}
