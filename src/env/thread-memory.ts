/** What a new thread takes from the system. If V8 does not get that, it ends the whole process. */
import type { ResourceLimits } from 'node:worker_threads';
import { addressRoom, commitRoom } from '../../native-free-shm/system-room.ts';

/** V8 would take 512 MB for the machine code of each thread, and Linux counts it. Until Node.js 22 it was this much. */
const CODE_RANGE_MB = 128;
/** The default of Node.js. */
const STACK_MB = 4;
/** The heap of a thread that has just started, and some room for the other threads. */
const HEAP_MB = 64;
/** V8 reserves this much for the tables of each thread, without committing it. */
const TABLES_MB = 256;
const MIB = 2 ** 20;

const DEFAULTS = { codeRangeSizeMb: CODE_RANGE_MB, stackSizeMb: STACK_MB };

/** Returns false if Linux has no memory for `count` new threads now. Other systems commit only what a thread uses. */
export function hasMemoryForThreads(count: number, wanted: ResourceLimits): boolean {
  const { codeRangeSizeMb, stackSizeMb } = { ...DEFAULTS, ...wanted };
  const bytes = count * (codeRangeSizeMb + stackSizeMb + HEAP_MB) * MIB;
  return bytes <= commitRoom() && bytes + count * TABLES_MB * MIB <= addressRoom();
}

/** Returns the limits to start `count` threads with. Throws an error with `syscall` if there is no memory for them. */
export function limitsOfThreads(count: number, wanted: ResourceLimits = {}): ResourceLimits {
  if (hasMemoryForThreads(count, wanted)) return { ...DEFAULTS, ...wanted };
  throw Object.assign(new Error('the system has no memory for another thread'), { syscall: 'mmap' });
}
