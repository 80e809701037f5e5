/** Blocking commands as applications use them, over several workers. */
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { frame, type RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { SHAPES, startShape } from './client-shapes.ts';

const servers = new ServerGroup();
const isStock = serverUnderTest().kind === 'stock';
const closers: (() => void)[] = [];
let server: ServerProcess;
let admin: RespClient;

describe.each(SHAPES)('$reader reader', (shape) => {
  beforeAll(async () => {
    server = await startShape(servers, shape, { skeinOptions: { workers: 3, shards: 4 } });
    admin = await server.connect();
  });
  afterEach(async () => {
    for (const close of closers.splice(0)) close();
    await waitUntil('nobody waits', async () => (await blockedClients()) === 0);
    await admin.must('FLUSHALL');
  });
  afterAll(() => servers.removeAll());

  test('ioredis: clients blocked on different workers are served in the order in which they blocked', async () => {
    const clients = Array.from({ length: 9 }, io);
    const replies: Promise<[string, string] | null>[] = [];
    for (const client of clients) {
      replies.push(client.blpop('queue', 0));
      await blocked(replies.length);
    }
    const pusher = io();
    for (let i = 0; i < clients.length; i++) await pusher.rpush('queue', `job ${i}`);
    expect(await Promise.all(replies)).toEqual(clients.map((_, i) => ['queue', `job ${i}`]));
  });

  test('ioredis: one transaction unblocks a multi-key BLPOP, a BLMOVE and a BZPOPMIN', async () => {
    const [popper, mover, scorer, writer] = [io(), io(), io(), io()];
    const popped = popper.blpop('a', 'b', 'c', 'd', 0);
    const moved = mover.blmove('source', 'target', 'LEFT', 'RIGHT', 0);
    const scored = scorer.bzpopmin('z1', 'z2', 0);
    await blocked(3);
    await writer.multi().rpush('c', 'x').rpush('source', 'y').zadd('z2', 1.5, 'm').exec();
    expect(await Promise.all([popped, moved, scored])).toEqual([['c', 'x'], 'y', ['z2', 'm', '1.5']]);
    expect(await writer.lrange('target', 0, -1)).toEqual(['y']);
  });

  test('node-redis: a consumer group blocks for stream entries in RESP3', async () => {
    const connect = async () => {
      const client = createClient({ socket: { port: server.port, host: '127.0.0.1' }, RESP: 3 });
      client.on('error', () => {}); // Errors are reported through each command's promise.
      closers.push(() => client.destroy());
      return client.connect();
    };
    const [reader, writer] = [await connect(), await connect()];
    await writer.xGroupCreate('stream', 'group', '$', { MKSTREAM: true });
    const read = reader.xReadGroup('group', 'consumer', { key: 'stream', id: '>' }, { BLOCK: 0, COUNT: 2 });
    await blocked(1);
    await writer.xAdd('stream', '1-1', { field: 'value' });
    expect(JSON.stringify(await read)).toContain('["field","value"]');
    expect((await writer.xPending('stream', 'group')).pending).toBe(1);
    expect(await reader.blPop('none', 0.01)).toBe(null);
  });

  test('during a write pause, timeouts and UNBLOCK still unblock clients, and pushes are served afterwards', async () => {
    const [first, brief, freed, late] = await Promise.all([connected(), connected(), connected(), connected()]);
    const pusher = await connected();
    const freedId = Number(await freed.must('CLIENT', 'ID'));
    const waits = [first.call('BLPOP', 'key', 0), freed.call('BLMOVE', 'key', 'to', 'LEFT', 'LEFT', 0)];
    await blocked(2);
    const timedOut = brief.call('BLPOP', 'key', 2);
    await blocked(3);
    expect(await admin.call('CLIENT', 'PAUSE', 100_000, 'WRITE')).toBe('OK');
    const pushed = pusher.call('RPUSH', 'key', 'a');
    await blocked(4);
    const postponed = late.call('BLPOP', 'key', 0);
    await blocked(5);
    expect(await timedOut).toBe(null);
    await blocked(4);
    expect(await admin.call('CLIENT', 'UNBLOCK', freedId)).toBe(1);
    expect(await waits[1]).toBe(null);
    expect(await admin.call('LLEN', 'key')).toBe(0);
    expect(await admin.call('CLIENT', 'UNPAUSE')).toBe('OK');
    expect([await pushed, await waits[0]]).toEqual([1, ['key', 'a']]);
    await blocked(1);
    await admin.must('RPUSH', 'key', 'b');
    expect(await postponed).toEqual(['key', 'b']);
  });

  test.skipIf(isStock)('a blocking call counts once, and its blocked time is not part of its duration', async () => {
    const [waiter, other] = await Promise.all([connected(), connected()]);
    const waitedMs = 500;
    await admin.must(
      'CONFIG',
      'SET',
      'slowlog-log-slower-than',
      waitedMs * 1000,
      'latency-monitor-threshold',
      waitedMs,
    );
    // Retries because any command can be slow on a busy machine. If blocked time were counted, every round would fail.
    await waitUntil('a round in which no call counts as slow', async () => {
      await admin.must('CONFIG', 'RESETSTAT');
      await admin.must('SLOWLOG', 'RESET');
      await admin.must('LATENCY', 'RESET');
      const served = waiter.call('BLPOP', 'key', 0);
      await blocked(1);
      expect(await other.call('BLPOP', 'none', waitedMs / 1000)).toBe(null);
      await admin.must('RPUSH', 'key', 'x');
      expect(await served).toEqual(['key', 'x']);
      const [, calls, usec] = /cmdstat_blpop:calls=(\d+),usec=(\d+)/.exec(
        String(await admin.must('INFO', 'commandstats')),
      )!;
      expect(Number(calls)).toBe(2);
      const slow = (await admin.must('SLOWLOG', 'GET', -1)) as [number, number, number, string[]][];
      const isLogged = slow.some(([, , , words]) => words[0].toUpperCase() === 'BLPOP');
      const events = (await admin.must('LATENCY', 'LATEST')) as unknown[];
      return Number(usec) < waitedMs * 1000 && !isLogged && events.length === 0;
    });
    await admin.must('CONFIG', 'SET', 'latency-monitor-threshold', 0);
  });

  test('CLIENT UNBLOCK, CLIENT KILL and a disconnect leave no client blocked', async () => {
    const clients = await Promise.all(Array.from({ length: 4 }, connected));
    const ids = await Promise.all(clients.map(async (client) => Number(await client.must('CLIENT', 'ID'))));
    const replies = clients.map((client) => client.call('BLPOP', 'key', 'other', 0));
    for (const reply of replies) reply.catch(() => {});
    await blocked(4);
    expect(String(await admin.must('CLIENT', 'LIST', 'ID', ids[0]))).toContain('flags=b');
    expect(await admin.call('CLIENT', 'UNBLOCK', ids[0])).toBe(1);
    expect(await admin.call('CLIENT', 'UNBLOCK', ids[1], 'ERROR')).toBe(1);
    expect(await admin.call('CLIENT', 'KILL', 'ID', ids[2])).toBe(1);
    clients[3].close();
    expect(await replies[0]).toBe(null);
    await expect(replies[1]).resolves.toMatchObject({ message: expect.stringMatching(/^UNBLOCKED/) });
    await expect(replies[2]).rejects.toThrow();
    await expect(replies[3]).rejects.toThrow();
    await blocked(0);
    expect(await admin.call('RPUSH', 'key', 'x')).toBe(1);
    expect(await admin.call('LLEN', 'key')).toBe(1);
    expect(await admin.call('CLIENT', 'UNBLOCK', ids[0])).toBe(0);
  });

  test('the rest of a pipeline waits while its client is blocked', async () => {
    const client = await connected();
    const pipeline = Promise.all([
      ...[client.call('BLPOP', 'key', 0), client.call('SET', 'after', '1'), client.call('BLPOP', 'key', 0)],
      client.call('GET', 'after'),
    ]);
    await blocked(1);
    expect(await admin.call('GET', 'after')).toBe(null);
    await admin.must('RPUSH', 'key', 'a');
    await waitUntil('the second command', async () => (await admin.call('GET', 'after')) === '1');
    await blocked(1);
    await admin.must('RPUSH', 'key', 'b');
    expect(await pipeline).toEqual([['key', 'a'], 'OK', ['key', 'b'], '1']);
  });

  test('push messages reach a blocked client', async () => {
    const client = await server.connect(3);
    closers.push(() => client.close());
    await client.call('CLIENT', 'TRACKING', 'ON', 'BCAST');
    // The reply to SUBSCRIBE is a push message.
    client.send(frame(['SUBSCRIBE', 'news']));
    const reply = client.call('BLPOP', 'key', 0);
    await blocked(1);
    await admin.must('PUBLISH', 'news', 'hello');
    await admin.must('SET', 'watched', '1');
    await waitUntil('both pushes', () => JSON.stringify(client.pushes).match(/hello.*watched/) !== null);
    await admin.must('RPUSH', 'key', 'x');
    expect(await reply).toEqual(['key', 'x']);
  });

  test('a blocked BRPOPLPUSH invalidates a WATCH on its target only when it pushes', async () => {
    const [waiting, watching] = [await connected(), await connected()];
    const transaction = async (): Promise<unknown> => {
      await watching.must('MULTI');
      await watching.must('GET', 'some key');
      return watching.call('EXEC');
    };
    await admin.must('SET', 'some key', 'value');
    const moved = waiting.call('BRPOPLPUSH', 'source', 'target', 0);
    await blocked(1);
    await watching.must('WATCH', 'target');
    expect(await transaction()).toEqual(['value']);
    await watching.must('WATCH', 'target');
    await admin.must('RPUSH', 'source', 'x');
    expect(await moved).toBe('x');
    expect(await transaction()).toBe(null);
  });

  test('WAIT and WAITAOF report zero acknowledgements without replicas and without a journal', async () => {
    const client = await connected();
    expect(await client.call('WAIT', 0, 0)).toBe(0);
    expect(await client.call('WAIT', 1, 20)).toBe(0);
    if (shape.reader === 'data') expect(await client.call('WAITAOF', 0, 1, 20)).toEqual([0, 0]);
  });
});

test('a pipeline continues after a pop that is served by the client which the pipeline has unblocked', async () => {
  server = await startShape(servers, SHAPES[0], { skeinOptions: { workers: 1 } });
  onTestFinished(() => servers.removeAll());
  admin = await server.connect();
  const [asking, answering] = [await server.connect(), await server.connect()];
  const answered = answering.pipeline([
    ['BLPOP', 'requests', 0],
    ['RPUSH', 'replies', 'reply'],
  ]);
  await blocked(1);
  const asked = asking.pipeline([
    ['BLPOP', 'replies', 0.01],
    ['RPUSH', 'requests', 'request'],
    ['BLPOP', 'replies', 0],
    ['PING'],
  ]);
  expect(await answered).toEqual([['requests', 'request'], 1]);
  expect(await asked).toEqual([null, 1, ['replies', 'reply'], 'PONG']);
});

function io(): Redis {
  const client = new Redis({ port: server.port, host: '127.0.0.1' });
  client.on('error', () => {}); // Errors are reported through each command's promise.
  closers.push(() => client.disconnect());
  return client;
}

async function connected(): Promise<RespClient> {
  const client = await server.connect();
  closers.push(() => client.close());
  return client;
}

async function blockedClients(): Promise<number> {
  return Number(/blocked_clients:(\d+)/.exec(String(await admin.must('INFO', 'clients')))?.[1]);
}

async function blocked(count: number): Promise<void> {
  await waitUntil(`${count} clients that wait`, async () => (await blockedClients()) === count);
}
