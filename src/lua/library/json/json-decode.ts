/**
 * Implements cjson.decode. As in the C library, a NUL byte terminates the input.
 *
 * Invariant: every byte is visited a constant number of times.
 */

import { CLOSE_BRACE, CLOSE_BRACKET, COLON, COMMA, MINUS, POINT, QUOTE, ZERO } from '../../../resp/ascii.ts';
import { allocate, checkArrayLength, joinedText, spend } from '../../runtime/limits.ts';
import { LightUserdata, type LuaValue } from '../../runtime/lua-values.ts';
import { numberOf } from '../../runtime/number-texts.ts';
import { LuaTable } from '../../runtime/table.ts';
import { NestedError, withLocation } from '../nested-error.ts';
import { ARRAY_MARK, type JsonSettings, STACK_SLOTS } from './json-settings.ts';
import { readJsonString } from './json-string.ts';

export const JSON_NULL = new LightUserdata(0);
export const ARRAY_METATABLE = LuaTable.of({ [ARRAY_MARK]: true });
ARRAY_METATABLE.isReadonly = true;

/** Steps and memory are charged once per this many input bytes. */
const BYTES_PER_COUNT = 1000;
/** The approximate table memory that is allocated per byte of JSON input. */
const BYTES_PER_BYTE = 4;
/** A double holds every whole number with this many digits exactly. */
const EXACT_DIGITS = 15;
const POWERS_OF_10 = Array.from({ length: EXACT_DIGITS + 1 }, (_, power) => 10 ** power);

/** What strtod accepts. */
const NUMBER =
  /[+-]?(?:0x(?:[\da-f]+\.?[\da-f]*|\.[\da-f]+)(?:p[+-]?\d+)?|(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf(?:inity)?|nan(?:\(\w*\))?)/iy;
/** Matches the start of a number that strtod accepts but JSON does not allow. */
const INVALID_NUMBER = /\+|-?(?:0[x\d]|inf|nan)/iy;
const TOKENS: Record<string, string> = {
  '{': 'T_OBJ_BEGIN',
  '}': 'T_OBJ_END',
  '[': 'T_ARR_BEGIN',
  ']': 'T_ARR_END',
  ':': 'T_COLON',
  ',': 'T_COMMA',
  '\0': 'T_END',
};

/** Decodes JSON texts with the settings of one cjson instance. `text` is the input and `at` is the read position. */
export class JsonDecoder {
  private readonly settings: JsonSettings;
  private text = '';
  private length = 0;
  private at = 0;
  private depth = 0;
  private slots = 0;
  /**
   * The offsets of the next backslash and the next NUL byte. A string that ends before both can be sliced without
   * scanning it byte by byte.
   */
  private nextBackslash = 0;
  private nextZero = 0;
  private countedUntil = 0;

  constructor(settings: JsonSettings) {
    this.settings = settings;
  }

  /** Returns the value of a latin1 JSON text, or throws a Lua error. It is not reentrant. */
  decode(source: string): LuaValue {
    this.text = source;
    this.length = source.length;
    this.at = this.depth = 0;
    this.slots = 1;
    this.nextBackslash = this.nextZero = -1;
    this.countedUntil = BYTES_PER_COUNT;
    try {
      if (this.length >= 2 && (this.text.charCodeAt(0) === 0 || this.text.charCodeAt(1) === 0)) {
        throw new NestedError('JSON parser does not support UTF-16 or UTF-32');
      }
      const decoded = this.value();
      if (this.next() !== 0) this.unexpected('the end');
      return decoded;
    } catch (thrown) {
      throw withLocation(thrown);
    } finally {
      this.text = '';
    }
  }

  /** Skips whitespace and returns the code of the next character without consuming it, or 0 at the end. */
  private next(): number {
    while (this.at < this.length) {
      const c = this.text.charCodeAt(this.at);
      if (c > 0x20 || (c !== 0x20 && c !== 0x0a && c !== 0x0d && c !== 0x09)) return c;
      if (this.at++ > this.countedUntil) this.count();
    }
    return 0;
  }

  private value(): LuaValue {
    const c = this.next();
    if (c === QUOTE) return this.string('value');
    if (c === 0x7b) return this.object();
    if (c === 0x5b) return this.array();
    return this.scalar(c, 'value');
  }

  private object(): LuaTable {
    this.at++;
    this.descend(2);
    const table = new LuaTable();
    let c = this.next();
    if (c !== CLOSE_BRACE) {
      const hash = new Map<LuaValue, LuaValue>();
      table.hash = hash;
      for (;;) {
        if (c !== QUOTE) this.unexpected('object key string');
        const key = this.string('object key string');
        if (this.next() !== COLON) this.unexpected('colon');
        this.at++;
        hash.set(key, this.value());
        c = this.next();
        if (c === CLOSE_BRACE) break;
        if (c !== COMMA) this.unexpected('comma or object end');
        this.at++;
        if (this.at > this.countedUntil) this.count();
        c = this.next();
      }
    }
    this.at++;
    this.depth--;
    this.slots -= 2;
    return table;
  }

  private array(): LuaTable {
    this.at++;
    this.descend(1);
    const values: LuaValue[] = [];
    if (this.next() !== CLOSE_BRACKET) {
      for (;;) {
        checkArrayLength(values.push(this.value()));
        const c = this.next();
        if (c === CLOSE_BRACKET) break;
        if (c !== COMMA) this.unexpected('comma or array end');
        this.at++;
        if (this.at > this.countedUntil) this.count();
      }
    }
    this.at++;
    this.depth--;
    this.slots--;
    const table = new LuaTable(values);
    if (this.settings.marksArrays) table.metatable = ARRAY_METATABLE;
    return table;
  }

  /**
   * Enters a nested table and enforces the depth limits. `taken` is the number of slots that cjson would use on Lua's C
   * stack: one for the table, plus one for an object key.
   */
  private descend(taken: number): void {
    this.depth++;
    if (this.depth > this.settings.decodeDepth || this.slots + taken + 1 > STACK_SLOTS) this.tooDeep();
    this.slots += taken;
  }

  private tooDeep(): never {
    throw new NestedError(`Found too many nested data structures (${this.depth}) at character ${this.at}`);
  }

  private count(): void {
    const bytes = this.at - this.countedUntil + BYTES_PER_COUNT;
    this.countedUntil = this.at + BYTES_PER_COUNT;
    spend(bytes);
    allocate(bytes * BYTES_PER_BYTE);
  }

  private string(expected: string): string {
    const start = this.at + 1;
    if (this.nextBackslash < start) this.nextBackslash = this.found(this.text.indexOf('\\', start));
    if (this.nextZero < start) this.nextZero = this.found(this.text.indexOf('\0', start));
    const end = this.text.indexOf('"', start);
    if (end >= 0 && end < this.nextBackslash && end < this.nextZero) {
      this.at = end + 1;
      return this.text.substring(start, end);
    }
    const read = readJsonString(this.text, start);
    if (read.error !== '') badToken(expected, read.error, read.end);
    this.at = read.end + 1;
    return joinedText(read.value);
  }

  private found(index: number): number {
    return index < 0 ? this.length : index;
  }

  /** Reads a number, true, false or null. */
  private scalar(c: number, expected: string): LuaValue {
    if (c === MINUS || (c >= ZERO && c <= ZERO + 9)) {
      if (!this.settings.decodeInvalid && this.matches(INVALID_NUMBER)) badToken(expected, 'invalid number', this.at);
      return this.decimal(c, expected);
    }
    if (c === 0x74 && this.isWord('true')) return true;
    if (c === 0x66 && this.isWord('false')) return false;
    if (c === 0x6e && this.isWord('null')) return JSON_NULL;
    if (this.settings.decodeInvalid && this.matches(INVALID_NUMBER)) return this.anyNumber(expected);
    const token = TOKENS[String.fromCharCode(c)];
    return badToken(expected, token ?? 'invalid token', this.at);
  }

  private isWord(word: string): boolean {
    if (!this.text.startsWith(word, this.at)) return false;
    this.at += word.length;
    return true;
  }

  private matches(pattern: RegExp): boolean {
    pattern.lastIndex = this.at;
    return pattern.test(this.text);
  }

  /**
   * Fast path for a number with few digits and an optional decimal point. The digits and the power of 10 are exact as
   * doubles, so the quotient is rounded only once.
   */
  private decimal(c: number, expected: string): number {
    const start = c === MINUS ? this.at + 1 : this.at;
    let point = -1;
    let digits = 0;
    let i = start;
    for (; i < this.length; i++) {
      const digit = this.text.charCodeAt(i) - ZERO;
      if (digit >= 0 && digit <= 9) digits = digits * 10 + digit;
      else if (digit === POINT - ZERO && point < 0) point = i;
      else if (isExponentOrHexadecimal(digit + ZERO)) return this.anyNumber(expected);
      else break;
    }
    const count = point < 0 ? i - start : i - start - 1;
    if (count === 0 || count > EXACT_DIGITS) return this.anyNumber(expected);
    this.at = i;
    const size = point < 0 ? digits : digits / POWERS_OF_10[i - point - 1]!;
    return c === MINUS ? -size : size;
  }

  private anyNumber(expected: string): number {
    NUMBER.lastIndex = this.at;
    const number = NUMBER.exec(this.text);
    if (number === null) return badToken(expected, 'invalid number', this.at);
    this.at += number[0].length;
    return numberOf(number[0])!;
  }

  /** Throws "Expected … but found …" with the type of the next token, or with the reason why that token is invalid. */
  private unexpected(expected: string): never {
    const c = this.next();
    const start = this.at;
    const token = TOKENS[String.fromCharCode(c)];
    if (token !== undefined) badToken(expected, token, start);
    const read = c === QUOTE ? this.string(expected) : this.scalar(c, expected);
    const names: Record<string, string> = { string: 'T_STRING', number: 'T_NUMBER', boolean: 'T_BOOLEAN' };
    return badToken(expected, names[typeof read] ?? 'T_NULL', start);
  }
}

function isExponentOrHexadecimal(c: number): boolean {
  const letter = c | 0x20;
  return letter === 0x65 || letter === 0x78;
}

function badToken(expected: string, found: string, index: number): never {
  throw new NestedError(`Expected ${expected} but found ${found} at character ${index + 1}`);
}
