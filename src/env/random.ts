/** Random numbers from the system's secure generator. */
import { randomBytes, randomFillSync } from 'node:crypto';
import { closeSync, openSync, readSync } from 'node:fs';

/** These bytes are enough for the ids and keys of a start. Reading them is a hundred times cheaper than loading node:crypto. */
const FIRST_BYTES = 256;
let firstBytes: Buffer | null = null;

/** Returns no bytes if the system has no such device or denies it. Then node:crypto provides all of them. */
function readDevice(): Buffer {
  if (process.platform !== 'linux' && process.platform !== 'darwin') return Buffer.alloc(0);
  const bytes = Buffer.alloc(FIRST_BYTES);
  let fd = -1;
  try {
    fd = openSync('/dev/urandom', 'r');
    return bytes.subarray(0, readSync(fd, bytes));
  } catch {
    return Buffer.alloc(0);
  } finally {
    if (fd >= 0) closeSync(fd);
  }
}

function takeBytes(count: number): Buffer {
  const left = (firstBytes ??= readDevice());
  if (left.length < count) return randomBytes(count);
  firstBytes = left.subarray(count);
  return left.subarray(0, count);
}

/** Returns a random integer from 0 to 2^32 - 1. */
export function random32(): number {
  return takeBytes(4).readUInt32LE(0);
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
  return takeBytes(bytes).toString('hex');
}
