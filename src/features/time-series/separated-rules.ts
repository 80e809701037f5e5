/** Finds a rule whose two series would be separated, for example by the split of a Raft region. */
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { slotOf } from '../../storage/keyspace/slot.ts';
import { type Series, seriesAt } from './series-access.ts';
import { seriesStoreOf } from './series-store.ts';

/** Implements DataType.findSeparatedLink. Its cost grows with the number of rules, and not with that of the keys. */
export function findSeparatedRule(
  spaces: readonly Keyspace[],
  shardOfSlot: Uint8Array,
  areSeparated: (shard: number, other: number) => boolean,
): string | null {
  const shardOf = (key: string): number => shardOfSlot[slotOf(Buffer.from(key, 'latin1'), 0, key.length)];
  const find = (db: number, name: string): Series | null => {
    const [ks, key] = [spaces[shardOf(name)], Buffer.from(name, 'latin1')];
    return seriesAt(ks, ks.find(db, ks.hasher.hash(key, 0, key.length), key, 0, key.length));
  };
  for (const ks of spaces) {
    for (const name of seriesStoreOf(ks).links.destinations()) {
      if (!areSeparated(ks.shard, shardOf(name))) continue;
      for (let db = 0; db < ks.databases; db++) {
        const destination = find(db, name);
        const sourceName = destination?.store.links.sourceOf(destination.root) ?? null;
        const source = sourceName === null ? null : find(db, sourceName);
        if (source?.ks === ks && source.store.links.findRule(source.root, name) !== undefined)
          return `the compaction rule from ${JSON.stringify(sourceName)} to ${JSON.stringify(name)}`;
      }
    }
  }
  return null;
}
