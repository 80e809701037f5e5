/**
 * Decodes MessagePack.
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

/** A reusable decoder. It is not reentrant. */
export class Unpacker {
  /** The read position in `text`. After `unpack`, it is the offset of the remaining input. */
  at = 0;
  private text = '';
  private length = 0;
  private countedUntil = 0;

  /** Reads at most `limit` values from `offset` on. */
  unpack(source: string, offset: number, limit: number): LuaValue[] {
    this.text = source;
    this.length = source.length;
    this.at = offset;
    this.countedUntil = offset + BYTES_PER_COUNT;
    const values: LuaValue[] = [];
    try {
      while (this.at < this.length && values.length < limit) values.push(this.value(1 + values.length));
    } catch (thrown) {
      throw withLocation(thrown);
    } finally {
      this.text = '';
    }
    return values;
  }

  /** Reads a value. `slots` is the number of slots that cmsgpack would be using on Lua's C stack. */
  private value(slots: number): LuaValue {
    this.need(1);
    if (slots >= STACK_SLOTS) throw new NestedError(`stack overflow (${MANY_RESULTS})`);
    const type = this.text.charCodeAt(this.at);
    if (type < 0x80) {
      this.at++;
      return type;
    }
    if (type >= 0xe0) {
      this.at++;
      return type - 0x100;
    }
    if (type >= 0xc0) return this.typed(type, slots);
    if (type >= 0xa0) return this.string(1, type & 0x1f);
    this.at++;
    return type < 0x90 ? this.map(type & 0xf, slots) : this.array(type & 0xf, slots);
  }

  private typed(type: number, slots: number): LuaValue {
    switch (type) {
      case 0xc0:
        this.at++;
        return undefined;
      case 0xc2:
      case 0xc3:
        this.at++;
        return type === 0xc3;
      case 0xca:
        return floatOf(this.unsigned(4));
      case 0xcb:
        this.need(9);
        this.at += 9;
        return doubleOf(this.word(this.at - 8), this.word(this.at - 4));
      case 0xcc:
        return this.unsigned(1);
      case 0xcd:
        return this.unsigned(2);
      case 0xce:
        return this.unsigned(4);
      case 0xd0:
        return (this.unsigned(1) << 24) >> 24;
      case 0xd1:
        return (this.unsigned(2) << 16) >> 16;
      case 0xd2:
        return this.unsigned(4) | 0;
      case 0xcf:
      case 0xd3:
        // Like Redis, read unsigned 64-bit integers as signed.
        this.need(9);
        this.at += 9;
        return signed(this.word(this.at - 8), this.word(this.at - 4));
      case 0xd9:
        return this.string(0, this.unsigned(1));
      case 0xda:
        return this.string(0, this.unsigned(2));
      case 0xdb:
        return this.string(0, this.unsigned(4));
      case 0xdc:
        return this.array(this.unsigned(2), slots);
      case 0xdd:
        return this.array(this.unsigned(4), slots);
      case 0xde:
        return this.map(this.unsigned(2), slots);
      case 0xdf:
        return this.map(this.unsigned(4), slots);
      default:
        throw new NestedError('Bad data format in input.');
    }
  }

  private need(bytes: number): void {
    if (this.length - this.at < bytes) throw new NestedError('Missing bytes in input.');
  }

  /** Reads the unsigned integer after a type byte. */
  private unsigned(bytes: number): number {
    this.need(1 + bytes);
    let n = 0;
    for (let i = 1; i <= bytes; i++) n = (n << 8) | this.text.charCodeAt(this.at + i);
    this.at += 1 + bytes;
    return n >>> 0;
  }

  private word(from: number): number {
    let n = 0;
    for (let i = 0; i < 4; i++) n = (n << 8) | this.text.charCodeAt(from + i);
    return n;
  }

  private string(header: number, bytes: number): string {
    this.need(header + bytes);
    const start = this.at + header;
    this.at = start + bytes;
    return this.text.substring(start, this.at);
  }

  private array(count: number, slots: number): LuaTable {
    if (slots + 1 >= STACK_SLOTS) throw new NestedError('stack overflow (in function mp_decode_to_lua_array)');
    const values: LuaValue[] = [];
    let hasHoles = false;
    for (let i = 0; i < count; i++) {
      const element = this.value(slots + 2);
      if (element === undefined) hasHoles = true;
      checkArrayLength(values.push(element));
      if (this.at > this.countedUntil) this.countBytes();
    }
    return hasHoles ? withHoles(values) : new LuaTable(values);
  }

  private map(count: number, slots: number): LuaTable {
    const table = new LuaTable();
    let { hash } = table;
    for (let i = 0; i < count; i++) {
      const key = this.value(slots + 1);
      const element = this.value(slots + 2);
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
      if (this.at > this.countedUntil) this.countBytes();
    }
    return table;
  }

  private countBytes(): void {
    const bytes = this.at - this.countedUntil + BYTES_PER_COUNT;
    this.countedUntil = this.at + BYTES_PER_COUNT;
    spend(bytes);
    allocate(bytes * BYTES_PER_BYTE);
  }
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
