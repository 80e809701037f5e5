/**
 * The address space of the pools that shards take their pages from. It is reserved at the start and follows what the
 * process can get, not `maxmemory`: so that setting can be raised, and every thread has all buffers.
 */
import { SPARE_SHARE } from '../../../native-free-shm/memory/pool-segments.ts';
import { ownAddressBytes } from '../../../native-free-shm/system-room.ts';
import type { AddressLimits } from '../../env/address-space.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;
/** Handles reach 64 segments. The first ones are short, and five are spare. */
const MAX_POOL_BYTES = 52 * GIB;
const MAX_SPARE_BYTES = 256 * MIB;
const MIN_SPARE_BYTES = 16 * MIB;
/** A command sets aside twice the bytes that it can need, and a value can have 512 MiB. */
const SLACK_BYTES = 2 * GIB;
/** The threads of Node.js and the other shared tables need the rest of a limited address space. */
const ADDRESS_SHARE = 3 / 8;

export interface PoolCapacity {
  /** The number of pools. Shard i uses pool i mod `pools`. */
  readonly pools: number;
  /** The address space for data in each pool. */
  readonly arenaBytes: number;
}

/**
 * Returns one pool that can hold all memory. Where handles do not reach that far, it returns several, with twice the
 * space together.
 */
export function poolCapacity({ memoryBytes, addressBytes }: AddressLimits, shards: number): PoolCapacity {
  const wantedBytes = Math.ceil(memoryBytes / GIB) * GIB + SLACK_BYTES;
  const pools = wantedBytes <= MAX_POOL_BYTES ? 1 : Math.min(Math.ceil((2 * wantedBytes) / MAX_POOL_BYTES), shards);
  const allowedBytes = Math.min(addressBytes * ADDRESS_SHARE, ownAddressBytes(addressBytes) / 2) / pools;
  const dataBytes = Math.max(allowedBytes / (1 + SPARE_SHARE), allowedBytes - MAX_SPARE_BYTES);
  return { pools, arenaBytes: Math.floor(Math.min(wantedBytes, MAX_POOL_BYTES, dataBytes) / MIB) * MIB };
}

/** Returns the spare bytes of a pool with `dataBytes` for data. */
export function spareBytes(dataBytes: number): number {
  return Math.min(Math.max(dataBytes * SPARE_SHARE, MIN_SPARE_BYTES), MAX_SPARE_BYTES);
}
