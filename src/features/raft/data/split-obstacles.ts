/** Checks that a division into regions separates no linked keys, because a command can use only one region. */
import { DATA_TYPES } from '../../../storage/keyspace/data-type-table.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import type { SharedRaftState } from '../raft-memory.ts';

declare module '../../../storage/keyspace/data-type.ts' {
  interface DataType {
    /**
     * For a type whose values name other keys (rule "linked keys"): describes a link between two shards for which
     * `areSeparated` is true, or returns null if there is none. The caller holds all latches.
     */
    findSeparatedLink?(
      spaces: readonly Keyspace[],
      shardOfSlot: Uint8Array,
      areSeparated: (shard: number, other: number) => boolean,
    ): string | null;
  }
}

/**
 * Returns why regions must not begin at `firstShards`, or null if they may. Links between the existing regions do not
 * count. The caller must hold all latches.
 */
export function findSplitObstacle(
  { spaces, shardOfSlot }: ShardAccess,
  { regionOfShard }: SharedRaftState,
  firstShards: readonly number[],
): string | null {
  const areSeparated = (shard: number, other: number): boolean =>
    regionOfShard[shard] === regionOfShard[other] && firstShards.some((first) => shard < first !== other < first);
  for (const type of DATA_TYPES) {
    const link = type?.findSeparatedLink?.(spaces, shardOfSlot, areSeparated) ?? null;
    if (link !== null) return `a split would separate the keys of ${link}. Give them one hash tag, or delete the rule`;
  }
  return null;
}
