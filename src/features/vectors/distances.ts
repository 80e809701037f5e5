/** Vectors as numbers: how they are read from bytes, and their true distances, in double precision. */

/** L2 is the squared distance. IP is 1 minus the product, and COSINE is the same for the normalized vectors. */
export const METRICS = ['COSINE', 'IP', 'L2'] as const;
export type Metric = (typeof METRICS)[number];

/** The bytes of one number, which is little-endian. */
export const NUMBER_BYTES = { FLOAT32: 4, FLOAT64: 8 } as const;
export type NumberType = keyof typeof NUMBER_BYTES;

export const MAX_DIMENSIONS = 65536;

/** Squared lengths in this range can be multiplied with each other without overflow or loss. */
const MIN_SAFE_SQUARES = 1e-120;
const MAX_SAFE_SQUARES = 1e120;

/**
 * An aligned copy of the bytes that are read. One copy fetches them from memory faster than a loop over the numbers
 * does.
 */
let copied = Buffer.allocUnsafeSlow(0);

/**
 * Fills `vector` with the numbers from buf[start] on, which need not be aligned. Returns false if one of them is NaN or
 * infinite.
 */
export function readVector(buf: Buffer, start: number, type: NumberType, vector: Float64Array): boolean {
  const count = vector.length;
  const bytes = count * NUMBER_BYTES[type];
  if (copied.length < bytes) copied = Buffer.allocUnsafeSlow(bytes);
  buf.copy(copied, 0, start, start + bytes);
  vector.set(new (type === 'FLOAT32' ? Float32Array : Float64Array)(copied.buffer as ArrayBuffer, 0, count));
  for (let i = 0; i < count; i++) if (!Number.isFinite(vector[i])) return false;
  return true;
}

/** Returns the dot product. `b` must be at least as long as `a`. */
export function product(a: Float64Array, b: Float64Array): number {
  let sum = 0;
  for (let i = 0; i < a.length; i++) sum += a[i] * b[i];
  return sum;
}

/** Returns the greatest absolute value of the numbers, or 0 if there are none. NaN is skipped. */
export function largestMagnitude(vector: Float64Array): number {
  let largest = 0;
  for (let i = 0; i < vector.length; i++) {
    const magnitude = Math.abs(vector[i]);
    if (magnitude > largest) largest = magnitude;
  }
  return largest;
}

function isSafe(squares: number): boolean {
  return squares > MIN_SAFE_SQUARES && squares < MAX_SAFE_SQUARES;
}

/** Returns the factor that gives a vector the length 1, or null if it is too long or too short for that. */
export function normalizingFactor(vector: Float64Array): number | null {
  const squares = product(vector, vector);
  return isSafe(squares) ? 1 / Math.sqrt(squares) : null;
}

/** Writes `vector` with length 1 to `out`, which may be the same array, and returns `out`. A zero vector stays zero. */
export function normalize(vector: Float64Array, out: Float64Array): Float64Array {
  const factor = normalizingFactor(vector);
  if (factor !== null) {
    for (let i = 0; i < vector.length; i++) out[i] = vector[i] * factor;
    return out;
  }
  const largest = largestMagnitude(vector);
  if (largest === 0) return out.fill(0);
  for (let i = 0; i < vector.length; i++) out[i] = vector[i] / largest;
  return normalize(out, out);
}

function cosineDistance(a: Float64Array, b: Float64Array): number {
  let ab = 0;
  let aa = 0;
  let bb = 0;
  for (let i = 0; i < a.length; i++) {
    ab += a[i] * b[i];
    aa += a[i] * a[i];
    bb += b[i] * b[i];
  }
  const cosine =
    isSafe(aa) && isSafe(bb)
      ? ab / Math.sqrt(aa * bb)
      : product(normalize(a, new Float64Array(a.length)), normalize(b, new Float64Array(b.length)));
  return Math.min(2, Math.max(0, 1 - cosine));
}

/**
 * Returns the distance of two vectors of finite numbers. It is never NaN: a product whose terms overflow in both
 * directions is infinitely far. The COSINE distance of a zero vector is 1.
 */
export function distance(metric: Metric, a: Float64Array, b: Float64Array): number {
  if (metric === 'COSINE') return cosineDistance(a, b);
  if (metric === 'IP') {
    const sum = product(a, b);
    return Number.isNaN(sum) ? Number.POSITIVE_INFINITY : 1 - sum;
  }
  let sum = 0;
  for (let i = 0; i < a.length; i++) sum += (a[i] - b[i]) * (a[i] - b[i]);
  return sum;
}
