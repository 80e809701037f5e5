/**
 * Formats decimal digits as C's printf does: rounds the exact binary value half to even.
 *
 * JavaScript's toFixed and toExponential are also exact, but round ties up: (2.5).toFixed(0) is "3". Possible ties, and
 * numbers outside the range of those methods, are therefore computed with BigInt. All inputs must be finite and
 * non-negative.
 */

const bits = new BigUint64Array(1);
const float = new Float64Array(bits.buffer);
const MANTISSA_BITS = 52n;
/** toFixed writes larger numbers with an exponent. */
const MAX_FIXED = 1e21;

/** Returns n · 10^places, rounded half to even. */
function scaleAndRound(n: number, places: number): bigint {
  float[0] = n;
  const biased = bits[0]! >> MANTISSA_BITS;
  const fraction = bits[0]! & ((1n << MANTISSA_BITS) - 1n);
  const mantissa = biased === 0n ? fraction : fraction | (1n << MANTISSA_BITS);
  const exponent = (biased === 0n ? 1n : biased) - 1075n;
  const scale = 10n ** BigInt(Math.abs(places));
  const numerator = (exponent > 0n ? mantissa << exponent : mantissa) * (places > 0 ? scale : 1n);
  const denominator = (exponent < 0n ? 1n << -exponent : 1n) * (places < 0 ? scale : 1n);
  const quotient = numerator / denominator;
  const rest = (numerator % denominator) * 2n;
  const isUp = rest > denominator || (rest === denominator && (quotient & 1n) === 1n);
  return isUp ? quotient + 1n : quotient;
}

/** Formats like `%.{places}f`. */
export function fixedDigits(n: number, places: number): string {
  // A tie at this decimal place is an odd multiple of 2^-(places + 1). For any other number, toFixed rounds like C.
  if (n < MAX_FIXED && !Number.isInteger(n * 2 ** (places + 1))) return n.toFixed(places);
  if (Number.isInteger(n)) {
    const whole = n < Number.MAX_SAFE_INTEGER ? `${n}` : `${BigInt(n)}`;
    return places === 0 ? whole : `${whole}.${'0'.repeat(places)}`;
  }
  const text = `${scaleAndRound(n, places)}`.padStart(places + 1, '0');
  return places === 0 ? text : `${text.slice(0, -places)}.${text.slice(-places)}`;
}

/** Formats like toExponential: "1.25e-7". */
export function exponentialDigits(n: number, places: number): string {
  const text = n.toExponential(places);
  if (n === 0) return text;
  const rounded = Number(text.slice(text.indexOf('e') + 1));
  // A tie is a multiple of half a unit in the last decimal place, and therefore of the power of 2 tested here.
  if (!Number.isInteger(n * 2 ** (places + 2 - rounded))) return text;
  // Determine the unrounded exponent: with 20 places, a number never rounds up to the next power of 10.
  const exact = n.toExponential(20);
  let exponent = Number(exact.slice(exact.indexOf('e') + 1));
  const digits = `${scaleAndRound(n, places - exponent)}`;
  if (digits.length > places + 1) exponent++;
  const fraction = places === 0 ? '' : `.${digits.slice(1, places + 1)}`;
  return `${digits[0]}${fraction}e${exponent < 0 ? '' : '+'}${exponent}`;
}

/** Formats like `%.{precision}g`. `keepsZeros` works like the flag #. */
export function generalDigits(n: number, precision: number, keepsZeros = false): string {
  const places = precision === 0 ? 0 : precision - 1;
  const text = exponentialDigits(n, places);
  const mark = text.indexOf('e');
  const exponent = Number(text.slice(mark + 1));
  const digits = text[0] + text.slice(2, mark);
  if (exponent < -4 || exponent > places) {
    return withPoint(digits, 1, keepsZeros) + exponentOfC(exponent);
  }
  if (exponent >= 0) return withPoint(digits, exponent + 1, keepsZeros);
  return withPoint('0'.repeat(-exponent) + digits, 1, keepsZeros);
}

/** Puts a point after the first `whole` digits. */
function withPoint(digits: string, whole: number, keepsZeros: boolean): string {
  let end = digits.length;
  if (!keepsZeros) while (end > whole && digits.charCodeAt(end - 1) === 0x30) end--;
  if (end === whole && !keepsZeros) return digits.slice(0, whole);
  return `${digits.slice(0, whole)}.${digits.slice(whole, end)}`;
}

/** Formats an exponent with at least two digits, as C does: e+05. */
export function exponentOfC(exponent: number): string {
  const size = Math.abs(exponent);
  return `e${exponent < 0 ? '-' : '+'}${size < 10 ? '0' : ''}${size}`;
}
