/**
 * HyperLogLog, stored in a string value in Redis's format.
 *
 *   header (16 bytes)   | HYLL | encoding: 0 dense, 1 sparse | 0 0 0 | cached cardinality u64, top bit set: invalid |   little endian
 *   dense body          16384 registers of 6 bits, the lowest bits of a byte first: 12288 bytes
 *   sparse body         runs of equal registers                                                              hyper-log-log-sparse.ts
 *
 * The value of a register is called its height. Adding an element raises register (hash mod 2^14) to at least 1 + the
 * number of trailing zero bits in the rest of the hash. The number of distinct elements is estimated from the histogram
 * of the heights.
 */
import { MurmurHash64 } from './murmur-hash.ts';

export const REGISTERS = 16384;
export const HEADER_BYTES = 16;
export const DENSE_BYTES = HEADER_BYTES + (REGISTERS * 6) / 8;
export const HLL_ENCODING = { dense: 0, sparse: 1 } as const;
/** HYLL, little-endian. */
const MAGIC = 0x4c4c5948;
const ENCODING_AT = 4;
const CARDINALITY_AT = 8;
const UNKNOWN_AT = 15;
const UNKNOWN = 0x80;
const TWO_32 = 4294967296;
const SEED = 0xadc83b19;
/** The number of hash bits in which trailing zeros are counted: all except the 14 that select the register. */
const COUNTED_BITS = 50;
/** The number of possible values of a 6-bit register. */
const HEIGHTS = 64;
/** 1 / (2 ln 2). */
const ALPHA = 0.7213475204444817;

/** Hashes an element to the index of its register and the height (register value) that it contributes. */
export class ElementRegister {
  index = 0;
  /** The height, from 1 to 51. */
  height = 0;
  private readonly murmur = new MurmurHash64(SEED);

  locate(bytes: Uint8Array, start: number, end: number): void {
    const { murmur } = this;
    murmur.hash(bytes, start, end);
    this.index = murmur.low & (REGISTERS - 1);
    const low = (murmur.low >>> 14) | (murmur.high << 18);
    const high = (murmur.high >>> 14) | (1 << (COUNTED_BITS - 32));
    this.height = 1 + (low !== 0 ? trailingZeros(low) : 32 + trailingZeros(high));
  }
}

/** Counts the zero bits below the lowest set bit of an int32, which must not be 0. */
export function trailingZeros(word: number): number {
  return 31 - Math.clz32(word & -word);
}

/** Returns true if bytes[start, end) is a HyperLogLog. Checks header and length only. */
export function isHyperLogLog(bytes: Buffer, start: number, end: number): boolean {
  const length = end - start;
  if (length < HEADER_BYTES || bytes.readUInt32LE(start) !== MAGIC) return false;
  const encoding = bytes[start + ENCODING_AT];
  return encoding === HLL_ENCODING.sparse || (encoding === HLL_ENCODING.dense && length === DENSE_BYTES);
}

/** Returns true if the header at `start` names the dense encoding. */
export function isDense(bytes: Buffer, start: number): boolean {
  return bytes[start + ENCODING_AT] === HLL_ENCODING.dense;
}

/** Writes the 16-byte header at `start`, with a valid cached cardinality of 0. */
export function writeHeader(bytes: Buffer, start: number, encoding: number): void {
  bytes.fill(0, start, start + HEADER_BYTES);
  bytes.writeUInt32LE(MAGIC, start);
  bytes[start + ENCODING_AT] = encoding;
}

/** Changes only the encoding byte of the header at `start`; the body is not converted. */
export function setEncoding(bytes: Buffer, start: number, encoding: number): void {
  bytes[start + ENCODING_AT] = encoding;
}

/** Returns the cardinality that is cached in the header, or -1 if the cache is invalid. */
export function cachedCardinality(bytes: Buffer, start: number): number {
  if ((bytes[start + UNKNOWN_AT] & UNKNOWN) !== 0) return -1;
  return bytes.readUInt32LE(start + CARDINALITY_AT + 4) * TWO_32 + bytes.readUInt32LE(start + CARDINALITY_AT);
}

/** Invalidates the cardinality that is cached in the header. Call it when a register changes. */
export function invalidateCachedCardinality(bytes: Buffer, start: number): void {
  bytes[start + UNKNOWN_AT] |= UNKNOWN;
}

/** Caches the cardinality, which must be below 2^53, in the header. */
export function rememberCardinality(bytes: Buffer, start: number, cardinality: number): void {
  bytes.writeUInt32LE(cardinality >>> 0, start + CARDINALITY_AT);
  bytes.writeUInt32LE(Math.floor(cardinality / TWO_32), start + CARDINALITY_AT + 4);
}

// ---- dense registers; `start` is the start of the whole value

/** Returns the height of register `index` of a dense value. */
export function denseRegister(bytes: Uint8Array, start: number, index: number): number {
  const bit = index * 6;
  const at = start + HEADER_BYTES + (bit >> 3);
  const shift = bit & 7;
  // Read the second byte only if the register extends into it, so that the last register causes no read past the end of
  // the value.
  const pair = shift <= 2 ? bytes[at] : bytes[at] | (bytes[at + 1] << 8);
  return (pair >> shift) & 63;
}

/** Sets register `index` of a dense value to `height` (0 … 63). Does not touch the cardinality in the header. */
export function setDenseRegister(bytes: Uint8Array, start: number, index: number, height: number): void {
  const bit = index * 6;
  const at = start + HEADER_BYTES + (bit >> 3);
  const shift = bit & 7;
  bytes[at] = (bytes[at] & ~(63 << shift)) | (height << shift);
  if (shift > 2) bytes[at + 1] = (bytes[at + 1] & ~(63 >> (8 - shift))) | (height >> (8 - shift));
}

// ---- the estimate

const LAST_PAIR = 0xfff;
/** How often each pair of heights occurs. All counts are 0 outside of `addDense`. */
const pairCounts = new Uint16Array(LAST_PAIR + 1);

/** A histogram of register values: `registers[height]` is the number of registers with that value. */
export class HeightHistogram {
  readonly registers = new Int32Array(HEIGHTS);

  clear(): void {
    this.registers.fill(0);
  }

  /** Adds the dense value at `start`. It counts pairs of registers first, which halves the increments. */
  addDense(view: DataView, start: number): void {
    for (let at = start + HEADER_BYTES, end = start + DENSE_BYTES; at < end; at += 6) {
      const low = view.getInt32(at, true);
      const high = view.getInt32(at + 2, true);
      pairCounts[low & LAST_PAIR]++;
      pairCounts[(low >> 12) & LAST_PAIR]++;
      pairCounts[(high >> 8) & LAST_PAIR]++;
      pairCounts[high >>> 20]++;
    }
    // High registers are rare, so this loop ends early.
    for (let pair = 0, left = REGISTERS / 2; left > 0; pair++) {
      const count = pairCounts[pair];
      if (count === 0) continue;
      this.registers[pair % HEIGHTS] += count;
      this.registers[pair >> 6] += count;
      pairCounts[pair] = 0;
      left -= count;
    }
  }

  /**
   * Estimates the cardinality by Ertl's improved estimator ("New cardinality estimation algorithms for HyperLogLog
   * sketches", 2017).
   */
  cardinality(): number {
    const { registers } = this;
    let z = REGISTERS * tau((REGISTERS - registers[COUNTED_BITS + 1]) / REGISTERS);
    for (let height = COUNTED_BITS; height >= 1; height--) z = (z + registers[height]) * 0.5;
    z += REGISTERS * sigma(registers[0] / REGISTERS);
    return Math.round((ALPHA * REGISTERS * REGISTERS) / z);
  }
}

/** Returns x + sum of x^(2^k) 2^(k-1). */
function sigma(x: number): number {
  if (x === 1) return Number.POSITIVE_INFINITY;
  let power = x;
  let weight = 1;
  let sum = x;
  for (let last = Number.NaN; last !== sum;) {
    power *= power;
    last = sum;
    sum += power * weight;
    weight += weight;
  }
  return sum;
}

/** Returns (1 - x - sum of (1 - x^(2^-k))^2 2^-k) / 3. */
function tau(x: number): number {
  if (x === 0 || x === 1) return 0;
  let root = x;
  let weight = 1;
  let sum = 1 - x;
  for (let last = Number.NaN; last !== sum;) {
    root = Math.sqrt(root);
    last = sum;
    weight *= 0.5;
    sum -= (1 - root) * (1 - root) * weight;
  }
  return sum / 3;
}
