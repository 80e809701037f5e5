/** The library bit: operations on 32-bit integers. */
import { badArgument } from '../runtime/arguments.ts';
import { type LuaValue, typeName } from '../runtime/lua-values.ts';
import { numberOf } from '../runtime/number-texts.ts';
import { LuaTable } from '../runtime/table.ts';

const HEX_DIGITS = 8;
/** 2^52 + 2^51. Adding it to a number leaves the low 32 bits of the rounded number in the low word of the double. */
const SHIFT = 6755399441055744;
const float = new Float64Array(1);
const words = new Int32Array(float.buffer);

/** Returns an argument as a signed 32-bit integer. */
function bits(value: LuaValue, number: number, name: string, given: number): number {
  if (typeof value === 'number' && value === (value | 0)) return value | 0;
  const n = numberOf(value);
  if (n === undefined) {
    const found = number > given ? 'no value' : typeName(value);
    badArgument(number, name, `number expected, got ${found}`);
  }
  float[0] = n + SHIFT;
  return words[0]!;
}

export const bitLibrary = LuaTable.of({
  tobit(value: LuaValue) {
    return bits(value, 1, 'tobit', arguments.length);
  },
  bnot(value: LuaValue) {
    return ~bits(value, 1, 'bnot', arguments.length);
  },
  // The arguments after the first are read from right to left, which determines the argument that an error reports.
  band(...args: LuaValue[]) {
    const { length } = args;
    let result = bits(args[0], 1, 'band', length);
    for (let i = length; i > 1; i--) result &= bits(args[i - 1], i, 'band', length);
    return result;
  },
  bor(...args: LuaValue[]) {
    const { length } = args;
    let result = bits(args[0], 1, 'bor', length);
    for (let i = length; i > 1; i--) result |= bits(args[i - 1], i, 'bor', length);
    return result;
  },
  bxor(...args: LuaValue[]) {
    const { length } = args;
    let result = bits(args[0], 1, 'bxor', length);
    for (let i = length; i > 1; i--) result ^= bits(args[i - 1], i, 'bxor', length);
    return result;
  },
  lshift(value: LuaValue, count: LuaValue) {
    return bits(value, 1, 'lshift', arguments.length) << bits(count, 2, 'lshift', arguments.length);
  },
  rshift(value: LuaValue, count: LuaValue) {
    return (bits(value, 1, 'rshift', arguments.length) >>> bits(count, 2, 'rshift', arguments.length)) | 0;
  },
  arshift(value: LuaValue, count: LuaValue) {
    return bits(value, 1, 'arshift', arguments.length) >> bits(count, 2, 'arshift', arguments.length);
  },
  rol(value: LuaValue, count: LuaValue) {
    const rotated = bits(value, 1, 'rol', arguments.length);
    const shift = bits(count, 2, 'rol', arguments.length);
    return (rotated << shift) | (rotated >>> -shift);
  },
  ror(value: LuaValue, count: LuaValue) {
    const rotated = bits(value, 1, 'ror', arguments.length);
    const shift = bits(count, 2, 'ror', arguments.length);
    return (rotated >>> shift) | (rotated << -shift);
  },
  bswap(value: LuaValue) {
    const b = bits(value, 1, 'bswap', arguments.length);
    return (b >>> 24) | ((b >>> 8) & 0xff00) | ((b & 0xff00) << 8) | (b << 24);
  },
  /** Returns the lowest `count` hexadecimal digits. A negative `count` gives capital letters. */
  tohex(value: LuaValue, count: LuaValue) {
    const number = bits(value, 1, 'tohex', arguments.length);
    const wanted = arguments.length < 2 ? HEX_DIGITS : bits(count, 2, 'tohex', arguments.length);
    const digits = Math.min(Math.abs(wanted), HEX_DIGITS);
    const text = (number >>> 0)
      .toString(16)
      .padStart(HEX_DIGITS, '0')
      .slice(HEX_DIGITS - digits);
    return wanted < 0 ? text.toUpperCase() : text;
  },
});
