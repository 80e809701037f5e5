/** The meaning of a range of scores, for comparison with the searches. */
import type { ScoreRange } from '../../../../../src/storage/types/sorted-sets/score-range.ts';

export function isInRange({ min, max, minExcluded, maxExcluded }: ScoreRange, score: number): boolean {
  return (minExcluded ? score > min : score >= min) && (maxExcluded ? score < max : score <= max);
}
