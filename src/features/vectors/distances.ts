/** Unquantized vectors: conversion from and to bytes, and exact distances in double precision. */

import { afterEachServer } from '../../env/module-state.ts';
import { decodeBfloat16, decodeFloat16, encodeBfloat16, encodeFloat16 } from './half-floats.ts';

/**
 * L2 is the squared Euclidean distance. IP is 1 minus the inner product, and COSINE is IP of the normalized vectors.
 */
export const METRICS = ['COSINE', 'IP', 'L2'] as const;
export type Metric = (typeof METRICS)[number];

/** The size of one vector component in bytes, by type. Components are little-endian. */
export const NUMBER_BYTES = { FLOAT32: 4, FLOAT64: 8, FLOAT16: 2, BFLOAT16: 2, INT8: 1, UINT8: 1 } as const;
export type NumberType = keyof typeof NUMBER_BYTES;
export const NUMBER_TYPES = Object.keys(NUMBER_BYTES) as readonly NumberType[];

interface NumberFormat {
  readonly View: new (buffer: ArrayBuffer, offset: number, length: number) => NumberArray;
  /** Converts between numbers and the elements of `View`, for types whose view contains raw bits. */
  readonly codec?: { encode(number: number): number; decode(bits: number): number };
}
type NumberArray = Float32Array | Float64Array | Uint16Array | Int8Array | Uint8Array;

const FORMATS: Readonly<Record<NumberType, NumberFormat>> = {
  FLOAT32: { View: Float32Array },
  FLOAT64: { View: Float64Array },
  FLOAT16: { View: Uint16Array, codec: { encode: encodeFloat16, decode: decodeFloat16 } },
  BFLOAT16: { View: Uint16Array, codec: { encode: encodeBfloat16, decode: decodeBfloat16 } },
  INT8: { View: Int8Array },
  UINT8: { View: Uint8Array },
};

export const MAX_DIMENSIONS = 65536;

/** Squared norms in this range can be multiplied with each other without overflow or underflow. */
const MIN_SAFE_SQUARES = 1e-120;
const MAX_SAFE_SQUARES = 1e120;

/**
 * An aligned scratch copy of the bytes that `readVector` reads. One bulk copy fetches them from memory faster than a
 * loop over the components does.
 */
let copied = Buffer.allocUnsafeSlow(0);
afterEachServer(() => (copied = Buffer.allocUnsafeSlow(0)));

/**
 * Fills `vector` with the components that start at buf[start], which need not be aligned. Returns false if a component
 * is NaN or infinite.
 */
export function readVector(buf: Buffer, start: number, type: NumberType, vector: Float64Array): boolean {
  const count = vector.length;
  const bytes = count * NUMBER_BYTES[type];
  if (copied.length < bytes) copied = Buffer.allocUnsafeSlow(bytes);
  buf.copy(copied, 0, start, start + bytes);
  const { View, codec } = FORMATS[type];
  vector.set(new View(copied.buffer as ArrayBuffer, 0, count));
  if (codec !== undefined) for (let i = 0; i < count; i++) vector[i] = codec.decode(vector[i]);
  for (let i = 0; i < count; i++) if (!Number.isFinite(vector[i])) return false;
  return true;
}

/**
 * Writes `vector` to buf[start], which must be aligned for the type. The components must be results of `roundToType`.
 */
export function writeVector(buf: Buffer, start: number, type: NumberType, vector: Float64Array): void {
  const { View, codec } = FORMATS[type];
  const view = new View(buf.buffer as ArrayBuffer, buf.byteOffset + start, vector.length);
  if (codec === undefined) view.set(vector);
  else for (let i = 0; i < vector.length; i++) view[i] = codec.encode(vector[i]);
}

/**
 * Returns the nearest value of a type. The result is not finite if the number is out of range, or is a fraction for an
 * integer type.
 */
export function roundToType(type: NumberType, number: number): number {
  if (type === 'FLOAT32') return Math.fround(number);
  if (type === 'INT8') return (number << 24) >> 24 === number ? number : Number.NaN;
  if (type === 'UINT8') return (number & 255) === number ? number : Number.NaN;
  const { codec } = FORMATS[type];
  return codec === undefined || Number.isNaN(number) ? number : codec.decode(codec.encode(number));
}

/** Returns the dot product. `b` must be at least as long as `a`. */
export function product(a: Float64Array, b: Float64Array): number {
  let sum = 0;
  for (let i = 0; i < a.length; i++) sum += a[i] * b[i];
  return sum;
}

/** Returns the greatest absolute value of the components, or 0 for an empty vector. NaN is skipped. */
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

/** Returns the factor that scales a vector to unit length, or null if its squared norm could overflow or underflow. */
export function normalizingFactor(vector: Float64Array): number | null {
  const squares = product(vector, vector);
  return isSafe(squares) ? 1 / Math.sqrt(squares) : null;
}

/**
 * Writes `vector`, scaled to unit length, to `out`, which may be the same array, and returns `out`. A zero vector stays
 * zero.
 */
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
 * Returns the exact distance between two vectors with finite components. The result is never NaN: if the terms of an
 * inner product overflow in both directions, the distance is Infinity. The COSINE distance of a zero vector is 1.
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
