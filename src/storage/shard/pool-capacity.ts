/**
 * The address space of the pools that shards take their pages from. It is reserved at the start and follows what the
 * process can get, not `maxmemory`: so that setting can be raised, and no thread ever meets a handle into a segment
 * that it does not know.
 */
import type { AddressLimits } from '../../env/address-space.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;
/** Handles reach 64 GiB, including the spare pages. */
const MAX_POOL_BYTES = 60 * GIB;
const MAX_SPARE_BYTES = 4 * GIB;
/** Writes to a shard wait while more than this is not in its journal file. */
const MAX_BACKLOG_BYTES = 64 * MIB;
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
export function poolCapacity(
  { memoryBytes, addressBytes }: AddressLimits,
  shards: number,
  maxBytes = Infinity,
): PoolCapacity {
  const wantedBytes = Math.min(Math.ceil(memoryBytes / GIB) * GIB + SLACK_BYTES, maxBytes);
  const pools = wantedBytes <= MAX_POOL_BYTES ? 1 : Math.min(Math.ceil((2 * wantedBytes) / MAX_POOL_BYTES), shards);
  const allowedBytes = (addressBytes * ADDRESS_SHARE) / pools;
  const dataBytes = Math.max(allowedBytes / 1.5, allowedBytes - MAX_SPARE_BYTES);
  return { pools, arenaBytes: Math.floor(Math.min(wantedBytes, MAX_POOL_BYTES, dataBytes) / MIB) * MIB };
}

/** Returns the spare bytes of a pool with `dataBytes` for data. */
export function spareBytes(dataBytes: number): number {
  return Math.min(Math.max(dataBytes / 2, MIN_SPARE_BYTES), MAX_SPARE_BYTES);
}

/**
 * Returns the bounds for those who take spare pages without asking. In a small address space they get a quarter of them
 * each, as do the two kinds of snapshots.
 */
export function logCapacity(
  { arenaBytes }: PoolCapacity,
  shards: number,
): { backlogBytes: number; streamBytes: number } {
  return {
    backlogBytes: Math.min(MAX_BACKLOG_BYTES, Math.floor(spareBytes(arenaBytes) / 4 / shards)),
    // The stream keeps half of its capacity.
    streamBytes: arenaBytes / 4,
  };
}
