/** The hashing primitives of DEBUG DIGEST. They produce the same 20-byte digests as Redis. */
import { hash } from 'node:crypto';

export const DIGEST_BYTES = 20;

/**
 * Returns the SHA-1 as a string with one character per byte. Creating a Hash object and a Buffer for each element would
 * cost more than the hashing.
 */
function sha1(bytes: Uint8Array): string {
  return hash('sha1', bytes, 'binary');
}

/**
 * XORs the SHA-1 of `bytes` into `digest`, so that the order of calls does not affect the result (xorDigest in Redis).
 */
export function xorInto(digest: Buffer, bytes: Uint8Array): void {
  const sum = sha1(bytes);
  for (let i = 0; i < DIGEST_BYTES; i++) digest[i] ^= sum.charCodeAt(i);
}

/**
 * XORs the SHA-1 of `bytes` into `digest` and hashes the result again, so that the order of calls affects the result
 * (mixDigest in Redis).
 */
export function mixInto(digest: Buffer, bytes: Uint8Array): void {
  xorInto(digest, bytes);
  digest.write(sha1(digest), 'latin1');
}
