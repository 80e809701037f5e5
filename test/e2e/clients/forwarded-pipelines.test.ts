/** Pipelines with `cross-shard ring` (src/engine/dispatch/rings), whose runs the owners of the shards execute. */
import { readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { afterEach, expect, test } from 'vitest';
import { type Command, frame, type RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { withPatientSenders } from './patient-senders.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const RING = { workers: 2, shards: 4, 'cross-shard': 'ring', 'connection-routing': 'even' };
const start = (options: Options = {}, skeinOptions: Options = RING) =>
  servers.start({ command: SKEIN, options, skeinOptions });
const startPatient = (options: Options) => servers.start({ ...withPatientSenders(), options, skeinOptions: RING });
const KEYS = [...'abcdefgh'];
const increments = (count: number): Command[] =>
  Array.from({ length: count }, (_, i) => ['INCR', KEYS[i % KEYS.length]]);

async function infoNumber(client: RespClient, name: string): Promise<number> {
  return Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(String(await client.must('INFO', 'everything')))![1]);
}

const key = fc.constantFrom(...KEYS);
const command: fc.Arbitrary<Command> = fc.oneof(
  { weight: 20, arbitrary: fc.tuple(fc.constantFrom('GET', 'INCR', 'STRLEN', 'LPOP', 'HGETALL', 'GETDEL'), key) },
  {
    weight: 20,
    arbitrary: fc.tuple(fc.constantFrom('SET', 'APPEND', 'RPUSH'), key, fc.constantFrom('1', 'x'.repeat(900))),
  },
  { weight: 2, arbitrary: fc.tuple(fc.constant('HSET'), key, key, key) },
  { weight: 1, arbitrary: fc.tuple(fc.constant('SETRANGE'), key, fc.constantFrom(20_000, 100_000), key) },
  {
    weight: 1,
    arbitrary: fc.constantFrom<Command>(['PING'], ['MGET', 'a', 'b'], ['GET'], ['SET', 'a', 'y'.repeat(2000)]),
  },
);

test('clients in different databases and protocols get the replies of a server that forwards nothing', async () => {
  const both = [await startPatient({ appendonly: 'yes', appendfsync: 'always' }), await start({}, { workers: 1 })];
  const [forwarded, direct] = await Promise.all(
    both.map((server) =>
      Promise.all(
        [0, 1, 2, 3, 4, 5].map(async (db) => {
          const client = await server.connect(db % 2 === 0 ? 2 : 3);
          await client.must('SELECT', db);
          return client;
        }),
      ),
    ),
  );
  const pipeline = fc.array(command, { minLength: 1, maxLength: 300, size: 'max' });
  const pipelines = fc.array(pipeline, { minLength: direct.length, maxLength: direct.length });
  await fc.assert(
    fc.property(pipelines, async (all) => {
      const [own, expected] = await Promise.all(
        [forwarded, direct].map((clients) =>
          Promise.all(clients.map(async (one, n) => Buffer.concat(await one.pipelineRaw([['FLUSHDB'], ...all[n]])))),
        ),
      );
      expect(own.map((replies, n) => replies.equals(expected[n]))).not.toContain(false);
    }),
    { numRuns: 15 },
  );
  for (const name of ['keyspace_hits', 'keyspace_misses', 'total_error_replies'])
    expect(await infoNumber(forwarded[0], name), name).toBe(await infoNumber(direct[0], name));
  expect(await infoNumber(forwarded[0], 'forwarded_commands')).toBeGreaterThan(100);
});

test('the other worker runs the commands of its shards, and SLOWLOG names their client', async () => {
  const client = await (await startPatient({ 'slowlog-log-slower-than': 0 })).connect();
  await client.must('CLIENT', 'SETNAME', 'traveller');
  await client.pipeline(increments(80));
  const forwarded = await infoNumber(client, 'forwarded_commands');
  expect([forwarded > 0, forwarded < 80]).toEqual([true, true]);
  const entries = (await client.must('SLOWLOG', 'GET', -1)) as unknown[][];
  const names = entries.filter((entry) => String(entry[3]).startsWith('INCR')).map((entry) => String(entry[5]));
  expect(names).toEqual(Array(80).fill('traveller'));
});

test('a worker answers its pipelines while the owner of their shards is stuck', async () => {
  const server = await start({ 'enable-debug-command': 'yes' });
  const [client, sleeper] = [await server.connect(), await server.connect()];
  await sleeper.must('PING');
  sleeper.send(frame(['DEBUG', 'SLEEP', 1000]));
  // The runs that nobody reads fill the ring.
  const padded = KEYS.map((one): Command => ['SET', `{${one}}padding`, 'x'.repeat(900)]);
  for (let round = 1; round <= 500; round++)
    expect((await client.pipeline([...padded, ...increments(8)])).slice(8)).toEqual(KEYS.map(() => round));
  const before = await infoNumber(client, 'forwarded_commands');
  await client.pipeline(increments(80));
  expect(await infoNumber(client, 'forwarded_commands')).toBe(before);
});

test('a forbidden command in a pipeline gets NOPERM, and the commands after it still run', async () => {
  const client = await (await start()).connect();
  await client.must('ACL', 'SETUSER', 'default', 'resetkeys', '~[a-g]');
  const replies = (await client.pipelineRaw(increments(80))).map(String);
  expect(replies.map((reply) => (reply.includes('NOPERM') ? 'h' : reply))).toEqual(
    increments(80).map(([, one], i) => (one === 'h' ? 'h' : `:${Math.floor(i / KEYS.length) + 1}\r\n`)),
  );
});

test('pipelines lose and repeat no command while clients are paused again and again', async () => {
  const server = await start();
  const [admin, ...clients] = await Promise.all(Array.from({ length: 5 }, () => server.connect()));
  let isDone = false;
  const pausing = (async () => {
    while (!isDone)
      await admin.pipeline([
        ['CLIENT', 'PAUSE', 1000, 'WRITE'],
        ['CLIENT', 'UNPAUSE'],
      ]);
  })();
  await Promise.all(clients.map((one) => one.pipeline(increments(8000))));
  isDone = true;
  await pausing;
  expect(((await admin.must('MGET', ...KEYS)) as unknown[]).map(String)).toEqual(KEYS.map(() => '4000'));
});

test('clients that disconnect in the middle of a pipeline do not prevent a worker from retiring', async () => {
  const server = await start();
  const admin = await server.connect();
  const leaving = await Promise.all(Array.from({ length: 8 }, () => server.connect()));
  for (const client of leaving) {
    for (const one of increments(2000)) client.send(frame(one));
    client.close();
  }
  await admin.must('CONFIG', 'SET', 'workers', 1);
  await waitUntil('the retirement', async () => (await infoNumber(admin, 'workers_retiring')) === 0);
  expect(await admin.pipeline(increments(16))).toHaveLength(16);
});

test.each(KEYS.slice(0, 4))('pipelined commands after CONFIG SET and ACL SETUSER see the change (%s)', async (one) => {
  const server = await start();
  const [client, waiter] = [await server.connect(), await server.connect()];
  const reads = Array<Command>(2).fill(['EXISTS', one]);
  await client.must('ACL', 'SETUSER', 'waiter', 'on', 'nopass', '~*', '+@all');
  await waiter.must('AUTH', 'waiter', 'any');
  for (let round = 0; round < 20; round++) {
    await client.pipeline([
      ['DEL', one],
      ['ACL', 'SETUSER', 'waiter', '+blpop'],
      ['CONFIG', 'SET', 'list-max-listpack-size', 128],
    ]);
    const popped = waiter.pipelineRaw([['BLPOP', one, 0]]);
    await waitUntil('the block', async () => (await infoNumber(client, 'blocked_clients')) === 1);
    const replies = await client.pipeline([
      ...reads,
      ['ACL', 'SETUSER', 'waiter', '-blpop'],
      ['CONFIG', 'SET', 'list-max-listpack-size', 1],
      ['RPUSH', one, 'x', 'y', 'z'],
      ...reads,
      ['OBJECT', 'ENCODING', one],
    ]);
    expect([String(await popped).slice(0, 7), replies.at(-1)]).toEqual(['-NOPERM', 'quicklist']);
  }
});

test('CLIENT LIST, COMMANDLOG and the output buffer limit also cover forwarded commands', async () => {
  const server = await startPatient({ 'client-output-buffer-limit': ['normal', '1mb', 0, 0] });
  const admin = await server.connect();
  await admin.pipeline(KEYS.map((one) => ['SADD', one, 'x'.repeat(50_000)]));
  for (const threshold of [1000, 40_000]) {
    await admin.must('CONFIG', 'SET', 'commandlog-reply-larger-than', threshold);
    await admin.must('COMMANDLOG', 'RESET', 'large-reply');
    // After long replies, a client's next pipeline would run in program order on its own worker.
    await (await server.connect()).pipeline(KEYS.map((one) => ['SMEMBERS', one]));
    expect(await admin.must('COMMANDLOG', 'LEN', 'large-reply')).toBe(KEYS.length);
  }
  expect(await infoNumber(admin, 'forwarded_commands')).toBeGreaterThan(0);
  const peakBytes = () =>
    Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${server.pid}/status`, 'latin1'))![1]) * 1024;
  const before = process.platform === 'linux' ? peakBytes() : null;
  for (const one of KEYS) {
    const client = await server.connect();
    await client.pipeline(Array<Command>(2).fill(['SCARD', one]));
    expect(await admin.must('CLIENT', 'LIST')).toContain('cmd=scard');
    await expect(
      client.pipeline([
        ['SRANDMEMBER', one, -10_000],
        ['SCARD', one],
      ]),
    ).rejects.toThrow();
  }
  if (before !== null) expect(peakBytes() - before).toBeLessThan(200 * 2 ** 20);
});
