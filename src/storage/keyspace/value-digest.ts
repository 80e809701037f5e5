/** The steps of DEBUG DIGEST, which give the same 20 bytes as in Redis. */
import { hash } from 'node:crypto';

export const DIGEST_BYTES = 20;

/**
 * Returns the SHA-1 with one character per byte: a Hash object and a Buffer for each element would cost more than the
 * hashing.
 */
function sha1(bytes: Uint8Array): string {
  return hash('sha1', bytes, 'binary');
}

/** Adds bytes so that the order of additions does not matter. */
export function xorInto(digest: Buffer, bytes: Uint8Array): void {
  const sum = sha1(bytes);
  for (let i = 0; i < DIGEST_BYTES; i++) digest[i] ^= sum.charCodeAt(i);
}

/** Adds bytes so that the order of additions matters. */
export function mixInto(digest: Buffer, bytes: Uint8Array): void {
  xorInto(digest, bytes);
  digest.write(sha1(digest), 'latin1');
}
