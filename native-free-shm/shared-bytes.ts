/**
 * Memory that threads share.
 *
 * By default its pages come from the C library, as for all buffers. That suits a process that creates it once. In a
 * program in which servers come and go (`giveBackPages`) it would do harm:
 *
 * - The C library keeps the pages of collected buffers of up to 32 MiB, and clears the next buffer by writing. A
 *   thousand servers one after the other would commit gigabytes.
 * - The system counts address space of this kind as if it were used. A process with more of it than the machine has
 *   memory can start no other process (ENOMEM).
 *
 * Buffers that may grow have neither problem. But views that follow the length of such a buffer are forty times as
 * slow, so each view of shared memory has an explicit length.
 */

/** Smaller buffers are cleared in no time, so they are allocated as usual. */
const MIN_BYTES = 100 * 1024;

let givesBack = false;

/**
 * Makes memory that is allocated from now on go back to the system when it is collected, and not count before it is
 * used.
 */
export function giveBackPages(): void {
  givesBack = true;
}

/** Allocates zeroed shared memory. After `giveBackPages` it works like `sparseBytes`. */
export function sharedBytes(bytes: number): SharedArrayBuffer {
  return givesBack ? sparseBytes(bytes) : new SharedArrayBuffer(bytes);
}

/**
 * Allocates shared memory for a large table of which little is used. The C library would put huge pages behind it
 * (src/main.ts), and the first byte in use would cost 2 MiB.
 */
export function sparseBytes(bytes: number): SharedArrayBuffer {
  if (bytes < MIN_BYTES) return new SharedArrayBuffer(bytes);
  return new SharedArrayBuffer(bytes, { maxByteLength: bytes });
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
