/** Elements as numbers. Redis computes with long doubles, and keeps some decimal numbers as doubles. */
import type { Budget } from '../../engine/api/budget.ts';
import { MINUS, POINT, ZERO } from '../../resp/ascii.ts';
import { addLongDoubles, LONG_DOUBLE_ZERO, type LongDouble, parseLongDouble } from '../../resp/long-double.ts';
import { formatDouble, parseInteger } from '../../resp/numbers.ts';
import { type DoubleDouble, lastBitOf, quotientOf } from './double-doubles.ts';
import type { Element } from './slices.ts';

/** A `number` is a safe integer. Those and short decimals, as DoubleDoubles, need no arithmetic with BigInts. */
export type ElementNumber = number | DoubleDouble | LongDouble;

/** Redis does not treat a longer text as a number. */
const MAX_NUMBER_BYTES = 5 * 1024 - 1;
const SIGNIFICANT_DIGITS = 17;
const WORK_PER_NUMBER = 200;
const WORK_PER_DIGIT = 8;
/** For a large exponent, the parser computes a power of ten with that many digits, but at most MAX_EXPONENT. */
const WORK_PER_POWER_OF_TEN = 8;
const MAX_EXPONENT = 20_000;
const WORK_PER_GRISU = 1000;
/** Half the gap between two doubles, in units of the last bit of a long double, and far more than Grisu2's error. */
const HALF_GAP = 1024;
const GRISU_MARGIN = 32;
/** At most one decimal number of this length rounds to a given double. */
const MAX_UNIQUE_BYTES = 16;
/** `formatDouble` uses no exponent between these sizes, nor above them for up to six decimals. */
const FIXED = { min: 1e-3, max: 1e4, maxDivisor: 1e6 };

/** The powers 10^k that Grisu2 needs here, each as `power` * 2^(`bits` - 63). */
const CACHED_POWERS = [-12, -4, 4, 12].map((k) => {
  const bits = Math.floor(k * Math.log2(10));
  return { k, bits, power: (((10n ** BigInt(k + 12)) << BigInt(64 - bits)) / 10n ** 12n + 1n) >> 1n };
});

const scratch = new DataView(new ArrayBuffer(8));

/** Clears the two lowest bits of the mantissa, which a double in an array of Redis does not have. */
function truncated(x: number): number {
  scratch.setFloat64(0, x);
  scratch.setUint8(7, scratch.getUint8(7) & ~3);
  return scratch.getFloat64(0);
}

/** Returns the text of an element that Redis keeps as the double `x`. */
export function textOfDouble(x: number): string {
  const text = formatDouble(truncated(x));
  if (/^-?\d+$/.test(text)) return `${text}.0`;
  return /^-?[\d.]+$/.test(text) ? (x < 0 ? '-' : '') + grisu2(truncated(Math.abs(x))) : text;
}

/**
 * Formats a number from 10^-7 to 2^52 that has a fraction, with Grisu2 (Loitsch, 2010) and powers of ten in steps of 8.
 * One result in a thousand is longer than necessary, and it is the text that a client has stored in Redis.
 */
function grisu2(x: number): string {
  const { mantissa, exponent } = widened(x);
  const { k, bits, power } = CACHED_POWERS.find((one) => exponent + one.bits >= -61)!;
  // The factor 10^20 makes the unit of every possible digit an integer.
  const scaled = (n: bigint, margin: bigint): bigint => (((n * power + 2n ** 63n) >> 64n) + margin) * 10n ** 20n;
  const upper = scaled(mantissa + 1024n, -1n);
  const width = upper - scaled(mantissa - (mantissa === 2n ** 63n ? 512n : 1024n), 1n);
  let [unit, decimals] = [(10n ** 30n) << BigInt(-exponent - bits - 1), k - 10];
  for (; upper % unit > width; decimals++) unit /= 10n;
  const distance = upper - scaled(mantissa, 0n);
  let rest = upper % unit;
  while (width - rest >= unit && 2n * (distance - rest) > unit) rest += unit;
  const digits = String((upper - rest) / unit).padStart(decimals + 1, '0');
  return `${digits.slice(0, -decimals)}.${digits.slice(-decimals)}`;
}

/** Returns the number that an element represents, or null. Throws BudgetError. */
export function numberOf({ buf, start, end }: Element, budget: Budget): ElementNumber | null {
  const integer = parseInteger(buf, start, end);
  if (!Number.isNaN(integer)) return integer;
  const short = end - start > MAX_UNIQUE_BYTES ? null : shortDecimalOf(buf, start, end);
  if (short !== null || end - start > MAX_NUMBER_BYTES) return short;
  const text = buf.toString('latin1', start, end);
  if (!/^[+-]?(?:[\d.]|inf)/i.test(text)) return null;
  budget.spend(WORK_PER_NUMBER + WORK_PER_DIGIT * text.length);
  const exponent = /e[+-]?(\d{3,})/i.exec(text)?.[1];
  if (exponent !== undefined) budget.spend(WORK_PER_POWER_OF_TEN * Math.min(Number(exponent), MAX_EXPONENT));
  const parsed = parseLongDouble(buf, start, end);
  return parsed !== null && isRoundedToDouble(text, parsed, budget) ? widened(Number(text)) : parsed;
}

/** Works like `numberOf` for a short text such as -12.50. Returns null for all others, and in rare doubtful cases. */
function shortDecimalOf(buf: Buffer, start: number, end: number): DoubleDouble | null {
  const first = buf[start] === MINUS ? start + 1 : start;
  let [digits, divisor, point] = [0, 1, -1];
  for (let i = first; i < end; i++) {
    const digit = buf[i] - ZERO;
    if (buf[i] === POINT && point < 0) point = i;
    else if (digit >>> 0 > 9) return null;
    else {
      digits = digits * 10 + digit;
      if (point >= 0) divisor *= 10;
    }
  }
  if (point <= first || divisor === 1 || digits < FIXED.min * divisor) return null;
  const parsed = quotientOf(first > start ? -digits : digits, divisor);
  // The rest decides as `isRoundedToDouble` does.
  const { high, low } = parsed;
  const isShortest = buf[end - 1] !== ZERO && (buf[first] !== ZERO || point === first + 1);
  if (!isShortest || (Math.abs(high) >= FIXED.max && divisor > FIXED.maxDivisor)) return parsed;
  if (Math.abs(low) >= (HALF_GAP - GRISU_MARGIN) * lastBitOf(high)) return null;
  return truncated(high) === high ? { high, low: 0 } : parsed;
}

/** Returns true if Redis keeps the element `text` as a double that differs from the long double `parsed`. */
function isRoundedToDouble(text: string, parsed: LongDouble, budget: Budget): boolean {
  // A truncated double lacks the 13 lowest bits of a long double, so they are the distance to the nearest one.
  const distance = Math.abs(Number(BigInt.asIntN(13, parsed.mantissa)));
  if (distance === 0 || distance > HALF_GAP || !/^-?\d+\.\d+$/.test(text)) return false;
  // Grisu2 finds the shortest text unless that text lies almost halfway between two doubles.
  if (text.length <= MAX_UNIQUE_BYTES && distance < HALF_GAP - GRISU_MARGIN) return formatDouble(Number(text)) === text;
  budget.spend(WORK_PER_GRISU);
  return textOfDouble(Number(text)) === text;
}

/** Converts a number to a long double, exactly. A double must be finite and not subnormal. */
export function widened(value: ElementNumber): LongDouble {
  if (typeof value !== 'number')
    return 'high' in value ? addLongDoubles(widened(value.high), widened(value.low)) : value;
  if (value === 0) return LONG_DOUBLE_ZERO;
  scratch.setFloat64(0, Math.abs(value));
  const mantissa = BigInt.asUintN(64, (scratch.getBigUint64(0) << 11n) | (1n << 63n));
  return { negative: value < 0, mantissa, exponent: (scratch.getUint16(0) >> 4) - 1086, range: 'finite' };
}

/** Rounds a number towards zero. Returns null for null, and outside the range of a signed 64-bit integer. */
export function int64Of(value: ElementNumber | null): bigint | null {
  if (value === null) return null;
  if (typeof value === 'number') return BigInt(value);
  const { negative, mantissa, exponent, range } = widened(value);
  if (range !== 'finite' || exponent > 0) return null;
  const limit = negative ? 2n ** 63n : 2n ** 63n - 1n;
  if (exponent >= -1 && mantissa > limit << BigInt(-exponent)) return null;
  const magnitude = mantissa >> BigInt(-exponent);
  return negative ? -magnitude : magnitude;
}

/** Formats like printf("%.17Lg") in C. */
export function formatNumber(value: ElementNumber): string {
  if (typeof value === 'number') return String(value);
  const { negative, mantissa, exponent, range } = widened(value);
  const sign = negative ? '-' : '';
  if (range !== 'finite') return range === 'nan' ? 'nan' : `${sign}inf`;
  if (mantissa === 0n) return `${sign}0`;
  // The value is exact * 10^min(exponent, 0), because 2^-n = 5^n * 10^-n.
  const exact = exponent >= 0 ? mantissa << BigInt(exponent) : mantissa * 5n ** BigInt(-exponent);
  const dropped = Math.max(String(exact).length - SIGNIFICANT_DIGITS, 0);
  const unit = 10n ** BigInt(dropped);
  const [kept, twiceRest] = [exact / unit, 2n * (exact % unit)];
  const rounded = String(twiceRest > unit || (twiceRest === unit && kept % 2n === 1n) ? kept + 1n : kept);
  const power = rounded.length - 1 + dropped + Math.min(exponent, 0);
  const withPoint = (digits: string, at: number): string =>
    `${sign}${digits.slice(0, at)}${`.${digits.slice(at)}`.replace(/\.?0*$/, '')}`;
  if (power < -4 || power >= SIGNIFICANT_DIGITS)
    return `${withPoint(rounded, 1)}e${power < 0 ? '-' : '+'}${String(Math.abs(power)).padStart(2, '0')}`;
  return power < 0 ? withPoint('0'.repeat(-power) + rounded, 1) : withPoint(rounded, power + 1);
}
