/**
 * Converts command replies (RESP) to Lua values, following Redis's conversion rules. It parses the bytes directly
 * instead of using the trees of src/resp/reply-decoder.ts, because every `redis.call` goes through it and its memory is
 * charged to the script.
 */

import { allocate, checkArrayLength } from '../../lua/runtime/limits.ts';
import type { LuaValue } from '../../lua/runtime/lua-values.ts';
import { LuaTable } from '../../lua/runtime/table.ts';
import { CR } from '../../resp/ascii.ts';
import { countedTextOf } from './byte-texts.ts';

const NO_BYTES = Buffer.alloc(0);

/** Parses RESP replies from a buffer into Lua values. */
export class CommandValues {
  private buf: Buffer = NO_BYTES;
  private pos = 0;

  /**
   * Returns the value of the reply at buf[start]. Throws "not enough memory" if it exceeds the script's memory limit.
   */
  read(buf: Buffer, start: number): LuaValue {
    this.buf = buf;
    this.pos = start;
    return this.value();
  }

  /** Drops the reference to the last buffer, which may be large. */
  release(): void {
    this.buf = NO_BYTES;
  }

  private value(): LuaValue {
    const type = this.buf[this.pos++];
    switch (type) {
      case 36: // $
        return this.bulk();
      case 58: // :
        return this.number();
      case 42: // *
      case 62: // >
        return this.array();
      case 43: // +
        return new LuaTable().with('ok', this.line());
      case 45: // -
        return new LuaTable().with('err', this.line());
      default:
        return this.valueOfResp3(type);
    }
  }

  private number(): number {
    const { buf } = this;
    let { pos } = this;
    const isNegative = buf[pos] === 45;
    if (isNegative) pos++;
    let n = 0;
    for (let byte = buf[pos]; byte !== CR; byte = buf[++pos]) n = n * 10 + (byte - 48);
    // The sum of the digits would be rounded at each step, and Redis rounds once.
    if (n > Number.MAX_SAFE_INTEGER) n = Math.abs(Number(buf.toString('latin1', this.pos, pos)));
    this.pos = pos + 2;
    return isNegative ? -n : n;
  }

  private bulk(): LuaValue {
    const length = this.number();
    // A negative length is the RESP2 null, which becomes false in Lua.
    if (length < 0) return false;
    const start = this.pos;
    this.pos = start + length + 2;
    return countedTextOf(this.buf, start, start + length);
  }

  private line(): string {
    const start = this.pos;
    let end = start;
    while (this.buf[end] !== CR) end++;
    this.pos = end + 2;
    return countedTextOf(this.buf, start, end);
  }

  private array(): LuaValue {
    const count = this.number();
    if (count < 0) return false;
    checkArrayLength(count);
    allocate(count * 8);
    const values = new Array<LuaValue>(count);
    for (let i = 0; i < count; i++) values[i] = this.value();
    return new LuaTable(values);
  }

  private valueOfResp3(type: number): LuaValue {
    switch (type) {
      case 95: // _
        this.pos += 2;
        return undefined;
      case 35: // #
        return this.line() === 't';
      case 44: // ,
        return new LuaTable().with('double', doubleOf(this.line()));
      case 40: // (
        return new LuaTable().with('big_number', this.line());
      case 37: // %
        return new LuaTable().with('map', this.map());
      case 126: // ~
        return new LuaTable().with('set', this.set());
      case 61: // =
        return this.verbatim();
      case 124: // |
        // Parse and discard the attribute map, which has no Lua representation.
        this.map();
        return this.value();
      default:
        throw new Error(`a reply begins with the unknown type byte ${type}`);
    }
  }

  private map(): LuaTable {
    const map = new LuaTable();
    for (let left = this.number(); left > 0; left--) {
      const key = this.value();
      const value = this.value();
      if (key !== undefined) map.set(key, value);
    }
    return map;
  }

  private set(): LuaTable {
    const set = new LuaTable();
    for (let left = this.number(); left > 0; left--) set.set(this.value(), true);
    return set;
  }

  private verbatim(): LuaTable {
    const length = this.number();
    const start = this.pos;
    this.pos += length + 2;
    const parts = new LuaTable()
      .with('format', countedTextOf(this.buf, start, start + 3))
      .with('string', countedTextOf(this.buf, start + 4, start + length));
    return new LuaTable().with('verbatim_string', parts);
  }
}

function doubleOf(text: string): number {
  if (text === 'inf') return Number.POSITIVE_INFINITY;
  if (text === '-inf') return Number.NEGATIVE_INFINITY;
  return Number(text);
}
