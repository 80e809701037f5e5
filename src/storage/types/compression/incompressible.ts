/** A quick test for compressed, encrypted and random bytes, on which an attempt to compress would be wasted. */

const SAMPLES = 32;
/** Of 32 random bytes, 30 are distinct on average, and fewer than 27 in one case of 150. Text has about 19. */
const MIN_DISTINCT = 27;
/** Random bytes have their high bit set half of the time, unlike ASCII, Base64 and most other scripts in UTF-8. */
const MIN_HIGH = 8;
const MAX_HIGH = 24;

/** The set of the sampled bytes, one bit each. */
const seen = new Int32Array(8);

/** Returns true if evenly spaced bytes of buf[start, end) look uniformly random. */
export function looksRandom(buf: Uint8Array, start: number, end: number): boolean {
  const step = ((end - start) / SAMPLES) | 0;
  let high = 0;
  for (let i = 0, at = start; i < SAMPLES; i++, at += step) high += buf[at] >> 7;
  if (high < MIN_HIGH || high > MAX_HIGH) return false;
  for (let i = 0; i < 8; i++) seen[i] = 0;
  let repeated = 0;
  for (let i = 0, at = start; i < SAMPLES; i++, at += step) {
    const byte = buf[at];
    repeated += (seen[byte >> 5] >>> byte) & 1;
    seen[byte >> 5] |= 1 << byte;
  }
  return SAMPLES - repeated >= MIN_DISTINCT;
}
