/** Tells Linux what to do with the pages behind shared memory. It needs `node:ffi` (libc.ts). */
import type { DiscardPages } from '../../native-free-shm/memory/page-pool.ts';
import { type Libc, libc } from './libc.ts';

const MADV_DONTNEED = 4;
const MADV_HUGEPAGE = 14;

/**
 * Returns the function that gives pages back to the system, or null if this process cannot. The bytes read as zero
 * afterwards.
 */
export function pageDiscarder(): DiscardPages | null {
  const functions = libc();
  return functions === null ? null : (bytes) => advise(functions, bytes, bytes.length, MADV_DONTNEED);
}

/**
 * Asks for huge pages behind the first `bytes` of a buffer, which need only be reserved. Returns false if this process
 * cannot, or the system has none.
 */
export function preferHugePages(buffer: SharedArrayBuffer, bytes: number): boolean {
  const functions = libc();
  return functions !== null && advise(functions, new Uint8Array(buffer, 0, 0), bytes, MADV_HUGEPAGE);
}

/**
 * Makes the C library return the free pages of its heaps, where buffers and the compiler's work have been. It takes
 * some milliseconds.
 */
export function trimHeapsOfLibc(): void {
  libc()?.mallocTrim?.(0n);
}

/** Advises only on pages that lie wholly inside the `length` bytes at `first`: the rest of the others may be in use. */
function advise({ pageBytes, addressOf, madvise }: Libc, first: Uint8Array, length: number, advice: number): boolean {
  const page = BigInt(pageBytes);
  const address = addressOf(first);
  const start = ((address + page - 1n) / page) * page;
  const end = ((address + BigInt(length)) / page) * page;
  return end <= start || madvise(start, end - start, advice) === 0;
}
