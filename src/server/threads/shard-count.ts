/** The number that the setting `shards` stands for. */
import { availableParallelism } from 'node:os';

/**
 * Each shard adds a journal write to a flush, and a latch to commands such as DBSIZE. A server that one worker can
 * serve pays that without a gain, and the number cannot be changed later (docs/internals/decisions.md).
 */
const MAX_DEFAULT_SHARDS = 16;

/** Returns the number of shards for a new data set. The setting 0 means one shard per core, up to 16. */
export function wantedShards(setting: number, cores = availableParallelism()): number {
  return setting || Math.min(cores, MAX_DEFAULT_SHARDS);
}
