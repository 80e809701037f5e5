/** madvise(2) and malloc_trim(3) calls for managing physical memory on Linux. Requires `node:ffi` (libc.ts). */
import type { DiscardPages } from '../../native-free-shm/memory/page-pool.ts';
import { type Libc, libc } from './libc.ts';

const MADV_DONTNEED = 4;
const MADV_HUGEPAGE = 14;

/**
 * Returns a function that releases pages to the OS (MADV_DONTNEED), or null if FFI is unavailable. Released pages read
 * as zeros.
 */
export function pageDiscarder(): DiscardPages | null {
  const functions = libc();
  return functions === null ? null : (bytes) => advise(functions, bytes, bytes.length, MADV_DONTNEED);
}

/**
 * Requests transparent huge pages (MADV_HUGEPAGE) for the first `bytes` of a buffer, which need not be committed yet.
 * Returns false if FFI is unavailable or the kernel does not support them.
 */
export function preferHugePages(buffer: SharedArrayBuffer, bytes: number): boolean {
  const functions = libc();
  return functions !== null && advise(functions, new Uint8Array(buffer, 0, 0), bytes, MADV_HUGEPAGE);
}

/**
 * Makes glibc release the free pages of its heaps, left by buffers and the JIT compiler, to the OS (malloc_trim). Takes
 * a few milliseconds.
 */
export function trimHeapsOfLibc(): void {
  libc()?.mallocTrim?.(0n);
}

/**
 * Calls madvise for the OS pages that lie entirely within the `length` bytes at `first`. Partially covered pages are
 * skipped, because the rest of such a page may be in use.
 */
function advise({ pageBytes, addressOf, madvise }: Libc, first: Uint8Array, length: number, advice: number): boolean {
  const page = BigInt(pageBytes);
  const address = addressOf(first);
  const start = ((address + page - 1n) / page) * page;
  const end = ((address + BigInt(length)) / page) * page;
  return end <= start || madvise(start, end - start, advice) === 0;
}
