import fc from 'fast-check';
import { expect, test } from 'vitest';
import { RecentKeys } from '../../../../../src/engine/dispatch/admit/shard-router.ts';
import { Args } from '../../../../../src/resp/args.ts';
import { InProcess } from '../../../commands/in-process.ts';

test('keys that differ in one byte, or in their length, get the hash and the shard that the router computes', () => {
  const { router } = new InProcess({ shards: 4 }).parts().executor;
  const recent = new RecentKeys(router);
  const check = (length: number, changed: number[]): void => {
    for (const at of changed) {
      const key = Array.from({ length }, (_, i) => (i === at ? '\xff' : '\0')).join('');
      const [mine, plain] = [Args.of('GET', key), Args.of('GET', key)];
      const shard = router.locateAhead(plain, 1);
      expect([recent.locate(mine, 1), mine.keyShard, mine.keyHash]).toEqual([shard, shard, plain.keyHash]);
    }
  };
  fc.assert(fc.property(fc.nat(60), fc.array(fc.nat(60)), check), { numRuns: 1000 });
});
