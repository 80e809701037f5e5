/**
 * LZF: the compression of strings in RDB files.
 *
 *   000LLLLL                      L + 1 literal bytes follow
 *   LLLddddd dddddddd             L + 2 bytes (L < 7) from d + 1 bytes before here
 *   111ddddd LLLLLLLL dddddddd    L + 9 bytes from d + 1 bytes before here
 */
import { copyByView, LastView } from '../../../../native-free-shm/bytes.ts';
import { afterEachServer } from '../../../env/module-state.ts';

const HASH_BITS = 14;
const MAX_DISTANCE = 8192;
const MAX_LITERALS = 32;
const MAX_MATCH = 264;
const MAX_POSITION = 2 ** 30;
const SAMPLE_BYTES = 1024;
const SAMPLE_INTERVAL_BYTES = 16 * 1024;

const sampleOutput = Buffer.alloc(SAMPLE_BYTES);
const inputViews = new LastView();
const outputViews = new LastView();
afterEachServer(() => {
  inputViews.forget();
  outputViews.forget();
});

/**
 * The hash table of the compressor: the last position of each 3-byte sequence. Positions keep increasing across calls,
 * so that entries from earlier inputs are recognized as stale. Clearing the table would cost more than compressing a
 * short string.
 */
const lastSeen = new Int32Array(1 << HASH_BITS);
let nextPosition = 1;

/** Reserves a range of `bytes` positions in the numbering of `lastSeen`, and returns the first. */
function takePositions(bytes: number): number {
  if (nextPosition + bytes > MAX_POSITION) {
    lastSeen.fill(0);
    nextPosition = 1;
  }
  nextPosition += bytes;
  return nextPosition - bytes;
}

/**
 * Returns false for a long string if none of its samples can be compressed. Compressed, encrypted and base64 values are
 * the slowest input for `lzfCompress` and gain nothing, so they would dominate the time of a snapshot.
 */
export function isWorthCompressing(from: Buffer, start: number, end: number): boolean {
  if (end - start < SAMPLE_INTERVAL_BYTES) return true;
  for (let at = start; at + SAMPLE_BYTES <= end; at += SAMPLE_INTERVAL_BYTES)
    if (lzfCompress(from, at, at + SAMPLE_BYTES, sampleOutput) > 0) return true;
  return false;
}

/** Compresses from[start, end) into to[0, limit); returns the bytes written, or 0 if they do not fit. */
export function lzfCompress(from: Buffer, start: number, end: number, to: Buffer, limit = to.length): number {
  const input = inputViews.of(from);
  const output = outputViews.of(to);
  const bias = takePositions(end - start) - start;
  let out = 0;
  let literalsAt = start;
  for (let i = start; i + 4 <= end;) {
    const key = input.getInt32(i, true) << 8;
    const slot = Math.imul(key, 0x9e3779b1) >>> (32 - HASH_BITS);
    const seen = lastSeen[slot] - bias;
    lastSeen[slot] = i + bias;
    if (seen < start || i - seen > MAX_DISTANCE || input.getInt32(seen, true) << 8 !== key) {
      i++;
      continue;
    }
    if (out + literalBytes(i - literalsAt) + 3 > limit) return 0;
    out = writeLiterals(input, literalsAt, i, output, out);
    const match = matchLength(input, seen, i, end);
    const distance = i - seen - 1;
    to[out++] = (Math.min(match - 2, 7) << 5) | (distance >> 8);
    if (match >= 9) to[out++] = match - 9;
    to[out++] = distance & 255;
    literalsAt = i += match;
  }
  return out + literalBytes(end - literalsAt) > limit ? 0 : writeLiterals(input, literalsAt, end, output, out);
}

/** Returns the size of `count` literals with their control bytes. */
function literalBytes(count: number): number {
  return count + ((count + MAX_LITERALS - 1) >> 5);
}

/** Writes input[start, end) as runs of literals. Returns the new end of the output. */
function writeLiterals(input: DataView, start: number, end: number, output: DataView, out: number): number {
  for (; start < end; start += MAX_LITERALS) {
    const run = Math.min(MAX_LITERALS, end - start);
    output.setUint8(out, run - 1);
    copyByView(output, out + 1, input, start, run);
    out += 1 + run;
  }
  return out;
}

/** Returns the length of the match at `b`, whose first three bytes are known to equal those at `a`. */
function matchLength(input: DataView, a: number, b: number, end: number): number {
  const max = Math.min(MAX_MATCH, end - b);
  let n = 3;
  while (n + 8 <= max && input.getBigInt64(a + n, true) === input.getBigInt64(b + n, true)) n += 8;
  while (n < max && input.getUint8(a + n) === input.getUint8(b + n)) n++;
  return n;
}

/**
 * Decompresses from[start, end) into `to`, from offset `at` on. Returns false if the data is corrupt or does not
 * decompress to exactly `length` bytes.
 */
export function lzfExpand(from: Buffer, start: number, end: number, to: Buffer, length: number, at = 0): boolean {
  return new LzfExpansion(from, start, end, to, length, at).runUntil(end);
}

/** An incremental version of `lzfExpand`, which decompresses in chunks. */
export class LzfExpansion {
  /** The read position in `from`. */
  pos: number;
  private out: number;
  private readonly from: Buffer;
  private readonly end: number;
  private readonly to: Buffer;
  /** The output is to[outStart, outEnd). */
  private readonly outStart: number;
  private readonly outEnd: number;

  constructor(from: Buffer, start: number, end: number, to: Buffer, length: number, at = 0) {
    this.from = from;
    this.pos = start;
    this.end = end;
    this.to = to;
    this.out = this.outStart = at;
    this.outEnd = at + length;
  }

  /**
   * Continues until `pos` is at least `stop`, which must not be beyond the end. Returns false if the data is damaged.
   */
  runUntil(stop: number): boolean {
    const { from, end, to, outStart, outEnd } = this;
    let { pos: i, out } = this;
    while (i < stop) {
      const control = from[i++];
      if (control < 32) {
        const run = control + 1;
        if (i + run > end || out + run > outEnd) return false;
        // A run has at most 32 bytes, which a loop copies faster than a call of Buffer.copy.
        for (let k = 0; k < run; k++) to[out++] = from[i++];
        continue;
      }
      let run = control >> 5;
      if (run === 7) {
        if (i >= end) return false;
        run += from[i++];
      }
      run += 2;
      if (i >= end) return false;
      let source = out - (((control & 31) << 8) | from[i++]) - 1;
      if (source < outStart || out + run > outEnd) return false;
      for (let k = 0; k < run; k++) to[out++] = to[source++];
    }
    this.pos = i;
    this.out = out;
    return i < end || out === outEnd;
  }
}
