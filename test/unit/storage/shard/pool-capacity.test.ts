import { expect, test } from 'vitest';
import { createPoolMemory } from '../../../../native-free-shm/memory/page-pool.ts';
import { poolCapacity, spareBytes } from '../../../../src/storage/shard/pool-capacity.ts';

const GIB = 2 ** 30;

test.each([
  [0.25, 8, 1, 3],
  [24, 8, 1, 26],
  [50, 1, 1, 52],
  [128, 8, 5, 52],
  [128, 2, 2, 52],
])('%d GiB of memory and %d shards get %d pools of %d GiB', (memory, shards, pools, each) => {
  const capacity = poolCapacity({ memoryBytes: memory * GIB, addressBytes: Infinity }, shards);
  expect(capacity).toEqual({ pools, arenaBytes: each * GIB });
  expect(() => createPoolMemory(capacity.arenaBytes, spareBytes(capacity.arenaBytes))).not.toThrow();
});

test.each([4, 8, 16, 40, 200])('the pools take less than half of an address space of %d GiB', (limit) => {
  for (const memory of [24, 256]) {
    const { pools, arenaBytes } = poolCapacity({ memoryBytes: memory * GIB, addressBytes: limit * GIB }, 4);
    expect(pools * (arenaBytes + spareBytes(arenaBytes))).toBeLessThanOrEqual((limit * GIB) / 2);
    expect(pools * arenaBytes).toBeGreaterThan(Math.min(limit / (limit > 4 ? 5 : 10), memory) * GIB);
  }
});
