/** Settings of glibc's allocator, which it reads from the environment when a process starts. Other C libraries ignore them. */
import { needsHugePagesFromLibc } from './huge-pages.ts';

/**
 * By default each thread has a heap of its own that keeps its peak, and after a large block was freed, each heap keeps up to 64 MB of free
 * space. Commands call malloc rarely, so the threads can share one heap.
 */
const FRUGAL = ['arena_max=1', `mmap_threshold=${2 ** 20}`, `trim_threshold=${4 * 2 ** 20}`];

/** Returns the value for GLIBC_TUNABLES. */
export function libcTunables(withHugePages = needsHugePagesFromLibc()): string {
  return [...FRUGAL, ...(withHugePages ? ['hugetlb=1'] : [])].map((one) => `glibc.malloc.${one}`).join(':');
}
