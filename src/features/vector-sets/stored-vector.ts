/**
 * The form in which a set keeps a vector. It is normalized and then quantized as in Redis, so that VEMB and the scores
 * are those of Redis.
 *
 *   | length of the original f64 | range f32 | numbers |
 *
 *   f32    a float32 per dimension
 *   int8   a byte per dimension; 127 stands for `range`, the greatest magnitude
 *   bin    a bit per dimension that is set for a positive number, in words of 64 bits
 */
import { largestMagnitude, normalize, product, readVector } from '../vectors/distances.ts';

/** The names are those of VINFO. Files have their indexes. */
export const QUANTIZATIONS = ['f32', 'int8', 'bin'] as const;
export type Quantization = (typeof QUANTIZATIONS)[number];

export const RANGE_AT = 8;
export const NUMBERS_AT = 12;
const MAX_CODE = 127;
/** Below this sum, subnormal float32 squares make the length inaccurate. */
const MIN_FLOAT32_SQUARES = 2 ** -100;

/** What all vectors of a set have in common. It is fixed by the first VADD. */
export interface Shape {
  readonly dimensions: number;
  /** The dimensions before REDUCE, or 0 if the set has no projection. */
  readonly inputDimensions: number;
  readonly quantization: Quantization;
  /** The option M: the links of an element in each layer of the graph, and twice as many in the lowest. */
  readonly links: number;
}

export const LINKS = { min: 4, usual: 16, max: 4096 } as const;
/** The option EF of VADD and of VSIM, if it is not given. */
export const USUAL_EFFORT = { link: 200, search: 100 } as const;

/** Returns the length of a stored vector, including the original length and the range before its numbers. */
export function storedBytes({ dimensions, quantization }: Shape): number {
  if (quantization === 'bin') return NUMBERS_AT + Math.ceil(dimensions / 64) * 8;
  return NUMBERS_AT + dimensions * (quantization === 'f32' ? 4 : 1);
}

/** Returns the stored form of a vector whose numbers are finite and about within the range of a float32. */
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
      // Halves are rounded away from zero.
      const scaled = Math.fround(unit[i] * factor);
      stored[NUMBERS_AT + i] = Math.trunc(scaled + (Number(scaled > 0) - 0.5));
    }
  }
  return stored;
}

/**
 * Fills `unit` with the normalized vector, and returns the original length, which is 1 for a zero vector. The float32
 * operations and their order are those of Redis, so that the results are equal in every bit. Where the squares would
 * overflow or underflow, double precision is used.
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
 * Fills `unit` with the normalized vector that the stored form at buf[at] stands for. Returns false if that is damaged.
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

/** Returns what 1 stands for among the int8 of the stored form at buf[at]. */
export function stepOf(buf: Buffer, at: number): number {
  return buf.readFloatLE(at + RANGE_AT) / MAX_CODE;
}

/** Returns what is left of the original vector: the reply of VEMB. */
export function embedding(shape: Shape, stored: Buffer): Float64Array {
  const vector = new Float64Array(shape.dimensions);
  decode(shape, stored, 0, vector);
  if (shape.quantization === 'bin') return vector.map(Math.sign);
  const length = stored.readDoubleLE(0);
  const range = stored.readFloatLE(RANGE_AT);
  return vector.map((number, i) => {
    // Redis rounds the product with the range before it divides. That overflows for a huge range from RESTORE.
    const rounded = shape.quantization === 'int8' ? Math.fround(stored.readInt8(NUMBERS_AT + i) * range) : Number.NaN;
    const unit = Number.isFinite(rounded) ? rounded / MAX_CODE : number;
    const original = Math.fround(unit) * length;
    return Number.isFinite(Math.fround(original)) ? Math.fround(original) : original;
  });
}

/**
 * Returns the projection of REDUCE, which is the same as in Redis: number i is the sum of all numbers j, negated where
 * i & j has an odd count of bits, divided by the root of their count. That is the beginning of a Walsh-Hadamard
 * transform, which needs no matrix.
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

/** Returns an array that is valid until the next call of this function or of `encode`. */
export function scratchVector(dimensions: number): Float64Array {
  if (scratch.length !== dimensions) scratch = new Float64Array(dimensions);
  return scratch;
}
