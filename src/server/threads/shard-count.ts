/** Resolves the setting `shards` to a shard count. */

/**
 * The maximum default shard count. Each shard adds a journal write to a flush, and a latch acquisition to commands such
 * as DBSIZE. A server that needs only one worker pays that cost without benefit, and the count cannot be changed later
 * (docs/internals/decisions.md).
 */
const MAX_DEFAULT_SHARDS = 16;

/** Returns the number of shards for a new data set. The setting 0 means one shard per core, up to 16. */
export function wantedShards(setting: number, cores: number): number {
  return setting || Math.min(cores, MAX_DEFAULT_SHARDS);
}
