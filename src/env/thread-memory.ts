/**
 * Estimates the memory that a new thread needs. It is checked in advance, because V8 aborts the whole process if it
 * cannot get that memory.
 */
import type { ResourceLimits } from 'node:worker_threads';
import { committableBytes, freeAddressBytes } from '../../native-free-shm/available-memory.ts';

/**
 * The code range of each thread. V8 would otherwise take 512 MB per thread, which Linux counts against the memory
 * limits.
 */
const CODE_RANGE_MB = 128;
/** Node.js's default stack size for a worker thread. */
const STACK_MB = 4;
/** The heap of a newly started thread, plus some headroom for the other threads. */
const HEAP_MB = 64;
/** V8 reserves this much for the tables of each thread, without committing it. */
const TABLES_MB = 256;
const MIB = 2 ** 20;

const DEFAULTS = { codeRangeSizeMb: CODE_RANGE_MB, stackSizeMb: STACK_MB };

/**
 * Returns false if Linux cannot currently provide the memory for `count` new threads, and commit `keptBytes` more.
 * Always true on other systems, which commit only what a thread uses.
 */
export function hasMemoryForThreads(count: number, wanted: ResourceLimits, keptBytes = 0): boolean {
  const { codeRangeSizeMb, stackSizeMb } = { ...DEFAULTS, ...wanted };
  const bytes = count * (codeRangeSizeMb + stackSizeMb + HEAP_MB) * MIB;
  return bytes + keptBytes <= committableBytes() && bytes + count * TABLES_MB * MIB <= freeAddressBytes();
}

/**
 * Returns the resource limits for starting `count` threads. Throws an error with a `syscall` property if there is not
 * enough memory for them.
 */
export function limitsOfThreads(count: number, wanted: ResourceLimits = {}): ResourceLimits {
  if (hasMemoryForThreads(count, wanted)) return { ...DEFAULTS, ...wanted };
  throw Object.assign(new Error('the system has no memory for another thread'), { syscall: 'mmap' });
}
