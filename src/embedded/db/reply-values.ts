/**
 * Decodes RESP3 replies into JavaScript values. Every library call passes through here, so it decodes directly, without
 * building the intermediate trees of src/resp/reply-decoder.ts.
 *
 *   bulk string ► string (UTF-8) or Buffer      integer ► number, or BigInt if a number would be inexact      double ► number
 *   status      ► string                        array, set, push ► array                                      map    ► object
 */

import { copyOf } from '../../../native-free-shm/bytes.ts';
import {
  COLON,
  CR,
  DOLLAR,
  LETTER_K,
  LETTER_O,
  LETTER_T,
  MINUS,
  NINE,
  PLUS,
  UNDERSCORE,
  ZERO,
} from '../../resp/ascii.ts';
import { replyError } from '../errors.ts';

/** Integers with up to this many characters are exact as numbers. */
const EXACT_DIGITS = 15;
/** The length of the format prefix (`txt:`) of a verbatim string. */
const FORMAT_BYTES = 4;
const KEPT_NAMES = 256;
const KEPT_NAME_BYTES = 32;

/**
 * The internal Buffer method that `toString` calls after validating its arguments. `toString` takes about 1.5 times as
 * long. Bun and Deno also provide this method.
 */
interface Utf8Slices {
  utf8Slice(start: number, end: number): string;
}

/**
 * A cache of recently decoded map keys, indexed by a hash of their bytes. An application's hashes mostly use the same
 * field names.
 */
const names = new Array<string>(KEPT_NAMES).fill('');

/**
 * The original keys and values, alternating, of maps that an object cannot represent faithfully. An object orders
 * integer-like keys such as '10' first, and cannot have binary keys.
 */
const exactMaps = new WeakMap<object, unknown[]>();

/** A cursor over the elements of a reply. */
class ValueReader {
  /** The read offset of the next element. */
  pos = 0;

  readValue(buf: Buffer, wantsBuffers: boolean): unknown {
    const type = buf[this.pos++];
    if (type === DOLLAR) return this.readString(buf, 0, wantsBuffers);
    if (type === COLON) return this.readInteger(buf);
    if (type === PLUS && buf[this.pos] === LETTER_O && buf[this.pos + 1] === LETTER_K && buf[this.pos + 2] === CR) {
      this.pos += 4;
      return 'OK';
    }
    if (type !== UNDERSCORE) return this.readRare(buf, String.fromCharCode(type), wantsBuffers);
    this.pos += 2;
    return null;
  }

  private readRare(buf: Buffer, type: string, wantsBuffers: boolean): unknown {
    switch (type) {
      case '*':
      case '~':
      case '>':
        return this.readArray(buf, wantsBuffers);
      case '%':
        return this.readMap(buf, wantsBuffers);
      case ',':
        return doubleOf(this.readLine(buf));
      case '+':
        return this.readLine(buf);
      case '-':
        return replyError(this.readLine(buf));
      case '#':
        this.pos += 3;
        return buf[this.pos - 3] === LETTER_T;
      case '(':
        return this.readBigNumber(buf);
      case '=':
        return this.readString(buf, FORMAT_BYTES, wantsBuffers);
      case '|':
        this.readMap(buf, false);
        return this.readValue(buf, wantsBuffers);
      default:
        throw new Error(`A reply has the unknown type ${JSON.stringify(type)}`);
    }
  }

  /** Reads the length or element count of a RESP header. Returns -1 for a RESP2 null. */
  private readCount(buf: Buffer): number {
    let at = this.pos;
    let count = 0;
    if (buf[at] === MINUS) {
      this.pos += 4;
      return -1;
    }
    for (; buf[at] !== CR; at++) count = count * 10 + buf[at] - ZERO;
    this.pos = at + 2;
    return count;
  }

  private readString(buf: Buffer, skipped: number, wantsBuffers: boolean): string | Buffer | null {
    const length = this.readCount(buf);
    if (length < 0) return null;
    const start = this.pos + skipped;
    const end = this.pos + length;
    this.pos = end + 2;
    return wantsBuffers ? copyOf(buf, start, end) : textOf(buf, start, end);
  }

  private readLine(buf: Buffer): string {
    const start = this.pos;
    this.pos = buf.indexOf(CR, start) + 2;
    return buf.toString(undefined, start, this.pos - 2);
  }

  private readInteger(buf: Buffer): number | bigint {
    const start = this.pos;
    const isNegative = buf[start] === MINUS;
    if (isNegative) this.pos++;
    const size = this.readCount(buf);
    if (this.pos - 2 - start <= EXACT_DIGITS) return isNegative ? -size : size;
    const exact = BigInt(buf.toString('latin1', start, this.pos - 2));
    return Number.isSafeInteger(Number(exact)) ? Number(exact) : exact;
  }

  /**
   * Reads a RESP3 big number. A script can return any string as a big number, so a non-numeric value is returned as a
   * string.
   */
  private readBigNumber(buf: Buffer): bigint | string {
    const text = this.readLine(buf);
    return /^-?\d+$/.test(text) ? BigInt(text) : text;
  }

  private readArray(buf: Buffer, wantsBuffers: boolean): unknown[] | null {
    const count = this.readCount(buf);
    if (count < 0) return null;
    const elements: unknown[] = [];
    for (let i = 0; i < count; i++) elements.push(this.readValue(buf, wantsBuffers));
    return elements;
  }

  private readMap(buf: Buffer, wantsBuffers: boolean): Record<string, unknown> {
    const object: Record<string, unknown> = {};
    let exact: unknown[] | null = null;
    for (let left = this.readCount(buf); left > 0; left--) {
      const start = this.pos;
      const name = this.readName(buf);
      const isText = !name.includes('\ufffd');
      if (exact === null && (!isText || (name.charCodeAt(0) >= ZERO && name.charCodeAt(0) <= NINE)))
        exactMaps.set(object, (exact = Object.entries(object).flat()));
      if (!isText) this.pos = start;
      const key = isText ? name : this.readValue(buf, wantsBuffers);
      const value = this.readValue(buf, wantsBuffers);
      exact?.push(key, value);
      // Assigning to `__proto__` would replace the object's prototype.
      if (name === '__proto__')
        Object.defineProperty(object, name, { value, enumerable: true, writable: true, configurable: true });
      else object[name] = value;
    }
    return object;
  }

  /**
   * Reads a map key, using the `names` cache. Setting a property is much slower with a newly created string than with a
   * string that V8 has already internalized as a property name.
   */
  private readName(buf: Buffer): string {
    if (buf[this.pos] !== DOLLAR) return String(this.readValue(buf, false));
    this.pos++;
    const length = this.readCount(buf);
    const start = this.pos;
    const end = start + length;
    this.pos = end + 2;
    const slot = (buf[start] * 31 + buf[end - 1] * 7 + length) % KEPT_NAMES;
    if (matchesBytes(names[slot], buf, start, end)) return names[slot];
    const name = textOf(buf, start, end);
    // Cache only names with one byte per character. `matchesBytes` could match any other name with the wrong bytes.
    if (name.length === length && length <= KEPT_NAME_BYTES) names[slot] = name;
    return name;
  }
}

/** One reader per thread is enough, because no application code runs while a reply is decoded. */
const reader = new ValueReader();

/**
 * Decodes the complete reply at `start`, and throws it if it is an error reply. Nested errors, as in the reply of EXEC,
 * are returned as Error elements.
 */
export function replyValue(buf: Buffer, start: number, wantsBuffers: boolean): unknown {
  reader.pos = start;
  const value = reader.readValue(buf, wantsBuffers);
  if (buf[start] === MINUS) throw value;
  return value;
}

/**
 * Decodes the last reply of a request like `replyValue`. `firstError` is the first error among the earlier replies of
 * that request. It becomes the `cause` of a thrown error, so that EXECABORT shows which command was rejected.
 */
export function requestResult(reply: Buffer, wantsBuffers: boolean, firstError?: Buffer): unknown {
  try {
    return replyValue(reply, 0, wantsBuffers);
  } catch (error) {
    throw withCause(error as Error, firstError && replyError(errorText(firstError)));
  }
}

/** Sets the `cause` of `error`, unless `cause` is undefined, and returns `error`. */
export function withCause(error: Error, cause: unknown): Error {
  return cause === undefined ? error : Object.assign(error, { cause });
}

/** Returns true for an error reply. */
export function isFailure(reply: Buffer): boolean {
  return reply[0] === MINUS;
}

/** Returns the text of an error reply, or '' for any other reply. */
export function errorText(reply: Buffer): string {
  return isFailure(reply) ? reply.toString('utf8', 1, reply.length - 2) : '';
}

/** Decodes buf[start, end) as UTF-8. */
export function textOf(buf: Buffer, start: number, end: number): string {
  return (buf as Buffer & Utf8Slices).utf8Slice(start, end);
}

/** Parses a double in Redis's format, including `inf` and `-inf`. */
export function doubleOf(text: string): number {
  return Number(text.replace('inf', 'Infinity'));
}

/** Returns the keys and values of a map in a reply, in the order in which they were sent. */
export function entriesOf(map: Record<string, unknown>, wantsBuffers: boolean): [key: unknown, value: unknown][] {
  const all = exactMaps.get(map) ?? Object.entries(map).flat();
  const keyOf = (key: unknown): unknown => (wantsBuffers ? Buffer.from(key as string) : String(key));
  return Array.from({ length: all.length / 2 }, (_, i) => [keyOf(all[2 * i]), all[2 * i + 1]]);
}

/** Returns true if the bytes buf[start, end) equal the character codes of `text`. */
function matchesBytes(text: string, buf: Buffer, start: number, end: number): boolean {
  if (text.length !== end - start) return false;
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) !== buf[start + i]) return false;
  return true;
}
