import { expect, test } from 'vitest';
import { createRaftMemory, SharedRaftState } from '../../../../src/features/raft/raft-memory.ts';
import type { RegionStatus } from '../../../../src/features/raft/region-ports.ts';

test('other threads read the lag of the followers that have confirmed a log entry, by region', () => {
  const memory = createRaftMemory(2);
  const store = (region: number, followers: RegionStatus['followers']) =>
    new SharedRaftState(memory).regions[region].store({ lastIndex: 10, followers } as RegionStatus);
  const lags = () => new SharedRaftState(memory).regions.map((region) => region.followerLags());
  store(0, [
    { id: 4_000_000_000, match: 7 },
    { id: 2, match: 0 },
  ]);
  store(1, [{ id: 2, match: 10 }]);
  expect(lags()).toEqual([[[4_000_000_000, 3]], [[2, 0]]]);
  store(0, []);
  expect(lags()[0]).toEqual([]);
});
