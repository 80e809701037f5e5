/** Reads strings, numbers and line breaks of a chunk, as Lua 5.1 does. */

import { newPooledBuffer } from '../../../native-free-shm/available-memory.ts';
import { BACKSLASH, NINE, ZERO } from '../../resp/ascii.ts';
import { allocate, joinedText, spend } from '../runtime/limits.ts';
import { numberOf } from '../runtime/number-texts.ts';
import { ASSIGN, DOT, END_OF_SOURCE, MINUS, OPEN_INDEX, PLUS, textOfToken } from './tokens.ts';

/** Thrown when a chunk cannot be compiled. The message usually begins with `chunk:line:`. */
export class LuaSyntaxError extends Error {}

// Character class flags, stored per byte in KINDS.
export const SPACE = 1;
export const DIGIT = 2;
export const WORD = 4;
export const KINDS = new Uint8Array(256);
for (const space of '\t\v\f ') KINDS[space.charCodeAt(0)] = SPACE;
for (let byte = 0; byte < 128; byte++) {
  const character = String.fromCharCode(byte);
  if (/[0-9]/.test(character)) KINDS[byte] = DIGIT | WORD;
  else if (/[A-Za-z_]/.test(character)) KINDS[byte] = WORD;
}

export const NEWLINE = 10;
export const RETURN = 13;
const [SMALL_E, LARGE_E] = [101, 69];
/** Maps the letter of an escape sequence to the character that it denotes. */
const ESCAPES: ReadonlyMap<number, string> = new Map(
  [...'abfnrtv'].map((letter, index) => [letter.charCodeAt(0), '\x07\b\f\n\r\t\v'[index]!]),
);
/** Integers with up to this many digits are represented exactly by a double. */
const MAX_DIGITS = 15;
/** The memory charged per escape sequence, which appends two fragments to the string being concatenated. */
const ESCAPE_BYTES = 64;
const ESCAPE_STEPS = 5;

/** The base class of Lexer. `source` is latin1, and `chunk` is the name that errors show. */
export class LiteralReader {
  /** The line on which the most recent token ends. */
  line = 1;
  protected readonly source: string;
  protected readonly chunk: string;
  /** The source followed by a terminating NUL byte. */
  protected readonly bytes: Uint8Array;
  protected position = 0;
  /** The offset at which the most recent token begins. */
  protected start = 0;

  constructor(source: string, chunk: string) {
    this.source = source;
    this.chunk = chunk;
    const bytes = newPooledBuffer(source.length + 1);
    bytes.write(source, 'latin1');
    bytes[source.length] = 0;
    this.bytes = bytes;
  }

  fail(message: string, near?: string): never {
    // Lua prints the token as a C string, so it is truncated at the first NUL byte.
    const suffix = near === undefined ? '' : ` near '${near.split('\0', 1)[0]}'`;
    throw new LuaSyntaxError(`${this.chunk}:${this.line}: ${message}${suffix}`);
  }

  protected isAtEnd(): boolean {
    return this.position >= this.source.length;
  }

  /** Skips \n, \r, \r\n or \n\r. */
  protected newline(): void {
    const first = this.bytes[this.position++]!;
    const second = this.bytes[this.position]!;
    if (second !== first && (second === NEWLINE || second === RETURN)) this.position++;
    this.line++;
  }

  /**
   * Consumes the next byte if it is `one` or `other`. A NUL byte in the source also matches, because Lua tests with
   * strchr.
   */
  protected skip(one: number, other: number): boolean {
    const byte = this.bytes[this.position];
    if (byte !== one && byte !== other && (byte !== 0 || this.isAtEnd())) return false;
    this.position++;
    return true;
  }

  protected numeral(): number {
    const { bytes, start } = this;
    let value = 0;
    let byte = bytes[this.position]!;
    for (; byte >= ZERO && byte <= NINE; byte = bytes[++this.position]!) value = value * 10 + byte - ZERO;
    const isShortInteger = bytes[start] !== DOT && this.position - start <= MAX_DIGITS;
    if (isShortInteger && (KINDS[byte]! & WORD) === 0 && byte !== DOT && byte !== 0) return value;
    while ((KINDS[byte]! & DIGIT) !== 0 || byte === DOT) byte = bytes[++this.position]!;
    if (this.skip(SMALL_E, LARGE_E)) this.skip(PLUS, MINUS);
    while ((KINDS[bytes[this.position]!]! & WORD) !== 0) this.position++;
    const text = this.source.slice(start, this.position).split('\0', 1)[0]!;
    return numberOf(text) ?? this.fail('malformed number', text);
  }

  protected quoted(quote: number): string {
    const { bytes, source, start } = this;
    let value = '';
    let from = ++this.position;
    for (let byte = bytes[from]!; byte !== quote; byte = bytes[this.position]!) {
      if (byte === BACKSLASH) {
        value += source.slice(from, this.position);
        value += this.escape(value);
        spend(ESCAPE_STEPS);
        allocate(ESCAPE_BYTES);
        from = this.position;
      } else if (byte === NEWLINE || byte === RETURN) {
        this.fail('unfinished string', source[start] + value + source.slice(from, this.position));
      } else if (byte === 0 && this.isAtEnd()) {
        this.fail('unfinished string', textOfToken(END_OF_SOURCE));
      } else this.position++;
    }
    return joinedText(value + source.slice(from, this.position++));
  }

  /**
   * Reads an escape sequence and returns the character that it denotes. `before` is the string read so far, for the
   * error message.
   */
  private escape(before: string): string {
    const { bytes } = this;
    const byte = bytes[++this.position]!;
    if (byte === NEWLINE || byte === RETURN) {
      this.newline();
      return '\n';
    }
    if (this.isAtEnd()) return '';
    if ((KINDS[byte]! & DIGIT) === 0) {
      this.position++;
      return ESCAPES.get(byte) ?? String.fromCharCode(byte);
    }
    let value = 0;
    for (let digits = 0; digits < 3 && (KINDS[bytes[this.position]!]! & DIGIT) !== 0; digits++) {
      value = value * 10 + bytes[this.position++]! - ZERO;
    }
    return value > 255
      ? this.fail('escape sequence too large', this.source[this.start] + before)
      : String.fromCharCode(value);
  }

  /**
   * Consumes `[` and any `=` after it. Returns the number of `=` (the level of the long bracket) if another `[`
   * follows, otherwise -1.
   */
  protected longBracket(): number {
    const from = ++this.position;
    while (this.bytes[this.position] === ASSIGN) this.position++;
    return this.bytes[this.position] === OPEN_INDEX ? this.position - from : -1;
  }

  /** Reads a long string or long comment, starting at its second `[`, and returns its content. */
  protected long(level: number, what: 'string' | 'comment'): string {
    const from = this.position + 1;
    const closing = `]${'='.repeat(level)}]`;
    const end = this.source.indexOf(closing, from);
    const raw = this.source.slice(from, end === -1 ? undefined : end);
    const value = raw.includes('\r') ? raw.replace(/\r\n|\n\r|\r/g, '\n') : raw;
    for (let at = value.indexOf('\n'); at !== -1; at = value.indexOf('\n', at + 1)) this.line++;
    if (end === -1) this.fail(`unfinished long ${what}`, textOfToken(END_OF_SOURCE));
    this.position = end + closing.length;
    return value.startsWith('\n') ? value.slice(1) : value;
  }
}
