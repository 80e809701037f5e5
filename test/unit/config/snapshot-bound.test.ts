import { expect, test } from 'vitest';
import { snapshotMemoryBound } from '../../../src/config/snapshot-bound.ts';

const MIB = 2 ** 20;

test.each([
  { chosen: 5, maxmemory: 100, data: 90, bound: 5 },
  { chosen: 0, maxmemory: 0, data: 10, bound: 64 },
  { chosen: 0, maxmemory: 0, data: 1000, bound: 300 },
  { chosen: 0, maxmemory: 5000, data: 10, bound: 64 },
  { chosen: 0, maxmemory: 100, data: 10, bound: 30 },
  { chosen: 0, maxmemory: 10, data: 10, bound: 16 },
])('snapshot-memory $chosen, maxmemory $maxmemory and $data MiB of data limit a snapshot to $bound MiB', (row) => {
  const settings = { number: (name: string) => (name === 'maxmemory' ? row.maxmemory : row.chosen) * MIB };
  expect(snapshotMemoryBound(settings, row.data * MIB)).toBe(row.bound * MIB);
});
