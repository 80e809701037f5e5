/** Rounding as IEEE 754 does it by default: to the nearest, ties to even. */

/** Veltkamp's constant, 2^27 + 1, which splits a double into two halves whose products are exact. */
const SPLITTER = 134_217_729;
const doubleBits = new DataView(new ArrayBuffer(8));

/**
 * Returns the exact product of a and b minus the rounded product `a * b` (Dekker's algorithm). The result is exact
 * unless an intermediate product overflows or underflows.
 */
export function productError(a: number, b: number): number {
  const aHigh = a * SPLITTER - (a * SPLITTER - a);
  const bHigh = b * SPLITTER - (b * SPLITTER - b);
  const aLow = a - aHigh;
  const bLow = b - bHigh;
  return aHigh * bHigh - a * b + aHigh * bLow + aLow * bHigh + aLow * bLow;
}

/** Returns the number of bits of a number >= 0 up to its highest 1; 0 for 0. */
export function bitLength(n: bigint): number {
  if (n === 0n) return 0;
  const nearest = Number(n);
  if (nearest !== Number.POSITIVE_INFINITY) {
    doubleBits.setFloat64(0, nearest);
    const high = doubleBits.getInt32(0);
    const bits = (high >> 20) - 1022;
    // If the conversion to double rounded n up to a power of two, `bits` is one too high.
    const isPowerOfTwo = ((high & 0xfffff) | doubleBits.getInt32(4)) === 0;
    return isPowerOfTwo && n < nearest ? bits - 1 : bits;
  }
  const hex = n.toString(16);
  return 4 * hex.length - (Math.clz32(Number.parseInt(hex[0], 16)) - 28);
}

/**
 * Returns n / 2^drop, rounded to nearest with ties to even. `inexact` is the sticky bit: the exact value exceeds n by
 * less than 1. Rounding up can carry, making the result one bit longer than the retained bits of n.
 */
export function dropBits(n: bigint, drop: number, inexact: boolean): bigint {
  if (drop <= 0) return n << BigInt(-drop);
  const shift = BigInt(drop - 1);
  // The lowest bit of `halves` is the rounding bit, and the next one is the last bit that is kept.
  const halves = n >> shift;
  const isTieBelowOdd = !inexact && (halves & 3n) === 1n && halves << shift === n;
  return (isTieBelowOdd ? halves : halves + 1n) >> 1n;
}
