import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { spreadShards } from '../../../../src/storage/shard/shard-owners.ts';

const workerCount = fc.integer({ min: 1, max: 12 });
const countsOf = (owners: number[], workers: number) =>
  Array.from({ length: workers }, (_, worker) => owners.filter((owner) => owner === worker).length);

test('shards are spread evenly over any new number of workers, from any earlier assignment', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(11), { minLength: 1, maxLength: 64, size: 'max' }), workerCount, (before, workers) => {
      const owners = spreadShards(before, workers);
      const counts = countsOf(owners, workers);
      expect(Math.max(...owners)).toBeLessThan(workers);
      expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1);
    }),
  );
});

test('shards move only from removed workers or to added workers', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 64 }), workerCount, workerCount, (shards, before, after) => {
      const inTurn = Array.from({ length: shards }, (_, shard) => shard % before);
      for (const [shard, to] of spreadShards(inTurn, after).entries())
        if (inTurn[shard] < after && to < before) expect(to).toBe(inTurn[shard]);
    }),
  );
});
