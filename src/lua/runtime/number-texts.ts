/** Conversions between numbers and strings, with exactly the results that Lua gets from C's printf and strtod. */
import { formatDouble } from '../../resp/numbers.ts';
import { spend } from './limits.ts';
import type { LuaValue } from './lua-values.ts';
import { generalDigits } from './number-digits.ts';

/** From this magnitude on, %.14g uses exponential notation. */
const MIN_EXPONENTIAL = 1e14;
/** Parsing a string longer than this is charged as steps. */
const FREE_LENGTH = 100;
const DECIMAL = /^[ \t-\r]*[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?[ \t-\r]*$/;
const HEXADECIMAL =
  /^[ \t-\r]*([+-]?)0[xX](?:([\da-fA-F]+)(?:\.([\da-fA-F]*))?|\.([\da-fA-F]+))(?:[pP]([+-]?\d+))?[ \t-\r]*$/;
const NOT_FINITE = /^[ \t-\r]*([+-]?)(?:(inf(?:inity)?)|nan(?:\(\w*\))?)[ \t-\r]*$/i;
const INTEGER = /^[ \t-\r]*([+-]?)([\da-zA-Z]+)[ \t-\r]*$/;
/**
 * Beyond this many hexadecimal digits, rounding depends only on whether any further digit is nonzero. Truncating keeps
 * the BigInt within its size limit.
 */
const EXACT_DIGITS = 32;
const MAX_UNSIGNED = 2n ** 64n - 1n;

/** Formats a number as `tostring` does (%.14g). */
export function textOfNumber(n: number): string {
  if (n === (n | 0)) return n === 0 && 1 / n < 0 ? '-0' : `${n}`;
  const size = Math.abs(n);
  if (size < MIN_EXPONENTIAL && size >= 1e-4) {
    const text = `${n}`;
    // With at most 14 digits and a decimal point, JavaScript's shortest representation equals that of %.14g.
    if (text.length <= 15 || Number.isInteger(n)) return text;
  }
  if (size === Number.POSITIVE_INFINITY || Number.isNaN(n)) return n < 0 ? '-inf' : textOfNotFinite(n);
  return n < 0 ? `-${generalDigits(size, 14)}` : generalDigits(size, 14);
}

/** Formats a number that is passed as a command argument to `redis.call`. */
export function argumentText(n: number): string {
  if (n === (n | 0)) return `${n}`;
  return Number.isNaN(n) ? textOfNotFinite(n) : formatDouble(n);
}

/**
 * Returns 'inf' or '-nan'. JavaScript does not expose the sign of NaN, and invalid operations on x86-64 produce a
 * negative NaN.
 */
export function textOfNotFinite(size: number): string {
  return size === Number.POSITIVE_INFINITY ? 'inf' : '-nan';
}

/**
 * Coerces a number or a numeric string to a number, as Lua does for arithmetic. Returns undefined for any other value.
 */
export function numberOf(value: LuaValue): number | undefined {
  if (typeof value === 'number') return value;
  return typeof value === 'string' ? numberOfText(value) : undefined;
}

function numberOfText(text: string): number | undefined {
  const { length } = text;
  if (length > 0 && length < 16) {
    let n = 0;
    let i = 0;
    for (; i < length; i++) {
      const digit = text.charCodeAt(i) - 0x30;
      if (digit < 0 || digit > 9) break;
      n = n * 10 + digit;
    }
    if (i === length) return n;
  }
  return numberOfAnyText(text);
}

function numberOfAnyText(text: string): number | undefined {
  if (text.length > FREE_LENGTH) spend(text.length);
  const read = untilNul(text);
  if (DECIMAL.test(read)) return Number(read);
  const special = NOT_FINITE.exec(read);
  if (special !== null) {
    if (special[2] === undefined) return Number.NaN;
    return special[1] === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  }
  const parts = HEXADECIMAL.exec(read);
  if (parts === null) return undefined;
  const [, sign, whole = '', fraction = parts[4] ?? '', , exponent = '0'] = parts;
  const digits = `${whole}${fraction}`.replace(/^0+/, '');
  const rest = digits.slice(EXACT_DIGITS);
  const mantissa = BigInt(`0x${digits.slice(0, EXACT_DIGITS)}${/[^0]/.test(rest) ? 1 : 0}`);
  const size = timesPowerOf2(mantissa, Number(exponent) + (rest.length - 1 - fraction.length) * 4);
  return sign === '-' ? -size : size;
}

/** Truncates a string at its first NUL byte, as C string functions do. */
export function untilNul(text: string): string {
  const end = text.indexOf('\0');
  return end < 0 ? text : text.slice(0, end);
}

/** Returns mantissa · 2^exponent, rounded only once, even if the result is subnormal. */
function timesPowerOf2(mantissa: bigint, exponent: number): number {
  if (mantissa === 0n) return 0;
  const hexadecimal = mantissa.toString(16);
  const length = hexadecimal.length * 4 - Math.clz32(Number.parseInt(hexadecimal[0]!, 16)) + 28;
  const dropped = length - Math.min(53, length + exponent + 1074);
  if (dropped <= 0) return Number(mantissa) * 2 ** exponent;
  if (dropped > length) return 0;
  const unit = 1n << BigInt(dropped);
  const rest = (mantissa & (unit - 1n)) * 2n;
  let kept = mantissa >> BigInt(dropped);
  if (rest > unit || (rest === unit && (kept & 1n) === 1n)) kept++;
  return Number(kept) * 2 ** (exponent + dropped);
}

/**
 * Implements `tonumber` with a base from 2 to 36 other than 10. Like strtoul, it converts "-1" to 2^64 - 1. Returns
 * undefined if the string is not a number in that base.
 */
export function parseInteger(text: string, base: number): number | undefined {
  if (text.length > FREE_LENGTH) spend(text.length);
  const parts = INTEGER.exec(untilNul(text));
  if (parts === null) return undefined;
  const digits = base === 16 ? parts[2]!.replace(/^0x(?=.)/i, '') : parts[2]!;
  let value = 0n;
  for (let i = 0; i < digits.length; i++) {
    const code = digits.charCodeAt(i);
    // Letters of either case are the digits 10 to 35.
    const digit = code < 0x3a ? code - 0x30 : (code | 0x20) - 0x57;
    if (digit >= base) return undefined;
    if (value <= MAX_UNSIGNED) value = value * BigInt(base) + BigInt(digit);
  }
  if (value > MAX_UNSIGNED) return Number(MAX_UNSIGNED);
  return Number(parts[1] === '-' ? BigInt.asUintN(64, -value) : value);
}
