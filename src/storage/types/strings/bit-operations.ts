/**
 * The bitwise operations of BITOP over several byte ranges. Shorter ranges are padded with zeros.
 *
 * Works in chunks: copies a chunk of each source into aligned words that fit into the L1 cache, combines them there,
 * and copies the result out.
 */
const CHUNK_BYTES = 8192;
const CHUNK_WORDS = CHUNK_BYTES >> 2;

/** The operations; X is the first source, Y any of the others. */
export const BIT_OPERATION = {
  and: 0,
  or: 1,
  xor: 2,
  not: 3,
  /** Keeps the bits that are in X and in no Y. */
  diff: 4,
  /** Keeps the bits that are in some Y and not in X. */
  diff1: 5,
  /** Keeps the bits that are in X and in some Y. */
  andor: 6,
  /** Keeps the bits that are in exactly one of all sources. */
  one: 7,
} as const;
export type BitOperation = (typeof BIT_OPERATION)[keyof typeof BIT_OPERATION];

const { and, or, xor, not, diff, diff1, andor, one } = BIT_OPERATION;

const sum = new Int32Array(CHUNK_WORDS);
const sumBytes = Buffer.from(sum.buffer);
const next = new Int32Array(CHUNK_WORDS);
const nextBytes = Buffer.from(next.buffer);
/**
 * The second accumulator: the bits that are set in more than one source (`one`), or the union of all sources except the
 * first (`diff`, `diff1`, `andor`).
 */
const other = new Int32Array(CHUNK_WORDS);

/** Ranges of bytes in buffers: elements 0 … `count` - 1 of the arrays. */
export class ByteRanges {
  readonly bufs: Buffer[] = [];
  readonly starts: number[] = [];
  readonly ends: number[] = [];
  count = 0;

  /** Removes all ranges and the references to their buffers. */
  clear(): void {
    this.count = 0;
    this.bufs.length = 0;
  }

  add(buf: Buffer, start: number, end: number): void {
    this.bufs[this.count] = buf;
    this.starts[this.count] = start;
    this.ends[this.count++] = end;
  }

  /** Returns the length of the longest range. */
  longest(): number {
    let bytes = 0;
    for (let i = 0; i < this.count; i++) bytes = Math.max(bytes, this.ends[i] - this.starts[i]);
    return bytes;
  }
}

/** Copies bytes [at, at + length) of range i to `target`, padded with zeros after its end. */
function load(target: Buffer, sources: ByteRanges, i: number, at: number, length: number): void {
  const from = sources.starts[i] + at;
  const there = Math.max(0, Math.min(length, sources.ends[i] - from));
  if (there > 0) sources.bufs[i].copy(target, 0, from, from + there);
  if (there < length) target.fill(0, there, length);
}

/** Combines the first `count` words of `next` into the accumulators `sum` and `other`. */
function combine(operation: BitOperation, count: number): void {
  if (operation === and) for (let i = 0; i < count; i++) sum[i] &= next[i];
  else if (operation === or) for (let i = 0; i < count; i++) sum[i] |= next[i];
  else if (operation === xor) for (let i = 0; i < count; i++) sum[i] ^= next[i];
  else if (operation === one) {
    for (let i = 0; i < count; i++) {
      other[i] |= sum[i] & next[i];
      sum[i] |= next[i];
    }
  } else for (let i = 0; i < count; i++) other[i] |= next[i];
}

/** Computes the result of the operation in `sum`, after all sources are combined. */
function finish(operation: BitOperation, count: number): void {
  if (operation === not) for (let i = 0; i < count; i++) sum[i] = ~sum[i];
  else if (operation === diff || operation === one) for (let i = 0; i < count; i++) sum[i] &= ~other[i];
  else if (operation === diff1) for (let i = 0; i < count; i++) sum[i] = other[i] & ~sum[i];
  else if (operation === andor) for (let i = 0; i < count; i++) sum[i] &= other[i];
}

/** Writes the operation's result over all of `sources` (at least one; exactly one for `not`) to result[0, length). */
export function combineBits(operation: BitOperation, sources: ByteRanges, result: Buffer, length: number): void {
  for (let at = 0; at < length; at += CHUNK_BYTES) {
    const bytes = Math.min(CHUNK_BYTES, length - at);
    const count = (bytes + 3) >> 2;
    load(sumBytes, sources, 0, at, bytes);
    if (operation > not) other.fill(0, 0, count);
    for (let i = 1; i < sources.count; i++) {
      load(nextBytes, sources, i, at, bytes);
      combine(operation, count);
    }
    finish(operation, count);
    sumBytes.copy(result, at, 0, bytes);
  }
}
