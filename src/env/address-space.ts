/** How much memory this process can use and address. */
import { totalmem } from 'node:os';
import { committableBytes, processLimit } from '../../native-free-shm/available-memory.ts';
import { containerMemoryLimit } from './cgroups.ts';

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

/**
 * Returns true if Linux will commit any number of 1 GiB segments that are never written: there is no `ulimit -d` or
 * strict overcommit accounting, and the machine has at least 2 GiB of memory.
 */
export function grantsAnyCommit(): boolean {
  return committableBytes() === Infinity && totalmem() >= 2 * 2 ** 30;
}
