/**
 * Implements cjson.decode. `text` is the input and `at` is the read position. As in the C library, a NUL byte
 * terminates the input.
 *
 * Invariant: every byte is visited a constant number of times.
 */

import { allocate, checkArrayLength, joinedText, spend } from '../../runtime/limits.ts';
import { LightUserdata, type LuaValue } from '../../runtime/lua-values.ts';
import { numberOf } from '../../runtime/number-texts.ts';
import { LuaTable } from '../../runtime/table.ts';
import { NestedError, withLocation } from '../nested-error.ts';
import { ARRAY_MARK, JsonSettings, STACK_SLOTS } from './json-settings.ts';
import { readJsonString } from './json-string.ts';

export const JSON_NULL = new LightUserdata(0);
const ARRAY_METATABLE = LuaTable.of({ [ARRAY_MARK]: true });
ARRAY_METATABLE.isReadonly = true;

/** Steps and memory are charged once per this many input bytes. */
const BYTES_PER_COUNT = 1000;
/** The approximate table memory that is allocated per byte of JSON input. */
const BYTES_PER_BYTE = 4;
/** A double holds every whole number with this many digits exactly. */
const EXACT_DIGITS = 15;
const POWERS_OF_10 = Array.from({ length: EXACT_DIGITS + 1 }, (_, power) => 10 ** power);

const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const ARRAY_END = 0x5d;
const OBJECT_END = 0x7d;
const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;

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

let text = '';
let length = 0;
let at = 0;
let settings = new JsonSettings();
let depth = 0;
let slots = 0;
/**
 * The offsets of the next backslash and the next NUL byte. A string that ends before both can be sliced without
 * scanning it byte by byte.
 */
let nextBackslash = 0;
let nextZero = 0;
let countedUntil = 0;

/** Returns the value of a latin1 JSON text, or throws a Lua error. It is not reentrant: its state is in the module. */
export function decodeJson(source: string, given: JsonSettings): LuaValue {
  text = source;
  length = source.length;
  at = depth = 0;
  slots = 1;
  nextBackslash = nextZero = -1;
  countedUntil = BYTES_PER_COUNT;
  settings = given;
  try {
    if (length >= 2 && (text.charCodeAt(0) === 0 || text.charCodeAt(1) === 0)) {
      throw new NestedError('JSON parser does not support UTF-16 or UTF-32');
    }
    const decoded = value();
    if (next() !== 0) unexpected('the end');
    return decoded;
  } catch (thrown) {
    throw withLocation(thrown);
  } finally {
    text = '';
  }
}

/** Skips whitespace and returns the code of the next character without consuming it, or 0 at the end. */
function next(): number {
  while (at < length) {
    const c = text.charCodeAt(at);
    if (c > 0x20 || (c !== 0x20 && c !== 0x0a && c !== 0x0d && c !== 0x09)) return c;
    if (at++ > countedUntil) count();
  }
  return 0;
}

function value(): LuaValue {
  const c = next();
  if (c === QUOTE) return string('value');
  if (c === 0x7b) return object();
  if (c === 0x5b) return array();
  return scalar(c, 'value');
}

function object(): LuaTable {
  at++;
  descend(2);
  const table = new LuaTable();
  let c = next();
  if (c !== OBJECT_END) {
    const hash = new Map<LuaValue, LuaValue>();
    table.hash = hash;
    for (;;) {
      if (c !== QUOTE) unexpected('object key string');
      const key = string('object key string');
      if (next() !== COLON) unexpected('colon');
      at++;
      hash.set(key, value());
      c = next();
      if (c === OBJECT_END) break;
      if (c !== COMMA) unexpected('comma or object end');
      at++;
      if (at > countedUntil) count();
      c = next();
    }
  }
  at++;
  depth--;
  slots -= 2;
  return table;
}

function array(): LuaTable {
  at++;
  descend(1);
  const values: LuaValue[] = [];
  if (next() !== ARRAY_END) {
    for (;;) {
      checkArrayLength(values.push(value()));
      const c = next();
      if (c === ARRAY_END) break;
      if (c !== COMMA) unexpected('comma or array end');
      at++;
      if (at > countedUntil) count();
    }
  }
  at++;
  depth--;
  slots--;
  const table = new LuaTable(values);
  if (settings.marksArrays) table.metatable = ARRAY_METATABLE;
  return table;
}

/**
 * Enters a nested table and enforces the depth limits. `taken` is the number of slots that cjson would use on Lua's C
 * stack: one for the table, plus one for an object key.
 */
function descend(taken: number): void {
  depth++;
  if (depth > settings.decodeDepth || slots + taken + 1 > STACK_SLOTS) tooDeep();
  slots += taken;
}

function tooDeep(): never {
  throw new NestedError(`Found too many nested data structures (${depth}) at character ${at}`);
}

function count(): void {
  const bytes = at - countedUntil + BYTES_PER_COUNT;
  countedUntil = at + BYTES_PER_COUNT;
  spend(bytes);
  allocate(bytes * BYTES_PER_BYTE);
}

function string(expected: string): string {
  const start = at + 1;
  if (nextBackslash < start) nextBackslash = found(text.indexOf('\\', start));
  if (nextZero < start) nextZero = found(text.indexOf('\0', start));
  const end = text.indexOf('"', start);
  if (end >= 0 && end < nextBackslash && end < nextZero) {
    at = end + 1;
    return text.substring(start, end);
  }
  const read = readJsonString(text, start);
  if (read.error !== '') badToken(expected, read.error, read.end);
  at = read.end + 1;
  return joinedText(read.value);
}

function found(index: number): number {
  return index < 0 ? length : index;
}

/** Reads a number, true, false or null. */
function scalar(c: number, expected: string): LuaValue {
  if (c === MINUS || (c >= ZERO && c <= ZERO + 9)) {
    if (!settings.decodeInvalid && matches(INVALID_NUMBER)) badToken(expected, 'invalid number', at);
    return decimal(c, expected);
  }
  if (c === 0x74 && isWord('true')) return true;
  if (c === 0x66 && isWord('false')) return false;
  if (c === 0x6e && isWord('null')) return JSON_NULL;
  if (settings.decodeInvalid && matches(INVALID_NUMBER)) return anyNumber(expected);
  const token = TOKENS[String.fromCharCode(c)];
  return badToken(expected, token ?? 'invalid token', at);
}

function isWord(word: string): boolean {
  if (!text.startsWith(word, at)) return false;
  at += word.length;
  return true;
}

function matches(pattern: RegExp): boolean {
  pattern.lastIndex = at;
  return pattern.test(text);
}

/**
 * Fast path for a number with few digits and an optional decimal point. The digits and the power of 10 are exact as
 * doubles, so the quotient is rounded only once.
 */
function decimal(c: number, expected: string): number {
  const start = c === MINUS ? at + 1 : at;
  let point = -1;
  let digits = 0;
  let i = start;
  for (; i < length; i++) {
    const digit = text.charCodeAt(i) - ZERO;
    if (digit >= 0 && digit <= 9) digits = digits * 10 + digit;
    else if (digit === POINT - ZERO && point < 0) point = i;
    else if (isExponentOrHexadecimal(digit + ZERO)) return anyNumber(expected);
    else break;
  }
  const count = point < 0 ? i - start : i - start - 1;
  if (count === 0 || count > EXACT_DIGITS) return anyNumber(expected);
  at = i;
  const size = point < 0 ? digits : digits / POWERS_OF_10[i - point - 1]!;
  return c === MINUS ? -size : size;
}

function isExponentOrHexadecimal(c: number): boolean {
  const letter = c | 0x20;
  return letter === 0x65 || letter === 0x78;
}

function anyNumber(expected: string): number {
  NUMBER.lastIndex = at;
  const number = NUMBER.exec(text);
  if (number === null) return badToken(expected, 'invalid number', at);
  at += number[0].length;
  return numberOf(number[0])!;
}

/** Throws "Expected … but found …" with the type of the next token, or with the reason why that token is invalid. */
function unexpected(expected: string): never {
  const c = next();
  const start = at;
  const token = TOKENS[String.fromCharCode(c)];
  if (token !== undefined) badToken(expected, token, start);
  const read = c === QUOTE ? string(expected) : scalar(c, expected);
  const names: Record<string, string> = { string: 'T_STRING', number: 'T_NUMBER', boolean: 'T_BOOLEAN' };
  return badToken(expected, names[typeof read] ?? 'T_NULL', start);
}

function badToken(expected: string, found: string, index: number): never {
  throw new NestedError(`Expected ${expected} but found ${found} at character ${index + 1}`);
}
