/**
 * A cheap atomicity check. Writers set all keys of a group to one unique token, so a reader that sees two tokens saw
 * half a write. The order of writes is left to the linearizability checker.
 */
import type { Reply } from '../../support/reply-reader.ts';

export interface GroupRead {
  readonly keys: readonly string[];
  /** Replies of one MGET over all keys of the group. */
  readonly values: readonly Reply[];
}

/** Returns the reads that saw different tokens within a group whose keys are only ever written together. */
export function tornReads(reads: readonly GroupRead[]): GroupRead[] {
  return reads.filter(({ values }) => values.some((value) => value !== values[0]));
}

/**
 * Returns the reads that find a token in no key or in several keys, while RENAME moves it among the keys of a group.
 */
export function lostTokens(reads: readonly GroupRead[]): GroupRead[] {
  return reads.filter(({ values }) => values.filter((value) => value !== null).length !== 1);
}
