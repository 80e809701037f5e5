/** Settings of glibc's allocator, which it reads from the environment when a process starts. Other C libraries ignore them. */
import { availableParallelism } from 'node:os';
import { needsHugePagesFromLibc } from './huge-pages.ts';

/** By default each thread has a heap that keeps its own peak. Only TLS calls malloc often, so this many cores can share a heap and its lock. */
const CORES_PER_HEAP = 4;
/** By default a heap keeps up to 64 MB of free space once a large block was freed. */
const THRESHOLDS = [`mmap_threshold=${2 ** 20}`, `trim_threshold=${4 * 2 ** 20}`];

/** Returns the value for GLIBC_TUNABLES. */
export function libcTunables(withHugePages = needsHugePagesFromLibc()): string {
  const heaps = Math.ceil(availableParallelism() / CORES_PER_HEAP);
  const tunables = [`arena_max=${heaps}`, ...THRESHOLDS, ...(withHugePages ? ['hugetlb=1'] : [])];
  return tunables.map((one) => `glibc.malloc.${one}`).join(':');
}
