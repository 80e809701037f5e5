import { randomHex } from '../../env/random.ts';
import { ID_DIGITS } from './replication-memory.ts';

/** Returns the replication id for a history that begins now. */
export function newHistoryId(): string {
  return randomHex(ID_DIGITS / 2);
}
