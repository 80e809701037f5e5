/**
 * Settings of glibc's allocator, which it reads from the environment when a process starts. Other C libraries ignore
 * them.
 */
import { availableParallelism } from 'node:os';
import { needsHugePagesFromLibc } from './huge-pages.ts';

/**
 * glibc would give each thread a heap that keeps its own peak. Commands rarely call malloc, so this many cores share a
 * heap and its lock.
 */
const CORES_PER_HEAP = 4;
/** These thresholds make a heap return free space. Without them it keeps up to 64 MB once a large block was freed. */
const THRESHOLDS = [`mmap_threshold=${2 ** 20}`, `trim_threshold=${4 * 2 ** 20}`];

/** Returns the value for GLIBC_TUNABLES. */
export function libcTunables(withHugePages = needsHugePagesFromLibc()): string {
  const heaps = Math.ceil(availableParallelism() / CORES_PER_HEAP);
  const tunables = [`arena_max=${heaps}`, ...THRESHOLDS, ...(withHugePages ? ['hugetlb=1'] : [])];
  return tunables.map((one) => `glibc.malloc.${one}`).join(':');
}
