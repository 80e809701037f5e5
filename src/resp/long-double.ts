/**
 * Emulates the x86 80-bit long double (64-bit mantissa, exponents up to 2^16383), which Redis uses for INCRBYFLOAT.
 * Integer results must have the same digits as in Redis, and a double has 11 fewer mantissa bits, so the type is
 * emulated with BigInt.
 *
 *   value = (negative ? -1 : 1) * mantissa * 2^exponent
 *
 * Invariant 1: a finite mantissa is 0, or has exactly 64 bits, or fewer at exponent = MIN_EXPONENT (subnormal).
 */
import { MINUS, POINT, ZERO } from './ascii.ts';
import { bitLength, dropBits } from './binary-rounding.ts';

/** A double represents every integer with up to this many decimal digits exactly. */
const EXACT_DIGITS = 15;

const MANTISSA_BITS = 64;
const MANTISSA_LIMIT = 1n << 64n;
/** The range of `exponent`, which is the binary exponent of the mantissa's least significant bit. */
const MIN_EXPONENT = -16445;
const MAX_EXPONENT = 16383 - 63;
/** The maximum length of a number string. Redis rejects longer strings. */
const MAX_TEXT_BYTES = 5 * 1024 - 1;
/** Decimal places in formatLongDouble(). */
const DECIMALS = 17;
const TEN_TO_DECIMALS = 10n ** BigInt(DECIMALS);
/**
 * Decimal exponents are clamped to ± this value. Beyond it, every number overflows or underflows to zero, because a
 * string has at most MAX_TEXT_BYTES digits.
 */
const EXPONENT_BOUND = 20_000;

/** Precomputed powers of ten. Nearly all numbers need no others. */
const POWERS_OF_TEN = Array.from({ length: 40 }, (_, exponent) => 10n ** BigInt(exponent));

function powerOfTen(exponent: number): bigint {
  return exponent < POWERS_OF_TEN.length ? POWERS_OF_TEN[exponent] : 10n ** BigInt(exponent);
}

export interface LongDouble {
  readonly negative: boolean;
  readonly mantissa: bigint;
  readonly exponent: number;
  /** `mantissa` and `exponent` are valid only if this is 'finite'. */
  readonly range: 'finite' | 'infinite' | 'nan';
}

const NOT_A_NUMBER: LongDouble = { negative: false, mantissa: 0n, exponent: 0, range: 'nan' };
export const LONG_DOUBLE_ZERO: LongDouble = { negative: false, mantissa: 0n, exponent: 0, range: 'finite' };
export const LONG_DOUBLE_ONE: LongDouble = { negative: false, mantissa: 1n << 63n, exponent: -63, range: 'finite' };
export const GREATEST_LONG_DOUBLE: LongDouble = {
  negative: false,
  mantissa: (1n << 64n) - 1n,
  exponent: MAX_EXPONENT,
  range: 'finite',
};

const DECIMAL = /^([+-]?)(\d*)(?:\.(\d*))?(?:[eE]([+-]?\d+))?$/;
const HEXADECIMAL = /^([+-]?)0[xX]([\da-fA-F]*)(?:\.([\da-fA-F]*))?(?:[pP]([+-]?\d+))?$/;
const INFINITE = /^([+-]?)inf(?:inity)?$/i;

/**
 * Parses buf[start, end) like strtold. Returns null for blanks, trailing bytes, "nan", a finite number that overflows
 * or rounds to zero, and more than 5119 bytes.
 */
export function parseLongDouble(buf: Buffer, start: number, end: number): LongDouble | null {
  if (end - start > MAX_TEXT_BYTES) return null;
  const plain = parsePlainDecimal(buf, start, end);
  if (plain !== null) return plain;
  const text = buf.toString('latin1', start, end);
  const decimal = DECIMAL.exec(text);
  if (decimal !== null) return parseDecimal(decimal[1], decimal[2], decimal[3] ?? '', decimal[4] ?? '0');
  const hex = HEXADECIMAL.exec(text);
  if (hex !== null) return parseHexadecimal(hex[1], hex[2], hex[3] ?? '', hex[4] ?? '0');
  const infinite = INFINITE.exec(text);
  return infinite === null ? null : infinity(infinite[1] === '-');
}

/**
 * Fast path: parses up to 30 digits with an optional minus sign and decimal point, without creating strings. Returns
 * null for any other syntax.
 */
function parsePlainDecimal(buf: Buffer, start: number, end: number): LongDouble | null {
  const negative = buf[start] === MINUS;
  let head = 0;
  let tail = 0;
  let count = 0;
  let point = -1;
  for (let i = negative ? start + 1 : start; i < end; i++) {
    const digit = buf[i] - ZERO;
    if (buf[i] === POINT && point < 0) point = i;
    else if (digit >>> 0 > 9 || ++count > 2 * EXACT_DIGITS) return null;
    else if (count <= EXACT_DIGITS) head = head * 10 + digit;
    else tail = tail * 10 + digit;
  }
  if (count === 0) return null;
  const digits = count <= EXACT_DIGITS ? BigInt(head) : BigInt(head) * powerOfTen(count - EXACT_DIGITS) + BigInt(tail);
  return fromDecimal(negative, digits, point < 0 ? 0 : point + 1 - end);
}

function infinity(negative: boolean): LongDouble {
  return { negative, mantissa: 0n, exponent: 0, range: 'infinite' };
}

function parseDecimal(sign: string, whole: string, fraction: string, exponentText: string): LongDouble | null {
  if (whole.length + fraction.length === 0) return null;
  return fromDecimal(sign === '-', BigInt(whole + fraction), bounded(exponentText) - fraction.length);
}

/** Returns digits * 10^exponent, or null as in `inRange`. */
function fromDecimal(negative: boolean, digits: bigint, exponent: number): LongDouble | null {
  if (digits === 0n) return { ...LONG_DOUBLE_ZERO, negative };
  if (exponent >= 0) return inRange(rounded(negative, digits * powerOfTen(exponent), 0, false));
  // The quotient needs all bits of the mantissa, and one more for rounding.
  const divisor = powerOfTen(-exponent);
  const shift = Math.max(0, MANTISSA_BITS + 2 - (bitLength(digits) - bitLength(divisor)));
  const dividend = digits << BigInt(shift);
  const quotient = dividend / divisor;
  return inRange(rounded(negative, quotient, -shift, quotient * divisor !== dividend));
}

function parseHexadecimal(sign: string, whole: string, fraction: string, exponentText: string): LongDouble | null {
  if (whole.length + fraction.length === 0) return null;
  const negative = sign === '-';
  const mantissa = BigInt('0x' + whole + fraction);
  if (mantissa === 0n) return { ...LONG_DOUBLE_ZERO, negative };
  const exponent = Math.max(-1e9, Math.min(1e9, Number(exponentText))) - 4 * fraction.length;
  return inRange(rounded(negative, mantissa, exponent, false));
}

function bounded(exponentText: string): number {
  return Math.max(-EXPONENT_BOUND, Math.min(EXPONENT_BOUND, Number(exponentText)));
}

/**
 * Returns `value`, or null if it has overflowed or underflowed to zero. strtold reports both as range errors, and Redis
 * rejects them.
 */
function inRange(value: LongDouble): LongDouble | null {
  return value.range === 'finite' && value.mantissa !== 0n ? value : null;
}

/**
 * Returns n * 2^exponent (n > 0), rounded to a long double. `inexact` is the sticky bit: the exact value is slightly
 * greater than n.
 */
function rounded(negative: boolean, n: bigint, exponent: number, inexact: boolean): LongDouble {
  const bits = bitLength(n);
  if (bits + exponent > MAX_EXPONENT + MANTISSA_BITS) return infinity(negative);
  if (bits + exponent < MIN_EXPONENT) return { ...LONG_DOUBLE_ZERO, negative };
  const drop = Math.max(bits - MANTISSA_BITS, MIN_EXPONENT - exponent);
  let mantissa = dropBits(n, drop, inexact);
  exponent += drop;
  if (mantissa === MANTISSA_LIMIT) {
    mantissa >>= 1n;
    exponent++;
  }
  if (exponent > MAX_EXPONENT) return infinity(negative);
  return { negative, mantissa, exponent, range: 'finite' };
}

/** Returns a + b, rounded once. Infinities of different sign give NaN. */
export function addLongDoubles(a: LongDouble, b: LongDouble): LongDouble {
  if (a.range === 'nan' || b.range === 'nan') return NOT_A_NUMBER;
  if (a.range === 'infinite') return b.range === 'infinite' && a.negative !== b.negative ? NOT_A_NUMBER : a;
  if (b.range === 'infinite') return b;
  if (a.mantissa === 0n && b.mantissa === 0n) return { ...LONG_DOUBLE_ZERO, negative: a.negative && b.negative };
  if (a.mantissa === 0n) return b;
  if (b.mantissa === 0n) return a;
  const [high, low] = a.exponent >= b.exponent ? [a, b] : [b, a];
  const distance = high.exponent - low.exponent;
  // If the exponents differ by more than this, the smaller operand affects only the rounding direction. It is then
  // replaced by a single sticky bit at this distance.
  const near = MANTISSA_BITS * 2 + 4;
  const lowMantissa = distance > near ? 1n : low.mantissa;
  const lowExponent = distance > near ? high.exponent - near : low.exponent;
  const highScaled = high.mantissa << BigInt(Math.min(distance, near));
  const sum = (high.negative ? -highScaled : highScaled) + (low.negative ? -lowMantissa : lowMantissa);
  if (sum === 0n) return LONG_DOUBLE_ZERO;
  return rounded(sum < 0n, sum < 0n ? -sum : sum, lowExponent, false);
}

/** Returns -value. The sign of zero changes, too. */
export function negated(value: LongDouble): LongDouble {
  return { ...value, negative: !value.negative };
}

/** Returns a negative number if a < b, 0 if they are equal, and a positive one otherwise. Neither may be NaN. */
export function compareLongDoubles(a: LongDouble, b: LongDouble): number {
  if (a.range === 'infinite' && b.range === 'infinite') return Number(b.negative) - Number(a.negative);
  const { negative, mantissa, range } = addLongDoubles(a, negated(b));
  if (range === 'finite' && mantissa === 0n) return 0;
  return negative ? -1 : 1;
}

/**
 * Formats like INCRBYFLOAT: printf("%.17Lf") without trailing zeros, or "inf", "-inf", "nan". Numbers that round to
 * zero give "0".
 */
export function formatLongDouble(value: LongDouble): string {
  if (value.range === 'nan') return 'nan';
  if (value.range === 'infinite') return value.negative ? '-inf' : 'inf';
  const { mantissa, exponent } = value;
  if (exponent >= 0) return signed(value.negative, (mantissa << BigInt(exponent)).toString());
  const scaled = dropBits(mantissa * TEN_TO_DECIMALS, -exponent, false);
  const digits = scaled.toString().padStart(DECIMALS + 1, '0');
  const point = digits.length - DECIMALS;
  let end = digits.length;
  while (end > point && digits[end - 1] === '0') end--;
  const whole = digits.slice(0, point);
  return signed(value.negative, end === point ? whole : whole + '.' + digits.slice(point, end));
}

function signed(negative: boolean, text: string): string {
  return negative && text !== '0' ? '-' + text : text;
}
