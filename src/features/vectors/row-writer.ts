/**
 * Encodes vectors as rows (row-layout.ts). Each exported function returns a shared scratch buffer, which is valid until
 * the next call of either function.
 */
import { type Metric, normalize, normalizingFactor } from './distances.ts';
import { MAX_QUANTIZED_SQUARES, quantize, roundedUp, subtract } from './quantization.ts';
import { FINGERPRINT_BYTES, KIND, KIND_BITS, MAX_ROW_CODE, MAX_ROW_SQUARES, ROW, rowBytesFor } from './row-layout.ts';

/** An upper bound for the relative rounding error of a float32. */
const FLOAT32_ERROR = 2 ** -23;

/** Scratch arrays, sized for the dimensions of the last encoded row. */
let scratch = scratchFor(0);

function scratchFor(dimensions: number) {
  const bytes = Buffer.from(new ArrayBuffer(rowBytesFor(dimensions)));
  return {
    bytes,
    codes: new Int8Array(bytes.buffer, ROW.codes, dimensions),
    codeWords: new Int32Array(bytes.buffer, ROW.codes, Math.ceil(dimensions / 4)),
    unit: new Float64Array(dimensions),
    centred: new Float64Array(dimensions),
    zeros: new Float32Array(dimensions),
  };
}

function writeHeader(
  kind: number,
  squaredCodes: number,
  scale: number,
  error: number,
  length: number,
  term: number,
): Buffer {
  const { bytes } = scratch;
  bytes.writeInt32LE((Math.min(squaredCodes, MAX_ROW_SQUARES) << KIND_BITS) | kind, ROW.kind);
  bytes.writeFloatLE(scale, ROW.scale);
  bytes.writeFloatLE(roundedUp(error), ROW.error);
  bytes.writeFloatLE(roundedUp(length), ROW.length);
  bytes.writeDoubleLE(term, ROW.term);
  return bytes;
}

/**
 * Hashes `words` into the fingerprint of the scratch row, with two multiply-xorshift lanes. Changing this function
 * makes all saved graphs stale.
 */
function writeFingerprint(words: Int32Array): void {
  let low = 0x243f6a88;
  let high = 0x13198a2e;
  for (let i = 0; i < words.length; i++) {
    low = Math.imul(low ^ words[i], 0x9e3779b1);
    high = Math.imul(high + words[i], 0x85ebca6b);
    low ^= low >>> 15;
    high ^= high >>> 13;
  }
  const { bytes } = scratch;
  bytes.writeInt32LE(low, bytes.length - FINGERPRINT_BYTES);
  bytes.writeInt32LE(high, bytes.length - FINGERPRINT_BYTES / 2);
}

function sumOfSquares(codes: Int8Array): number {
  let sum = 0;
  for (let i = 0; i < codes.length; i++) sum += codes[i] * codes[i];
  return sum;
}

/**
 * Quantizes a vector with finite components, or its difference from `centre` if that has the smaller norm, and returns
 * the row. If `samples` is given, `centre` is only the running mean of that many vectors: the row does not use it, and
 * `centre` is updated in place to include this vector.
 */
export function quantizeRow(
  metric: Metric,
  vector: Float64Array,
  centre: Float32Array | null,
  samples?: number,
): Buffer {
  if (scratch.codes.length !== vector.length) scratch = scratchFor(vector.length);
  const { codes, centred } = scratch;
  writeFingerprint(new Int32Array(vector.buffer, vector.byteOffset, 2 * vector.length));
  const stretch = metric === 'COSINE' ? normalizingFactor(vector) : 1;
  const point = stretch === null ? normalize(vector, scratch.unit) : vector;
  const factor = stretch ?? 1;
  const sums = subtract(point, factor, centre ?? scratch.zeros, centred);
  // The smaller norm gives the smaller quantization error. So a centre that outliers have distorted does no harm.
  const isCentred = samples === undefined && sums.centredSquares < sums.plainSquares;
  const kind = isCentred ? KIND.centred : KIND.plain;
  const squares = isCentred ? sums.centredSquares : sums.plainSquares;
  if (squares > MAX_QUANTIZED_SQUARES) {
    codes.fill(0);
    return writeHeader(kind, 0, 0, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY, 0);
  }
  const { scale, error } = isCentred
    ? quantize(centred, 1, sums.centredLargest, MAX_ROW_CODE, codes)
    : quantize(point, factor, sums.plainLargest, MAX_ROW_CODE, codes);
  if (centre !== null && samples !== undefined)
    for (let i = 0; i < centre.length; i++) centre[i] += centred[i] / (samples + 1);
  const productTerm = isCentred ? -sums.centreProduct : 0;
  const term = metric === 'L2' ? squares : productTerm;
  return writeHeader(kind, sumOfSquares(codes), scale, error, Math.sqrt(squares), term);
}

/** Returns the row, for the metric IP, of the vector `step` × `codes`. The int8 codes are stored unchanged. */
export function rowOfCodes(codes: Buffer, step: number): Buffer {
  if (scratch.codes.length !== codes.length) scratch = scratchFor(codes.length);
  codes.copy(scratch.bytes, ROW.codes);
  writeFingerprint(scratch.codeWords);
  const squaredCodes = sumOfSquares(scratch.codes);
  const squares = squaredCodes * step * step;
  const length = squares > MAX_QUANTIZED_SQUARES ? Number.POSITIVE_INFINITY : Math.sqrt(squares);
  return writeHeader(KIND.plain, squaredCodes, step, length * FLOAT32_ERROR, length, 0);
}
