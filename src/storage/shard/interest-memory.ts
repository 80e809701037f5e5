/** The shared memory for watches and blocked clients of a shard; interest-table.ts and waiter-queues.ts use it. */
import { type ArenaMemory, createArenaMemory } from '../../../native-free-shm/memory/arena.ts';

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

/** Returns the empty memory for one shard. Its arena is apart from the data, and has INTEREST_ARENA_BYTES. */
export function createInterestMemory(databases: number): InterestMemory {
  return {
    roots: new SharedArrayBuffer((databases + COUNTS) * 4),
    arena: createArenaMemory(INTEREST_ARENA_BYTES),
  };
}
