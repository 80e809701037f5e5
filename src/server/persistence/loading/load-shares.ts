/**
 * Which worker loads which shards. The workers in service take them in turn, and keep their shares until the load ends.
 * The owners do not decide: they follow the load of commands, not the amount of data, and they may change meanwhile.
 */
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import type { LoadShare } from '../../threads/thread-messages.ts';

/** Returns the number of workers for a load that begins now. */
export function loadingWorkers({ owners }: ShardAccess): number {
  return Math.min(owners.inService, owners.ofShard.length);
}

/** Returns the worker that loads a shard, from 0 to `loaders` - 1. */
export function loaderOf(shard: number, loaders: number): number {
  return shard % loaders;
}

/** Returns a function that tells whether a shard belongs to this share of the load. */
export function shardsOf({ part, of }: LoadShare): (shard: number) => boolean {
  return (shard) => loaderOf(shard, of) === part;
}
