/**
 * The format in which a set stores a vector. The vector is normalized and then quantized as in Redis, so that VEMB and
 * the scores equal Redis's.
 *
 *   | norm of the original vector f64 | range f32 | components |
 *
 *   f32    a float32 per dimension
 *   int8   a byte per dimension (scalar quantization); 127 represents `range`, the greatest magnitude
 *   bin    a bit per dimension that is set for a positive component, in words of 64 bits
 */

import { afterEachServer } from '../../env/module-state.ts';
import { largestMagnitude, normalize, product, readVector } from '../vectors/distances.ts';

/** The names that VINFO reports. Files store the index in this array. */
export const QUANTIZATIONS = ['f32', 'int8', 'bin'] as const;
export type Quantization = (typeof QUANTIZATIONS)[number];

export const RANGE_AT = 8;
export const NUMBERS_AT = 12;
const MAX_CODE = 127;
/** Below this sum of squares, subnormal float32 values make the norm inaccurate. */
const MIN_FLOAT32_SQUARES = 2 ** -100;

/** The parameters that all vectors of a set share. The first VADD fixes them. */
export interface Shape {
  readonly dimensions: number;
  /** The dimensions before REDUCE, or 0 if the set has no projection. */
  readonly inputDimensions: number;
  readonly quantization: Quantization;
  /**
   * HNSW's M (the option M): the maximum number of neighbors of an element in each upper layer. Layer 0 allows 2 × M.
   */
  readonly m: number;
}

export const M_OPTION = { min: 4, usual: 16, max: 4096 } as const;
/** The defaults of the option EF: efConstruction for VADD, and ef for VSIM. */
export const DEFAULT_EF = { construction: 200, search: 100 } as const;

/** Returns the size of a stored vector in bytes, including the norm and the range before its components. */
export function storedBytes({ dimensions, quantization }: Shape): number {
  if (quantization === 'bin') return NUMBERS_AT + Math.ceil(dimensions / 64) * 8;
  return NUMBERS_AT + dimensions * (quantization === 'f32' ? 4 : 1);
}

/**
 * Normalizes and quantizes a vector, and returns the stored vector. The components must be finite and roughly within
 * the float32 range.
 */
export function encode(shape: Shape, vector: Float64Array): Buffer {
  const stored = Buffer.allocUnsafe(storedBytes(shape)).fill(0);
  const view = new DataView(stored.buffer, stored.byteOffset, stored.length);
  const unit = scratchVector(vector.length);
  view.setFloat64(0, normalizeAsFloat32(vector, unit), true);
  if (shape.quantization === 'f32') {
    for (let i = 0; i < unit.length; i++) view.setFloat32(NUMBERS_AT + (i << 2), unit[i], true);
  } else if (shape.quantization === 'bin') {
    for (let i = 0; i < unit.length; i++) stored[NUMBERS_AT + (i >> 3)] |= Number(unit[i] > 0) << (i & 7);
  } else {
    const range = largestMagnitude(unit);
    const factor = range === 0 ? 0 : Math.fround(MAX_CODE / range);
    view.setFloat32(RANGE_AT, range, true);
    for (let i = 0; i < unit.length; i++) {
      // Rounds halfway cases away from zero.
      const scaled = Math.fround(unit[i] * factor);
      stored[NUMBERS_AT + i] = Math.trunc(scaled + (Number(scaled > 0) - 0.5));
    }
  }
  return stored;
}

/**
 * Fills `unit` with the normalized vector, and returns the original norm, or 1 for a zero vector. Uses the same float32
 * operations in the same order as Redis, so that the results are bit-identical. Falls back to double precision if the
 * squares would overflow or underflow.
 */
function normalizeAsFloat32(vector: Float64Array, unit: Float64Array): number {
  const { fround } = Math;
  const square = (i: number): number => fround(vector[i] * vector[i]);
  let squares = 0;
  let at = 0;
  for (; at + 4 <= vector.length; at += 4)
    squares = fround(squares + fround(fround(fround(square(at) + square(at + 1)) + square(at + 2)) + square(at + 3)));
  for (; at < vector.length; at++) squares = fround(squares + square(at));
  if (squares >= MIN_FLOAT32_SQUARES && Number.isFinite(squares)) {
    const length = fround(Math.sqrt(squares));
    for (let i = 0; i < vector.length; i++) unit[i] = fround(vector[i] / length);
    return length;
  }
  normalize(vector, unit);
  const length = Math.sqrt(product(vector, vector));
  return Number.isFinite(fround(length)) ? fround(length) || 1 : length;
}

/**
 * Dequantizes the stored vector at buf[at] into `unit`, without restoring its norm. Returns false if the stored vector
 * contains a non-finite number.
 */
export function decode({ quantization }: Shape, buf: Buffer, at: number, unit: Float64Array): boolean {
  const start = at + NUMBERS_AT;
  if (quantization === 'f32') return readVector(buf, start, 'FLOAT32', unit);
  if (quantization === 'bin') {
    const size = 1 / Math.sqrt(unit.length);
    for (let i = 0; i < unit.length; i++) unit[i] = (((buf[start + (i >> 3)] >> (i & 7)) & 1) * 2 - 1) * size;
    return true;
  }
  const step = stepOf(buf, at);
  for (let i = 0; i < unit.length; i++) unit[i] = ((buf[start + i] << 24) >> 24) * step;
  return Number.isFinite(step);
}

/** Returns the quantization step of the int8 stored vector at buf[at]: the value that the code 1 represents. */
export function stepOf(buf: Buffer, at: number): number {
  return buf.readFloatLE(at + RANGE_AT) / MAX_CODE;
}

/** Reconstructs the original vector as precisely as its quantization allows. This is the reply of VEMB. */
export function embedding(shape: Shape, stored: Buffer): Float64Array {
  const vector = new Float64Array(shape.dimensions);
  decode(shape, stored, 0, vector);
  if (shape.quantization === 'bin') return vector.map(Math.sign);
  const length = stored.readDoubleLE(0);
  const range = stored.readFloatLE(RANGE_AT);
  return vector.map((number, i) => {
    // Redis rounds code × range to float32 before it divides by 127. That product can overflow if RESTORE supplied a
    // huge range; the decoded value is used then.
    const rounded = shape.quantization === 'int8' ? Math.fround(stored.readInt8(NUMBERS_AT + i) * range) : Number.NaN;
    const unit = Number.isFinite(rounded) ? rounded / MAX_CODE : number;
    const original = Math.fround(unit) * length;
    return Number.isFinite(Math.fround(original)) ? Math.fround(original) : original;
  });
}

/**
 * Applies the projection of REDUCE, as Redis does: output i is the sum of all inputs j, each negated if i & j has an
 * odd number of set bits, divided by the square root of the number of inputs. These are the first outputs of a fast
 * Walsh-Hadamard transform, so no matrix is stored.
 */
export function project(vector: Float64Array, dimensions: number): Float64Array {
  const sums = new Float64Array(2 ** Math.ceil(Math.log2(vector.length)));
  sums.set(vector);
  for (let half = 1; half < sums.length; half *= 2) {
    for (let start = 0; start < sums.length; start += 2 * half) {
      for (let i = start; i < start + half; i++) {
        const difference = sums[i] - sums[i + half];
        sums[i] += sums[i + half];
        sums[i + half] = difference;
      }
    }
  }
  const factor = 1 / Math.sqrt(vector.length);
  return sums.subarray(0, dimensions).map((sum) => sum * factor);
}

let scratch = new Float64Array(0);
afterEachServer(() => (scratch = new Float64Array(0)));

/** Returns a reused array, whose contents are valid until the next call of this function or of `encode`. */
export function scratchVector(dimensions: number): Float64Array {
  if (scratch.length !== dimensions) scratch = new Float64Array(dimensions);
  return scratch;
}
