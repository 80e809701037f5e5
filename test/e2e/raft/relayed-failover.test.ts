/** Client connections survive a leader change. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { decodeReply, type Reply } from '../../support/reply-reader.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS } from '../../support/wait-until.ts';
import { ClientGroup, errorLike, PATIENT } from './client-group.ts';
import { ask, raftInfo } from './raft-group.ts';

const group = new ClientGroup();
let leader: ServerProcess;
let follower: ServerProcess;
let third: ServerProcess;

beforeAll(() => group.start(3, PATIENT).then(() => {}));
beforeEach(async () => {
  [leader, follower, third] = await group.roles();
  await group.configure('raft-wait', TIMEOUT_MS);
  await ask(leader, 'FLUSHALL');
});
afterEach(() => group.heal());
afterAll(() => group.removeAll());

test('pipelines on all nodes see no error and no duplicate write during leader transfers', async () => {
  let isOver = false;
  const replies: Reply[][] = [[], [], []];
  const writers = group.nodes.map(async (node, i) => {
    const client = await group.connect(node);
    const incr = ['INCR', 'n'];
    await client.must('SELECT', i);
    while (!isOver) replies[i].push(...(await client.pipeline([incr, incr, incr, ['MULTI'], incr, ['EXEC']])).flat());
  });
  for (const next of [follower, third, leader, third, follower]) {
    await group.moveLeaderTo(next);
    const before = replies.map(({ length }) => length);
    await group.until('all go on', () => replies.every(({ length }, i) => length > before[i] + 12));
  }
  isOver = true;
  await Promise.all(writers);
  for (const own of replies) {
    const counts = own.filter((reply) => reply !== 'OK' && reply !== 'QUEUED');
    expect(counts.filter((count, i) => count !== i + 1).slice(0, 5)).toEqual([]);
  }
});

test('subscribers on all nodes get each message once, and are notified of the new master', async () => {
  const subscribers = await Promise.all(group.nodes.map((node) => group.connect(node)));
  for (const one of subscribers)
    await one.pipeline([
      ['SUBSCRIBE', 'news'],
      ['SUBSCRIBE', '+switch-master'],
    ]);
  const allGet = async (channel: string, text: string): Promise<void> => {
    for (const one of subscribers) expect(decodeReply(await one.nextReply())).toEqual(['message', channel, text]);
  };
  for (const [from, to] of [
    [leader, follower],
    [follower, third],
  ]) {
    await group.moveLeaderTo(to);
    await allGet('+switch-master', `mymaster 127.0.0.1 ${from.port} 127.0.0.1 ${to.port}`);
    for (const node of group.nodes) {
      expect(await ask(node, 'PUBLISH', 'news', node.port)).toBe(3);
      await allGet('news', String(node.port));
    }
  }
});

test('an open MULTI continues on the new leader; WATCH and snapshots fail', async () => {
  const begin = (...command: string[]) =>
    Promise.all(
      group.nodes.map(async (node) => {
        const client = await group.connect(node);
        await client.must(...command);
        return client;
      }),
    );
  const [open, watching, reading] = [
    await begin('MULTI'),
    await begin('WATCH', 'w'),
    await begin('CLIENT', 'SNAPSHOT', 'ON'),
  ];
  await group.moveLeaderTo(follower);
  await ask(follower, 'SET', 'w', 'new');
  for (const [i, client] of open.entries())
    expect(await client.pipeline([['INCR', 'n'], ['EXEC']])).toEqual(['QUEUED', [i + 1]]);
  for (const client of watching) {
    expect(await client.pipeline([['WATCH', 'x'], ['MULTI'], ['SET', 'w', 'lost'], ['EXEC']])).toEqual([
      'OK',
      'OK',
      'QUEUED',
      null,
    ]);
    expect(await client.pipeline([['WATCH', 'w'], ['MULTI'], ['GET', 'w'], ['EXEC']])).toEqual([
      'OK',
      'OK',
      'QUEUED',
      ['new'],
    ]);
  }
  for (const client of reading)
    expect(
      await client.pipeline([
        ['GET', 'w'],
        ['CLIENT', 'SNAPSHOT', 'OFF'],
        ['GET', 'w'],
      ]),
    ).toEqual([errorLike(/^SNAPSHOT/), 'OK', 'new']);
});

test('with a frozen leader, in-flight writes run once at the next leader', async () => {
  const [client, own] = [await group.connect(follower), await group.connect(leader)];
  await client.must('SET', 'n', 1);
  leader.signal('SIGSTOP');
  expect(
    await client.pipeline([
      ['GET', 'n'],
      ['INCR', 'n'],
      ['GET', 'n'],
    ]),
  ).toEqual(['1', 2, '2']);
  leader.signal('SIGCONT');
  await group.roles();
  expect([await client.call('INCR', 'n'), await own.call('INCR', 'n')]).toEqual([3, 4]);
});

test('an isolated follower enforces the staleness limit, and other commands wait for a leader', async () => {
  const client = await group.connect(follower);
  await client.must('SET', 'a', 'old');
  await group.untilApplied();
  const age = async () => Number((await raftInfo(follower))['raft_data_age_ms']);
  await group.until('the age is known', async () => (await age()) >= 0);
  for (const node of [leader, third]) node.signal('SIGSTOP');
  await group.until('no leader', async () => (await raftInfo(follower))['raft_leader_id'] === '0');
  await client.must('CONFIG', 'SET', 'raft-wait', 50);
  const read = async (...choice: (string | number)[]) =>
    (
      await client.pipeline([
        ['CLIENT', 'CONSISTENCY', ...choice],
        ['GET', 'a'],
      ])
    )[1];
  const applied = Number((await raftInfo(follower))['raft_applied_index']);
  const down = errorLike(/^CLUSTERDOWN/);
  expect([await read('STALE', 600_000), await read('AFTER', `0:${applied}`)]).toEqual(['old', 'old']);
  expect([await read('STALE', 2000), await read('AFTER', `0:${applied + 1}`), await read('LEASE')]).toEqual([
    down,
    down,
    down,
  ]);
  expect(await client.call('CLUSTER', 'INFO')).toContain('cluster_state:fail');
  await client.must('CONFIG', 'SET', 'raft-wait', TIMEOUT_MS);
  const waiting = (await group.connect(follower)).call('APPEND', 'a', '!');
  await leader.kill();
  third.signal('SIGCONT');
  expect(await waiting).toBe(4);
});

test('CLIENT CONSISTENCY AFTER prevents a stale read on a follower that missed the write', async () => {
  await ask(leader, 'SET', 'a', 'old');
  await group.untilApplied();
  await follower.kill();
  const [, token] = await (await group.connect(leader)).pipeline([
    ['SET', 'a', 'new'],
    ['CLIENT', 'TOKEN'],
  ]);
  for (const node of [leader, third]) node.signal('SIGSTOP');
  const client = await group.connect(await group.restart(follower));
  await client.pipeline([
    ['CONFIG', 'SET', 'raft-wait', 50],
    ['CLIENT', 'CONSISTENCY', 'AFTER', String(token)],
  ]);
  expect(await client.call('GET', 'a')).toEqual(errorLike(/^CLUSTERDOWN/));
  for (const node of [leader, third]) node.signal('SIGCONT');
  await group.untilApplied();
  await group.until('an answer', async () => typeof (await client.call('GET', 'a')) === 'string');
  expect(await client.call('GET', 'a')).toBe('new');
});

test('with raft-redirect moved, CLIENT TOKEN is served locally, even after the node has stepped down', async () => {
  onTestFinished(() => group.configure('raft-redirect', 'proxy'));
  await group.configure('raft-redirect', 'moved');
  const client = await group.connect(leader);
  const indexIn = (token: Reply) => Number(String(token).split(':')[1]);
  const committedAt = async (node: ServerProcess) => Number((await raftInfo(node))['raft_commit_index']);
  await client.must('SET', 'a', 1);
  const written = await committedAt(leader);
  await group.moveLeaderTo(follower);
  const relayed = await group.relayedAt(leader);
  expect(indexIn(await client.must('CLIENT', 'TOKEN'))).toBeGreaterThanOrEqual(written);
  expect(await group.relayedAt(leader)).toBe(relayed);

  // A write without keys is not redirected with MOVED, but relayed to the new leader.
  const before = await committedAt(follower);
  const [flushed, token] = await client.pipeline([['FLUSHALL'], ['CLIENT', 'TOKEN']]);
  expect(flushed).toBe('OK');
  expect(indexIn(token)).toBeGreaterThan(before);
});

test('a leader shutdown causes no errors on other nodes; a blocked client does not prevent a shutdown', async () => {
  const client = await group.connect(follower);
  leader.signal('SIGTERM');
  for (let n = 1; leader.running; n++) expect(await client.call('INCR', 'n')).toBe(n);
  const [next, last] = await group.roles();
  const blocked = await group.connect(last);
  blocked.pipelineEach([['BLPOP', 'list', 0]]);
  await group.until('it blocks', async () => String(await ask(next, 'INFO')).includes('blocked_clients:1'));
  last.signal('SIGTERM');
  expect(await last.exit()).toMatchObject({ code: 0 });
});
