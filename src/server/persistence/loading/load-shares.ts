/**
 * Assigns shards to workers for loading. The workers in service take the shards round-robin, and the assignment is
 * fixed until the load has finished. Shard ownership is not used, because it follows the command load rather than the
 * amount of data, and may change during the load.
 */
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import type { LoadShare } from '../../threads/thread-messages.ts';

/** Returns how many workers take part in a load that starts now. */
export function loadingWorkers({ owners }: ShardAccess): number {
  return Math.min(owners.inService, owners.ofShard.length);
}

/** Returns the worker that loads a shard, from 0 to `loaders` - 1. */
export function loaderOf(shard: number, loaders: number): number {
  return shard % loaders;
}

/** Returns a predicate that is true for the shards that worker `part` (out of `of` workers) loads. */
export function shardsOf({ part, of }: LoadShare): (shard: number) => boolean {
  return (shard) => loaderOf(shard, of) === part;
}
