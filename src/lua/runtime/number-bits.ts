/**
 * Converts numbers to and from their binary representations, for cmsgpack and struct. `words[0]` holds the low 32 bits
 * of a double (or a whole float) and `words[1]` the high 32 bits, which assumes a little-endian processor.
 */
const words = new Uint32Array(2);
const double = new Float64Array(words.buffer);
const float = new Float32Array(words.buffer);

const HALF = 2 ** 32;
/**
 * JavaScript does not expose the sign of NaN. Use a negative NaN, which is what invalid operations produce on x86-64.
 */
const NAN_HIGH = 0xfff80000;
const NAN_FLOAT = 0xffc00000;

/** Returns the double with these high and low 32 bits. */
export function doubleOf(high: number, low: number): number {
  words[0] = low;
  words[1] = high;
  return double[0]!;
}

/** Returns the 32-bit float with these bits. */
export function floatOf(bits: number): number {
  words[0] = bits;
  return float[0]!;
}

/** Returns the high 32 bits of a double. NaN counts as negative. */
export function highWord(n: number): number {
  if (Number.isNaN(n)) return NAN_HIGH;
  double[0] = n;
  return words[1]!;
}

/** Returns the low 32 bits of a double. */
export function lowWord(n: number): number {
  if (Number.isNaN(n)) return 0;
  double[0] = n;
  return words[0]!;
}

/** Returns the bits of the nearest float. */
export function floatBits(n: number): number {
  if (Number.isNaN(n)) return NAN_FLOAT;
  float[0] = n;
  return words[0]!;
}

/** Returns a signed integer of 64 bits from its halves. */
export function signed(high: number, low: number): number {
  return (high | 0) * HALF + (low >>> 0);
}

/** Returns an unsigned 64-bit integer from its halves, rounded to a double. */
export function unsigned(high: number, low: number): number {
  return (high >>> 0) * HALF + (low >>> 0);
}

/** Returns the high 32 bits of a 64-bit integer, in two's complement. */
export function integerHigh(n: number): number {
  return Math.floor(n / HALF) >>> 0;
}

/** Returns the low 32 bits of a 64-bit integer. */
export function integerLow(n: number): number {
  return n >>> 0;
}
