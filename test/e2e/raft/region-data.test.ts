/**
 * Tests a member's data path beyond plain commands: leader transfers and snapshots under load, eviction, WAIT and
 * client caches.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import { defragment, writeSparseKeys } from '../../support/sparse-keys.ts';
import { ask, RaftGroup, raftInfo } from './raft-group.ts';
import { dataOf, untilSameData } from './same-data.ts';

const group = new RaftGroup();
// The election timeout is long, so that the leader changes only when a test requests it.
beforeAll(() => group.start(3, { workers: 2, 'raft-election-timeout': 15_000 }));
afterAll(() => group.removeAll());

test('WAIT and WAITAOF count the followers that have the last write', async () => {
  const leader = await group.leader();
  const [slow] = group.others(leader);
  const client = await leader.connect();
  slow.signal('SIGSTOP');
  const replies = await client.pipeline([
    ['SET', 'k', 1],
    ['WAIT', 1, 0],
    ['WAIT', 2, 10],
  ]);
  slow.signal('SIGCONT');
  expect(replies).toEqual(['OK', 1, 1]);
  expect(await client.call('WAITAOF', 1, 2, 0)).toEqual([1, 2]);
});

test('messages published in a transaction are delivered, and followers invalidate client caches', async () => {
  const leader = await group.leader();
  const [writer, subscriber, cache] = await Promise.all([
    leader.connect(),
    leader.connect(3),
    group.others(leader)[0].connect(3),
  ]);
  subscriber.send('SUBSCRIBE news\r\n');
  await subscriber.must('PING');
  await cache.pipeline([
    ['CLIENT', 'CONSISTENCY', 'STALE', 600_000],
    ['CLIENT', 'TRACKING', 'ON'],
    ['GET', 'cached'],
  ]);
  await writer.pipeline([
    ['MULTI'],
    ['SET', 'cached', 1],
    ['PUBLISH', 'news', 'a'],
    ['EXEC'],
    ['PUBLISH', 'news', 'b'],
  ]);
  await group.until('the pushes', () => subscriber.pushes.length === 3 && cache.pushes.length > 0);
  expect(subscriber.pushes.slice(1).map(({ items }) => items[2])).toEqual(['a', 'b']);
  expect(cache.pushes[0].items).toEqual(['invalidate', ['cached']]);
});

test('a follower defragments its data, and applies later log entries to the keys that have moved', async () => {
  const leader = await group.leader();
  const [follower] = group.others(leader);
  const writer = await leader.connect();
  const keys = await writeSparseKeys(writer, 'sparse');
  await untilSameData(group);
  await defragment(await follower.connect());
  expect(await dataOf(follower)).toBe(await dataOf(leader));
  await writer.pipeline(keys.map((key) => ['APPEND', key, 'more']));
  await untilSameData(group);
  expect(await writer.must('DEL', ...keys)).toBe(keys.length);
});

test('only the leader evicts', async () => {
  const leader = await group.leader();
  const [follower] = group.others(leader);
  const limit = ['CONFIG', 'SET', 'maxmemory-policy', 'allkeys-random', 'maxmemory'];
  await ask(follower, ...limit, 1);
  await ask(leader, 'DEBUG', 'POPULATE', 1000);
  await untilSameData(group);
  const client = await follower.connect();
  expect(await client.pipeline([['MULTI'], ['SET', 'k', 1], ['EXEC']])).toEqual(['OK', 'QUEUED', ['OK']]);
  await ask(leader, ...limit, 1);
  await group.until('an empty leader', async () => (await ask(leader, 'DBSIZE')) === 0);
  await untilSameData(group);
  expect(await ask(follower, 'INFO', 'stats')).toContain('evicted_keys:0');
  for (const node of [leader, follower]) await ask(node, ...limit, 0);
});

test('under load, a leader transfer fails no command, and a snapshot on the leader repeats none', async () => {
  const leader = await group.leader();
  const errors: string[] = [];
  let count = 0;
  let isOver = false;
  const work = async (name: string, mode: string): Promise<void> => {
    const client = await leader.connect();
    await client.must('CLIENT', 'CONSISTENCY', mode);
    while (!isOver) {
      const reply = await client.call(name, 'count');
      if (reply instanceof ReplyError) errors.push(reply.message);
      else if (name === 'INCR') count++;
    }
  };
  await ask(leader, 'CONFIG', 'SET', 'raft-wait', 45_000);
  const workers = ['INDEX', 'LOG', 'LEASE'].flatMap((mode) => [work('INCR', mode), work('GET', mode)]);
  await group.until('writes', () => count > 20);
  await ask(leader, 'BGREWRITEAOF');
  await group.until('a snapshot', async () => Number((await raftInfo(leader))['raft_snapshot_index']) > 10);
  const [next] = group.others(leader);
  expect(await ask(next, 'CLUSTER', 'FAILOVER')).toBe('OK');
  isOver = true;
  await Promise.all(workers);
  expect(errors).toEqual([]);
  expect(leader.log()).not.toContain('loaded again');
  expect(await ask(next, 'GET', 'count')).toBe(String(count));
  await leader.kill();
  await group.restart(leader);
  await group.untilApplied();
  await untilSameData(group);
});
