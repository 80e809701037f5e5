/** Resolves the setting `shards` to a shard count. */
import { MAX_SHARDS } from '../../storage/shard/shard-set.ts';

/**
 * The maximum default shard count. Each shard adds a journal write to a flush, and a latch acquisition to commands such
 * as DBSIZE. A server that needs only one worker pays that cost without benefit, and the count cannot be changed later
 * (docs/internals/decisions.md).
 */
const MAX_DEFAULT_SHARDS = 16;

/**
 * Returns the number of shards for a new data set, or an error message. The setting 0 means `given`, the environment
 * variable SKEIN_DEFAULT_SHARDS, or else one shard per core, up to 16. The variable is for a deployment that knows its
 * share of the machine but not whether its volume has data, since an existing data set must match the setting.
 */
export function wantedShards(setting: number, cores: number, given = ''): number | string {
  if (given !== '' && !(/^[1-9]\d*$/.test(given) && Number(given) <= MAX_SHARDS))
    return `SKEIN_DEFAULT_SHARDS must be a number from 1 to ${MAX_SHARDS}, not '${given}'.`;
  return setting || Number(given) || Math.min(cores, MAX_DEFAULT_SHARDS);
}
