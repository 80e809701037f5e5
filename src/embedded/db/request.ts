/**
 * Encodes JavaScript values as RESP commands. It also records the argument offsets of the last command, so that the
 * command can be dispatched without parsing.
 */

import { isUint8Array } from 'node:util/types';
import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import { copyOf } from '../../../native-free-shm/bytes.ts';
import type { Command } from '../../engine/api/command.ts';
import { afterEachServer } from '../../env/module-state.ts';
import { Args } from '../../resp/args.ts';
import { CR, DOLLAR, LF, STAR, ZERO } from '../../resp/ascii.ts';
import { writeInteger } from '../../resp/numbers.ts';
import { skeinError } from '../errors.ts';

const FIRST_BYTES = 4096;
/** A request whose buffer has grown beyond this size is not reused. */
const KEPT_BYTES = 256 * 1024;
/** The maximum request size, because Args stores 32-bit offsets. */
const MAX_BYTES = 2 ** 31 - 1;
/** The space to reserve for a RESP header and the CRLF after the payload. */
const HEADER_BYTES = 16;
/** Strings up to this length are copied in a loop, which is faster than a native call. */
const LOOP_CHARACTERS = 24;
/** Strings up to this length are written without first measuring their UTF-8 size. */
const UNMEASURED_CHARACTERS = 1024;
const MAX_BYTES_PER_CHARACTER = 3;

/** The internal Buffer method that `write` calls after validating its arguments. Bun and Deno also provide it. */
interface Utf8Writes {
  utf8Write(text: string, start: number, maxBytes: number): number;
}

/** One command, or a transaction: MULTI, its commands, and EXEC. Its bytes are buf[0, end). */
export class Request {
  buf: Buffer;
  end = 0;
  /** The number of commands, and so of replies. */
  frames = 0;
  /**
   * The largest argument count of any command, and the size of the longest argument. `longestWordBytes` may ignore
   * short arguments.
   */
  mostWords = 0;
  longestWordBytes = 0;
  /** The arguments of the last command. */
  readonly args: Args;
  /** The command of a single-command request. Null for a transaction or an unknown command. */
  command: Command | null = null;
  /**
   * True if the request may modify data: a write, a script that is not read-only, or a transaction that contains
   * either.
   */
  writes = false;
  /** The database in which the request runs. */
  db = 0;
  /** True if the strings of the reply are wanted as Buffers. */
  wantsBuffers = false;
  /**
   * The name and argument count of the command at the start of `buf`, and the offset after the name. `begin` uses them
   * to reuse the encoded prefix.
   */
  private firstName = '';
  private firstCount = 0;
  private firstEnd = 0;

  constructor(buf: Buffer = Buffer.allocUnsafeSlow(FIRST_BYTES), args?: Args) {
    this.buf = buf;
    this.args = args ?? Object.assign(new Args(), { buf });
  }

  /** False if the buffer has grown too large to keep for reuse. */
  get isReusable(): boolean {
    return this.buf.length <= KEPT_BYTES;
  }

  /**
   * Resets the request, and starts a command with `count` arguments, including the name. Append the other arguments
   * with `add`.
   */
  begin(name: string, count: number): void {
    if (name === this.firstName && count === this.firstCount && this.frames === 1) {
      this.end = this.firstEnd;
      this.args.count = 1;
      this.longestWordBytes = 0;
      return;
    }
    this.clear();
    this.beginFrame(count);
    this.add(name);
    this.firstName = name;
    this.firstCount = count;
    this.firstEnd = this.end;
  }

  /** Removes all commands from the request. */
  clear(): void {
    this.end = this.frames = this.firstCount = this.mostWords = this.longestWordBytes = 0;
  }

  /** Appends a whole command. Throws like `add`. */
  addCommand(words: readonly unknown[]): void {
    this.beginFrame(words.length);
    for (let i = 0; i < words.length; i++) this.add(words[i]);
  }

  /**
   * Appends an argument: a string as UTF-8, a number or BigInt in decimal, or bytes. Throws SKEIN_INVALID_ARGUMENT for
   * any other type, and SKEIN_OUT_OF_RANGE for an unsafe integer, which may have been rounded.
   */
  add(word: unknown): void {
    if (typeof word === 'number' && (word | 0) === word) this.addInteger(word);
    else if (typeof word !== 'string') this.addOther(word);
    else if (word.length > LOOP_CHARACTERS || !this.addAscii(word)) this.addText(word);
  }

  /** Returns a copy of the encoded request. */
  copyBytes(): Buffer {
    return copyOf(this.buf, 0, this.end);
  }

  /** Returns a copy without spare capacity, for sending later. Nothing may be added to the copy. */
  copy(): Request {
    const { end, frames, command, writes, db, wantsBuffers } = this;
    const copy = new Request(this.copyBytes(), this.args.copyOwned());
    return Object.assign(copy, { end, frames, command, writes, db, wantsBuffers });
  }

  private beginFrame(count: number): void {
    const { args } = this;
    this.reserve(HEADER_BYTES);
    args.grow(count);
    args.count = 0;
    args.frameStart = this.end;
    this.frames++;
    this.mostWords = Math.max(this.mostWords, count);
    this.end = this.header(STAR, count);
  }

  /** Appends a short ASCII string. Returns false, without appending, if the string contains a non-ASCII character. */
  private addAscii(text: string): boolean {
    const { length } = text;
    this.reserve(LOOP_CHARACTERS + HEADER_BYTES);
    const { buf } = this;
    const start = this.header(DOLLAR, length);
    let all = 0;
    for (let i = 0; i < length; i++) {
      const code = text.charCodeAt(i);
      all |= code;
      buf[start + i] = code;
    }
    if (all > 0x7f) return false;
    this.endWord(start, start + length);
    return true;
  }

  /** Writes the digits of a 32-bit integer without making a string of them. */
  private addInteger(value: number): void {
    this.reserve(LOOP_CHARACTERS + HEADER_BYTES);
    let length = value < 0 ? 2 : 1;
    for (let limit = 10; Math.abs(value) >= limit; limit *= 10) length++;
    const start = this.header(DOLLAR, length);
    this.endWord(start, writeInteger(this.buf, start, value));
  }

  private addText(text: string): void {
    const isShort = text.length <= UNMEASURED_CHARACTERS;
    const expected = isShort ? text.length : Buffer.byteLength(text);
    this.reserve((isShort ? expected * MAX_BYTES_PER_CHARACTER : expected) + HEADER_BYTES);
    let start = this.header(DOLLAR, expected);
    const buf = this.buf as Buffer & Utf8Writes;
    const bytes = buf.utf8Write(text, start, buf.length - start);
    // The string is not ASCII, so its length header was wrong and may need another digit. Rewrite the header and the
    // string.
    if (bytes !== expected) buf.write(text, (start = this.header(DOLLAR, bytes)));
    this.longestWordBytes = Math.max(this.longestWordBytes, bytes);
    this.endWord(start, start + bytes);
  }

  private addOther(word: unknown): void {
    if (typeof word === 'number' || typeof word === 'bigint') return this.add(numberText(word));
    if (!isUint8Array(word))
      throw skeinError(
        'SKEIN_INVALID_ARGUMENT',
        `Expected a string, a number, a BigInt or bytes, but got ${described(word)}`,
      );
    const { length } = word;
    this.reserve(length + HEADER_BYTES);
    const start = this.header(DOLLAR, length);
    this.buf.set(word, start);
    this.longestWordBytes = Math.max(this.longestWordBytes, length);
    this.endWord(start, start + length);
  }

  /** Writes a header at `end`, and returns the position after it. */
  private header(type: number, count: number): number {
    const { buf } = this;
    let pos = this.end;
    buf[pos++] = type;
    if (count < 10) buf[pos++] = ZERO + count;
    else if (count < 100) {
      const tens = (count / 10) | 0;
      buf[pos++] = ZERO + tens;
      buf[pos++] = ZERO + count - tens * 10;
    } else pos = writeInteger(buf, pos, count);
    buf[pos] = CR;
    buf[pos + 1] = LF;
    return pos + 2;
  }

  private endWord(start: number, end: number): void {
    const { args, buf } = this;
    args.starts[args.count] = start;
    args.ends[args.count++] = end;
    buf[end] = CR;
    buf[end + 1] = LF;
    args.frameEnd = this.end = end + 2;
  }

  private reserve(bytes: number): void {
    if (this.end + bytes > this.buf.length) this.grow(this.end + bytes);
  }

  private grow(needed: number): void {
    if (needed > MAX_BYTES) throw skeinError('SKEIN_OUT_OF_RANGE', 'A command or transaction can have at most 2 GiB');
    const grown = newBuffer(Math.min(Math.max(needed + FIRST_BYTES, 2 * this.buf.length), MAX_BYTES));
    this.buf.copy(grown, 0, 0, this.end);
    this.buf = this.args.buf = grown;
  }
}

function numberText(number: number | bigint): string {
  const text = String(number);
  if (typeof number === 'bigint' || !(Math.abs(number) > Number.MAX_SAFE_INTEGER)) return text;
  if (!Number.isFinite(number)) return number > 0 ? '+inf' : '-inf';
  if (text.includes('e')) return text;
  throw skeinError('SKEIN_OUT_OF_RANGE', `The number ${text} may have been rounded. Pass a BigInt or a string`);
}

let spare: Request | null = null;
afterEachServer(() => (spare = null));

/**
 * Returns a request for the caller's exclusive use. A single shared request would not be safe, because a getter on an
 * argument may call the database while another command is being encoded.
 */
export function takeRequest(): Request {
  const request = spare ?? new Request();
  spare = null;
  return request;
}

/** Keeps a request for reuse by the next `takeRequest`. It is safe to skip this call after an error. */
export function releaseRequest(request: Request): void {
  if (request.isReusable) spare = request;
}

/**
 * Describes the type of an invalid argument for an error message. Adds advice for the two most common cases: typed
 * arrays (vectors) and objects (documents).
 */
function described(value: unknown): string {
  if (value === null) return 'null';
  if (ArrayBuffer.isView(value)) return 'another typed array. Pass Buffer.from(v.buffer, v.byteOffset, v.byteLength)';
  return typeof value === 'object' ? 'object. Pass JSON.stringify(value), or use jsonSet()' : typeof value;
}
