/** The invariants of hashes, sets, sorted sets and streams, which DEBUG CHECK omits. */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { TYPE_HASH, TYPE_SET, TYPE_SORTED_SET, TYPE_STREAM } from '../../../../src/storage/keyspace/entry.ts';
import type { Life } from '../server.ts';

/** Throws if a value of an idle server is damaged. */
export function checkStructures({ acceptor }: Life): void {
  acceptor!.access.followPools();
  for (const ks of acceptor!.access.spaces) {
    const { hashes, sets, sortedSets, streams } = ks.values;
    const kinds = { [TYPE_HASH]: hashes, [TYPE_SET]: sets, [TYPE_SORTED_SET]: sortedSets, [TYPE_STREAM]: streams };
    for (const db of ks.openDatabases) {
      const entries: Handle[] = [];
      ks.forEach(db, (entry) => entries.push(entry));
      for (const entry of entries)
        kinds[ks.typeOf(entry) as keyof typeof kinds]?.check(ks.structure(entry), ks.encodingOf(entry));
      ks.fieldExpiries.check(db);
    }
  }
}
