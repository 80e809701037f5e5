/** Blocked commands across a leader change. */
import { cpSync, lstatSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { decodeReply, type Reply } from '../../support/reply-reader.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS } from '../../support/wait-until.ts';
import { ClientGroup, errorLike, PATIENT } from './client-group.ts';
import { ask } from './raft-group.ts';

const group = new ClientGroup();
let leader: ServerProcess;
let follower: ServerProcess;
let third: ServerProcess;

beforeAll(() => group.start(3, { ...PATIENT, workers: 2 }).then(() => {}));
beforeEach(async () => {
  [leader, follower, third] = await group.roles();
  await ask(leader, 'FLUSHALL');
});
afterEach(() => group.heal());
afterAll(() => group.removeAll());

const untilBlocked = (node: ServerProcess, count: number): Promise<void> =>
  group.until(`${count} blocked`, async () =>
    String(await ask(node, 'INFO', 'clients')).includes(`\nblocked_clients:${count}\r`),
  );

const ENTRY = ['2-0', ['f', 'new']];

/** Returns, for a key: blocking commands, each with the write that serves it and its reply. */
function blockingCalls(key: string): [blocked: string, write: string, reply: Reply][] {
  return [
    [`BRPOP ${key}a 0`, `RPUSH ${key}a x`, [`${key}a`, 'x']],
    [`BLMOVE ${key}b ${key}c LEFT LEFT 600`, `RPUSH ${key}b x`, 'x'],
    [`BZMPOP 600.5 1 ${key}d MIN`, `ZADD ${key}d 1 x`, [`${key}d`, [['x', '1']]]],
    [`XREAD BLOCK 0 STREAMS ${key}e $`, `XADD ${key}e 2 f new`, [[`${key}e`, [ENTRY]]]],
    [`XREADGROUP GROUP g c BLOCK 600000 STREAMS ${key}f >`, `XADD ${key}f 2 f new`, [[`${key}f`, [ENTRY]]]],
  ];
}

test('on all nodes, they continue at each new leader, and so do the commands after them', async () => {
  for (const { port } of group.nodes) {
    await ask(leader, 'XADD', `${port}e`, 1, 'f', 'old');
    await ask(leader, 'XGROUP', 'CREATE', `${port}f`, 'g', '$', 'MKSTREAM');
  }
  const calls = group.nodes.flatMap((node) => blockingCalls(String(node.port)).map((call) => ({ node, call })));
  const replies = calls.map(async ({ node, call: [blocked] }, i) =>
    (await group.connect(node)).pipeline([blocked.split(' '), ['INCR', `after${i}`]]),
  );
  await untilBlocked(leader, calls.length);
  for (const next of [follower, third, leader, follower]) {
    await group.moveLeaderTo(next);
    await untilBlocked(next, calls.length);
  }
  for (const { call } of calls) await ask(third, ...call[1].split(' '));
  expect(await Promise.all(replies)).toEqual(calls.map(({ call }) => [call[2], 1]));
});

test('the new leader gets only the rest of the timeout', async () => {
  const monitor = await group.connect(third);
  await monitor.must('MONITOR');
  const beganMs = performance.now();
  for (const node of [leader, follower]) (await group.connect(node)).send('BLPOP list 600\r\n');
  await untilBlocked(leader, 2);
  const blockedMs = performance.now();
  await group.until('the commands have waited', () => performance.now() > blockedMs + 200);
  await group.moveLeaderTo(third);
  for (let seen = 0; seen < 2;) {
    const seconds = /"BLPOP" "list" "(.*)"/i.exec(String(decodeReply(await monitor.nextReply())))?.[1];
    if (seconds === undefined) continue;
    seen++;
    const waitedMs = (600 - Number(seconds)) * 1000;
    expect(waitedMs).toBeGreaterThan(150);
    expect(waitedMs).toBeLessThan(performance.now() - beganMs + 10);
  }
});

test('the time that a command was blocked does not count towards raft-wait', async () => {
  const client = await group.connect(follower);
  const read = client.call('XREAD', 'BLOCK', 0, 'STREAMS', 's', 0);
  await untilBlocked(leader, 1);
  const blockedMs = performance.now();
  onTestFinished(() => group.configure('raft-wait', TIMEOUT_MS));
  await group.configure('raft-wait', 1000);
  await group.until('raft-wait has passed', () => performance.now() > blockedMs + 1100);
  await ask(leader, 'CLIENT', 'KILL', 'LIB-NAME', 'skein-relay');
  await ask(leader, 'XADD', 's', 2, 'f', 'new');
  expect(await read).toEqual([['s', [ENTRY]]]);
});

test.each([2, 3] as const)('XREAD $ misses no entry that arrives before it is resent, RESP%d', async (resp) => {
  await ask(leader, 'XADD', 'full', 1, 'f', 'old');
  await ask(leader, 'XADD', 'other', 1, 'f', 'old');
  const command = 'XREAD COUNT 5 BLOCK 0 STREAMS empty other full $ 1 $'.split(' ');
  const read = (await group.connect(follower, resp)).callRaw(command);
  await untilBlocked(leader, 1);
  follower.signal('SIGSTOP');
  await group.until('the node leads', async () => (await ask(third, 'CLUSTER', 'FAILOVER')) === 'OK');
  for (const key of ['empty', 'full']) await ask(third, 'XADD', key, 2, 'f', 'new');
  follower.signal('SIGCONT');
  const expected = (await group.connect(third, resp)).callRaw('XREAD STREAMS empty full 1 1'.split(' '));
  expect(String(await read)).toBe(String(await expected));
});

test('XREAD $ at a follower returns errors and timeouts, and honors CLIENT REPLY', async () => {
  const commands = [
    'SET text x',
    'XREAD BLOCK 0 STREAMS text $',
    'XREAD BLOCK 0 STREAMS a b $ bad',
    'XREAD BLOCK 1 STREAMS a $',
    'PING',
  ];
  const client = await group.connect(follower);
  expect(await client.pipeline(commands.map((command) => command.split(' ')))).toEqual([
    'OK',
    errorLike(/^WRONGTYPE/),
    errorLike(/^ERR Invalid stream ID/),
    null,
    'PONG',
  ]);
  client.send('CLIENT REPLY SKIP\r\nXREAD BLOCK 1 STREAMS a $\r\nGET text\r\n');
  expect(decodeReply(await client.nextReply())).toBe('x');
});

test('they continue when the leader shuts down', async () => {
  const popped = (await group.connect(follower)).call('BRPOP', 'jobs', 600);
  const own = (await group.connect(leader)).call('BRPOP', 'jobs', 600).catch(() => 'closed');
  await untilBlocked(leader, 2);
  leader.signal('SIGTERM');
  expect([await own, (await leader.exit()).code]).toEqual(['closed', 0]);
  await ask(third, 'LPUSH', 'jobs', 'x');
  expect(await popped).toEqual(['jobs', 'x']);
});

test('they continue when the leader is killed', async () => {
  await ask(leader, 'XGROUP', 'CREATE', 'f', 'g', '$', 'MKSTREAM');
  const calls = blockingCalls('');
  const replies = calls.map(async ([blocked], i) =>
    (await group.connect(follower)).pipeline([blocked.split(' '), ['INCR', `after${i}`]]),
  );
  await untilBlocked(leader, calls.length);
  await leader.kill();
  for (const [, write] of calls) await ask(third, ...write.split(' '));
  expect(await Promise.all(replies)).toEqual(calls.map(([, , reply]) => [reply, 1]));
});

test('if only its link breaks, a pop is disconnected unless a write follows it', async () => {
  const [popper, writer] = await Promise.all([1, 2].map(() => group.connect(follower)));
  const popped = Promise.allSettled(popper.pipelineEach([['BRPOP', 'jobs', 0], ['PING'], ['INCR', 'n']]));
  const written = writer.pipeline([
    ['BRPOP', 'jobs', 0],
    ['INCR', 'n'],
  ]);
  await untilBlocked(leader, 2);
  await ask(leader, 'CLIENT', 'KILL', 'LIB-NAME', 'skein-relay');
  await popper.closed;
  expect((await popped).map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected']);
  expect(await written).toEqual([errorLike(/^UNKNOWN/), errorLike(/^UNKNOWN/)]);
  expect(await ask(third, 'GET', 'n')).toBeNull();
});

test('the clients of an unreachable member get no elements, and continue when the member is back', async () => {
  await ask(leader, 'XGROUP', 'CREATE', 'f', 'g', '$', 'MKSTREAM');
  const calls = blockingCalls('');
  const replies = calls.map(async ([blocked]) => (await group.connect(follower)).call(...blocked.split(' ')));
  await untilBlocked(leader, calls.length);
  follower.signal('SIGSTOP');
  await untilBlocked(leader, 0);
  for (const [, write] of calls) await ask(third, ...write.split(' '));
  expect(await ask(third, 'EXISTS', 'a', 'b', 'd')).toBe(3);
  follower.signal('SIGCONT');
  expect(await Promise.all(replies)).toEqual(calls.map(([, , reply]) => reply));
});

test('the clients of a member that is back at once after a power loss get no elements', async () => {
  const own = new ClientGroup();
  const directory = mkdtempSync(join(tmpdir(), 'skein-member-'));
  onTestFinished(() => own.removeAll().then(() => rmSync(directory, { recursive: true })));
  await own.start(3, PATIENT);
  const [first, second] = await own.roles();
  (await own.connect(second)).send('BLPOP jobs 0\r\n');
  await untilBlocked(first, 1);
  // A stopped process closes no connection, like a machine without power.
  second.signal('SIGSTOP');
  cpSync(second.directory, directory, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });
  await own.add({}, { directory });
  await untilBlocked(first, 0);
  await ask(first, 'RPUSH', 'jobs', 'kept');
  expect(await ask(first, 'LLEN', 'jobs')).toBe(1);
});

test('WAIT continues at the new leader', async () => {
  await third.kill();
  const replies = [leader, follower].map(async (node) =>
    (await group.connect(node)).pipeline([
      ['SET', 'a', 1],
      ['WAIT', 2, 0],
    ]),
  );
  await untilBlocked(leader, 2);
  await group.moveLeaderTo(follower);
  await untilBlocked(follower, 2);
  await group.restart(third);
  for (const reply of replies) expect(await reply).toEqual(['OK', 2]);
});
