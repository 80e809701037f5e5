/** Numbers of documents. An integer of 64 bits is a bigint and stays exact; every other number is a double. */
import { JsonError } from '../json-error.ts';
import type { Text } from './compact-text.ts';

export type JsonNumber = bigint | number;

const INTEGER = /^-?\d{1,19}$/;

export function numberOf({ buf, start, end }: Text): JsonNumber {
  const digits = buf.toString('latin1', start, end);
  return INTEGER.test(digits) && digits !== '-0' ? within64Bits(BigInt(digits)) : Number(digits);
}

function within64Bits(integer: bigint): JsonNumber {
  return BigInt.asIntN(64, integer) === integer ? integer : Number(integer);
}

export function add(a: JsonNumber, b: JsonNumber): JsonNumber {
  return typeof a === 'bigint' && typeof b === 'bigint' ? within64Bits(a + b) : finite(Number(a) + Number(b));
}

export function multiply(a: JsonNumber, b: JsonNumber): JsonNumber {
  return typeof a === 'bigint' && typeof b === 'bigint' ? within64Bits(a * b) : finite(Number(a) * Number(b));
}

function finite(result: number): number {
  if (!Number.isFinite(result)) throw new JsonError('ERR result is not a number');
  return result;
}

/** Returns the shortest text of a number. A double has a point or an exponent, so that it stays one. */
export function formatNumber(number: JsonNumber): string {
  if (typeof number === 'bigint') return String(number);
  if (Math.abs(number) >= 1e16) return number.toExponential().replace('+', '');
  const digits = Object.is(number, -0) ? '-0' : String(number);
  return Number.isInteger(number) ? `${digits}.0` : digits;
}
