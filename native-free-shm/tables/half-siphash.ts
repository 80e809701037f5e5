import { LastView } from '../bytes.ts';

/**
 * HalfSipHash-1-3 with a 64-bit key and a 32-bit result: a keyed hash that resists hash-flooding attacks, at about 1.5
 * ns per byte.
 *
 * Input words are little endian, and the last word contains the length in its top byte. There is one compression round
 * per word, followed by three finalization rounds.
 */
export class HalfSipHash {
  private readonly k0: number;
  private readonly k1: number;
  private readonly views = new LastView();

  /** The key is two 32-bit numbers, random for each process. */
  constructor(k0: number, k1: number) {
    this.k0 = k0 | 0;
    this.k1 = k1 | 0;
  }

  /** Returns the hash of bytes[start … end) as an int32. */
  hash(bytes: Uint8Array, start: number, end: number): number {
    const length = end - start;
    const k0 = this.k0 | 0;
    const k1 = this.k1 | 0;
    let v0 = k0;
    let v1 = k1;
    let v2 = k0 ^ 0x6c796765;
    let v3 = k1 ^ 0x74656462;
    let i = start;
    const whole = end - (length & 3);
    const view = this.views.of(bytes);
    for (; i < whole; i += 4) {
      const m = view.getInt32(i, true);
      v3 ^= m;
      v0 = (v0 + v1) | 0;
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
      v0 = (v0 << 16) | (v0 >>> 16);
      v2 = (v2 + v3) | 0;
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
      v0 = (v0 + v3) | 0;
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
      v2 = (v2 + v1) | 0;
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
      v2 = (v2 << 16) | (v2 >>> 16);
      v0 ^= m;
    }
    let last = length << 24;
    const rest = length & 3;
    if (rest > 2) last |= bytes[i + 2] << 16;
    if (rest > 1) last |= bytes[i + 1] << 8;
    if (rest > 0) last |= bytes[i];
    // Mix in the last word, then run three rounds to finish.
    v3 ^= last;
    for (let round = 0; round < 4; round++) {
      v0 = (v0 + v1) | 0;
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
      v0 = (v0 << 16) | (v0 >>> 16);
      v2 = (v2 + v3) | 0;
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
      v0 = (v0 + v3) | 0;
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
      v2 = (v2 + v1) | 0;
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
      v2 = (v2 << 16) | (v2 >>> 16);
      if (round === 0) {
        v0 ^= last;
        v2 ^= 0xff;
      }
    }
    return v1 ^ v3;
  }
}
