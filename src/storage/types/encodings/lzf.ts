/**
 * LZF: the compression of strings in RDB files.
 *
 *   000LLLLL                      L + 1 literal bytes follow
 *   LLLddddd dddddddd             L + 2 bytes (L < 7) from d + 1 bytes before here
 *   111ddddd LLLLLLLL dddddddd    L + 9 bytes from d + 1 bytes before here
 */
const HASH_BITS = 14;
const MAX_DISTANCE = 8192;
const MAX_LITERALS = 32;
const MAX_MATCH = 264;
const MAX_POSITION = 2 ** 30;
const SAMPLE_BYTES = 1024;
const SAMPLE_INTERVAL_BYTES = 16 * 1024;

const sampleOutput = Buffer.alloc(SAMPLE_BYTES);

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
  const bias = takePositions(end - start) - start;
  let out = 1;
  let literals = 0;
  let i = start;
  while (i < end) {
    let match = 0;
    if (i + 2 < end) {
      const key = (from[i] << 16) | (from[i + 1] << 8) | from[i + 2];
      const slot = (Math.imul(key, 0x9e3779b1) >>> (32 - HASH_BITS)) | 0;
      const seen = lastSeen[slot] - bias;
      lastSeen[slot] = i + bias;
      if (seen >= start && i - seen <= MAX_DISTANCE) match = matchLength(from, seen, i, end);
      if (match >= 3) {
        if (out + 4 >= limit) return 0;
        // Write the length of the literal run that precedes the match. If the run is empty, reuse the byte that was
        // reserved for its length.
        if (literals > 0) to[out - literals - 1] = literals - 1;
        else out--;
        const distance = i - seen - 1;
        const length = match - 2;
        if (length < 7) {
          to[out++] = (length << 5) | (distance >> 8);
        } else {
          to[out++] = 0xe0 | (distance >> 8);
          to[out++] = length - 7;
        }
        to[out++] = distance & 255;
        out++;
        literals = 0;
        i += match;
        continue;
      }
    }
    if (out + 1 >= limit) return 0;
    to[out++] = from[i++];
    if (++literals === MAX_LITERALS) {
      to[out - MAX_LITERALS - 1] = MAX_LITERALS - 1;
      literals = 0;
      out++;
    }
  }
  if (literals > 0) to[out - literals - 1] = literals - 1;
  else out--;
  return out <= limit ? out : 0;
}

function matchLength(from: Buffer, a: number, b: number, end: number): number {
  const max = Math.min(MAX_MATCH, end - b);
  let n = 0;
  while (n < max && from[a + n] === from[b + n]) n++;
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
