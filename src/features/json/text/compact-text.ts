/**
 * Scanners for compact text: valid JSON without whitespace, in which strings use canonical escapes (check-text.ts).
 * Stored text may also contain references in place of values (store/blocks.ts). These functions do not validate their
 * input.
 */

import { newPooledBuffer } from '../../../../native-free-shm/available-memory.ts';
import { BACKSLASH, QUOTE } from '../../../resp/ascii.ts';

/** The maximum nesting depth of arrays and objects. */
export const MAX_DEPTH = 128;

/** The bytes buf[start, end). */
export interface Text {
  readonly buf: Buffer;
  readonly start: number;
  readonly end: number;
}

/** Returns all of `buf` as a Text, without a copy. */
export function textOf(buf: Buffer): Text {
  return { buf, start: 0, end: buf.length };
}

/** Returns a view of the text's bytes, not a copy. */
export function bytesOf({ buf, start, end }: Text): Buffer {
  return buf.subarray(start, end);
}

/** Returns the bracket that closes `opener`, or the quote for a quote. */
export function closerOf(opener: number): number {
  return opener === QUOTE ? QUOTE : opener + 2;
}

/** Returns the end of the string that begins at `at`, or an offset beyond `limit` if it does not end by then. */
export function skipString(buf: Buffer, at: number, limit: number): number {
  for (at++; at < limit; at++) {
    const byte = buf[at];
    if (byte === 34) break;
    if (byte === 92) at++;
  }
  return at + 1;
}

/**
 * Returns the end of the value that begins at `at`. For a string, array or object that does not end by `limit`, the
 * result is beyond it.
 */
export function skipValue(buf: Buffer, at: number, limit: number): number {
  const first = buf[at];
  if (first === 34) return skipString(buf, at, limit);
  // Setting bit 5 turns square brackets into braces.
  if ((first | 32) !== 123) {
    while (at < limit && buf[at] !== 44 && (buf[at] | 32) !== 125) at++;
    return at;
  }
  for (let depth = 0; at < limit;) {
    const byte = buf[at];
    if (byte === 34) {
      at = skipString(buf, at, limit);
      continue;
    }
    at++;
    if ((byte | 32) === 123) depth++;
    else if ((byte | 32) === 125 && --depth === 0) return at;
  }
  return limit + 1;
}

/** Returns the decoded length in UTF-8 bytes of the string content in buf[start, end), which excludes the quotes. */
export function decodedLength(buf: Buffer, start: number, end: number): number {
  let length = 0;
  for (let at = start; at < end; length++) at += characterBytes(buf, at);
  return length;
}

/** Returns the length of the escape at `at`, or 1 for a plain byte. In compact text each escape stands for one byte. */
export function characterBytes(buf: Buffer, at: number): number {
  if (buf[at] !== BACKSLASH) return 1;
  return buf[at + 1] === 117 ? 6 : 2;
}

/** Maps the character after the backslash of a two-character escape to the byte that it represents. */
export const ESCAPED: Readonly<Record<number, number | undefined>> = {
  34: 34,
  47: 47,
  92: 92,
  98: 8,
  102: 12,
  110: 10,
  114: 13,
  116: 9,
};

/** Returns the UTF-8 bytes of a string, which is given with its quotes. The result may share the memory of `text`. */
export function decodeString({ buf, start, end }: Text): Buffer {
  const inside = buf.subarray(start + 1, end - 1);
  if (!inside.includes(BACKSLASH)) return inside;
  const out = newPooledBuffer(inside.length);
  let length = 0;
  for (let at = 0; at < inside.length;) {
    const bytes = characterBytes(inside, at);
    if (bytes === 6) out[length++] = Number.parseInt(inside.toString('latin1', at + 2, at + 6), 16);
    else out[length++] = bytes === 1 ? inside[at] : ESCAPED[inside[at + 1]]!;
    at += bytes;
  }
  return out.subarray(0, length);
}

/** Returns the compact text of a string, with its quotes. */
export function encodeString(text: string): Buffer {
  return Buffer.from(JSON.stringify(text));
}
