/** Tests clients that are connected to a follower while the leader does not change. */

import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { positionOfInfo } from '../../../src/embedded/replica/master-position.ts';
import { proofOf, STEP } from '../../../src/features/raft/proxy/link-protocol.ts';
import { MAX_TEXT_BYTES } from '../../../src/resp/args.ts';
import { freePort } from '../../support/free-port.ts';
import { planted } from '../../support/planted-server.ts';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import { type Command, ConnectionLost, frame, type RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { ClientGroup, errorLike, PATIENT } from './client-group.ts';
import { ask, raftInfo } from './raft-group.ts';

/**
 * A planted change that keeps ACL commands local to one member. The members' users can then differ permanently, which
 * otherwise happens only while a member lags.
 */
const OWN_USERS = planted([
  { file: 'src/features/raft/raft-worker.ts', text: 'worker.server.userKeeper = {', replacement: 'void {' },
]);

const group = new ClientGroup();
let leader: ServerProcess;
let follower: ServerProcess;
let client: RespClient;
let httpPort: number;

beforeAll(async () => {
  const options = { ...PATIENT, workers: 2, 'raft-election-timeout': 10_000 };
  leader = await group.add(options, OWN_USERS);
  await group.until('the first users', async () => (await raftInfo(leader))['raft_users_revision'] === '1');
  httpPort = await freePort();
  follower = await group.add({ ...options, 'http-port': httpPort }, OWN_USERS);
  await group.untilVoters(2);
});
beforeEach(async () => {
  client = await group.connect(follower);
  await client.must('FLUSHALL');
  await group.untilApplied();
});
afterEach(() => group.heal());
afterAll(() => group.removeAll());

const words = (text: string): Command[] => text.split(/[;\n]/).map((line) => line.trim().split(' '));
const untilBlocked = (count: number): Promise<void> =>
  group.until(`${count} blocked`, async () =>
    String(await ask(leader, 'INFO')).includes(`\nblocked_clients:${count}\r`),
  );

test.each([2, 3] as const)('a pipeline gets the same bytes as at the leader, RESP%d', async (resp) => {
  const commands =
    words(`FLUSHALL; SET a 1; PING; INCR a; NOSUCH; GET; GET a; SELECT 3; GET a; HSET h f v; HGETALL h; LPOP h
    MULTI; INCR n; PING; SELECT 4; INCR n; EXEC; INCR n; SELECT 3; GET n; MULTI; GET; EXEC; MULTI; INCR n; DISCARD; EXEC
    WATCH n; INCR n; MULTI; INCR n; EXEC; WATCH n; INCR n; UNWATCH; MULTI; INCR n; EXEC; WATCH n; INCR n; MULTI; EXEC
    WATCH n; MULTI; INCR n; EXEC; MULTI; ECHO x; EXEC; BLPOP none 0.01; EVAL return{1,{2,KEYS[1]}} 1 k; PUBLISH c m
    SCRIPT LOAD return(1); CLIENT SNAPSHOT ON; GET n; SET n 1; MULTI; INCR n; EXEC; SET n 1; DBSIZE; RESET; GET a; HGETALL none`);
  const repliesAt = async (node: ServerProcess) =>
    (await (await group.connect(node, resp)).pipelineRaw(commands)).map(String);
  expect(await repliesAt(follower)).toEqual(await repliesAt(leader));
});

test('inline commands, CLIENT REPLY, a protocol error and the end of input keep the order', async () => {
  client.send(
    'CLIENT REPLY SKIP\r\nINCR n\r\nINCR n\r\nCLIENT REPLY OFF\r\nINCR n\r\nCLIENT REPLY ON\r\nINCR n\r\n*x\r\n',
  );
  for (const reply of [':2', '+OK', ':4', '-ERR Protocol']) expect(String(await client.nextReply())).toContain(reply);
  await client.closed;
  const other = await group.connect(follower);
  const replies = other.pipeline(words('INCR n; INCR n'));
  other.end();
  expect(await replies).toEqual([5, 6]);
  await other.closed;
});

test('a slow reader gets all replies, and the follower buffers only a few of them', async () => {
  const value = 'v'.repeat(100_000);
  await client.must('SET', 'big', value);
  client.pause();
  const replies = client.pipelineRaw(Array.from({ length: 600 }, () => ['GET', 'big']));
  const kept = async () => Number(/max_output_buffer:(\d+)/.exec(String(await ask(follower, 'INFO')))![1]);
  await group.until('output waits', async () => (await kept()) > 2 ** 20);
  client.send(frame(['PING']));
  client.send(frame(['SET', 'last', 'x'.repeat(8 << 20)]));
  await group.until('the input is read', async () => /qbuf=8\d{6}/.test(String(await ask(follower, 'CLIENT', 'LIST'))));
  expect(await kept()).toBeLessThan(4 << 20);
  client.resume();
  expect((await replies).filter((reply) => reply.length === value.length + 11)).toHaveLength(600);
  expect(`${await client.nextReply()}${await client.nextReply()}`).toBe('+PONG\r\n+OK\r\n');
});

test('BLPOP is served, and is cancelled on the leader when its client disconnects', async () => {
  const popped = client.call('BLPOP', 'list', 0);
  await untilBlocked(1);
  await ask(follower, 'RPUSH', 'list', 'a');
  expect(await popped).toEqual(['list', 'a']);
  client.pipelineEach(words('BLPOP list 0; PING'));
  await untilBlocked(1);
  client.close();
  await untilBlocked(0);
});

test.each(['leader', 'follower'])('INFO shows the requests that the %s holds behind BLPOP', async (role) => {
  // PING runs on the follower after the reply to BLPOP, so the requests behind PING are not forwarded.
  const [member, next] = role === 'leader' ? [leader, 'GET a'] : [follower, 'PING'];
  const isShown = async () => /blocked_max_input_buffer:[1-9]/.test(String(await ask(member, 'INFO')));
  const replies = client.pipeline(words(`BLPOP list 0; ${next}; SET a 1; SET a 2`));
  await group.until('the requests are shown', isShown);
  await ask(leader, 'RPUSH', 'list', 'a');
  await replies;
  await group.until('no requests are shown', async () => !(await isShown()));
});

test('connections move between the workers of both nodes', async () => {
  await client.must('SELECT', 5);
  for (let i = 1; i <= 20; i++) {
    const [replies] = await Promise.all([
      client.pipeline(words('INCR n; GET n')),
      ask(i % 2 ? leader : follower, 'DEBUG', 'SHUFFLE-CLIENTS'),
    ]);
    expect(replies).toEqual([i, String(i)]);
  }
});

test('administrative commands run on the local node', async () => {
  await client.pipeline(words('SET a 1; CONFIG SET hz 11; MULTI; CONFIG SET slowlog-max-len 7; EXEC'));
  expect((await client.pipeline(words('MULTI; SET a 2; CONFIG SET hz 12; EXEC; GET a'))).slice(3)).toEqual([
    errorLike(/^EXECABORT.*config\|set/),
    '1',
  ]);
  expect(await ask(follower, 'CONFIG', 'GET', 'hz')).toEqual(['hz', '11']);
  expect(await ask(follower, 'CONFIG', 'GET', 'slowlog-max-len')).toEqual(['slowlog-max-len', '7']);
  expect(await ask(leader, 'CONFIG', 'GET', 'hz')).toEqual(['hz', '10']);
  expect(await client.call('DEBUG', 'POPULATE', 5)).toEqual(errorLike(/leader/));
  expect(await client.call('ROLE')).toEqual(['slave', '127.0.0.1', leader.port, 'connected', expect.any(Number)]);
});

test('a client needs permissions on both nodes', async () => {
  await ask(follower, 'ACL', 'SETUSER', 'ann', 'on', '>one', '~a*', '&*', '+@all');
  await client.must('AUTH', 'ann', 'one');
  expect(await client.call('GET', 'a')).toEqual(errorLike(/^NOPERM The leader has no/));
  await ask(leader, 'ACL', 'SETUSER', 'ann', 'on', '>two', '~*', '+@all', '-del');
  expect(await client.call('GET', 'a')).toEqual(errorLike(/^NOPERM The leader has no/));
  await ask(leader, 'ACL', 'SETUSER', 'ann', '>one');
  const denied = errorLike(/^NOPERM/);
  expect(await client.pipeline(words('SET a 1; SET b 1; DEL a; SUBSCRIBE c'))).toEqual(['OK', denied, denied, denied]);
});

test('neither a passwordless follower nor a forged link bypasses the password of the leader', async () => {
  const admin = await group.connect(leader);
  await admin.must('CONFIG', 'SET', 'requirepass', 'secret');
  const state = Buffer.from('{"user":"default"}').toString('base64');
  const stranger = await group.connect(leader);
  const replies = await stranger.pipeline(
    words(`SKEIN-RELAY challenge; SKEIN-RELAY adopt ${'0'.repeat(64)} ${state}; SKEIN-RELAY multi; GET a`),
  );
  const relayed = await ask(follower, 'GET', 'a');
  await admin.must('CONFIG', 'SET', 'requirepass', '');
  expect([...replies.slice(1), relayed]).toEqual([/^NOTMEMBER/, /^NOTMEMBER/, /^NOAUTH/, /^NOPERM/].map(errorLike));
});

/** Opens a relay link as a member, and returns the replies to `adopt`, GET and PING. */
async function adopt(node: ServerProcess, addr: string): Promise<Reply[]> {
  const secret = /"secret":"(\w+)"/.exec(String(await ask(leader, 'CLUSTER', 'RAFT-JOIN')))![1];
  const link = await group.connect(node);
  const fields = { addr, user: 'default', passwords: [], name: '', resp: 2, db: 0, readMode: 0, tracking: null };
  const state = Buffer.from(JSON.stringify(fields)).toString('base64');
  const nonce = String(await link.call(STEP, 'challenge'));
  const proof = proofOf(secret, nonce, Number((await raftInfo(node))['raft_node_id']), state);
  return link.pipeline([[STEP, 'adopt', proof, state], ...words('GET a; PING')]);
}

test('protected mode checks the client address of a relay link, and a follower does not relay it again', async () => {
  await group.configure('protected-mode', 'yes');
  expect((await adopt(leader, '192.0.2.1:5'))[0]).toEqual(errorLike(/^DENIED/));
  expect(await adopt(leader, '127.0.0.1:5')).toEqual(['OK', null, 'PONG']);
  expect(await adopt(follower, '127.0.0.1:5')).toEqual(['OK', errorLike(/^NOTLEADER/), errorLike(/^NOTLEADER/)]);
});

test('while links break, each write has its own reply and runs at most once', async () => {
  const killer = await group.connect(leader);
  const places = new Map<string, number>();
  for (let round = 0, broken = 0; broken < 10; round++) {
    const values = Array.from({ length: 12 }, (_, i) => `${round}.${i}`);
    const replies = client.pipeline(
      values.flatMap((value, i) => words(i % 4 === 3 ? `MULTI; RPUSH list ${value}; EXEC` : `RPUSH list ${value}`)),
    );
    if (round % 2 === 1)
      await killer.call('INCR', 'delay').then(() => killer.call('CLIENT', 'KILL', 'LIB-NAME', 'skein-relay'));
    const results = (await replies).flat().filter((reply) => reply !== 'OK' && reply !== 'QUEUED');
    for (const [i, result] of results.entries()) {
      if (typeof result === 'number') places.set(values[i], result - 1);
      else expect(result).toEqual(errorLike(/^UNKNOWN/));
    }
    if (results.some((result) => result instanceof ReplyError)) broken++;
  }
  const list = (await client.call('LRANGE', 'list', 0, -1)) as string[];
  expect(new Set(list).size).toBe(list.length);
  expect([...places.values()].map((place) => list[place])).toEqual([...places.keys()]);
});

test('a script that returns NOTLEADER is not retried', async () => {
  const script = "redis.call('INCR', 'n') return redis.error_reply('NOTLEADER ')";
  expect(
    await client.pipeline([
      ['EVAL', script, 0],
      ['GET', 'n'],
    ]),
  ).toEqual([errorLike(/^NOTLEADER/), '1']);
});

test('CLIENT ONCE is relayed together with its request', async () => {
  const replies = await client.pipeline(words('CLIENT ONCE s 1; INCR n; CLIENT ONCE s 1; INCR n; INCR n'));
  expect(replies).toEqual(['OK', 1, 'OK', 1, 2]);
  for (const form of ['CLIENT ONCE s 2; MULTI; INCR n; EXEC', 'MULTI; CLIENT ONCE s 3; INCR n; EXEC'])
    expect(await client.pipeline(words(form))).toEqual(await client.pipeline(words(form)));
  expect(await client.call('GET', 'n')).toBe('4');
});

test('a client cache gets its invalidations, and is flushed when the link is lost', async () => {
  const cache = await group.connect(follower, 3);
  await cache.pipeline(words('CLIENT TRACKING ON OPTIN; GET a; CLIENT CACHING YES; GET b'));
  await ask(leader, 'MSET', 'a', 1, 'b', 1);
  await group.until('an invalidation', () => cache.pushes.length === 1);
  await ask(leader, 'CLIENT', 'KILL', 'LIB-NAME', 'skein-relay');
  await group.until('another one', () => cache.pushes.length === 2);
  expect(cache.pushes.map(({ items }) => items[1])).toEqual([['b'], null]);
});

test('a subscriber gets each keyspace event once, and is disconnected when it may have missed some', async () => {
  await group.configure('notify-keyspace-events', 'E$');
  await client.must('PSUBSCRIBE', '*');
  await ask(follower, 'SET', 'key', 1);
  await group.untilApplied();
  expect(await ask(follower, 'PUBLISH', 'c', 'end')).toBe(1);
  expect(String(await client.nextReply())).toMatch(/^\*4.*:set.*key/s);
  expect(String(await client.nextReply())).toContain('end');
  await ask(leader, 'CLIENT', 'KILL', 'TYPE', 'pubsub');
  await client.closed;
});

test('the refusal of a subscription link is not sent in place of the reply to a forwarded command', async () => {
  for (const member of [leader, follower])
    await ask(member, 'ACL', 'SETUSER', 'listener', 'on', '>pw', '~*', '&*', '+@all');
  await client.must('HELLO', 3, 'AUTH', 'listener', 'pw');
  client.send(frame(['SUBSCRIBE', 'news']));
  await group.until('the subscription', async () => client.pushes.length > 0);
  const popped = client.call('BLPOP', 'jobs', 0);
  await untilBlocked(1);
  await ask(leader, 'ACL', 'SETUSER', 'listener', 'off');
  await ask(leader, 'CLIENT', 'KILL', 'TYPE', 'pubsub');
  await expect(popped).rejects.toThrow(ConnectionLost);
  await untilBlocked(0);
});

test('a follower emits the keyspace event of an overwritten key', async () => {
  await group.configure('notify-keyspace-events', 'E$o');
  await client.must('PSUBSCRIBE', '*');
  for (const value of [1, 2]) await ask(leader, 'SET', 'replaced', value);
  await ask(leader, 'APPEND', 'replaced', 3);
  let events = '';
  while (!events.includes(':append')) events += String(await client.nextReply());
  expect(events).toContain(':overwritten');
});

test('a follower serves reads locally with READONLY or CONSISTENCY AFTER, and relays stricter reads', async () => {
  await group.configure('raft-max-staleness', 60_000);
  const before = await group.relayedAt(follower);
  for (let i = 1; i <= 10; i++) {
    const [, token] = await client.pipeline(words('INCR n; CLIENT TOKEN'));
    expect(await client.pipeline(words(`CLIENT CONSISTENCY AFTER ${token}; GET n`))).toEqual(['OK', String(i)]);
  }
  const id = Number((await raftInfo(follower))['raft_node_id']);
  expect(await client.pipeline(words('READONLY; GET n; CLIENT CONSISTENCY'))).toEqual([
    'OK',
    '10',
    ['mode', 'stale', 'node', id, 'age', expect.any(Number)],
  ]);
  expect(await group.relayedAt(follower)).toBe(before + 20);
  for (const choice of [
    'READWRITE',
    ...['LOG', 'INDEX', 'LEASE', 'STALE 0'].map((mode) => `CLIENT CONSISTENCY ${mode}`),
  ])
    expect(await client.pipeline(words(`${choice}; GET n`))).toEqual(['OK', '10']);
  expect(await group.relayedAt(follower)).toBe(before + 25);
  for (const bad of words('STALE; STALE -1; AFTER 7; STANDARD; LOG 1'))
    expect(await client.call('CLIENT', 'CONSISTENCY', ...bad)).toEqual(errorLike(/^ERR/));
});

test('REST commands and metrics work on a follower', async () => {
  const at = (path: string, body?: unknown) =>
    fetch(
      `http://127.0.0.1:${httpPort}${path}`,
      body === undefined
        ? {}
        : { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) },
    );
  expect(await (await at('/', ['INCR', 'n'])).json()).toEqual({ result: 1 });
  expect(await (await at('/multi-exec', words('INCR n; GET n'))).json()).toEqual([{ result: 2 }, { result: '2' }]);
  expect(await (await at('/metrics')).text()).toContain('skein_raft_has_leader{region="0"} 1');
});

test('a subscription that follows the end of the last one needs no new link to the leader', async () => {
  const linkFor = async (channel: string) => {
    await client.must('SUBSCRIBE', channel);
    const list = String(await ask(leader, 'CLIENT', 'LIST', 'TYPE', 'pubsub'));
    await client.must('UNSUBSCRIBE', channel);
    return Math.max(...Array.from(list.matchAll(/^id=(\d+)/gm), ([, id]) => Number(id)));
  };
  const first = await linkFor('a');
  expect([first > 0, await linkFor('b')]).toEqual([true, first]);
  await group.until('no subscriber', async () => (await ask(leader, 'PUBLISH', 'b', 'x')) === 0);
});

test('with raft-follower-role master, a forwarding follower reports that role and still names its leader', async () => {
  onTestFinished(() => group.configure('raft-follower-role', 'replica', 'raft-redirect', 'proxy'));
  const roles = () => client.pipeline(words('INFO replication; ROLE'));
  const asReplica = [expect.stringContaining('role:slave'), expect.arrayContaining(['slave', leader.port])];
  expect(await roles()).toEqual(asReplica);
  await group.configure('raft-follower-role', 'master');
  const [info, role] = await roles();
  expect(info).toContain('role:master');
  expect(role).toEqual(['master', expect.any(Number), []]);
  expect(positionOfInfo(String(info)).follows).toBe(`127.0.0.1 ${leader.port}`);
  await group.configure('raft-redirect', 'moved');
  expect(await roles()).toEqual(asReplica);
});

test('raft-redirect moved replies with the slot and the address of the leader', async () => {
  await group.configure('raft-redirect', 'moved');
  const moved = errorLike(new RegExp(`^MOVED 12182 127.0.0.1:${leader.port}$`));
  const replies = await client.pipeline(words('GET foo; MULTI; SET foo 1; EXEC; PUBLISH c m; CLUSTER SLOTS'));
  await group.configure('raft-redirect', 'proxy');
  const servers = [leader, follower].map(({ port }) => [
    '127.0.0.1',
    port,
    expect.stringMatching(/^[0-9a-f]{40}$/),
    [],
  ]);
  expect(replies).toEqual([moved, 'OK', 'QUEUED', moved, 0, [[0, 16383, ...servers]]]);
});

test('a follower checks ACLs for SORT patterns, and again at EXEC, as a single server does', async () => {
  await ask(leader, 'ACL', 'SETUSER', 'bob', 'on', '>secret', '~*', '+@all');
  await ask(follower, 'ACL', 'SETUSER', 'bob', 'on', '>secret', '~b:*', '+@all');
  await client.pipeline(words('RPUSH b:list 1; SET private:1 treasure; AUTH bob secret'));
  expect(await client.call('SORT', 'b:list', 'GET', 'private:*')).toEqual(errorLike(/^ERR GET option of SORT denied/));
  await client.pipeline(words('MULTI; INCR b:n; SET b:revoked 1; SELECT 2; INCR b:n'));
  await ask(follower, 'ACL', 'SETUSER', 'bob', '-set', '-select');
  const revoked = errorLike(/^NOPERM ACLs rules changed/);
  expect(await client.call('EXEC')).toEqual([1, revoked, revoked, 2]);
  expect(await client.call('MGET', 'b:revoked', 'b:n')).toEqual([null, '2']);
  expect(await ask(follower, 'ACL', 'LOG', 1)).toEqual([expect.arrayContaining(['multi', 'bob'])]);
});

test("the follower's per-database ACLs apply to transactions and scripts that the leader runs", async () => {
  await ask(leader, 'ACL', 'SETUSER', 'dan', 'on', '>secret', '~*', '+@all');
  await ask(follower, 'ACL', 'SETUSER', 'dan', 'on', '>secret', '~*', '+@all', 'db=1,2');
  const denied = errorLike(/No permissions to access database/);
  const lines = "AUTH dan secret; INCR n; SELECT 1; INCR n; MOVE n 0; EVAL return(redis.pcall('select',0)) 0; FLUSHALL";
  expect(await client.pipeline(words(lines))).toEqual(['OK', denied, 'OK', 1, denied, denied, denied]);
  await client.pipeline(words('MULTI; INCR n; SELECT 2; INCR n'));
  await ask(follower, 'ACL', 'SETUSER', 'dan', 'db=2');
  expect(await client.call('EXEC')).toEqual([errorLike(/^NOPERM ACLs rules changed/), 'OK', 1]);
});

test("calls inside scripts are also checked against the follower's current ACLs", async () => {
  await ask(leader, 'ACL', 'SETUSER', 'eve', 'on', '>secret', '~*', '&*', '+@all');
  await ask(follower, 'ACL', 'SETUSER', 'eve', 'on', '>secret', '~e:*', '+@all');
  await client.pipeline(words('SET private treasure; SET e:own mine; AUTH eve secret'));
  const read = (key: string): Command => ['EVAL', "return redis.call('GET', ARGV[1])", 0, key];
  const denied = errorLike(/^ERR ACL failure in script/);
  expect(await client.pipeline([['MULTI'], read('private'), ['EXEC']])).toEqual(['OK', 'QUEUED', [denied]]);
  expect(await client.pipeline([read('private'), read('e:own')])).toEqual([denied, 'mine']);
  expect(await client.call('EVAL', "return redis.acl_check_cmd('GET', 'private')", 0)).toBeNull();
  await ask(follower, 'ACL', 'SETUSER', 'eve', '(%R~private +get)');
  expect(await client.call(...read('private'))).toBe('treasure');
  await ask(follower, 'ACL', 'SETUSER', 'eve', 'clearselectors');
  expect(await client.call(...read('private'))).toEqual(denied);
  await ask(follower, 'ACL', 'SETUSER', 'eve', '~*', '&*');
  expect(await client.call(...read('private'))).toBe('treasure');
});

test('BCAST tracking reports only keys that the user may read on the follower', async () => {
  await ask(leader, 'ACL', 'SETUSER', 'tom', 'on', '>secret', '~*', '+@all');
  await ask(follower, 'ACL', 'SETUSER', 'tom', 'on', '>secret', '~t:*', '+@all');
  const cache = await group.connect(follower, 3);
  await cache.pipeline(words('AUTH tom secret; CLIENT TRACKING ON BCAST; SET t:first 1'));
  const names = (): unknown[] => cache.pushes.flatMap(({ items }) => items[1]);
  await ask(leader, 'SET', 'private', 1);
  await ask(leader, 'MSET', 'private{x}', 1, 't:{x}', 1);
  await cache.must('SET', 't:last', 1);
  await group.until('the invalidations', () => names().includes('t:{x}') && names().includes('t:last'));
  expect(new Set(names())).toEqual(new Set(['t:first', 't:{x}', 't:last']));
});

test('a relay command with a huge argument gets an error', async () => {
  expect(await client.call(STEP, Buffer.alloc(MAX_TEXT_BYTES + 1))).toEqual(errorLike(/^ERR argument is too long/));
});

test.each(['leader', 'follower'])('a reply above the output limit of the %s closes the client', async (role) => {
  const limited = role === 'leader' ? leader : follower;
  await client.must('SET', 'long', 'v'.repeat(1 << 20));
  await ask(limited, 'CONFIG', 'SET', 'client-output-buffer-limit', 'normal 4mb 0 0');
  const outcome = await client.call('MGET', ...new Array(20).fill('long')).catch(() => 'closed');
  await ask(limited, 'CONFIG', 'SET', 'client-output-buffer-limit', 'normal 0 0 0');
  expect(outcome).toBe('closed');
});
