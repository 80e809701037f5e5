/**
 * Converts between numbers and the bits of the 16-bit formats FLOAT16 (IEEE 754 binary16) and BFLOAT16 (the upper half
 * of a float32). The encoders round to float32 first, as Redis does, and then to the nearest value with ties to even.
 * They return the bits of infinity on overflow, and must not be called with NaN.
 */

const float32 = new Float32Array(1);
const float32Bits = new Uint32Array(float32.buffer);
const float16 = new Float16Array(1);
const float16Bits = new Uint16Array(float16.buffer);

const FLOAT16_INFINITY = 0x7c00;
/** The signed value of the lowest significand bit, indexed by the sign and exponent bits. */
const FLOAT16_UNITS = Float64Array.from({ length: 64 }, (_, high) => {
  const exponent = high & 31;
  const unit = exponent === 31 ? Number.POSITIVE_INFINITY : 2 ** (Math.max(exponent, 1) - 25);
  return high < 32 ? unit : -unit;
});

/** Returns an infinite number for the bits of infinity and of NaN. */
export function decodeFloat16(bits: number): number {
  const implicitBit = (bits & FLOAT16_INFINITY) === 0 ? 0 : 1024;
  return FLOAT16_UNITS[bits >> 10] * (implicitBit | (bits & 1023));
}

/** Returns the 16 bits of the nearest FLOAT16. Magnitudes of 65,520 or more overflow to infinity. */
export function encodeFloat16(number: number): number {
  float16[0] = Math.fround(number);
  return float16Bits[0];
}

/** Returns the value of 16 bits, which may be infinite or NaN. */
export function decodeBfloat16(bits: number): number {
  float32Bits[0] = bits << 16;
  return float32[0];
}

/** Returns the 16 bits of the nearest BFLOAT16. */
export function encodeBfloat16(number: number): number {
  float32[0] = number;
  const bits = float32Bits[0];
  return (bits + 0x7fff + ((bits >>> 16) & 1)) >>> 16;
}
