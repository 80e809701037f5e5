/** No reply is built beyond the client's output limit, and a client that has not logged in gets small limits. */
import { readFileSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Command, frame, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const MIB = 1 << 20;
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

/** Returns the peak resident memory of the process. */
function peakBytes(server: ServerProcess): number {
  return Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${server.pid}/status`, 'latin1'))![1]) * 1024;
}

async function infoNumber(client: RespClient, field: string): Promise<number> {
  return Number(new RegExp(`\n${field}:(\\d+)`).exec(String(await client.must('INFO')))![1]);
}

const times = <T>(count: number, value: T): T[] => new Array(count).fill(value);

describe.skipIf(process.platform !== 'linux')('replies of 600 MB', () => {
  let server: ServerProcess;
  let admin: RespClient;
  const LONG = 'v'.repeat(MIB);

  beforeAll(async () => {
    server = await servers.start({
      command: SKEIN,
      options: { 'client-output-buffer-limit': ['normal', 4 * MIB, 0, 0] },
      skeinOptions: { workers: 2, shards: 2 },
    });
    admin = await server.connect();
    await admin.pipeline([
      ['SET', 'long', LONG],
      ['SET', 'medium', 'v'.repeat(60_000)],
      ['HSET', 'hash', 'f', LONG],
      ['SADD', 'set', LONG],
      ['RPUSH', 'list', ...times(600, 'long')],
      ['XADD', 'stream', '*', 'f', LONG],
    ]);
  });

  async function expectClosed(provoke: (client: RespClient) => Promise<unknown> | undefined): Promise<void> {
    const before = peakBytes(server);
    const closed = await infoNumber(admin, 'client_output_buffer_limit_disconnections');
    // Uses two connections, so that one of them is served by the worker that does not own the key's shard.
    for (const client of [await server.connect(), await server.connect()]) {
      await provoke(client);
      await client.closed;
    }
    expect(await infoNumber(admin, 'client_output_buffer_limit_disconnections')).toBe(closed + 2);
    expect(peakBytes(server) - before).toBeLessThan(100 * MIB);
  }

  test.each<[string, Command[]]>([
    ['MGET of a long value', [['MGET', ...times(600, 'long')]]],
    ['MGET of a value that is copied under the latch', [['MGET', ...times(10_000, 'medium')]]],
    ['HMGET', [['HMGET', 'hash', ...times(600, 'f')]]],
    ['SRANDMEMBER', [['SRANDMEMBER', 'set', -600]]],
    ['SORT', [['SORT', 'list', 'BY', 'nosort', 'GET', '*']]],
    ['XREAD', [['XREAD', 'STREAMS', ...times(600, 'stream'), ...times(600, '0')]]],
    ['EXEC', [['MULTI'], ...times<Command>(600, ['SMEMBERS', 'set']), ['EXEC']]],
  ])('close the connection: %s', (_, commands) => expectClosed((client) => void client.pipelineEach(commands)));

  test('a transaction whose reply is too long still runs as a whole', async () => {
    const commands = [['MULTI'], ['INCR', 'n'], ['MGET', ...times(600, 'long')], ['INCR', 'n'], ['EXEC']];
    await expectClosed((client) => void client.pipelineEach(commands));
    expect(await admin.must('GET', 'n')).toBe('4');
  });

  test('SORT does not copy a long weight for every repetition of its element', async () => {
    expect(String(await admin.callRaw(['SORT_RO', 'list', 'BY', '*', 'ALPHA']))).toMatch(/^-OOM/);
  });

  test('a long value keeps its position in the reply of EXEC', async () => {
    const script = ['EVAL', "return #redis.call('get', 'long')", 0];
    const replies = await admin.pipeline([['MULTI'], ['GET', 'long'], script, ['BGSAVE'], ['EXEC']]);
    const [value, ...others] = replies.at(-1) as unknown[];
    expect([value === LONG, ...others]).toEqual([true, MIB, expect.stringMatching(/^Background saving/)]);
  });

  test('close the connection if the command has waited for the end of a pause', () =>
    expectClosed(async (client) => {
      await admin.must('CLIENT', 'PAUSE', 50);
      client.send(frame(['MGET', ...times(600, 'long')]));
    }));

  test('close the connection of a blocked client when it is served', () =>
    expectClosed(async (client) => {
      client.send(frame(['XREAD', 'BLOCK', 0, 'STREAMS', ...times(600, 'stream'), ...times(600, '$')]));
      await waitUntil('it is blocked', async () => (await infoNumber(admin, 'blocked_clients')) === 1);
      await admin.must('XADD', 'stream', 'MAXLEN', 1, '*', 'f', LONG);
    }));

  test('without a configured limit, a reply of 100 GB closes its connection', async () => {
    await admin.must('CONFIG', 'SET', 'client-output-buffer-limit', 'normal 0 0 0');
    await expectClosed((client) => void client.send(frame(['MGET', ...times(100_000, 'long')])));
    expect(await admin.must('MGET', ...times(5, 'long'))).toHaveLength(5);
  });
});

describe('with a password and a full cache', () => {
  const KEYS = 80;
  let server: ServerProcess;
  let admin: RespClient;
  let httpPort: number;

  beforeAll(async () => {
    httpPort = await freePort();
    server = await servers.start({
      command: SKEIN,
      options: { requirepass: 'secret', 'maxmemory-policy': 'allkeys-lru', unixsocket: 'socket', maxclients: 20 },
      skeinOptions: { workers: 2, shards: 2, 'http-port': httpPort },
    });
    admin = await server.connect();
    await admin.must('AUTH', 'secret');
    for (let i = 0; i < KEYS; i++) await admin.must('SET', i, 'v'.repeat(100_000));
    await admin.must('CONFIG', 'SET', 'maxmemory', (await infoNumber(admin, 'used_memory')) + 2 * MIB);
  });

  async function expectAllKeys(): Promise<void> {
    await admin.must('SET', 0, 'v'.repeat(100_000));
    expect(await admin.must('DBSIZE')).toBe(KEYS);
  }

  test.each(['TCP', 'Unix'])(
    'an unauthenticated client that sends and never reads is disconnected: %s',
    async (kind) => {
      const stranger = await RespClient.connect(kind === 'TCP' ? server.port : join(server.directory, 'socket'));
      stranger.pause();
      stranger.send('PING\r\n'.repeat(2 * MIB));
      await stranger.closed;
      await expectAllKeys();
    },
  );

  test('a login lifts the limits for the rest of its pipeline', async () => {
    const client = await server.connect();
    const replies = await client.pipeline([['AUTH', 'secret'], ['GET', 1], ['RESET']]);
    expect(replies).toEqual(['OK', 'v'.repeat(100_000), 'RESET']);
  });

  test('one user with a huge unfinished command evicts no key', async () => {
    const client = await server.connect();
    await client.must('AUTH', 'secret');
    client.send(`*2\r\n$4\r\nECHO\r\n$${64 * MIB}\r\nabc`);
    await waitUntil('it has a buffer', async () => (await infoNumber(admin, 'mem_clients_normal')) > 64 * MIB);
    await expectAllKeys();
    client.close();
  });

  test('an unauthenticated client that pipelines HTTP requests is disconnected', async () => {
    const socket = net.connect(httpPort, '127.0.0.1').on('error', () => {});
    socket.resume().write('GET /ping HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(200));
    await waitUntil('it is closed', () => socket.destroyed);
  });

  test('CONFIG SET maxclients admits more clients, and unauthenticated ones evict no key', async () => {
    await admin.must('CONFIG', 'SET', 'maxclients', 400);
    const before = await infoNumber(admin, 'mem_clients_normal');
    const unfinished = frame(times(10, 'x'.repeat(16_000))).subarray(0, -1);
    for (let i = 0; i < 250; i++) {
      const stranger = await server.connect();
      expect(String(await stranger.callRaw(['PING']))).toMatch(/^-NOAUTH/);
      stranger.send(unfinished);
    }
    await waitUntil('their input', async () => (await infoNumber(admin, 'mem_clients_normal')) > before + 30 * MIB);
    await expectAllKeys();
  });
});
