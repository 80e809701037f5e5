import { randomHex } from '../../env/random.ts';
import { ID_DIGITS } from './replication-memory.ts';

/** Returns a random replication id for a new replication history. */
export function newHistoryId(): string {
  return randomHex(ID_DIGITS / 2);
}
