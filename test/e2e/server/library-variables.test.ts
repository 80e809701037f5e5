/** Tests that a counter in a function library is one counter, however the calls reach the server. */
import { Redis } from 'ioredis';
import { afterEach, expect, test } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { freePort } from '../../support/free-port.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';

const servers = new ServerGroup();
const group = new RaftGroup();
afterEach(() => Promise.all([servers.removeAll(), group.removeAll()]));

const LIBRARY = `#!lua name=ids
local last, issued = 0, {}
redis.register_function('next', function(keys, args)
  if keys[1] then redis.call('INCR', keys[1]) end
  local id = last + 1
  if args[1] then redis.call('RPUSH', args[1], id) end
  last = id
  issued[#issued + 1] = id
  return #issued == last and id
end)`;

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1);

test('concurrent calls get distinct values, also in MULTI, over HTTP, and while workers start and retire', async () => {
  const port = await freePort();
  const skeinOptions = { workers: 3, 'min-workers': 3, 'max-workers': 4, shards: 16, 'http-port': port };
  const server = await servers.start({ command: SKEIN, skeinOptions });
  await ask(server, 'FUNCTION', 'LOAD', LIBRARY);
  const ids: unknown[] = [];
  const calls = async (n: number): Promise<void> => {
    const client = await server.connect();
    for (let i = 0; i < 10; i++) {
      ids.push(await client.must('FCALL', 'next', ...(n % 2 === 0 ? [0] : [1, `key${n}`]), 'order'));
      const [, , replies] = await client.pipeline([['MULTI'], ['FCALL', 'next', 0, 'order'], ['EXEC']]);
      ids.push(...(replies as unknown[]));
    }
    client.close();
    const body = JSON.stringify(['FCALL', 'next', 0, 'order']);
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(`http://127.0.0.1:${port}/`, { method: 'POST', body, headers });
    ids.push(((await response.json()) as { result: number }).result);
  };
  for (const workers of [1, 4, 2]) {
    const resized = ask(server, 'CONFIG', 'SET', 'workers', workers, 'min-workers', workers);
    await Promise.all([...upTo(20).map(calls), resized]);
  }
  expect((ids as number[]).sort((a, b) => a - b)).toEqual(upTo(3 * 20 * 21));
  expect(await ask(server, 'LRANGE', 'order', 0, -1)).toEqual(ids.map(String));
});

test("the library's db and its transactions share the counter with network clients", async () => {
  await using server = await createServer({ port: 0 });
  const { db } = server;
  await db.call('FUNCTION', 'LOAD', LIBRARY);
  const clients = upTo(4).map(() => new Redis(server.url));
  const ids: unknown[] = [];
  for (const client of clients) {
    ids.push(await client.call('FCALL', 'next', 0), await db.call('FCALL', 'next', 0));
    ids.push(await db.transaction((tx) => tx.call('FCALL', 'next', 0)));
    client.disconnect();
  }
  expect(ids).toEqual(upTo(12));
});

test('the leader of a Raft group counts the calls of all members', async () => {
  const members = await group.start(2, { workers: 2, 'min-workers': 2 });
  await ask(await group.leader(), 'FUNCTION', 'LOAD', LIBRARY);
  await group.untilApplied();
  for (const id of upTo(8)) expect(await ask(members[id % 2], 'FCALL', 'next', 1, `key${id}`)).toBe(id);
});
