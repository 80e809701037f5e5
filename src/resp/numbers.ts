/** Parses numbers in arguments and formats numbers in replies. Accepts, rejects and writes exactly what Redis does. */
import { MINUS, PLUS, POINT, ZERO } from './ascii.ts';
import { bitLength, dropBits, productError } from './binary-rounding.ts';

const LETTER_E = 101;

export const MIN_INT64 = -(2n ** 63n);
export const MAX_INT64 = 2n ** 63n - 1n;

/**
 * Parses buf[start, end) as a decimal integer, as strictly as Redis's string2ll: no '+', no spaces, no leading zeros,
 * no "-0". Returns NaN if it is not an integer, or if it is outside ±(2^53 - 1) (use `parseInt64` for those).
 */
export function parseInteger(buf: Uint8Array, start: number, end: number): number {
  if (start >= end) return Number.NaN;
  let i = start;
  const negative = buf[i] === MINUS;
  if (negative && ++i === end) return Number.NaN;
  let value = buf[i] - ZERO;
  if (value <= 0 || value > 9) return value === 0 && end - start === 1 ? 0 : Number.NaN;
  if (end - i > 16) return Number.NaN;
  while (++i < end) {
    const digit = buf[i] - ZERO;
    if (digit >>> 0 > 9) return Number.NaN;
    value = value * 10 + digit;
  }
  // A 16-digit value may have been rounded, but rounding never turns an unsafe integer into a safe one, so this check
  // is exact.
  if (value > Number.MAX_SAFE_INTEGER) return Number.NaN;
  return negative ? -value : value;
}

/**
 * Works like `parseInteger` for all of int64. Returns null if it is not a number, or out of range. It allocates, so try
 * `parseInteger` first.
 */
export function parseInt64(buf: Uint8Array, start: number, end: number): bigint | null {
  const negative = start < end && buf[start] === MINUS;
  const first = negative ? start + 1 : start;
  const digits = end - first;
  if (digits < 1 || digits > 19) return null;
  if (buf[first] === ZERO) return digits === 1 && !negative ? 0n : null;
  // Accumulate the last 10 digits and the leading digits separately, so that each fits exactly into a double.
  const middle = Math.max(first, end - 10);
  let high = 0;
  let low = 0;
  for (let i = first; i < end; i++) {
    const digit = buf[i] - ZERO;
    if (digit >>> 0 > 9) return null;
    if (i < middle) high = high * 10 + digit;
    else low = low * 10 + digit;
  }
  const magnitude = BigInt(high) * 10_000_000_000n + BigInt(low);
  const value = negative ? -magnitude : magnitude;
  return value < MIN_INT64 || value > MAX_INT64 ? null : value;
}

/**
 * Like `parseInteger` for the whole int64 range, but rounds to the nearest double beyond ±2^53. Suitable for limits and
 * for arguments that are only compared. Returns NaN if it is not an integer or is out of range.
 */
export function parseLong(buf: Uint8Array, start: number, end: number): number {
  const value = parseInteger(buf, start, end);
  if (!Number.isNaN(value)) return value;
  const wide = parseInt64(buf, start, end);
  return wide === null ? Number.NaN : Number(wide);
}

/** The max number of digits that a 64-bit number has in base 8 or 10. */
const MAX_DIGITS = 22;

/**
 * Parses a string of decimal digits, or of octal digits with `base` 8. If the value exceeds 64 bits, the result may be
 * any number that also exceeds 64 bits: BigInt parsing takes superlinear time, and callers only need to detect the
 * overflow.
 */
export function digitsValue(digits: string, base: 8 | 10 = 10): bigint {
  const significant = digits.replace(/^0+/, '');
  if (significant.length > MAX_DIGITS) return 2n ** 72n;
  return BigInt(significant === '' ? 0 : base === 8 ? `0o${significant}` : significant);
}

/** Returns true if a bigint fits into int64. */
export function isInt64(value: bigint): boolean {
  return value >= MIN_INT64 && value <= MAX_INT64;
}

/** Exact powers of ten. */
const POWERS_OF_TEN = [
  1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20,
  1e21, 1e22,
];

/**
 * Parses buf[start, end) as a floating point number, by the rules of C's strtod as Redis applies them: sign, decimal or
 * hexadecimal digits, exponent, "inf" and "infinity" in any case. Returns NaN for leading blanks, trailing bytes,
 * "nan", and a finite number that overflows or rounds to zero.
 */
export function parseFloatStrict(buf: Buffer, start: number, end: number): number {
  if (start >= end) return Number.NaN;
  const first = buf[start];
  if (first === MINUS || first === PLUS) start++;
  let value = parseDecimal(buf, start, end);
  if (Number.isNaN(value))
    value = isInf(buf, start, end) ? Infinity : parseFloatBody(buf.toString('latin1', start, end));
  return first === MINUS ? -value : value;
}

/** Any integer below this value stays below 2^53 when one more digit is appended. */
const MAX_HEAD = 9e14;
const MAX_TAIL_DIGITS = 8;

/**
 * Fast path: parses an unsigned decimal number without allocating. Returns NaN if the general parser is needed: for
 * other syntax, more than about 23 significant digits, a last digit whose place value is outside 1 … 1e-22, or a value
 * too close to a tie between two doubles.
 */
function parseDecimal(buf: Buffer, start: number, end: number): number {
  // Accumulate the digits in a head and a tail, so that each fits exactly into a double.
  let head = 0;
  let tail = 0;
  let tailDigits = 0;
  let point = -1;
  let i = start;
  for (; i < end; i++) {
    const digit = buf[i] - ZERO;
    if (digit >>> 0 > 9) {
      if (digit !== POINT - ZERO || point >= 0) break;
      point = i;
    } else if (head < MAX_HEAD) head = head * 10 + digit;
    else if (++tailDigits <= MAX_TAIL_DIGITS) tail = tail * 10 + digit;
    else return Number.NaN;
  }
  if (i - start === (point < 0 ? 0 : 1)) return Number.NaN;
  const decimals = (point < 0 ? 0 : i - 1 - point) - (i === end ? 0 : parseExponent(buf, i, end));
  if (!(decimals >= 0 && decimals < POWERS_OF_TEN.length)) return Number.NaN;
  const divisor = POWERS_OF_TEN[decimals | 0];
  return tailDigits === 0 ? head / divisor : roundedQuotient(head, POWERS_OF_TEN[tailDigits], tail, divisor);
}

/** Parses an exponent as `formatDouble` writes it, such as "e+4" or "e-7". Returns NaN for any other text. */
function parseExponent(buf: Buffer, start: number, end: number): number {
  if (end - start < 3 || buf[start] !== LETTER_E) return Number.NaN;
  const sign = buf[start + 1];
  const size = parseInteger(buf, start + 2, end);
  if (size < 0) return Number.NaN;
  return sign === PLUS ? size : sign === MINUS ? -size : Number.NaN;
}

/** An upper bound for the relative error of two rounded operations, with a wide margin. */
const CORRECTION_ERROR = 2 ** -48;

/** Returns (head * scale + tail) / divisor, correctly rounded, or NaN if the quotient is too near to a tie. */
function roundedQuotient(head: number, scale: number, tail: number, divisor: number): number {
  // The dividend is exactly high + low, and the remainder of high / divisor is exact, too.
  const high = head * scale;
  const low = productError(head, scale) + tail;
  const quotient = high / divisor;
  const remainder = high - quotient * divisor - productError(quotient, divisor);
  const correction = (remainder + low) / divisor;
  // Ziv's rounding test: the result is certain if both ends of the error interval round to the same double.
  const result = quotient + correction * (1 - CORRECTION_ERROR);
  return result === quotient + correction * (1 + CORRECTION_ERROR) ? result : Number.NaN;
}

/** Recognizes "inf" without allocating, because ranges of scores often use it. */
function isInf(buf: Buffer, start: number, end: number): boolean {
  return (
    end - start === 3 && (buf[start] | 32) === 105 && (buf[start + 1] | 32) === 110 && (buf[start + 2] | 32) === 102
  );
}

/**
 * Matches a decimal number. The pattern is unambiguous (each digit can match in only one place), because backtracking
 * would otherwise take quadratic time on a long invalid string.
 */
const DECIMAL = /^(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?$/;
const HEXADECIMAL = /^0[xX]([\da-fA-F]*)(?:\.([\da-fA-F]*))?(?:[pP]([+-]?\d+))?$/;
const INFINITE = /^inf(?:inity)?$/i;

/** Parses a number without its sign. Returns NaN as in parseFloatStrict(). */
function parseFloatBody(text: string): number {
  if (DECIMAL.test(text)) {
    const value = Number(text);
    if (value === Number.POSITIVE_INFINITY) return Number.NaN;
    return value === 0 && /^[^eE]*[1-9]/.test(text) ? Number.NaN : value;
  }
  if (INFINITE.test(text)) return Number.POSITIVE_INFINITY;
  const hex = HEXADECIMAL.exec(text);
  if (hex === null) return Number.NaN;
  return hexFloat(hex[1], hex[2] ?? '', hex[3] ?? '0');
}

function hexFloat(whole: string, fraction: string, exponentText: string): number {
  if (whole.length + fraction.length === 0) return Number.NaN;
  const mantissa = BigInt('0x' + whole + fraction);
  if (mantissa === 0n) return 0;
  // Beyond ±2^40 every number overflows or becomes zero, because arguments have fewer digits than that.
  const exponent = Math.max(-(2 ** 40), Math.min(2 ** 40, Number(exponentText))) - 4 * fraction.length;
  const value = scaleToDouble(mantissa, exponent);
  return value === Number.POSITIVE_INFINITY || value === 0 ? Number.NaN : value;
}

/** Returns mantissa * 2^exponent, rounded to the nearest double, ties to even. The mantissa must be positive. */
function scaleToDouble(mantissa: bigint, exponent: number): number {
  const bits = bitLength(mantissa);
  const top = bits + exponent;
  if (top > 1024) return Number.POSITIVE_INFINITY;
  if (top < -1074) return 0;
  // A double holds 53 bits, a subnormal one fewer.
  const drop = Math.max(0, bits - Math.min(53, top + 1074));
  const rounded = dropBits(mantissa, drop, false);
  exponent += drop;
  // Multiply in two exact steps, because 2^exponent alone may be out of range.
  const step = Math.trunc(exponent / 2);
  return Number(rounded) * 2 ** step * 2 ** (exponent - step);
}

/**
 * Writes a whole number (|n| < 2^53) in decimal at buf[pos]. Returns the position after it.
 * The caller must have space for 17 bytes.
 */
export function writeInteger(buf: Uint8Array, pos: number, n: number): number {
  if (n < 0) {
    buf[pos++] = MINUS;
    n = -n;
  }
  if (n < 10) {
    buf[pos] = ZERO + n;
    return pos + 1;
  }
  if (n < 1e9) return writeDigits(buf, pos, n | 0, digitsOf(n | 0));
  const high = Math.floor(n / 1e9);
  pos = writeDigits(buf, pos, high, digitsOf(high));
  return writeDigits(buf, pos, (n - high * 1e9) | 0, 9);
}

/** Returns the number of decimal digits of n, which must be in 0 … 2^31-1. */
function digitsOf(n: number): number {
  if (n < 10000) return n < 100 ? (n < 10 ? 1 : 2) : n < 1000 ? 3 : 4;
  if (n < 1_000_000) return n < 100_000 ? 5 : 6;
  if (n < 100_000_000) return n < 10_000_000 ? 7 : 8;
  return n < 1_000_000_000 ? 9 : 10;
}

/** Returns the number of bytes that `writeInteger` writes for n. */
export function integerBytes(n: number): number {
  const sign = n < 0 ? 1 : 0;
  if (n < 0) n = -n;
  if (n < 1e9) return sign + digitsOf(n);
  return sign + 9 + digitsOf(Math.floor(n / 1e9));
}

/** The two ASCII digits of 0..99, one pair after the other. */
const DIGIT_PAIRS = Uint8Array.from(
  { length: 200 },
  (_, i) => ZERO + ((i & 1) === 0 ? Math.trunc(i / 20) : (i >> 1) % 10),
);

function writeDigits(buf: Uint8Array, pos: number, n: number, digits: number): number {
  let i = pos + digits;
  while (i - pos >= 2) {
    const rest = (n / 100) | 0;
    const pair = (n - rest * 100) << 1;
    i -= 2;
    buf[i] = DIGIT_PAIRS[pair];
    buf[i + 1] = DIGIT_PAIRS[pair + 1];
    n = rest;
  }
  if (i > pos) buf[pos] = ZERO + n;
  return pos + digits;
}

// ---- text forms of doubles

/** Integers up to this magnitude (2^62) are formatted with all their digits, without an exponent. */
const WHOLE_LIMIT = 2 ** 62;

/** Formats a double as Redis 7.2 does in replies: "inf", "-inf", "nan", "-0", or the fewest digits that identify it. */
export function formatDouble(x: number): string {
  if (Number.isNaN(x)) return 'nan';
  if (x === Number.POSITIVE_INFINITY) return 'inf';
  if (x === Number.NEGATIVE_INFINITY) return '-inf';
  if (x === 0) return 1 / x < 0 ? '-0' : '0';
  if (x === Math.floor(x) && x >= -WHOLE_LIMIT && x <= WHOLE_LIMIT) {
    return Number.isSafeInteger(x) ? String(x) : BigInt(x).toString();
  }
  const size = Math.abs(x);
  // In this range String() and Redis agree.
  if (size >= 1e-3 && size < 1e4) return String(x);
  const sign = x < 0 ? '-' : '';
  if (size >= 1e4 && size < WHOLE_LIMIT) {
    // The number has a fraction, and String() finds its digits faster than toExponential().
    const text = String(size);
    const point = text.indexOf('.');
    if (text.length - point <= 7) return sign + text;
    return `${sign}${text[0]}.${text.slice(1, point)}${text.slice(point + 1)}e+${point - 1}`;
  }
  const [mantissa, exponentText] = size.toExponential().split('e');
  const digits = mantissa.replace('.', '');
  return sign + layOut(digits, Number(exponentText), sign.length);
}

/**
 * Formats d.ddd × 10^exponent in fixed or scientific notation, choosing as Redis does. `digits` contains the
 * significant digits without a decimal point.
 */
function layOut(digits: string, exponent: number, signLength: number): string {
  const count = digits.length;
  // The last digit has the place value 10^last.
  const last = exponent - count + 1;
  const height = Math.abs(exponent);
  if (last >= 0 && height < count + 7) return digits + '0'.repeat(last);
  if (last < 0 && (last > -7 || height < 4)) {
    const whole = count + last;
    if (whole <= 0) return '0.' + '0'.repeat(-whole) + digits;
    return digits.slice(0, whole) + '.' + digits.slice(whole);
  }
  const shown = digits.slice(0, 18 - signLength);
  const fraction = shown.length > 1 ? '.' + shown.slice(1) : '';
  return shown[0] + fraction + 'e' + (exponent < 0 ? '-' : '+') + height;
}

/** The max number of bytes that `writeFixed17` uses: sign, 16 digits, point and decimals. */
export const FIXED_17_BYTES = 35;

/**
 * Writes x (|x| < 2^53) at buf[pos] like printf("%.17f") in C, without trailing zeros. A number that rounds to zero
 * gives "0". Returns the position after the text. The caller must have space for FIXED_17_BYTES.
 */
export function writeFixed17(buf: Uint8Array, pos: number, x: number): number {
  const whole = Math.floor(Math.abs(x));
  const fraction = Math.abs(x) - whole;
  // The decimals are split into 8 high and 9 low digits, because a double cannot hold all 17.
  const scaled = fraction * 1e17;
  let high = Math.floor(scaled / 1e9);
  let low = roundedSum(scaled - high * 1e9, productError(fraction, 1e17));
  const carry = Math.floor(low / 1e9);
  high += carry;
  low -= carry * 1e9;
  if (x < 0 && whole + high + low > 0) buf[pos++] = MINUS;
  pos = writeInteger(buf, pos, whole);
  if (high + low === 0) return pos;
  buf[pos++] = POINT;
  pos = writeDigits(buf, writeDigits(buf, pos, high | 0, 8), low | 0, 9);
  while (buf[pos - 1] === ZERO) pos--;
  return pos;
}

/** Rounds the exact sum a + b to a whole number, ties to even. Requires a = 0 or |b| <= |a| < 2^50. */
function roundedSum(a: number, b: number): number {
  const sum = a + b;
  const below = Math.floor(sum);
  if (sum !== below + 0.5) return sum < below + 0.5 ? below : below + 1;
  const error = b - (sum - a);
  return error > 0 || (error === 0 && below % 2 !== 0) ? below + 1 : below;
}

/** Formats like printf("%.17g") in C: enough digits to read the same double back, but rarely the fewest. */
export function formatG17(x: number): string {
  if (Number.isNaN(x)) return 'nan';
  if (x === Number.POSITIVE_INFINITY) return 'inf';
  if (x === Number.NEGATIVE_INFINITY) return '-inf';
  if (x === 0) return 1 / x < 0 ? '-0' : '0';
  const sign = x < 0 ? '-' : '';
  const [digits, exponent] = seventeenDigits(Math.abs(x));
  const trimmed = digits.replace(/0+$/, '');
  if (exponent < -4 || exponent >= 17) {
    const fraction = trimmed.length > 1 ? '.' + trimmed.slice(1) : '';
    return (
      sign + trimmed[0] + fraction + 'e' + (exponent < 0 ? '-' : '+') + String(Math.abs(exponent)).padStart(2, '0')
    );
  }
  if (exponent < 0) return sign + '0.' + '0'.repeat(-exponent - 1) + trimmed;
  const whole = digits.slice(0, exponent + 1);
  const fraction = trimmed.slice(exponent + 1);
  return sign + whole + (fraction === '' ? '' : '.' + fraction);
}

/** Returns 17 significant digits and the decimal exponent of the first; exact ties go to the even digit, as in C. */
function seventeenDigits(x: number): [digits: string, exponent: number] {
  const [mantissa, exponentText] = x.toExponential(16).split('e');
  let digits = mantissa.replace('.', '');
  if (Number(digits[16]) % 2 === 1) {
    // JavaScript rounds ties up. It is a tie only if the exact value ends after the next digit, and that is a 5.
    const exact = x.toExponential(100).split('e')[0].replace('.', '');
    if (exact[17] === '5' && /^0*$/.test(exact.slice(18))) digits = exact.slice(0, 17);
  }
  return [digits, Number(exponentText)];
}
