/** What the two methods have in common. */
import { counted } from './migrate-screen.ts';
import { examples, keyName } from './omissions.ts';
import { type KeyBatch, MigrateError, type Peer } from './peer.ts';

/** A way to bring the data to the target. The steps come in this order, and throw MigrateError. */
export interface Transfer {
  /** Copies while the source takes writes. */
  prepare(): Promise<void>;
  /** Makes sure that the target has exactly the data of the source, which takes no writes now. */
  complete(): Promise<void>;
  /** Makes the target independent of the source. */
  release(): Promise<void>;
  /** Sentences that tell the operator where things are if no hand-over follows `prepare`. */
  readonly interim: string;
}

/** Returns the number of keys in the batches, followed by some of their names in brackets. */
export function differenceText(batches: readonly KeyBatch[]): string {
  const names = batches.flatMap(({ db, keys }) => keys.map((key) => keyName(db, key)));
  return `${counted(names.length, 'keys')} (${examples(names)})`;
}

/**
 * Returns a function that throws if the target has evicted keys since this call. They may have been compared already.
 */
export async function watchEvictions(target: Peer): Promise<() => Promise<void>> {
  const evictions = async () => (await target.info('stats')).get('evicted_keys');
  const before = await evictions();
  return async () => {
    if ((await evictions()) !== before) throw new MigrateError('The target evicts keys. Raise its maxmemory.');
  };
}

/** Throws if there are keys that differ although the source takes no writes. */
export function refuseDifferences(batches: readonly KeyBatch[]): void {
  if (batches.some(({ keys }) => keys.length > 0))
    throw new MigrateError(`The target differs from the source in ${differenceText(batches)}.`);
}
