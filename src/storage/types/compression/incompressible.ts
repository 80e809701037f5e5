/**
 * A quick test for compressed, encrypted and random bytes, on which an attempt to compress would be wasted. It counts
 * the distinct bytes among evenly spaced samples, and takes a second round of samples only if the first is unclear.
 * About one random value in 3,000 fails it.
 */

const SAMPLES = 32;
/**
 * The distinct bytes that show a value to be random, after each round. Random bytes have 30 and 57 on average, and nine
 * of ten values need only the first round.
 */
const SURE_DISTINCT = [29, 48];
/** With fewer distinct bytes, a second round is not worth its time. English text has about 19. */
const MIN_DISTINCT = 23;
/** The fewest samples with a high bit, per round. Random bytes have it half of the time, unlike ASCII and Base64. */
const MIN_HIGH = 8;
/** One in eight random bytes is a control character. A mix of ASCII and Chinese would pass all other checks. */
const FIRST_PRINTABLE = 0x20;

/**
 * For each byte, the stamp of the last call that has sampled it. Unlike a set of bits, it needs no clearing in each
 * call, and a sample seldom has to wait for the store of an earlier one.
 */
const stamps = new Uint8Array(256);
let lastStamp = 0;

/** Returns a number that is not in `stamps`. */
function nextStamp(): number {
  if (lastStamp === 255) {
    stamps.fill(0);
    lastStamp = 0;
  }
  return ++lastStamp;
}

/** Returns true if 16 bytes at a distance of `step` are ASCII. For random bytes the first four mostly decide. */
function looksAscii(buf: Uint8Array, start: number, step: number): boolean {
  for (let i = 0, at = start; i < 4; i++, at += 4 * step)
    if ((buf[at] | buf[at + step] | buf[at + 2 * step] | buf[at + 3 * step]) >= 0x80) return false;
  return true;
}

/** Returns true if buf[start, end) looks uniformly random. */
export function looksRandom(buf: Uint8Array, start: number, end: number): boolean {
  const step = ((end - start) / SAMPLES) | 0;
  if (looksAscii(buf, start, 2 * step)) return false;
  const stamp = nextStamp();
  let distinct = 0;
  let high = 0;
  let smallest = 255;
  for (let round = 0; round < SURE_DISTINCT.length; round++) {
    // The samples of the second round lie between those of the first.
    for (let i = 0, at = start + round * (step >> 1); i < SAMPLES; i++, at += step) {
      const byte = buf[at];
      distinct += +(stamps[byte] !== stamp);
      stamps[byte] = stamp;
      high += byte >> 7;
      smallest = Math.min(smallest, byte);
    }
    if (distinct < MIN_DISTINCT) return false;
    if (distinct >= SURE_DISTINCT[round] && high >= MIN_HIGH * (round + 1) && smallest < FIRST_PRINTABLE) return true;
  }
  return false;
}
