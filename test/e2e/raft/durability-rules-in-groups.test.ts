import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { ask, RaftGroup } from './raft-group.ts';

const UNBLOCKED = new ReplyError(expect.stringMatching(/^UNBLOCKED/));
const group = new RaftGroup();
afterEach(() => group.removeAll());

test("the first member's rules apply to all: `everysec` needs no majority, `none` keys last one term", async () => {
  const calm = { 'raft-election-timeout': 15_000, 'raft-wait': 45_000 };
  const first = await group.add({ ...calm, 'durability-rule': ['cache:*', 'none', 'fast:*', 'everysec'] });
  const second = await group.add(calm);
  await group.untilVoters(2);
  await group.untilApplied();
  expect(await ask(second, 'CONFIG', 'GET', 'durability-rule')).toContain('cache:* none fast:* everysec');
  expect(await ask(second, 'CONFIG', 'SET', 'durability-rule', '')).toBeInstanceOf(ReplyError);
  expect(String(await ask(second, 'KEYSHARD', 'fast:a'))).toContain('shard-fsync,always,fsync,everysec');
  await ask(first, 'SET', 'plain', 1);
  second.signal('SIGSTOP');
  const client = await first.connect();
  const replies = await client.pipeline([
    ['SET', 'cache:a', 1],
    ['SET', 'fast:a', 1],
    ['GET', 'fast:a'],
  ]);
  second.signal('SIGCONT');
  expect(replies).toEqual(['OK', 'OK', '1']);
  for (const node of [second, first]) {
    expect(await ask(node, 'CLUSTER', 'FAILOVER')).toBe('OK');
    expect(await ask(node, 'MGET', 'cache:a', 'fast:a', 'plain')).toEqual([null, '1', '1']);
  }
  // Without the other member, the restarted node cannot determine which log entries are committed, so BGSAVE must fail.
  await Promise.all([first.kill(), second.kill()]);
  const alone = await group.restart(first);
  expect(await ask(alone, 'BGSAVE')).toEqual(new ReplyError(expect.stringContaining('has not caught up')));
  expect(await ask(alone, 'BGSAVE', 'SCHEDULE')).toBe('Background saving scheduled');
  await group.restart(second);
  await waitUntil('the scheduled save', async () => String(await ask(alone, 'INFO')).includes('rdb_saves:1'));
});

test('WAIT confirms no write that a rule has acknowledged under an earlier leader', async () => {
  const calm = { 'raft-election-timeout': 15_000 };
  const first = await group.add({ ...calm, 'durability-rule': ['fast:*', 'everysec'] });
  const second = await group.add(calm);
  await group.untilVoters(2);
  const clients = [await first.connect(), await second.connect()];
  const writeAndWait = [
    ['SET', 'fast:a', 1],
    ['WAIT', 1, 0],
  ];
  for (const client of clients) expect(await client.pipeline(writeAndWait)).toEqual(['OK', 1]);
  expect(await ask(second, 'CLUSTER', 'FAILOVER')).toBe('OK');
  for (const client of clients) {
    expect(await client.call('GET', 'fast:a')).toBe('1');
    expect(await client.call('WAIT', 1, 0)).toEqual(UNBLOCKED);
    expect(await client.pipeline(writeAndWait)).toEqual(['OK', 1]);
  }
});

test('a WAIT that a follower has accepted before an election confirms no write of the lost leader', async () => {
  const [leader, follower] = await group.start(3, { 'durability-rule': ['fast:*', 'everysec'] });
  const client = await follower.connect();
  expect(await client.call('SET', 'fast:a', 1)).toBe('OK');
  await leader.kill();
  // The follower must first see its link end. A WAIT that it still sends on that link gets UNKNOWN instead.
  for (let turn = 0; turn < 3; turn++) await client.must('PING');
  expect(await client.call('WAIT', 1, 0)).toEqual(UNBLOCKED);
});

test('with MOVED redirects, WAIT at a former leader confirms no write that a rule has acknowledged there', async () => {
  const options = { 'durability-rule': ['fast:*', 'everysec'], 'raft-redirect': 'moved' };
  const [first, second] = await group.start(2, options);
  const client = await first.connect();
  expect(await client.call('SET', 'fast:a', 1)).toBe('OK');
  await group.takeOver(second);
  expect(await client.call('WAIT', 1, 0)).toEqual(UNBLOCKED);
});

test('WAIT confirms a repeated write that changes nothing, because the first attempt has survived', async () => {
  const [first, second] = await group.start(2, { 'durability-rule': ['fast:*', 'everysec'] });
  const [add, count] = [
    ['SADD', 'fast:a', 1],
    ['SCARD', 'fast:a'],
  ];
  const cases = [];
  for (const node of [first, second])
    for (const repeat of [[add], [add, count], [['MULTI'], add, count, ['EXEC']]]) {
      const client = await node.connect();
      expect(await client.call('SADD', 'fast:a', cases.length)).toBe(1);
      cases.push({ client, repeat });
    }
  await group.takeOver(second);
  for (const { client, repeat } of cases) {
    await client.pipeline([count, ['MULTI'], count, ['EXEC']]);
    expect(await client.call('WAIT', 1, 0)).toEqual(UNBLOCKED);
    await client.pipeline(repeat);
    expect(await client.call('WAIT', 1, 0)).toBe(1);
  }
});

test('a leader that saves at its shutdown first reloads the data that its transfer of leadership discards', async () => {
  const leader = await group.add({ 'durability-rule': ['cache:*', 'none'], 'shutdown-on-sigterm': 'save' });
  await group.add();
  await group.untilVoters(2);
  await ask(leader, 'SET', 'committed', 1);
  leader.signal('SIGTERM');
  expect(await leader.exit()).toEqual({ code: 0, signal: null });
  expect(readFileSync(join(leader.directory, 'dump.rdb'), 'latin1')).toContain('committed');
});

test('a joining member receives a rule with a non-ASCII pattern unchanged', async () => {
  const first = await group.add({ 'durability-rule': ['café:*', 'none'] });
  const second = await group.add();
  await group.untilVoters(2);
  const rule = await ask(first, 'CONFIG', 'GET', 'durability-rule');
  expect(await ask(second, 'CONFIG', 'GET', 'durability-rule')).toEqual(rule);
});
