/** Buffers in which no byte is written twice. So a waiting command can keep its arguments there, without a copy. */

import { copyOf } from '../../native-free-shm/bytes.ts';
import { newBuffer } from '../../native-free-shm/system-room.ts';

const lasting = new WeakSet<ArrayBufferLike>();

/** Allocates an uninitialized buffer in which the caller promises to write no byte twice. */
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
 * Returns these bytes, in a buffer that does not change. A short part is copied, because it would hold on to the whole
 * buffer.
 */
export function keptBytes(buf: Buffer, start: number, end: number): Buffer {
  const isMostOfIt = 2 * (end - start) > buf.buffer.byteLength;
  return isMostOfIt && isLasting(buf) ? buf.subarray(start, end) : copyOf(buf, start, end);
}
