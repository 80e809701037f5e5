import { expect, test } from 'vitest';
import { readinessIn } from '../../../../src/features/raft/raft-health.ts';
import { createRaftMemory, MODE, SharedRaftState, STATUS } from '../../../../src/features/raft/raft-memory.ts';

const NOW_MS = 100_000;
const OWN_ID = 1;
const CURRENT = { voters: [1, 2, 3], learners: [] as number[], leader: 2, ageMs: 200, mode: MODE.following as number };

function standingOf(changes: Partial<typeof CURRENT>, number = 0): string {
  const { voters, learners, leader, ageMs, mode } = { ...CURRENT, ...changes };
  const region = new SharedRaftState(createRaftMemory(2)).regions[number];
  const nodes = [...voters, ...learners].map((id) => ({
    id,
    host: 'host',
    port: id,
    raftPort: id,
    isVoter: voters.includes(id),
  }));
  region.description.write({ role: 'follower', disk: 'ok', members: { nodes }, failure: null, repairs: 0 });
  region.status[STATUS.leader] = leader;
  region.status[STATUS.freshAtMs] = NOW_MS - ageMs;
  region.mode = mode;
  return readinessIn(region, OWN_ID, NOW_MS, 3000);
}

test.each<[string, Partial<typeof CURRENT>, string]>([
  ['a voter with fresh data', {}, 'current'],
  ['a leader that a majority answers', { leader: OWN_ID, mode: MODE.leading }, 'current'],
  ['a leader that no majority has answered lately', { leader: OWN_ID, mode: MODE.leading, ageMs: 3001 }, 'behind'],
  ['a voter that has not caught up since its start', { ageMs: Number.POSITIVE_INFINITY }, 'behind'],
  ['a voter that loads a snapshot', { mode: MODE.loading }, 'behind'],
  ['a voter without a leader', { leader: 0 }, 'no-leader'],
  ['a learner with fresh data', { voters: [2, 3], learners: [OWN_ID] }, 'learner'],
  ['a new node that reads old log entries', { voters: [2] }, 'learner'],
  ['a node that the members lack and no leader talks to', { voters: [2, 3], leader: 0 }, 'removed'],
  ['a node without members', { voters: [], leader: 0 }, 'no-group'],
])('the expected health state is reported for %s', (_, changes, standing) => {
  expect(standingOf(changes)).toBe(standing);
});

test('a region without voters or a leader is reported as behind if the node belongs to a group', () => {
  expect(standingOf({ voters: [], leader: 0 }, 1)).toBe('behind');
});
