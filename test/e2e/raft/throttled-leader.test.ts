import { afterEach, expect, test } from 'vitest';
import { waitUntil } from '../../support/wait-until.ts';
import { ask, RaftGroup } from './raft-group.ts';

const group = new RaftGroup();
afterEach(() => group.removeAll());

test("a write that the leader's snapshot throttles follows a transfer of leadership", async () => {
  const leader = await group.add({ shards: 1 });
  const follower = await group.add({ shards: 1 });
  await group.untilVoters(2);
  const client = await leader.connect();
  const writes = (letter: string) => Array.from({ length: 300 }, (_, i) => ['SET', `key:${i}`, letter.repeat(1000)]);
  await client.pipeline(writes('a'));
  await client.must('CONFIG', 'SET', 'snapshot-memory', '64kb', 'rdb-key-save-delay', 1_000_000);
  await client.must('BGSAVE');
  const replies = client.pipeline(writes('b'));
  const info = async (): Promise<string> => String(await ask(leader, 'INFO'));
  await waitUntil('a throttled write', async () => (await info()).includes('snapshot_waiting_writes:1'));
  expect(await ask(follower, 'CLUSTER', 'FAILOVER')).toBe('OK');
  expect(await replies).toEqual(Array(300).fill('OK'));
  expect(await info()).toContain('rdb_bgsave_in_progress:1');
});
