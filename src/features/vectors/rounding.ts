/** Rounds a vector to small integers, and measures what that loses. */

/** A vector with a greater squared length is not rounded, because its scale and error might not fit a float32. Scans then use its true distance. */
export const MAX_ROUNDED_SQUARES = 1e60;

export interface Rounding {
  /** The vector is about `scale` times the codes. The scale is a float32. */
  readonly scale: number;
  /** The length of the difference. */
  readonly error: number;
}

/** Below this, a float32 loses digits. */
const MIN_SCALE = 2 ** -126;

/** Writes integers from -maxCode to maxCode into `codes`, from index `at` on. `largest` is the largest magnitude in the vector. */
export function round(
  vector: Float64Array,
  largest: number,
  maxCode: number,
  codes: Int8Array | Int16Array,
  at: number,
): Rounding {
  const scale = Math.max(MIN_SCALE, Math.fround(largest / maxCode));
  const factor = 1 / scale;
  let squares = 0;
  for (let i = 0; i < vector.length; i++) {
    const code = Math.floor(vector[i] * factor + 0.5);
    const lost = vector[i] - code * scale;
    codes[at + i] = code;
    squares += lost * lost;
  }
  return { scale, error: Math.sqrt(squares) };
}

/** Returns a number that is still at least `length` after it has been stored as a float32. */
export function roundedUp(length: number): number {
  return length * (1 + 2 ** -22) + MIN_SCALE;
}
