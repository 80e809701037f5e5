/**
 * Settings of glibc's allocator, which it reads from the environment when a process starts. Other C libraries ignore
 * them.
 */
import { availableCores } from './cgroups.ts';

/**
 * The number of cores per malloc arena. By default glibc gives each thread its own arena, which retains its peak size.
 * Commands rarely call malloc, so sharing an arena's lock costs little.
 */
const CORES_PER_HEAP = 4;
/**
 * Fixed thresholds that make malloc return free memory to the OS. With the default dynamic thresholds, an arena retains
 * up to 64 MB once a large block has been freed.
 */
const THRESHOLDS = [`mmap_threshold=${2 ** 20}`, `trim_threshold=${4 * 2 ** 20}`];

/** Returns the value for GLIBC_TUNABLES. */
export function libcTunables(): string {
  const heaps = Math.ceil(availableCores() / CORES_PER_HEAP);
  const tunables = [`arena_max=${heaps}`, ...THRESHOLDS];
  return tunables.map((one) => `glibc.malloc.${one}`).join(':');
}
