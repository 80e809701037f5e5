/** How much memory this process can use and address. */
import { totalmem } from 'node:os';
import { commitRoom, processLimit } from '../../native-free-shm/system-room.ts';
import { containerMemoryLimit } from './memory-limit.ts';

export interface AddressLimits {
  /** The memory of the machine, or the limit of the container if that is lower. */
  readonly memoryBytes: number;
  /** The limit of `ulimit -v`, or Infinity. */
  readonly addressBytes: number;
}

/** Reads the limits that are in force now. */
export function addressLimits(): AddressLimits {
  return {
    memoryBytes: containerMemoryLimit() || totalmem(),
    addressBytes: processLimit('address space'),
  };
}

/**
 * Returns true if Linux commits segments of 1 GiB that are never used: without `ulimit -d` and strict accounting, and
 * with more memory than one of them.
 */
export function grantsAnyCommit(): boolean {
  return commitRoom() === Infinity && totalmem() >= 2 * 2 ** 30;
}
