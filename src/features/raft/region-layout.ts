/**
 * Maps regions to shards. Region 0 starts with all shards; region 1 takes its upper half; regions 2 and 3 take the
 * upper halves of 0 and 1; and so on.
 */

import type { ShardRange } from '../../storage/shard/shard-range.ts';
import type { LogEntry } from './core/raft-types.ts';

/** Returns the region from which `region` splits off. `region` must not be 0. */
export function parentOfRegion(region: number): number {
  return region - 2 ** (31 - Math.clz32(region));
}

/**
 * Returns the first shard of a region. Each bit of the region number, starting with the lowest, selects the lower or
 * upper half of the remaining range.
 */
export function firstShardOf(region: number, shardCount: number): number {
  let share = 0;
  for (let bits = region, half = 0.5; bits > 0; bits >>= 1, half /= 2) share += (bits & 1) * half;
  return Math.floor(share * shardCount);
}

/** Returns the maximum number of regions. With more regions, some region could be left without a shard. */
export function maxRegions(shardCount: number): number {
  return 2 ** (31 - Math.clz32(shardCount));
}

/** Returns the shard range of a region, which ends where the next of the `existing` regions begins. */
export function shardsOfRegion(region: number, existing: readonly number[], shardCount: number): ShardRange {
  const first = firstShardOf(region, shardCount);
  const later = existing.map((other) => firstShardOf(other, shardCount)).filter((shard) => shard > first);
  return { first, end: Math.min(shardCount, ...later) };
}

/** Returns the region that the next split of `region` creates, or Infinity if it cannot split. */
export function nextChildOf(region: number, shards: ShardRange, shardCount: number): number {
  for (let step = 2 ** (32 - Math.clz32(region)); step < maxRegions(shardCount); step *= 2)
    if (firstShardOf(region + step, shardCount) < shards.end) return region + step;
  return Infinity;
}

/** Returns the payload of a `split` log entry: the number of the new region. */
export function encodeSplit(child: number): Uint8Array {
  return Uint8Array.of(child & 0xff, child >> 8);
}

/** Returns the number of the region that a log entry of the kind `split` creates. */
export function childOfSplit(entry: LogEntry): number {
  return entry.bytes[0] | (entry.bytes[1] << 8);
}
