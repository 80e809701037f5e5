/**
 * Temporary hash indexes for the inputs of intersections and differences, of sets and of sorted sets. A listpack has
 * only linear search, so looking up all members of another input would take quadratic time.
 */

import { ScoreCollector } from '../../storage/types/sorted-sets/score-collector.ts';

/**
 * If the input has fewer members than this, or is searched fewer times, linear search is cheaper than building an
 * index.
 */
const MIN_COUNT = 16;
/** These limits bound the memory that a thread keeps for indexes. Other inputs are searched linearly. */
const MAX_INDEXES = 16;
const MAX_LISTPACK_BYTES = 64 * 1024;

const indexes: ScoreCollector[] = [];

/**
 * Returns an empty collector to use as the hash index of input number `position` (starting at 1), which the caller then
 * fills. The input is a listpack of `members` members and `bytes` bytes that will be searched about `lookUps` times.
 * Returns null if the input should be searched linearly instead. The collector is valid until the next command.
 */
export function listpackIndex(
  position: number,
  members: number,
  bytes: number,
  lookUps: number,
): ScoreCollector | null {
  if (Math.min(members, lookUps) < MIN_COUNT || position > MAX_INDEXES || bytes > MAX_LISTPACK_BYTES) return null;
  const index = (indexes[position - 1] ??= new ScoreCollector());
  index.clear();
  return index;
}
