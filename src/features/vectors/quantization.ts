/** Scalar quantization: converts a vector to small integers (codes), and measures the quantization error. */

/**
 * A vector with a greater squared norm is not quantized, because its scale and error might not fit a float32. Scans
 * then use its exact distance.
 */
export const MAX_QUANTIZED_SQUARES = 1e60;

export interface QuantizationResult {
  /** The vector is approximately `scale` times the codes. The scale is a float32. */
  readonly scale: number;
  /** The Euclidean norm of the difference between the vector and its approximation. */
  readonly error: number;
}

/** The smallest normal float32. Smaller values lose precision. */
const MIN_SCALE = 2 ** -126;

/** Adding and subtracting this number rounds to an integer, faster than Math.floor does. */
const ROUNDER = 1.5 * 2 ** 52;

/**
 * Quantizes `stretch` × `vector` to integers from -maxCode to maxCode, and writes them to `codes`. `largest` must be
 * the largest magnitude in `stretch` × `vector`.
 */
export function quantize(
  vector: Float64Array,
  stretch: number,
  largest: number,
  maxCode: number,
  codes: Int8Array | Int16Array,
): QuantizationResult {
  const scale = Math.max(MIN_SCALE, Math.fround(largest / maxCode));
  const factor = 1 / scale;
  let squares = 0;
  for (let i = 0, end = vector.length; i < end; i++) {
    const number = vector[i] * stretch;
    const code = number * factor + ROUNDER - ROUNDER;
    const lost = number - code * scale;
    codes[i] = code;
    squares += lost * lost;
  }
  return { scale, error: Math.sqrt(squares) };
}

/** Returns a number that is still at least `length` after it has been stored as a float32. */
export function roundedUp(length: number): number {
  return length * (1 + 2 ** -22) + MIN_SCALE;
}

/**
 * Writes `factor` × `point` - `centre` to `centred`. Returns the squared norm and the largest magnitude before (plain)
 * and after (centred) the subtraction, and the inner product of the difference with `centre`. One loop computes
 * everything, because each pass costs a tenth of the indexing time.
 */
export function subtract(point: Float64Array, factor: number, centre: Float32Array, centred: Float64Array) {
  let centreProduct = 0;
  let plainSquares = 0;
  let centredSquares = 0;
  let plainLargest = 0;
  let centredLargest = 0;
  for (let i = 0, end = point.length; i < end; i++) {
    const plain = point[i] * factor;
    const origin = centre[i];
    const difference = plain - origin;
    centred[i] = difference;
    centreProduct += difference * origin;
    plainSquares += plain * plain;
    centredSquares += difference * difference;
    if (Math.abs(plain) > plainLargest) plainLargest = Math.abs(plain);
    if (Math.abs(difference) > centredLargest) centredLargest = Math.abs(difference);
  }
  return { centreProduct, plainSquares, centredSquares, plainLargest, centredLargest };
}
