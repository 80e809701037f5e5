/** How much memory this process can use and address. */
import { freemem, totalmem } from 'node:os';
import { processLimit } from '../../native-free-shm/available-memory.ts';
import { containerFreeMemory, containerMemoryLimit } from './cgroups.ts';

export interface AddressLimits {
  /** The memory of the machine, or the limit of the container if that is lower. */
  readonly memoryBytes: number;
  /** The limit of `ulimit -v`, or Infinity. */
  readonly addressBytes: number;
}

/** Reads the current limits from the OS. */
export function addressLimits(): AddressLimits {
  return {
    memoryBytes: containerMemoryLimit() || totalmem(),
    addressBytes: processLimit('address space'),
  };
}

/** Returns the available memory. Cached files count as free: the kernel drops them when memory is needed. */
export function freeMemoryBytes(): number {
  // Other platforms do not report available memory including the page cache, so assume at least a quarter of the total.
  if (process.platform !== 'linux') return Math.max(freemem(), totalmem() / 4);
  return Math.min(freemem(), containerFreeMemory());
}
