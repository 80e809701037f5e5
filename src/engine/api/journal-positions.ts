/** Stamps are pairs of shard and journal position, in one list. */
import type { Journal } from '../../storage/journal/journal.ts';

/** The ends of these journals. Shards without a journal have no stamp. */
export function endPositions(journals: readonly Journal[]): number[] {
  return journals.flatMap((journal) => (journal.enabled ? [journal.shard, journal.head()] : []));
}

/** Are all these positions on stable storage? `journals`: by shard. */
export function areSynced(journals: readonly Journal[], positions: readonly number[]): boolean {
  for (let i = 0; i < positions.length; i += 2) if (journals[positions[i]].durable() < positions[i + 1]) return false;
  return true;
}
