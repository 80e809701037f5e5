/**
 * Selects the shards that SCAN, KEYS, DBSIZE and RANDOMKEY report. When each worker is presented as a separate node, a
 * node reports only its own share of the shards (rule "every map stays correct").
 */
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import type { CommandContext } from './command-context.ts';

/**
 * Returns true if the running command, which must have `runsOnClientThread`, should include this shard. `hasHashTag` is
 * true if the command's pattern contains a hash tag. Clients send such a command, like a script, only to the node that
 * their slot map lists for the slot, so it covers every shard that the node has owned.
 */
export function isReported(ctx: CommandContext, shard: number, hasHashTag: boolean): boolean {
  if (!ctx.mayUse(shard)) return false;
  const share = ctx.session?.share ?? null;
  return share === null || (hasHashTag || ctx.inScript ? share.hasOwned : share.counts)[shard];
}

/** Returns the keyspaces of the held shards that the command reports. */
export function reportedSpaces(ctx: CommandContext, hasHashTag = false): Keyspace[] {
  const spaces: Keyspace[] = [];
  for (const shard of ctx.commandShards) if (isReported(ctx, shard, hasHashTag)) spaces.push(ctx.spaceOf(shard));
  return spaces;
}
