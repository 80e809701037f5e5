/**
 * Temporary hash indexes for the inputs of intersections and differences, of sets and of sorted sets. A listpack has
 * only linear search, so looking up all members of another input would take quadratic time.
 */

import { ScoreCollector } from '../../storage/types/sorted-sets/score-collector.ts';

/** With fewer members or look-ups, linear searches cost less than building an index. */
const MIN_COUNT = 16;
/** These limits bound the memory that a thread keeps for indexes. Other inputs are searched linearly. */
const MAX_INDEXES = 16;
const MAX_LISTPACK_BYTES = 64 * 1024;

const indexes: ScoreCollector[] = [];

/**
 * Returns an empty collector for the caller to fill with the members of input number `position` (from 1), a listpack of
 * `members` members in `bytes` bytes. Returns null if that input is to be searched directly. The collector is valid
 * until the next command.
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
