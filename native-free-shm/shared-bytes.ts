/**
 * Memory that threads share, and how it is taken from the system.
 *
 *   reserved    address space only. It costs nothing, except under `ulimit -v`
 *   committed   may be written. Windows and `ulimit -d` count it from now on, and may refuse it
 *   resident    has been written
 *
 * Large buffers are growable ones, also if they never grow. Others come from the C library, which keeps the pages of
 * collected buffers, and whose mappings count when the process starts another. Views that follow the length of a
 * growable buffer are forty times as slow, so each view of shared memory has an explicit length.
 */
import { performance } from 'node:perf_hooks';
import { canCommit, isGranted } from './system-room.ts';

/** Smaller buffers are cleared in no time, so they are allocated as usual. */
const MIN_BYTES = 100 * 1024;
/** Without a gap Linux joins adjacent buffers, and may put a huge page over several small ones. */
const GAP_BYTES = 64 * 1024;
/** Growing data leaves this much free for heaps, buffers, small tables, and the thread that saves. */
export const PROCESS_ROOM_BYTES = 256 * 2 ** 20;
/** A refusal costs system calls, and commands may ask all the time. */
const ASK_AGAIN_MS = 100;

const refusedAtMs = new WeakMap<SharedArrayBuffer, number>();

/** Allocates zeroed shared memory, all of it committed. For more than 1 MiB use GrowingMemory. */
export function sparseBytes(bytes: number): SharedArrayBuffer {
  return bytes < MIN_BYTES ? new SharedArrayBuffer(bytes) : reserveBytes(bytes, bytes);
}

/** Reserves `maxBytes`, and commits the first `bytes`. Throws a RangeError if the system refuses. */
export function reserveBytes(maxBytes: number, bytes: number): SharedArrayBuffer {
  return new SharedArrayBuffer(bytes, { maxByteLength: maxBytes + GAP_BYTES });
}

/**
 * Commits the first `bytes` of a buffer from `reserveBytes`. Returns false if the system refuses, or if less than
 * `roomBytes` would be left for the rest of the process. Any thread may call it at any time.
 */
export function commitBytes(buffer: SharedArrayBuffer, bytes: number, roomBytes: number): boolean {
  const addedBytes = bytes - buffer.byteLength;
  if (addedBytes <= 0) return true;
  if (performance.now() < (refusedAtMs.get(buffer) ?? Number.NEGATIVE_INFINITY) + ASK_AGAIN_MS) return false;
  if (roomBytes === 0 || canCommit(addedBytes + roomBytes)) isGranted(() => buffer.grow(bytes));
  // `grow` also fails if another thread has grown the buffer further.
  if (buffer.byteLength >= bytes) return true;
  refusedAtMs.set(buffer, performance.now());
  return false;
}

/** Returns a Buffer over the memory from byte `from` to the end. */
export function bufferOf(memory: SharedArrayBuffer, from = 0): Buffer<SharedArrayBuffer> {
  return Buffer.from(memory, from, memory.byteLength - from);
}

/** Returns an Int32Array over the memory from byte `from` to the end. */
export function wordsOf(memory: SharedArrayBuffer, from = 0): Int32Array<SharedArrayBuffer> {
  return new Int32Array(memory, from, (memory.byteLength - from) >>> 2);
}

/** Returns a Float64Array over the memory from byte `from` to the end. */
export function doublesOf(memory: SharedArrayBuffer, from = 0): Float64Array<SharedArrayBuffer> {
  return new Float64Array(memory, from, (memory.byteLength - from) >>> 3);
}
