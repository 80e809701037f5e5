/**
 * Reads the fields that a filter needs from the attributes of an element. All texts have one character per byte. As in
 * Redis, attributes need not be valid JSON: the fields before a mistake count, and so does the first of two with the
 * same name.
 */
import { VectorSetError } from './set-access.ts';

const TOO_MUCH_WORK = 'ERR FILTER needs too much work for the attributes of one element';

/** Booleans are the numbers 1 and 0. */
export type Value = number | string | null | readonly Value[];

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const ESCAPED: Readonly<Record<string, string | undefined>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t' };
const WORDS: readonly (readonly [string, Value])[] = [
  ['true', 1],
  ['false', 0],
  ['null', null],
];
const NUMBER = /[-+.\deE]+/y;
/** A longer array counts as invalid, which bounds the memory. */
const MAX_ARRAY_ITEMS = 1 << 20;
/** Replacing an escape takes up to a microsecond, and the work for one element cannot be interrupted. */
const MAX_BACKSLASHES = 1 << 17;

/** Returns the index of the quote that ends the string whose first quote is at `start`, or -1. */
export function closingQuote(text: string, start: number): number {
  const quote = text.charCodeAt(start);
  for (let at = start + 1; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === quote) return at;
    if (code === BACKSLASH) at++;
  }
  return -1;
}

/** Replaces the escapes of JSON. Those with `u` become UTF-8. */
export function unescaped(text: string): string {
  if (!text.includes('\\')) return text;
  return text.replace(/(?:\\u[\da-fA-F]{4}){1,2}(?!\\u[dD][c-fC-F])|\\(.)/gs, (escapes, letter?: string) => {
    if (letter !== undefined) return ESCAPED[letter] ?? letter;
    return Buffer.from(JSON.parse(`"${escapes}"`) as string).toString('latin1');
  });
}

/**
 * Returns the values of the top-level fields in the order of their numbers in `names`, or null if one is missing or has
 * an object in it. Throws a VectorSetError if these values and the names before them have too many escapes.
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

/** Its methods return undefined or false at a mistake. */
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

  /** No operator looks into an array inside an array, so that is kept as an empty one. */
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
    for (let depth = 0; this.at < text.length; ) {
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
