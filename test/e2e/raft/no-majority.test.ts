/** Clients of a member that has no majority, with the default of `raft-wait`. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { ConnectionLost } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { HttpServer } from '../http/http-server.ts';
import { ClientGroup, errorLike } from './client-group.ts';
import { ask, raftInfo } from './raft-group.ts';

const group = new ClientGroup();
let leader: ServerProcess;
let follower: ServerProcess;

beforeAll(async () => {
  for (let i = 0; i < 3; i++) await group.add({ 'http-port': await freePort() });
  await group.untilVoters(3);
});
beforeEach(async () => {
  [leader, follower] = await group.roles();
  await ask(leader, 'FLUSHALL');
});
afterEach(() => group.heal());
afterAll(() => group.removeAll());

const untilLeaderless = (node: ServerProcess): Promise<void> =>
  group.until('no leader', async () => (await raftInfo(node))['raft_leader_id'] === '0');

/** Connects the clients of a queue worker. Returns a function that sends their commands. */
async function connectWorker(node: ServerProcess, key: string) {
  const pipelines = [
    `BRPOP ${key}jobs 1`,
    `SET ${key}lock 1 NX`,
    `MULTI; INCR ${key}n; PUBLISH news x; EXEC`,
    `EVAL return(redis.call('INCR',KEYS[1])) 1 ${key}m`,
    'GET absent',
  ].map((text) => text.split('; ').map((command) => command.split(' ')));
  const clients = await Promise.all(pipelines.map(() => group.connect(node)));
  for (const client of clients) await client.call('GET', 'absent');
  return () => Promise.all(clients.map(async (client, i) => (await client.pipeline(pipelines[i])).at(-1)));
}

test.each(['leader', 'follower'])('commands at the former %s wait for a majority, and run once', async (role) => {
  const node = role === 'leader' ? leader : follower;
  const [sendEarly, sendLate] = [await connectWorker(node, 'early'), await connectWorker(node, 'late')];
  const others = group.others(node);
  for (const other of others) other.signal('SIGSTOP');
  const early = sendEarly();
  await untilLeaderless(node);
  const late = sendLate();
  await Promise.all(others.map((other) => other.kill()));
  // An HTTP request has a limit, so its error shows that the other commands have waited for longer than that limit.
  const [, port] = (await ask(node, 'CONFIG', 'GET', 'http-port')) as string[];
  expect((await new HttpServer(node, Number(port)).ask('/get/a')).text).toContain('CLUSTERDOWN');
  await Promise.all(others.map((other) => group.restart(other)));
  for (const replies of [early, late]) expect(await replies).toEqual([null, 'OK', [1, 0], 1, null]);
});

test('a PUBLISH that is lost with its leader closes the connection', async () => {
  const client = await group.connect(follower);
  await client.must('SET', 'a', 1);
  leader.signal('SIGSTOP');
  await expect(client.call('PUBLISH', 'news', 'x')).rejects.toThrow();
  await client.closed;
});

test('a cluster client gets CLUSTERDOWN', async () => {
  await ask(follower, 'CONFIG', 'SET', 'raft-redirect', 'moved');
  for (const other of group.others(follower)) other.signal('SIGSTOP');
  await untilLeaderless(follower);
  expect(await ask(follower, 'GET', 'a')).toEqual(errorLike(/^CLUSTERDOWN/));
  await ask(follower, 'CONFIG', 'SET', 'raft-redirect', 'proxy');
});

test('a removed member closes the clients that wait for a leader', async () => {
  const [early, late] = [await group.connect(follower), await group.connect(follower)];
  const popped = expect(early.call('BRPOP', 'jobs', 0)).rejects.toThrow(ConnectionLost);
  await group.forget(leader, String(await ask(follower, 'CLUSTER', 'MYID')));
  await popped;
  await untilLeaderless(follower);
  await expect(late.call('SET', 'a', 1)).rejects.toThrow(ConnectionLost);
  expect(await ask(follower, 'INFO', 'health')).toContain('raft-removed');
});
