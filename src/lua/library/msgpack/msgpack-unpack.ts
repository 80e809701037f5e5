/**
 * Decodes MessagePack. `text` is the input and `at` is the read position.
 *
 * Invariant: memory is never preallocated from a header's element count, which can exceed what the input contains.
 */

import { grownLength } from '../../runtime/grown-length.ts';
import { allocate, checkArrayLength, spend } from '../../runtime/limits.ts';
import { LuaError } from '../../runtime/lua-errors.ts';
import type { LuaValue } from '../../runtime/lua-values.ts';
import { doubleOf, floatOf, signed } from '../../runtime/number-bits.ts';
import { LuaTable } from '../../runtime/table.ts';
import { NestedError, withLocation } from '../nested-error.ts';

/** Slots of Lua's C stack: a nested value takes up to two, a result one. */
const STACK_SLOTS = 8000;
const MANY_RESULTS = 'too many return values at once; use unpack_one or unpack_limit instead.';
/** Steps and memory are charged once per this many input bytes. */
const BYTES_PER_COUNT = 1000;
/** The approximate table memory that is allocated per input byte. */
const BYTES_PER_BYTE = 8;

let text = '';
let length = 0;
let at = 0;
let countedUntil = 0;

/** Reads at most `limit` values from `offset` on. */
export function unpackValues(source: string, offset: number, limit: number): LuaValue[] {
  text = source;
  length = source.length;
  at = offset;
  countedUntil = offset + BYTES_PER_COUNT;
  const values: LuaValue[] = [];
  try {
    while (at < length && values.length < limit) values.push(value(1 + values.length));
  } catch (thrown) {
    throw withLocation(thrown);
  } finally {
    text = '';
  }
  return values;
}

/** Returns the input offset at which the most recent `unpackValues` stopped. */
export function unpackedUntil(): number {
  return at;
}

/** Reads a value. `slots` is the number of slots that cmsgpack would be using on Lua's C stack. */
function value(slots: number): LuaValue {
  need(1);
  if (slots >= STACK_SLOTS) throw new NestedError(`stack overflow (${MANY_RESULTS})`);
  const type = text.charCodeAt(at);
  if (type < 0x80) {
    at++;
    return type;
  }
  if (type >= 0xe0) {
    at++;
    return type - 0x100;
  }
  if (type >= 0xc0) return typed(type, slots);
  if (type >= 0xa0) return string(1, type & 0x1f);
  at++;
  return type < 0x90 ? map(type & 0xf, slots) : array(type & 0xf, slots);
}

function typed(type: number, slots: number): LuaValue {
  switch (type) {
    case 0xc0:
      at++;
      return undefined;
    case 0xc2:
    case 0xc3:
      at++;
      return type === 0xc3;
    case 0xca:
      return floatOf(unsigned(4));
    case 0xcb:
      need(9);
      at += 9;
      return doubleOf(word(at - 8), word(at - 4));
    case 0xcc:
      return unsigned(1);
    case 0xcd:
      return unsigned(2);
    case 0xce:
      return unsigned(4);
    case 0xd0:
      return (unsigned(1) << 24) >> 24;
    case 0xd1:
      return (unsigned(2) << 16) >> 16;
    case 0xd2:
      return unsigned(4) | 0;
    case 0xcf:
    case 0xd3:
      // Like Redis, read unsigned 64-bit integers as signed.
      need(9);
      at += 9;
      return signed(word(at - 8), word(at - 4));
    case 0xd9:
      return string(0, unsigned(1));
    case 0xda:
      return string(0, unsigned(2));
    case 0xdb:
      return string(0, unsigned(4));
    case 0xdc:
      return array(unsigned(2), slots);
    case 0xdd:
      return array(unsigned(4), slots);
    case 0xde:
      return map(unsigned(2), slots);
    case 0xdf:
      return map(unsigned(4), slots);
    default:
      throw new NestedError('Bad data format in input.');
  }
}

function need(bytes: number): void {
  if (length - at < bytes) throw new NestedError('Missing bytes in input.');
}

/** Reads the unsigned integer after a type byte. */
function unsigned(bytes: number): number {
  need(1 + bytes);
  let n = 0;
  for (let i = 1; i <= bytes; i++) n = (n << 8) | text.charCodeAt(at + i);
  at += 1 + bytes;
  return n >>> 0;
}

function word(from: number): number {
  let n = 0;
  for (let i = 0; i < 4; i++) n = (n << 8) | text.charCodeAt(from + i);
  return n;
}

function string(header: number, bytes: number): string {
  need(header + bytes);
  const start = at + header;
  at = start + bytes;
  return text.substring(start, at);
}

function array(count: number, slots: number): LuaTable {
  if (slots + 1 >= STACK_SLOTS) throw new NestedError('stack overflow (in function mp_decode_to_lua_array)');
  const values: LuaValue[] = [];
  let hasHoles = false;
  for (let i = 0; i < count; i++) {
    const element = value(slots + 2);
    if (element === undefined) hasHoles = true;
    checkArrayLength(values.push(element));
    if (at > countedUntil) countBytes();
  }
  return hasHoles ? withHoles(values) : new LuaTable(values);
}

/**
 * Builds a table from values that include nils. The array part is sized so that `#` returns the same length as in Lua.
 */
function withHoles(values: LuaValue[]): LuaTable {
  const length = grownLength(values);
  const table = new LuaTable(values.slice(0, length));
  for (let key = length + 2; key <= values.length; key++) table.set(key, values[key - 1]);
  return table;
}

function map(count: number, slots: number): LuaTable {
  const table = new LuaTable();
  let { hash } = table;
  for (let i = 0; i < count; i++) {
    const key = value(slots + 1);
    const element = value(slots + 2);
    if (typeof key === 'string' && element !== undefined) {
      if (hash === null) table.hash = hash = new Map();
      hash.set(key, element);
    } else {
      if (key === undefined || Number.isNaN(key)) {
        throw new LuaError(`table index is ${key === undefined ? 'nil' : 'NaN'}`);
      }
      table.set(key, element);
      hash = table.hash;
    }
    if (at > countedUntil) countBytes();
  }
  return table;
}

function countBytes(): void {
  const bytes = at - countedUntil + BYTES_PER_COUNT;
  countedUntil = at + BYTES_PER_COUNT;
  spend(bytes);
  allocate(bytes * BYTES_PER_BYTE);
}
