import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ShardSet } from '../../../../src/storage/shard/shard-set.ts';

test('property: a reused ShardSet has the members of a Set, in ascending order', async () => {
  const shards = fc.array(fc.oneof(fc.nat(255), fc.constantFrom(0, 31, 32, 255)));
  const [set, other] = [new ShardSet(), new ShardSet()];
  const all = Array.from({ length: 256 }, (_, shard) => shard);
  const target = new Int32Array(256);
  await fc.assert(
    fc.property(shards, shards, shards, (added, merged, deleted) => {
      set.clear();
      other.clear();
      for (const shard of added) set.add(shard);
      for (const shard of merged) other.add(shard);
      set.addAll(other);
      for (const shard of deleted) set.delete(shard);
      const model = [...new Set([...added, ...merged]).difference(new Set(deleted))].sort((a, b) => a - b);
      expect([...target.subarray(0, set.writeTo(target))]).toEqual(model);
      expect(all.filter((shard) => set.has(shard))).toEqual(model);
    }),
  );
});
