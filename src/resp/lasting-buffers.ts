/**
 * Write-once buffers, in which no byte is ever overwritten. A waiting command can keep its arguments in such a buffer
 * without copying them.
 */

import { newBuffer } from '../../native-free-shm/available-memory.ts';
import { copyOf } from '../../native-free-shm/bytes.ts';

const lasting = new WeakSet<ArrayBufferLike>();

/** Allocates an uninitialized write-once buffer. The caller must never write a byte of it twice. */
export function lastingBuffer(bytes: number): Buffer {
  const buf = newBuffer(bytes);
  lasting.add(buf.buffer);
  return buf;
}

/** Returns true for a buffer from `lastingBuffer`, or a part of one. */
export function isLasting(buf: Buffer): boolean {
  return lasting.has(buf.buffer);
}

/**
 * Returns buf[start, end) in memory that will not change: a view if the range covers more than half of a write-once
 * buffer, and otherwise a copy. A short view would keep the whole buffer alive.
 */
export function keptBytes(buf: Buffer, start: number, end: number): Buffer {
  const isMostOfIt = 2 * (end - start) > buf.buffer.byteLength;
  return isMostOfIt && isLasting(buf) ? buf.subarray(start, end) : copyOf(buf, start, end);
}
