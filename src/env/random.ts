/** Random numbers. A server takes them from the system's secure generator, and a simulation from its seed. */
import { randomBytes, randomFillSync } from 'node:crypto';

export interface Random {
  /** Returns an integer from 0 to 2^32 - 1. Fast enough for the hot path, and may be called without its receiver. */
  readonly uint32: () => number;
  /** Returns `bytes` random bytes as hexadecimal digits. */
  hex(bytes: number): string;
  bytes(length: number): Buffer;
}

/** Returns a random integer from 0 to 2^32 - 1. */
export function random32(): number {
  return randomBytes(4).readUInt32LE(0);
}

const BATCH = 1024;
const batch = new Uint32Array(BATCH);
let taken = BATCH;

/** Works like random32, but is faster for frequent calls because it takes numbers from a batch. */
export function quickRandom32(): number {
  if (taken === BATCH) {
    randomFillSync(batch);
    taken = 0;
  }
  return batch[taken++];
}

/** Returns `bytes` random bytes as hexadecimal digits. */
export function randomHex(bytes: number): string {
  return randomBytes(bytes).toString('hex');
}

export const systemRandom: Random = { uint32: quickRandom32, hex: randomHex, bytes: randomBytes };
