/**
 * Tests a script that keeps a worker of the leader busy for longer than the limit after which a stuck worker makes the
 * leader step down.
 */
import { afterEach, expect, test } from 'vitest';
import { ask, RaftGroup, raftInfo } from './raft-group.ts';

const group = new RaftGroup();
afterEach(() => group.removeAll());

const SCRIPT = `redis.call('INCR', KEYS[1])
local began = os.clock()
while os.clock() - began < 7 do end
return redis.call('INCR', KEYS[1])`;

test('a writing script that runs for seven seconds is committed, and triggers no election', async () => {
  await group.start(2, { 'raft-election-timeout': 4000 });
  const leader = await group.leader();
  const { raft_term } = await raftInfo(leader);
  expect(await ask(leader, 'EVAL', SCRIPT, 1, 'n')).toBe(2);
  expect(leader.log()).not.toContain('lets other members lead');
  expect(await raftInfo(leader)).toMatchObject({ raft_term, raft_role: 'leader' });
  expect(await ask(group.others(leader)[0], 'GET', 'n')).toBe('2');
});
