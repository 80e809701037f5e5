import type { Random } from '../../env/random.ts';
import { ID_DIGITS } from './replication-memory.ts';

/** Returns a random replication id for a new replication history. */
export function newHistoryId(random: Random): string {
  return random.hex(ID_DIGITS / 2);
}
