/**
 * Sizes the address space of the page pools that the shards allocate from. It is reserved at startup, and depends on
 * the memory available to the process rather than on `maxmemory`. That setting can therefore be raised at run time, and
 * every thread has all buffers from the start.
 */

import { ownAddressBytes } from '../../../native-free-shm/available-memory.ts';
import { SPARE_SHARE } from '../../../native-free-shm/memory/pool-segments.ts';
import type { AddressLimits } from '../../env/address-space.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;
/**
 * The largest data capacity of one pool. Handles can address 64 segments, of which the first few are short and five are
 * spare.
 */
const MAX_POOL_BYTES = 52 * GIB;
const MAX_SPARE_BYTES = 256 * MIB;
const MIN_SPARE_BYTES = 16 * MIB;
/**
 * Extra address space beyond physical memory. A command reserves twice the bytes that it may need, and a value can be
 * 512 MiB.
 */
const SLACK_BYTES = 2 * GIB;
/**
 * The fraction of a limited address space that the pools may use. Node.js threads and the other shared tables need the
 * rest.
 */
const ADDRESS_SHARE = 3 / 8;

export interface PoolCapacity {
  /** The number of pools. Shard i uses pool i mod `pools`. */
  readonly pools: number;
  /** The address space for data in each pool. */
  readonly arenaBytes: number;
}

/**
 * Returns the number and size of the pools: one pool that can hold all available memory or, if handles cannot address
 * that much, several pools with twice that capacity in total.
 */
export function poolCapacity({ memoryBytes, addressBytes }: AddressLimits, shards: number): PoolCapacity {
  const wantedBytes = Math.ceil(memoryBytes / GIB) * GIB + SLACK_BYTES;
  const pools = wantedBytes <= MAX_POOL_BYTES ? 1 : Math.min(Math.ceil((2 * wantedBytes) / MAX_POOL_BYTES), shards);
  const allowedBytes = Math.min(addressBytes * ADDRESS_SHARE, ownAddressBytes(addressBytes) / 2) / pools;
  const dataBytes = Math.max(allowedBytes / (1 + SPARE_SHARE), allowedBytes - MAX_SPARE_BYTES);
  return { pools, arenaBytes: Math.floor(Math.min(wantedBytes, MAX_POOL_BYTES, dataBytes) / MIB) * MIB };
}

/** Returns how many spare bytes a pool gets in addition to its `dataBytes`. */
export function spareBytes(dataBytes: number): number {
  return Math.min(Math.max(dataBytes * SPARE_SHARE, MIN_SPARE_BYTES), MAX_SPARE_BYTES);
}
