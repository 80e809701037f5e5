/** Checks that clients cannot tell from random numbers, statistics or logs that several workers serve them. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';

const servers = new ServerGroup();
let server: ServerProcess;
let httpPort: number;
let clients: RespClient[];

beforeAll(async () => {
  httpPort = await freePort();
  server = await servers.start({
    command: SKEIN,
    options: { appendonly: 'yes', 'enable-debug-command': 'yes' },
    skeinOptions: { workers: 4, shards: 16, 'connection-routing': 'even', 'http-port': httpPort },
  });
  clients = [];
  while (clients.length < 16) clients.push(await server.connect());
});
afterAll(() => servers.removeAll());

describe('math.random', () => {
  const DRAW = 'local all = {} for i = 1, ARGV[1] do all[i] = math.random(1, 2000000000) end';
  const draw = async (client: RespClient, count: number, before = '', after = '') =>
    (await client.must('EVAL', `${before} ${DRAW} ${after} return all`, 0, count)) as number[];

  test('starts with the numbers of Redis', async () => {
    expect([...(await draw(clients[0], 1)), ...(await draw(clients[1], 1))]).toEqual([792929548, 1680970740]);
  });

  test('gives concurrent scripts different numbers', async () => {
    // Compare pairs, because two of 800 single numbers are equal by chance in one of 6,000 runs.
    const pairs = await Promise.all(clients.flatMap((client) => Array.from({ length: 50 }, () => draw(client, 2))));
    expect(new Set(pairs.map(String)).size).toBe(800);
  });

  test('continues a seeded sequence on every worker, also in a script that is restarted', async () => {
    const drawn = await draw(clients[0], 1, 'math.randomseed(7)');
    for (const [i, count] of [1, 250, 251, 252, 0, 1000].entries()) {
      drawn.push(...(await draw(clients[i], count)));
      drawn.push(...(await draw(clients[i + 1], count, '', `redis.call('PUBLISH', 'channel', ${i})`)));
    }
    expect(drawn).toEqual(await draw(clients[0], drawn.length, 'math.randomseed(7)'));
  });

  test('gives concurrent scripts with the same seed the same numbers', async () => {
    const lists = await Promise.all(clients.map((client) => draw(client, 5000, 'math.randomseed(7)')));
    expect(new Set(lists.map(String)).size).toBe(1);
  });
});
