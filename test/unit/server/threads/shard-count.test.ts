import { expect, test } from 'vitest';
import { wantedShards } from '../../../../src/server/threads/shard-count.ts';

test('the default shard count is one per core, up to 16', () => {
  expect([1, 2, 16, 17, 96].map((cores) => wantedShards(0, cores))).toEqual([1, 2, 16, 16, 16]);
});

test('an explicit shard count is used whatever the number of cores', () => {
  expect([wantedShards(64, 2), wantedShards(1, 96)]).toEqual([64, 1]);
});
