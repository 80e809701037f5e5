/** A group runs no late request of a client that has left, and frees the client's slot without a leader. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import type { ServerProcess } from '../../../support/server-process.ts';
import { ClientGroup } from '../client-group.ts';
import { ask, raftInfo } from '../raft-group.ts';

const group = new ClientGroup();
let leader: ServerProcess;
let follower: ServerProcess;

beforeAll(() => group.start(3, { workers: 2 }).then(() => {}));
beforeEach(async () => {
  [leader, follower] = await group.roles();
  await ask(leader, 'FLUSHALL');
});
afterEach(() => group.heal());
afterAll(() => group.removeAll());

/** A write alone, before a command that waits for its reply, and before more input than a waiting client is read. */
const PIPELINES = ['', 'PING\r\nINCR n\r\n', `PING\r\n${'INCR n\r\n'.repeat(100_000)}`].map(
  (rest) => `INCR n\r\n${rest}`,
);

/** Connects clients with and without a relay link. Returns a function that makes them write and half-close. */
async function connectWriters(node: ServerProcess) {
  const clients = await Promise.all([...PIPELINES, ...PIPELINES].map(() => group.connect(node)));
  for (const client of clients.slice(PIPELINES.length)) await client.call('GET', 'n');
  return () => {
    for (const [i, client] of clients.entries()) {
      client.send(PIPELINES[i % PIPELINES.length]);
      client.end();
    }
    return group.until('the writers are closed', () => clients.every(({ isLost }) => isLost));
  };
}

test('the writes of clients that have left are not sent to the next leader', async () => {
  const writeAndLeave = await connectWriters(follower);
  leader.signal('SIGSTOP');
  await writeAndLeave();
  expect(await ask(follower, 'GET', 'n')).toBeNull();
});

test.each(['leader', 'follower'])('a former %s without a majority closes the clients that have left', async (role) => {
  const node = role === 'leader' ? leader : follower;
  const [early, late] = [await connectWriters(node), await connectWriters(node)];
  for (const other of group.others(node)) other.signal('SIGSTOP');
  await early();
  await group.until('no leader', async () => (await raftInfo(node))['raft_leader_id'] === '0');
  await late();
});

test('piped writes run once during a leadership transfer', async () => {
  // A transfer that takes longer than the election timeout counts as a lost leader.
  await group.configure('raft-election-timeout', 20_000);
  let [writes, isOver] = [0, false];
  const writers = group.nodes.map(async (node) => {
    for (; !isOver; writes += 2) {
      const client = await group.connect(node);
      client.send('INCR n\r\nPING\r\nINCR n\r\n');
      client.end();
      await client.closed;
    }
  });
  for (const next of [follower, leader, follower]) await group.moveLeaderTo(next);
  isOver = true;
  await Promise.all(writers);
  expect(await ask(leader, 'GET', 'n')).toBe(String(writes));
});
