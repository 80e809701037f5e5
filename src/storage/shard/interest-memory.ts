/** The shared memory for watches and blocked clients of a shard; interest-table.ts and waiter-queues.ts use it. */

import { tableCapacity } from '../../../native-free-shm/available-memory.ts';
import { type ArenaMemory, createArenaMemory } from '../../../native-free-shm/memory/arena.ts';

/** The address space per shard. It is committed as it is used. */
const INTEREST_ARENA_BYTES = 64 << 20;
/**
 * The number of counters that follow the per-database roots: watches, waiters, keys with waiters, keys with `group`
 * waiters, watched keys, and locks.
 */
const COUNTS = 6;

export interface InterestMemory {
  roots: SharedArrayBuffer;
  arena: ArenaMemory;
}

/** Creates the empty interest memory for one of `shards` shards. Its arena is separate from the data arena. */
export function createInterestMemory(databases: number, shards: number): InterestMemory {
  return {
    roots: new SharedArrayBuffer((databases + COUNTS) * 4),
    arena: createArenaMemory(tableCapacity(INTEREST_ARENA_BYTES, shards)),
  };
}
