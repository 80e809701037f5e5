import { expect, test } from 'vitest';
import {
  maxRegions,
  nextChildOf,
  parentOfRegion,
  shardsOfRegion,
} from '../../../../src/features/raft/region-layout.ts';

test.each([1, 2, 3, 6, 7, 16, 24, 64])(
  'each split of %i shards divides only its parent, and leaves no region empty',
  (count) => {
    const existing = [0];
    const shardsOf = (region: number) => shardsOfRegion(region, existing, count);
    for (let child = 1; child < maxRegions(count); child++) {
      const parent = parentOfRegion(child);
      const before = shardsOf(parent);
      expect(nextChildOf(parent, before, count)).toBe(child);
      existing.push(child);
      const { first, end } = shardsOf(child);
      expect([shardsOf(parent), end]).toEqual([{ first: before.first, end: first }, before.end]);
      expect(before.first < first && first < end).toBe(true);
    }
    for (const region of existing) expect(nextChildOf(region, shardsOf(region), count)).toBe(Infinity);
  },
);
