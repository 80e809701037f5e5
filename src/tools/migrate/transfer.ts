/** The interface and helpers shared by the replica and scan methods. */
import { counted } from './migrate-screen.ts';
import { examples, keyName } from './omissions.ts';
import { type KeyBatch, MigrateError, type Peer } from './peer.ts';

/** A method of transferring the data to the target. The steps are called in this order, and throw MigrateError. */
export interface Transfer {
  /** Copies the data while the source still accepts writes. */
  prepare(): Promise<void>;
  /** Ensures that the target has exactly the data of the source. Writes at the source must be paused. */
  complete(): Promise<void>;
  /** Makes the target independent of the source. */
  release(): Promise<void>;
  /** A message that tells the operator the current state if no handover follows `prepare`. */
  readonly interim: string;
}

/** Returns the number of keys in the batches, followed by some of their names in brackets. */
export function differenceText(batches: readonly KeyBatch[]): string {
  const names = batches.flatMap(({ db, keys }) => keys.map((key) => keyName(db, key)));
  return `${counted(names.length, 'keys')} (${examples(names)})`;
}

/**
 * Returns a function that throws if the target has evicted keys since this call. The comparison alone would miss a key
 * that is evicted after it was compared.
 */
export async function watchEvictions(target: Peer): Promise<() => Promise<void>> {
  const evictions = async () => (await target.info('stats')).get('evicted_keys');
  const before = await evictions();
  return async () => {
    if ((await evictions()) !== before) throw new MigrateError('The target is evicting keys. Raise its maxmemory.');
  };
}

/**
 * Throws a MigrateError if the batches contain any keys. The caller passes the keys that differ between the servers.
 */
export function refuseDifferences(batches: readonly KeyBatch[]): void {
  if (batches.some(({ keys }) => keys.length > 0))
    throw new MigrateError(`The target differs from the source in ${differenceText(batches)}.`);
}
