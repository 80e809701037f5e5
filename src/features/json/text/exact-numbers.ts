/** A number in a document. A signed 64-bit integer is a bigint and stays exact; every other number is a double. */
import { JsonError } from '../json-error.ts';
import type { Text } from './compact-text.ts';

export type JsonNumber = bigint | number;

const INTEGER = /^-?\d{1,19}$/;
/** An integer of up to this many characters is exact as a double. */
const SHORT_DIGITS = 15;

/** Returns the value of a short integer without making a string, and NaN for any other number. */
function shortInteger({ buf, start, end }: Text): number {
  if (end - start > SHORT_DIGITS) return Number.NaN;
  const isNegative = buf[start] === 45;
  let value = 0;
  for (let at = isNegative ? start + 1 : start; at < end; at++) {
    if (buf[at] < 48 || buf[at] > 57) return Number.NaN;
    value = value * 10 + buf[at] - 48;
  }
  // -0 is a double.
  return isNegative ? -value || Number.NaN : value;
}

/** Parses a valid JSON number. A fraction, an exponent or `-0` makes it a double. */
export function numberOf(text: Text): JsonNumber {
  const short = shortInteger(text);
  if (!Number.isNaN(short)) return BigInt(short);
  const digits = text.buf.toString('latin1', text.start, text.end);
  return INTEGER.test(digits) && digits !== '-0' ? within64Bits(BigInt(digits)) : Number(digits);
}

/** Like `numberOf`, but returns a short integer as a double, which is faster to compare. */
export function comparableNumber(text: Text): JsonNumber {
  const short = shortInteger(text);
  return Number.isNaN(short) ? numberOf(text) : short;
}

/** Returns true if `numberOf` returns a bigint for this number; so false for `1.0`. */
export function isInteger(text: Text): boolean {
  return !Number.isNaN(shortInteger(text)) || typeof numberOf(text) === 'bigint';
}

function within64Bits(integer: bigint): JsonNumber {
  return isBeyond64Bits(integer) ? Number(integer) : integer;
}

/** Returns true for a result of `add` or `multiply` that is an integer, but too large for a document. */
export function isBeyond64Bits(number: JsonNumber): number is bigint {
  return typeof number === 'bigint' && BigInt.asIntN(64, number) !== number;
}

/** Returns the sum, which is exact for two integers. Throws JsonError if a sum with a double is not finite. */
export function add(a: JsonNumber, b: JsonNumber): JsonNumber {
  return typeof a === 'bigint' && typeof b === 'bigint' ? a + b : finite(Number(a) + Number(b));
}

/** Returns the product, by the same rules as `add`. */
export function multiply(a: JsonNumber, b: JsonNumber): JsonNumber {
  return typeof a === 'bigint' && typeof b === 'bigint' ? a * b : finite(Number(a) * Number(b));
}

/**
 * Returns `a` to the power of `b`, by the same rules as `add`. An integer result beyond 64 bits is exact only in its
 * lowest 64 bits. Throws JsonError if `a` is an integer and `b` is an integer outside [0, 2^32).
 */
export function power(a: JsonNumber, b: JsonNumber): JsonNumber {
  if (typeof a !== 'bigint' || typeof b !== 'bigint') return finite(Number(a) ** Number(b));
  if (BigInt.asUintN(32, b) !== b) throw new JsonError('ERR numeric overflow');
  if (b <= 64n || (a >= -1n && a <= 1n)) return a ** b;
  // Compute the result modulo 2^64 by square-and-multiply, because the exact result could have billions of bits.
  let low = 1n;
  for (const bit of b.toString(2)) low = BigInt.asUintN(64, low * low * (bit === '1' ? a : 1n));
  return (1n << 64n) + low;
}

function finite(result: number): number {
  if (!Number.isFinite(result)) throw new JsonError('ERR result is not a number');
  return result;
}

/**
 * Returns the shortest JSON text of a number. A double always gets a decimal point or an exponent, so that it is parsed
 * back as a double.
 */
export function formatNumber(number: JsonNumber): string {
  if (typeof number === 'bigint') return String(number);
  if (Math.abs(number) >= 1e16) return number.toExponential().replace('+', '');
  const digits = Object.is(number, -0) ? '-0' : String(number);
  return Number.isInteger(number) ? `${digits}.0` : digits;
}
