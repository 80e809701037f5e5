/**
 * Redis's hash function for Bloom filters, which uses double hashing: probe i selects bit (a + i × b) modulo 2^64,
 * modulo the layer size. `a` is MurmurHash64A seeded with its own multiplier constant, and `b` is MurmurHash64A seeded
 * with `a`. A test compares the result with bits set by a real Redis server.
 */
import { MurmurHash64 } from '../../storage/types/hyper-log-log/murmur-hash.ts';

const TWO_32 = 2 ** 32;
const TWO_16 = 2 ** 16;

const first = new MurmurHash64(0x5bd1e995, 0xc6a4a793);
const second = new MurmurHash64(0);

/** Hashes the item buf[start, end) for `redisBitOf`. */
export function hashAsRedis(buf: Buffer, start: number, end: number): void {
  first.hash(buf, start, end);
  second.reseed(first.low, first.high);
  second.hash(buf, start, end);
}

/**
 * Returns the bit index in [0, bits) for probe number `probe` of the item last passed to `hashAsRedis`. No intermediate
 * value exceeds 2^53.
 */
export function redisBitOf(probe: number, bits: number): number {
  const low = (first.low >>> 0) + probe * (second.low >>> 0);
  const high = ((first.high >>> 0) + probe * (second.high >>> 0) + Math.floor(low / TWO_32)) % TWO_32;
  const upper = ((high % bits) * TWO_16 + (low >>> 16)) % bits;
  return (upper * TWO_16 + (low & 0xffff)) % bits;
}
