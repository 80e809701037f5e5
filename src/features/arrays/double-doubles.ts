/**
 * Long doubles of ordinary size, each as the exact sum of two doubles (Dekker, "A floating-point technique for
 * extending the available precision", 1971). The results equal those of src/resp/long-double.ts, which needs
 * BigInts.
 */

/** The value `high` + `low` has at most 64 significant bits, and `high` is the nearest double to it. */
export interface DoubleDouble {
  readonly high: number;
  readonly low: number;
}

/** Multiplying by this splits a double into two halves of 26 bits, whose products are exact. */
const SPLITTER = 2 ** 27 + 1;
/** The parts of a sum below its `high` add up exactly while its operands differ by less than this factor. */
const MAX_RATIO = 2 ** 38;

const scratch = new DataView(new ArrayBuffer(8));

/** Returns the value of the last bit of a long double of the size of `x`, which must not be tiny. */
export function lastBitOf(x: number): number {
  scratch.setFloat64(0, x);
  scratch.setInt32(0, scratch.getInt32(0) & 0x7ff00000);
  scratch.setInt32(4, 0);
  return scratch.getFloat64(0) * 2 ** -63;
}

/** Returns a + b - `sum` exactly, where `sum` is the rounded a + b (Knuth's TwoSum). */
function errorOfSum(a: number, b: number, sum: number): number {
  const addedB = sum - a;
  return a - (sum - addedB) + (b - addedB);
}

function highHalfOf(x: number): number {
  const scaled = SPLITTER * x;
  return scaled - (scaled - x);
}

/** Rounds `high` + `low` to 64 bits, with ties to even. `high` must be the nearest double to that sum. */
function rounded(high: number, low: number): DoubleDouble {
  // Just below a power of two, the last bit is half as large as at `high`.
  const unit = lastBitOf(high * low < 0 ? high * (1 - 2 ** -53) : high);
  const shift = 1.5 * 2 ** 52 * unit;
  const rest = low + shift - shift;
  const nearest = high + rest;
  return { high: nearest, low: rest - (nearest - high) };
}

/** Returns the long double nearest to `digits` / `divisor`, for up to 15 digits and a power of ten up to 10^15. */
export function quotientOf(digits: number, divisor: number): DoubleDouble {
  const high = digits / divisor;
  const product = high * divisor;
  const [a, b] = [highHalfOf(high), highHalfOf(divisor)];
  const error = a * b - product + a * (divisor - b) + (high - a) * b + (high - a) * (divisor - b);
  // This division rounds too, but such a quotient is never close enough to a tie for that to matter.
  return rounded(high, (digits - product - error) / divisor);
}

/** Returns the sum of two long doubles, rounded once, or null if their sizes are too different. */
export function addDoubleDoubles(a: DoubleDouble, b: DoubleDouble): DoubleDouble | null {
  if (a.high === 0 || b.high === 0) return a.high === 0 ? b : a;
  const ratio = Math.abs(a.high / b.high);
  if (ratio > MAX_RATIO || ratio < 1 / MAX_RATIO) return null;
  const sum = a.high + b.high;
  const rest = errorOfSum(a.high, b.high, sum) + a.low + b.low;
  const high = sum + rest;
  return rounded(high, errorOfSum(sum, rest, high));
}
