/**
 * Extracts the fields that a FILTER expression needs from the JSON attributes of an element. All strings are latin1,
 * with one character per byte. As in Redis, the attributes need not be valid JSON: the fields before a syntax error are
 * used, and the first of two fields with the same name wins.
 */
import { BACKSLASH, QUOTE } from '../../resp/ascii.ts';
import { VectorSetError } from './set-access.ts';

const TOO_MUCH_WORK = 'ERR FILTER needs too much work for the attributes of one element';

/** A value in a FILTER expression. Booleans are represented as the numbers 1 and 0. */
export type Value = number | string | null | readonly Value[];

const ESCAPED: Readonly<Record<string, string | undefined>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t' };
const WORDS: readonly (readonly [string, Value])[] = [
  ['true', 1],
  ['false', 0],
  ['null', null],
];
const NUMBER = /[-+.\deE]+/y;
/** A longer array is treated as invalid, which bounds the memory use. */
const MAX_ARRAY_ITEMS = 1 << 20;
/** Replacing an escape sequence takes up to a microsecond, and the work for one element cannot be interrupted. */
const MAX_BACKSLASHES = 1 << 17;

/** Returns the index of the quote that closes the string whose opening quote is at `start`, or -1. */
export function closingQuote(text: string, start: number): number {
  const quote = text.charCodeAt(start);
  for (let at = start + 1; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === quote) return at;
    if (code === BACKSLASH) at++;
  }
  return -1;
}

/** Replaces JSON escape sequences. `\uXXXX` sequences become UTF-8 bytes. */
export function unescaped(text: string): string {
  if (!text.includes('\\')) return text;
  return text.replace(/(?:\\u[\da-fA-F]{4}){1,2}(?!\\u[dD][c-fC-F])|\\(.)/gs, (escapes, letter?: string) => {
    if (letter !== undefined) return ESCAPED[letter] ?? letter;
    return Buffer.from(JSON.parse(`"${escapes}"`) as string).toString('latin1');
  });
}

/**
 * Returns the values of the top-level fields in `names`, each at the index that `names` maps it to. Returns null if a
 * field is missing, is malformed or contains an object. Throws a VectorSetError if these values and the field names
 * before them contain too many escape sequences.
 */
export function readFields(text: string, names: ReadonlyMap<string, number>): Value[] | null {
  const values: Value[] = [];
  const reader = new Reader(text);
  let missing = names.size;
  for (let separator = '{'; missing > 0; separator = ',') {
    const name = reader.takes(separator) ? reader.string() : undefined;
    if (name === undefined || !reader.takes(':')) return null;
    const index = names.get(name);
    if (index === undefined || values[index] !== undefined) {
      if (!reader.skipValue()) return null;
      continue;
    }
    const value = reader.takes('[') ? reader.restOfArray() : reader.scalar();
    if (value === undefined) return null;
    values[index] = value;
    missing--;
  }
  return values;
}

/** A minimal JSON reader. Its methods return undefined or false on a syntax error. */
class Reader {
  private readonly text: string;
  private at = 0;
  private backslashes = 0;

  constructor(text: string) {
    this.text = text;
  }

  takes(character: string): boolean {
    if (this.peek() !== character) return false;
    this.at++;
    return true;
  }

  string(): string | undefined {
    const end = this.peek() === '"' ? closingQuote(this.text, this.at) : -1;
    if (end < 0) return undefined;
    const inside = this.text.slice(this.at + 1, end);
    this.at = end + 1;
    for (let at = inside.indexOf('\\'); at >= 0; at = inside.indexOf('\\', at + 1))
      if (++this.backslashes > MAX_BACKSLASHES) throw new VectorSetError(TOO_MUCH_WORK);
    return unescaped(inside);
  }

  scalar(): Value | undefined {
    if (this.peek() === '"') return this.string();
    for (const [word, value] of WORDS) {
      if (!this.text.startsWith(word, this.at)) continue;
      this.at += word.length;
      return value;
    }
    NUMBER.lastIndex = this.at;
    const digits = NUMBER.exec(this.text)?.[0];
    const number = Number(digits);
    this.at += digits?.length ?? 0;
    return Number.isNaN(number) ? undefined : number;
  }

  /**
   * Reads an array after its opening bracket. No operator inspects a nested array, so a nested array is returned as an
   * empty array.
   */
  restOfArray(): Value[] | undefined {
    const items: Value[] = [];
    if (this.takes(']')) return items;
    do {
      const item = this.peek() !== '[' ? this.scalar() : this.skipValue() ? [] : undefined;
      if (item === undefined || items.push(item) > MAX_ARRAY_ITEMS) return undefined;
    } while (this.takes(','));
    return this.takes(']') ? items : undefined;
  }

  skipValue(): boolean {
    if (this.peek() === '"') return (this.at = closingQuote(this.text, this.at) + 1) > 0;
    if (this.peek() !== '[' && this.peek() !== '{') return this.scalar() !== undefined;
    const { text } = this;
    for (let depth = 0; this.at < text.length;) {
      if (text.charCodeAt(this.at) === QUOTE) this.at = closingQuote(text, this.at);
      if (this.at < 0) return false;
      const character = text[this.at++];
      if (character === '[' || character === '{') depth++;
      else if ((character === ']' || character === '}') && --depth === 0) return true;
    }
    return false;
  }

  /** Skips white space, and returns the next character. */
  private peek(): string | undefined {
    while (this.text.charCodeAt(this.at) <= 0x20) this.at++;
    return this.text[this.at];
  }
}
