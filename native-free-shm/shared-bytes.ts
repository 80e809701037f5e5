/**
 * Allocation of shared memory from the OS. Memory is in one of three states:
 *
 *   reserved    address space only, which is free except under `ulimit -v`
 *   committed   writable; Windows and `ulimit -d` count it from now on, so committing can fail
 *   resident    has been written, and so is backed by physical memory
 *
 * Large buffers are created as growable SharedArrayBuffers even if they never grow. Fixed-size buffers come from libc's
 * allocator, which retains the pages of garbage-collected buffers, and whose mappings are counted when the process
 * spawns a child. Length-tracking views of a growable buffer are forty times slower, so every view of shared memory is
 * created with an explicit length.
 */
import { systemMemory } from './available-memory.ts';

/** Buffers below this size are allocated as fixed-size buffers, because zeroing them takes negligible time. */
const MIN_BYTES = 100 * 1024;
/**
 * Extra address space reserved after each buffer. Without a gap, Linux merges adjacent mappings and may back several
 * small buffers with one huge page.
 */
const GAP_BYTES = 64 * 1024;
/**
 * Memory that must remain available when the data grows, for JavaScript heaps, buffers, small tables and the snapshot
 * thread.
 */
export const PROCESS_HEADROOM_BYTES = 256 * 2 ** 20;

/** Allocates zeroed shared memory, all of it committed. For more than 1 MiB use GrowingMemory. */
export function sparseBytes(bytes: number): SharedArrayBuffer {
  return bytes < MIN_BYTES ? new SharedArrayBuffer(bytes) : reserveBytes(bytes, bytes);
}

/** Reserves address space for `maxBytes` and commits the first `bytes`. Throws a RangeError if the OS denies either. */
export function reserveBytes(maxBytes: number, bytes: number): SharedArrayBuffer {
  return new SharedArrayBuffer(bytes, { maxByteLength: maxBytes + GAP_BYTES });
}

/**
 * Commits the first `bytes` of a buffer from `reserveBytes`. Returns false if the OS denies the memory, or if less than
 * `headroomBytes` would remain for the rest of the process. Any thread may call it at any time.
 */
export function commitBytes(buffer: SharedArrayBuffer, bytes: number, headroomBytes: number): boolean {
  return bytes <= buffer.byteLength || systemMemory.grow(buffer, bytes, headroomBytes);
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
