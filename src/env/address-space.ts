/** How much memory this process can use and address. */
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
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
    addressBytes: maxAddressBytes(),
  };
}

function maxAddressBytes(): number {
  try {
    return Number(/^Max address space +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1] ?? Infinity);
  } catch {
    // Only Linux has this file.
    return Infinity;
  }
}

/**
 * Returns the address space for a table that is rarely full: `wantedBytes`, or less under `ulimit -v`. It is a power of
 * two if that is.
 */
export function tableCapacity({ addressBytes }: AddressLimits, wantedBytes: number): number {
  return Math.min(wantedBytes, 2 ** Math.floor(Math.log2(addressBytes / 64)));
}
