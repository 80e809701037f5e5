/** The shared memory for watches and blocked clients of a shard; interest-table.ts and waiter-queues.ts use it. */
import { type ArenaMemory, createArenaMemory } from '../../../native-free-shm/memory/arena.ts';
import { tableCapacity } from '../../../native-free-shm/system-room.ts';

/** The address space per shard. It is committed as it is used. */
const INTEREST_ARENA_BYTES = 64 << 20;
/**
 * Root words after those of the databases: numbers of watches, of waiters, of keys with waiters, of keys with `group`
 * waiters, of watched keys, of locks.
 */
const COUNTS = 6;

export interface InterestMemory {
  roots: SharedArrayBuffer;
  arena: ArenaMemory;
}

/** Returns the empty memory for one of `shards` shards. Its arena is apart from the data. */
export function createInterestMemory(databases: number, shards: number): InterestMemory {
  return {
    roots: new SharedArrayBuffer((databases + COUNTS) * 4),
    arena: createArenaMemory(tableCapacity(INTEREST_ARENA_BYTES, shards)),
  };
}
