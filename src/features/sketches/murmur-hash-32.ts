/** Austin Appleby's 32-bit MurmurHash2, which selects the counters of count-min and top-k sketches, as in Redis. */

const MULTIPLIER = 0x5bd1e995;

/** Returns the work units for hashing an item of `bytes` bytes once per row, and visiting its counter in each. */
export function hashWork(rows: number, bytes: number): number {
  return rows * (8 + bytes / 2);
}

/** Returns the hash of bytes[start, end) as an unsigned integer. */
export function murmurHash32(bytes: Uint8Array, start: number, end: number, seed: number): number {
  let hash = seed ^ (end - start);
  let at = start;
  for (; at + 4 <= end; at += 4) {
    const word = Math.imul(
      bytes[at] | (bytes[at + 1] << 8) | (bytes[at + 2] << 16) | (bytes[at + 3] << 24),
      MULTIPLIER,
    );
    hash = Math.imul(hash, MULTIPLIER) ^ Math.imul(word ^ (word >>> 24), MULTIPLIER);
  }
  if (at < end) {
    for (let shift = 0; at < end; at++, shift += 8) hash ^= bytes[at] << shift;
    hash = Math.imul(hash, MULTIPLIER);
  }
  hash = Math.imul(hash ^ (hash >>> 13), MULTIPLIER);
  return (hash ^ (hash >>> 15)) >>> 0;
}
