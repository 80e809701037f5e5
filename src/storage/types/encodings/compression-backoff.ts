/**
 * Adaptive compression for snapshots. An attempt to compress a string costs several times as much as writing it, and
 * gains nothing for tokens, hashes, and compressed or encrypted values. So after a series of failures, only a sample of
 * the strings is tried, until one of them shrinks. Strings of one kind tend to have similar lengths, so each size class
 * has its own series.
 */

/** The series of failures after which strings are skipped. It is rare if a tenth of the strings shrink. */
const FAILURES_BEFORE_BACKOFF = 64;
/** One in this many strings is still tried. A prime does not resonate with the fields of similar hashes. */
const SAMPLE_INTERVAL = 31;
/** Longer strings are always tried, because `isWorthCompressing` rejects them cheaply. */
const MAX_BYTES = 16 * 1024;
const SIZE_CLASSES = sizeClassOf(MAX_BYTES);

/** Returns the size class of a length of at least 4. There are four classes for each power of two. */
function sizeClassOf(bytes: number): number {
  const shift = 29 - Math.clz32(bytes);
  return 4 * shift + ((bytes >> shift) & 3);
}

/** Decides which strings of one snapshot are worth an attempt. The lengths must be at least 4. */
export class CompressionBackoff {
  /** For each size class, the number of strings since the last one that shrank. It cycles during a backoff. */
  private readonly misses = new Uint8Array(SIZE_CLASSES);

  /** Returns true if a string of this length should be tried. Call `recordSuccess` if it shrinks. */
  admits(bytes: number): boolean {
    if (bytes >= MAX_BYTES) return true;
    const { misses } = this;
    const sizeClass = sizeClassOf(bytes);
    if (++misses[sizeClass] === FAILURES_BEFORE_BACKOFF + SAMPLE_INTERVAL) misses[sizeClass] = FAILURES_BEFORE_BACKOFF;
    return misses[sizeClass] <= FAILURES_BEFORE_BACKOFF;
  }

  recordSuccess(bytes: number): void {
    if (bytes < MAX_BYTES) this.misses[sizeClassOf(bytes)] = 0;
  }
}
