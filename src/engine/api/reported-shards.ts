/**
 * Which shards SCAN, KEYS, DBSIZE and RANDOMKEY report. A worker's node reports its share
 * (rule "every map stays correct").
 */
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import type { CommandContext } from './command-context.ts';

/**
 * Returns true if the command, which must have `runsOnClientThread`, reports this shard. `hasHashTag` is true if its
 * pattern has a hash tag. Clients send such a command, like a script, to the one node that their map names for the
 * slot.
 */
export function isReported(ctx: CommandContext, shard: number, hasHashTag: boolean): boolean {
  if (!ctx.mayUse(shard)) return false;
  const share = ctx.session?.share ?? null;
  return share === null || (hasHashTag || ctx.inScript ? share.hasOwned : share.counts)[shard];
}

/** Returns the keyspaces of the held shards that the command reports. */
export function reportedSpaces(ctx: CommandContext, hasHashTag = false): Keyspace[] {
  const spaces: Keyspace[] = [];
  for (let i = 0; i < ctx.heldCount; i++)
    if (isReported(ctx, ctx.held[i], hasHashTag)) spaces.push(ctx.spaceOf(ctx.held[i]));
  return spaces;
}
