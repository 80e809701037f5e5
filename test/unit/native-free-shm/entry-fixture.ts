/** Test entries consist of the words that the hash table and the expiry heap use, and a key. */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';

export const BACK_WORD = 6;
const HAS_EXPIRY = 1 << 28;

/** Writes an entry with `key` into a new block; returns its handle. */
export function newEntry(arena: Arena, hash: number, key: Uint8Array, withExpiry: boolean): Handle {
  const header = withExpiry ? 28 : 16;
  const handle = arena.allocate(header + key.length);
  const words = arena.i32[segmentOf(handle)];
  const at = wordIndex(handle);
  words[at] = hash;
  words[at + 1] = key.length | (withExpiry ? HAS_EXPIRY : 0);
  words[at + 2] = 0;
  words[at + 3] = 0;
  arena.u8[segmentOf(handle)].set(key, (at << 2) + header);
  return handle;
}

/** The key of an entry as a string of latin1 characters. */
export function keyOf(arena: Arena, handle: Handle): string {
  const words = arena.i32[segmentOf(handle)];
  const at = wordIndex(handle);
  const start = (at << 2) + ((words[at + 1] & HAS_EXPIRY) !== 0 ? 28 : 16);
  return arena.buf[segmentOf(handle)].toString('latin1', start, start + (words[at + 1] & 0xffffff));
}

/** A repeatable source of 32-bit numbers (xorshift). */
export function seeded(seed: number): () => number {
  let state = seed | 0 || 1;
  return () => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return state >>> 0;
  };
}
