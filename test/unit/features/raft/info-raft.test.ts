import { expect, test } from 'vitest';
import { InfoFields } from '../../../../src/engine/stats/info-fields.ts';
import type { InfoSource } from '../../../../src/engine/stats/info-source.ts';
import { raftSection } from '../../../../src/features/raft/info-raft.ts';
import {
  createRaftMemory,
  MODE,
  type RegionDescription,
  SharedRaftState,
  STATUS,
} from '../../../../src/features/raft/raft-memory.ts';

const NOW_MS = 100_000;
const SOUND = {
  voters: [1, 2, 3],
  learners: [] as number[],
  leader: 2,
  term: 4,
  ageMs: 200,
  mode: MODE.following as number,
  disk: 'ok' as RegionDescription['disk'],
  failedIndex: 0,
};

/**
 * Returns the INFO raft fields of node 1, whose region 0 is healthy and whose region 1 differs from a healthy region by
 * `changes`.
 */
function infoWith(changes: Partial<typeof SOUND>): Record<string, string> {
  const raft = new SharedRaftState(createRaftMemory(2));
  raft.assign(1, { first: 1, end: 2 });
  raft.node.write({ id: 1, groupId: '', secret: '', unreachable: [] });
  for (const [number, facts] of [SOUND, { ...SOUND, ...changes }].entries()) {
    const { voters, learners, disk, failedIndex: index } = facts;
    const region = raft.regions[number];
    const address = { host: 'h', port: 1, raftPort: 2 };
    const nodes = [...voters, ...learners].map((id) => ({ id, ...address, isVoter: voters.includes(id) }));
    const failure = index === 0 ? null : ({ index, message: 'why' } as RegionDescription['failure']);
    region.description.write({ role: 'follower', disk, members: { nodes }, failure, repairs: 0 });
    region.status[STATUS.leader] = facts.leader;
    region.status[STATUS.term] = facts.term;
    region.status[STATUS.freshAtMs] = NOW_MS - facts.ageMs;
    region.mode = facts.mode;
    region.isRepairing = index > 0;
  }
  const fields = new InfoFields();
  const source = { features: { raft }, uptimeMs: () => NOW_MS, counters: { sum: () => 0 } };
  raftSection(source as unknown as InfoSource, fields);
  return Object.fromEntries(Array.from(fields.text.matchAll(/^raft_(\w+):(.*)$/gm), ([, name, text]) => [name, text]));
}

const ONE_LEARNER = { voters: '2', learners: '1', member3: expect.stringContaining('voter=0') };

test.each<[string, Partial<typeof SOUND>, object]>([
  ['nothing', {}, { role: 'follower', state: 'following', leader_id: '2', voters: '3', learners: '0', disk: 'ok' }],
  ['a learner', { voters: [1, 2], learners: [3] }, ONE_LEARNER],
  ['a member that is not added yet', { voters: [1, 2] }, ONE_LEARNER],
  ['this node as a learner', { voters: [2, 3], learners: [1] }, { role: 'learner' }],
  ['no leader', { leader: 0 }, { leader_id: '0' }],
  ['an election', { term: 5 }, { term: '9' }],
  ['a full disk', { disk: 'full' }, { disk: 'full' }],
  ['a load', { mode: MODE.loading }, { state: 'loading' }],
  ['a repair', { failedIndex: 7 }, { state: 'repairing', failed_index: '7', repair_reason: 'why' }],
  ['old data', { ageMs: 9000 }, { data_age_ms: '9000' }],
  ['data of unknown age', { ageMs: Number.POSITIVE_INFINITY }, { data_age_ms: '-1' }],
])('the group-level INFO fields reflect region 1 when it has %s', (_, changes, fields) => {
  expect(infoWith(changes)).toMatchObject(fields);
});
