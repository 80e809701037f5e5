/** Helpers for journal positions stored as flat arrays: [shard, position, shard, position, …]. */
import type { Journal } from '../../../storage/journal/journal.ts';

/** Returns the end positions of these journals. Shards without a journal are left out. */
export function endPositions(journals: readonly Journal[]): number[] {
  return journals.flatMap((journal) => (journal.enabled ? [journal.shard, journal.head()] : []));
}

/** Returns true if all these positions are on stable storage. `journals` is indexed by shard. */
export function areSynced(journals: readonly Journal[], positions: readonly number[]): boolean {
  for (let i = 0; i < positions.length; i += 2) if (journals[positions[i]].durable() < positions[i + 1]) return false;
  return true;
}
