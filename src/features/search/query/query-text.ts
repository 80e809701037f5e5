/** The lexer for queries, which reads words, parameters and numbers. */

import { numberOf } from '../argument-cursor.ts';
import { IS_WORD_BYTE, unescaped } from '../index/tokens.ts';
import { SearchError } from '../search-error.ts';
import type { QueryOptions } from './query-options.ts';

/** The operator characters. Every other non-word character is a separator, like a space. */
const SYNTAX = '()[]{}|-~*%"@$:;';

/**
 * A parameter can be substituted for words or tags several times, and is copied each time. The copies may exceed the
 * parameters' total size by at most this many bytes.
 */
const MAX_REPEATED_BYTES = 64 * 1024;

/** A negative or decimal number, which is a single token. Unsigned integers are ordinary words already. */
const NUMBER = /-\d+(?:\.\d+)?|\d+\.\d+/y;
/** As in Redis, a backslash in a parameter escapes only ASCII punctuation and white space. Other backslashes stay. */
const PARAM_ESCAPE = /\\([\t-\r -/:-@[-`{-~])/g;
/** The regular expressions that detect the start of `w'pattern'`, by context. */
const WILDCARD = {
  tag: /w'/y,
  // Redis's documentation also shows the pattern enclosed in double quotes.
  word: /w'(?=[^']*')|"w'(?:[^'"\\]|\\.){0,2048}'"/sy,
  // In dialect 1 a single quote is a separator, so only a form that contains `*`, `?` or `$` is recognized as an
  // intended pattern.
  oldWord: /"?w'(?=[^' ]{0,2048}[*?$])[^' ]{1,2048}'/y,
} as const;

/**
 * A cursor over one query string; `at` is the current offset. It also limits the bytes that repeated parameters can
 * add.
 */
export class QueryText {
  readonly text: string;
  at = 0;
  private readonly options: QueryOptions;
  private paramBytesLeft = MAX_REPEATED_BYTES;

  constructor(text: string, options: QueryOptions) {
    this.text = text;
    this.options = options;
    for (const value of options.params.values()) this.paramBytesLeft += value.length;
  }

  /** The next character. It is empty at the end. */
  get char(): string {
    return this.text[this.at] ?? '';
  }

  get isAtWord(): boolean {
    return IS_WORD_BYTE[this.text.charCodeAt(this.at)] === 1 || (this.char === '\\' && this.at + 1 < this.text.length);
  }

  get isAtNumber(): boolean {
    return this.match(NUMBER) !== null;
  }

  /** Returns true if `w'pattern'` comes next, after spaces. */
  isAtWildcard(place: keyof typeof WILDCARD): boolean {
    this.skipSpaces();
    return this.match(WILDCARD[place]) !== null;
  }

  private match(sticky: RegExp): string | null {
    sticky.lastIndex = this.at;
    return sticky.exec(this.text)?.[0] ?? null;
  }

  error(why = ''): SearchError {
    const near = this.text.slice(this.at, this.at + 20);
    return new SearchError(`Syntax error at offset ${this.at} near ${near}${why && `: ${why}`}`);
  }

  skipSpaces(): void {
    while (this.text.charCodeAt(this.at) <= 32) this.at++;
  }

  /**
   * Advances to the next word or operator. If `quotes` is true, also stops at a single quote that has a closing quote.
   */
  skipSeparators(quotes: boolean): void {
    for (; this.char !== '' && !this.isAtWord && !SYNTAX.includes(this.char); this.at++) {
      if (this.text.startsWith('=>', this.at)) return;
      if (quotes && this.char === "'" && this.text.includes("'", this.at + 1)) return;
    }
  }

  /** Consumes `chars` and returns true if they come next, without skipping whitespace first. */
  takesAtOnce(chars: string): boolean {
    if (!this.text.startsWith(chars, this.at)) return false;
    this.at += chars.length;
    return true;
  }

  takes(chars: string): boolean {
    this.skipSpaces();
    return this.takesAtOnce(chars);
  }

  expect(chars: string): void {
    if (!this.takes(chars)) throw this.error();
  }

  /** Consumes a word and returns it unescaped. Throws SearchError if no word comes next. */
  word(): string {
    const start = this.at;
    while (this.isAtWord) this.at += this.char === '\\' ? 2 : 1;
    if (this.at === start) throw this.error();
    return unescaped(this.text.slice(start, this.at));
  }

  /** Consumes and returns a negative or decimal number, or returns null if none comes next. */
  number(): string | null {
    const number = this.match(NUMBER);
    this.at += number?.length ?? 0;
    return number;
  }

  /** Consumes a word or a `$parameter`, and returns the word or the parameter's value. */
  wordOrParam(): string {
    return this.takesAtOnce('$') ? this.termParam(this.word()) : this.word();
  }

  /** Returns the unescaped value of a parameter that stands for a word or a tag. Throws SearchError. */
  termParam(name: string): string {
    const value = this.options.param(name);
    this.paramBytesLeft -= value.length;
    if (this.paramBytesLeft < 0) throw this.error('long parameters are used too often');
    return value.replace(PARAM_ESCAPE, '$1');
  }

  /**
   * Consumes and returns the text up to the next unescaped character of `ends`, keeping its escapes. Throws SearchError
   * if there is no such character.
   */
  until(ends: string): string {
    const start = this.at;
    while (this.char !== '' && !ends.includes(this.char)) this.at += this.char === '\\' ? 2 : 1;
    if (this.char === '') throw this.error();
    return this.text.slice(start, this.at);
  }

  /** Consumes one item of a list in brackets or braces, and an optional comma after it. */
  item(): string {
    this.skipSpaces();
    const item = this.until(' \t\r\n,;]}');
    if (item === '') throw this.error();
    this.takes(',');
    return item;
  }

  /** Returns an item, or the value of the parameter that it names. */
  valueOf(item: string): string {
    return item[0] === '$' ? this.options.param(item.slice(1)) : item;
  }

  numberOf(item: string): number {
    const isSignedParam = /^[+-]\$/.test(item);
    const number = numberOf(this.valueOf(isSignedParam ? item.slice(1) : item));
    if (Number.isNaN(number)) throw this.error('expected a number');
    return isSignedParam && item[0] === '-' ? -number : number;
  }
}
