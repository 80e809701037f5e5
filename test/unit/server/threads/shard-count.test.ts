import { expect, test } from 'vitest';
import { wantedShards } from '../../../../src/server/threads/shard-count.ts';

test('the default shard count is one per core, up to 16', () => {
  expect([1, 2, 16, 17, 96].map((cores) => wantedShards(0, cores))).toEqual([1, 2, 16, 16, 16]);
});

test('an explicit shard count is used whatever the number of cores', () => {
  expect([wantedShards(64, 2), wantedShards(1, 96)]).toEqual([64, 1]);
});

test('SKEIN_DEFAULT_SHARDS replaces the number of cores, but not the setting', () => {
  expect([wantedShards(0, 96, '1'), wantedShards(0, 2, '256'), wantedShards(4, 2, '8')]).toEqual([1, 256, 4]);
  for (const wrong of ['0', '257', '1.5', 'two']) expect(wantedShards(0, 2, wrong)).toContain(`not '${wrong}'`);
});
