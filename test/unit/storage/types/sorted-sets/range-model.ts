/** Returns true if `score` is in the range. This is the reference against which the range searches are compared. */
import type { ScoreRange } from '../../../../../src/storage/types/sorted-sets/score-range.ts';

export function isInRange({ min, max, minExcluded, maxExcluded }: ScoreRange, score: number): boolean {
  return (minExcluded ? score > min : score >= min) && (maxExcluded ? score < max : score <= max);
}
