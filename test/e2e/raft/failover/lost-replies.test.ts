/** Requests whose leader is lost after it has executed them, but before it has learned of their commit. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { Reply } from '../../../support/reply-reader.ts';
import type { Command } from '../../../support/resp-client.ts';
import type { ServerProcess } from '../../../support/server-process.ts';
import { TIMEOUT_MS } from '../../../support/wait-until.ts';
import { ClientGroup, errorLike, PATIENT } from '../client-group.ts';
import { ask, raftInfo } from '../raft-group.ts';

const group = new ClientGroup();
let leader: ServerProcess;
let follower: ServerProcess;

beforeAll(() => group.start(3, { ...PATIENT, workers: 2, shards: 16 }).then(() => {}));
beforeEach(async () => {
  [leader, follower] = await group.roles();
  await ask(leader, 'FLUSHALL');
});
afterEach(() => group.heal());
afterAll(() => group.removeAll());

const numberAt = async (node: ServerProcess, field: string) => Number((await raftInfo(node))[field]);
const untilBlocked = (count: number): Promise<void> =>
  group.until(`${count} blocked`, async () =>
    String(await ask(leader, 'INFO', 'clients')).includes(`\nblocked_clients:${count}\r`),
  );

/**
 * Lets the leader execute a pipeline, which must begin with a write, while the followers are frozen. They find the
 * first log entries in their sockets once the leader is gone, and commit them. `blocked` clients are already blocked.
 */
async function runUnconfirmed(node: ServerProcess, commands: readonly Command[], blocked = 0): Promise<Reply[]> {
  const followers = group.others(leader);
  await group.untilApplied();
  const recovered = await numberAt(node, 'raft_recovered_replies');
  const lastIndex = await numberAt(leader, 'raft_last_index');
  await ask(leader, 'CLIENT', 'PAUSE', TIMEOUT_MS, 'WRITE');
  const replies = (await group.connect(node)).pipeline(commands);
  await untilBlocked(blocked + 1);
  for (const one of followers) one.signal('SIGSTOP');
  await ask(leader, 'CLIENT', 'UNPAUSE');
  await group.until('a log entry', async () => (await numberAt(leader, 'raft_stored_index')) > lastIndex);
  leader.signal('SIGSTOP');
  for (const one of followers) one.signal('SIGCONT');
  await group.leader(followers);
  if (node === leader) leader.signal('SIGCONT');
  else await leader.kill();
  await replies;
  // A leader that resumes may still find the followers' acknowledgements, and then needs no recovery.
  if (node !== leader) expect(await numberAt(node, 'raft_recovered_replies')).toBeGreaterThan(recovered);
  return replies;
}

describe.each(['follower', 'leader'])('a client of the %s gets the original replies', (role) => {
  const member = (): ServerProcess => (role === 'leader' ? leader : follower);

  test('of a pipeline that is committed in part', async () => {
    const rounds = Array.from({ length: 2000 }, (_, i) => i + 1);
    const script = ['EVAL', "return redis.call('INCR', KEYS[1])", 1, 'm'];
    const commands = rounds.flatMap((n) => [
      ['INCR', 'n'],
      ['GET', 'n'],
      ['DEL', n],
      ['MSET', n, 'x', 'y', 'x'],
      script,
    ]);
    expect(await runUnconfirmed(member(), commands)).toEqual(rounds.flatMap((n) => [n, String(n), 0, 'OK', n]));
    expect(await ask(follower, 'MGET', 'n', 'm')).toEqual(['2000', '2000']);
  });

  test('of writes that run in batches', async () => {
    const rounds = Array.from({ length: 5000 }, (_, i) => i);
    const replies = await runUnconfirmed(
      member(),
      rounds.map((i) => ['INCR', `n${i % 50}`]),
    );
    expect(replies).toEqual(rounds.map((i) => Math.floor(i / 50) + 1));
  });

  test('of a transaction with a large value, and of the pop that it serves', async () => {
    const large = 'x'.repeat(70_000);
    await ask(leader, 'SET', 'large', large);
    const popped = (await group.connect(member())).call('BLMOVE', 'jobs', 'taken', 'LEFT', 'LEFT', 0);
    await untilBlocked(1);
    const replies = await runUnconfirmed(
      member(),
      [['MULTI'], ['GETDEL', 'large'], ['RPUSH', 'jobs', 'a', 'b'], ['EXEC']],
      1,
    );
    expect([replies.at(-1), await popped]).toEqual([[large, 2], 'a']);
    expect(await ask(follower, 'LRANGE', 'jobs', 0, -1)).toEqual(['b']);
  });
});

test('EVALSHA finds its script at a leader that has never seen it', async () => {
  const client = await group.connect(follower);
  expect(await client.call('EVAL', 'return 1', 0)).toBe(1);
  await group.moveLeaderTo(group.others(leader).find((node) => node !== follower)!);
  const replies = await client.pipeline([
    ['MULTI'],
    ['EVALSHA', 'e0e1f9fabfc9d4800c877a703b823ac0578ff8db', 0],
    ['EXEC'],
  ]);
  expect(replies.at(-1)).toEqual([1]);
});

test('a deposed leader resends only what its clients can still rely on', async () => {
  const followers = group.others(leader);
  const [popper, pusher, silent, large, subscriber] = await Promise.all(
    [1, 2, 3, 4, 5].map(() => group.connect(leader, 3)),
  );
  subscriber.send('SUBSCRIBE news\r\n');
  popper.send('BLPOP jobs 0\r\n');
  await untilBlocked(1);
  await group.until('the subscription', () => subscriber.pushes.length === 1);
  // Killed followers never receive the following writes.
  await Promise.all(followers.map((node) => node.kill()));
  const pushed = pusher.pipeline([['EVAL', "redis.call('PUBLISH', 'news', 'x')", 0], ['LPUSH', 'jobs', 'x'], ['EXEC']]);
  silent.send('CLIENT REPLY SKIP\r\nSET a 1\r\nWAIT 1 0\r\n');
  const failed = large.pipeline([
    ['SET', 'b', 'x'.repeat(2 << 20)],
    ['INCR', 'c'],
  ]);
  await group.until('the pop', async () => /cmdstat_blpop/.test(String(await ask(leader, 'INFO', 'commandstats'))));
  popper.close();
  await silent.closed;
  leader.signal('SIGSTOP');
  const restarted = await Promise.all(followers.map((node) => group.restart(node)));
  await ask(restarted[0], 'SET', 'elected', 1);
  leader.signal('SIGCONT');
  expect(await pushed).toEqual([null, 1, errorLike(/^TRYAGAIN/)]);
  expect(await failed).toEqual([errorLike(/^TRYAGAIN/), errorLike(/^TRYAGAIN/)]);
  expect([await ask(leader, 'LLEN', 'jobs'), await ask(leader, 'EXISTS', 'a', 'b', 'c')]).toEqual([1, 0]);
  expect(subscriber.pushes.length).toBeLessThanOrEqual(2);
});

test('a deposed leader repeats a confirmed read that follows a resent write', async () => {
  const followers = group.others(leader);
  const client = await group.connect(leader);
  const untilRun = (name: string): Promise<void> =>
    group.until(name, async () => String(await ask(leader, 'INFO', 'commandstats')).includes(`cmdstat_${name}:`));
  await ask(leader, 'CONFIG', 'SET', 'raft-reads', 'lease');
  await ask(leader, 'CONFIG', 'RESETSTAT');
  await Promise.all(followers.map((node) => node.kill()));
  const written = client.call('INCR', 'a');
  await untilRun('incr');
  // The lease confirms this read of another shard, so its reply waits only for the reply before it.
  const read = client.call('GET', 'b');
  await untilRun('get');
  leader.signal('SIGSTOP');
  const restarted = await Promise.all(followers.map((node) => group.restart(node)));
  expect(await ask(restarted[0], 'EVAL', "redis.call('SET', 'b', 'new') return redis.call('GET', 'a')", 0)).toBe(null);
  leader.signal('SIGCONT');
  expect([await written, await read]).toEqual([1, 'new']);
  await ask(leader, 'CONFIG', 'SET', 'raft-reads', 'index');
});

test('a deposed leader sends the replies that precede a resent command which blocks', async () => {
  const followers = group.others(leader);
  const client = await group.connect(leader);
  await ask(leader, 'RPUSH', 'jobs', 'a', 'b');
  await ask(leader, 'CONFIG', 'RESETSTAT');
  await group.untilApplied();
  await Promise.all(followers.map((node) => node.kill()));
  const [count, pop] = [
    ['INCR', 'n'],
    ['BLPOP', 'jobs', 0],
  ];
  const replies = [count, pop, count, pop, count].map((command) => client.call(...command));
  await group.until('the pops', async () => /_blpop:calls=2/.test(String(await ask(leader, 'INFO', 'commandstats'))));
  leader.signal('SIGSTOP');
  const restarted = await Promise.all(followers.map((node) => group.restart(node)));
  expect(await ask(restarted[0], 'DEL', 'jobs')).toBe(1);
  leader.signal('SIGCONT');
  expect(await replies[0]).toBe(1);
  await ask(restarted[0], 'RPUSH', 'jobs', 'c');
  expect(await replies[2]).toBe(2);
  await ask(restarted[0], 'RPUSH', 'jobs', 'd');
  expect(await Promise.all(replies)).toEqual([1, ['jobs', 'c'], 2, ['jobs', 'd'], 3]);
});

test('a disconnect cancels a resent blocking command, although a later request is not resent', async () => {
  const client = await group.connect(follower);
  client.send('BLPOP jobs 0\r\nPUBLISH news x\r\n');
  await untilBlocked(1);
  await leader.kill();
  [leader] = await group.roles();
  await untilBlocked(1);
  client.close();
  await untilBlocked(0);
});
