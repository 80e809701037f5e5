/** Stamps are pairs of shard and journal position, in one list. */
import type { Journal } from '../../storage/journal/journal.ts';

/** The ends of these journals. Shards without a journal have no stamp. */
export function endStamps(journals: readonly Journal[]): number[] {
  return journals.flatMap((journal) => (journal.enabled ? [journal.shard, journal.head()] : []));
}

/** Are all these positions on stable storage? `journals`: by shard. */
export function areSynced(journals: readonly Journal[], stamps: readonly number[]): boolean {
  for (let i = 0; i < stamps.length; i += 2) if (journals[stamps[i]].durable() < stamps[i + 1]) return false;
  return true;
}
