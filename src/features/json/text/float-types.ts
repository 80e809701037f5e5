/**
 * A floating-point type in which Redis stores numeric arrays. Skein stores documents as text, so it represents a number
 * of such a type by the shortest decimal that rounds to that number. Only exactly specified operations are used, so
 * that all machines produce the same text.
 */
import { formatNumber } from './exact-numbers.ts';

export interface FloatType {
  /** The type's name in error messages. */
  readonly name: string;
  /** The precision in bits, including the implicit leading bit. */
  readonly bits: number;
  /** The exponents of the smallest normal number and of the largest number. */
  readonly minExponent: number;
  readonly maxExponent: number;
}

/** The types, keyed by their keyword in the FPHA option. */
export const FLOAT_TYPES = {
  fp16: { name: 'F16', bits: 11, minExponent: -14, maxExponent: 15 },
  bf16: { name: 'BF16', bits: 8, minExponent: -126, maxExponent: 127 },
  fp32: { name: 'F32', bits: 24, minExponent: -126, maxExponent: 127 },
  fp64: { name: 'F64', bits: 53, minExponent: -1022, maxExponent: 1023 },
} as const satisfies Record<string, FloatType>;

/** Writing a number takes about as long as skipping this many bytes. */
export const WORK_PER_FLOAT = 128;

const DOUBLE_BIAS = 1023;
/** The powers of ten that a double represents exactly. */
const POWERS_OF_TEN = Array.from({ length: 23 }, (_, n) => Number(`1e${n}`));
const scratch = new DataView(new ArrayBuffer(8));

/** Returns the n for which 2^n <= |x| < 2^(n + 1). */
function exponentOf(x: number): number {
  scratch.setFloat64(0, x);
  return ((scratch.getUint16(0) >> 4) & 0x7ff) - DOUBLE_BIAS;
}

function powerOfTwo(exponent: number): number {
  scratch.setFloat64(0, 0);
  scratch.setUint16(0, (exponent + DOUBLE_BIAS) << 4);
  return scratch.getFloat64(0);
}

/** Returns the nearest number of the type, with ties to even. It is infinite beyond the range of the type. */
export function roundTo(type: FloatType, x: number): number {
  if (type === FLOAT_TYPES.fp64 || x === 0) return x;
  if (type === FLOAT_TYPES.fp32) return Math.fround(x);
  const unit = powerOfTwo(Math.max(exponentOf(x), type.minExponent) - type.bits + 1);
  const units = Math.abs(x) / unit;
  const nearest = Math.round(units);
  const size = (nearest - units === 0.5 ? nearest - (nearest % 2) : nearest) * unit;
  return Math.sign(x) * (exponentOf(size) > type.maxExponent ? Number.POSITIVE_INFINITY : size);
}

/** Returns the text of `x`, which is a finite number of the type. A whole number keeps all its digits. */
export function floatText(type: FloatType, x: number): string {
  if (type === FLOAT_TYPES.fp64 || Number.isSafeInteger(x)) return formatNumber(x);
  // Try arithmetic first: it is several times faster than `toPrecision`, and handles all numbers of ordinary magnitude.
  if (Math.abs(x) > 1e-12 && !Number.isInteger(x)) {
    for (let places = 1; places < POWERS_OF_TEN.length; places++) {
      const short = Math.round(x * POWERS_OF_TEN[places]) / POWERS_OF_TEN[places];
      if (roundTo(type, short) === x) return formatNumber(short);
    }
  }
  for (let digits = 1; ; digits++) {
    const short = Number(x.toPrecision(digits));
    if (roundTo(type, short) === x) return formatNumber(short);
  }
}
