/** MIGRATE between standalone servers. MIGRATE_ELEMENTS=1000000 makes the large values larger. */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { freePort, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { HeldLine } from './held-line.ts';
import { fill, KINDS } from './large-keys.ts';

const ELEMENTS = Number(process.env['MIGRATE_ELEMENTS'] ?? 5000);
const HOST = '127.0.0.1';
const LONG_MS = 200_000;
const servers = new ServerGroup();
let source: ServerProcess;
let target: ServerProcess;
let stock: ServerProcess;
let here: RespClient;
let there: RespClient;
let atStock: RespClient;
let tlsPort = 0;

beforeAll(async () => {
  const options = { 'enable-debug-command': 'yes', 'repl-diskless-sync-delay': 0 };
  const tls = await tlsOptions();
  tlsPort = tls['tls-port'];
  const skeinOptions = { ...(await tlsOptions()), workers: 2, shards: 2, appendonly: 'yes', appendfsync: 'always' };
  source = await servers.start({ command: SKEIN, options, skeinOptions });
  target = await servers.start({ command: SKEIN, options, skeinOptions: { ...tls, workers: 1, shards: 2 } });
  stock = await servers.start({ command: STOCK, options });
  [here, there, atStock] = await Promise.all([source, target, stock].map((server) => server.connect()));
});
beforeEach(async () => {
  for (const client of [here, there, atStock]) await client.must('FLUSHALL');
});
afterAll(() => servers.removeAll());

const migrate = (to: { port: number }, key: string, ...more: string[]): Command => [
  'MIGRATE',
  HOST,
  to.port,
  key,
  0,
  LONG_MS,
  ...more,
];
const errorOf = (reply: Reply) => (reply instanceof ReplyError ? reply.message : reply);

async function connect(): Promise<RespClient> {
  const client = await source.connect();
  onTestFinished(() => client.close());
  return client;
}

/** Starts MIGRATE for the list `k`, and resolves once the proxy is withholding its RESTORE. */
async function beginMove() {
  const line = await HeldLine.to(target.port);
  onTestFinished(() => line.close());
  await here.must('RPUSH', 'k', 'old');
  const mover = await connect();
  const moved = mover.call(...migrate(line, 'k'));
  await line.reached;
  return { line, mover, moved };
}

/** Pipelines the commands on a new connection, and resolves once the server has started to process the last command. */
async function sendAll(commands: Command[]): Promise<{ replies: Promise<Reply[]> }> {
  const client = await connect();
  const id = String(await client.must('CLIENT', 'ID'));
  const replies = client.pipeline(commands);
  const name = `cmd=${String(commands.at(-1)![0]).toLowerCase()}`;
  await waitUntil(name, async () => String(await here.must('CLIENT', 'LIST', 'ID', id)).includes(name));
  return { replies };
}

test('replies and results match Redis', async () => {
  const to = [HOST, target.port];
  const cases: Command[] = [
    [...to, 'none', 0, 0],
    [...to, 'a', 'x', 0],
    [...to, 'a', 0, 'x'],
    [...to, 'a', 99, LONG_MS, 'COPY'],
    [HOST, await freePort(), 'none', 0, LONG_MS],
    ...[[], ['COPY'], ['x'], ['AUTH'], ['AUTH2', 'u'], ['KEYS', 'a'], ['AUTH2', 'default', 'keys']].map((more) => [
      ...to,
      'a',
      0,
      LONG_MS,
      ...more,
    ]),
    ...[['KEYS'], ['KEYS', 'a', 'none', 'busy', 'b'], ['REPLACE', 'KEYS', 'busy', 'a', 'a']].map((more) => [
      ...to,
      '',
      0,
      LONG_MS,
      ...more,
    ]),
  ];
  for (const words of cases) {
    const seen = [];
    for (const client of [here, atStock]) {
      await there.pipeline([['FLUSHALL'], ['SET', 'busy', 'theirs']]);
      await client.must('MSET', 'a', 1, 'b', 2, 'busy', 3);
      const reply = await client.call('MIGRATE', ...words);
      // Do not compare the target's keys after a failed SELECT: Redis then restores into the database that the
      // connection had selected before.
      const arrived = words[3] === 99 ? null : await there.must('MGET', 'a', 'b', 'busy');
      seen.push([reply, await client.must('MGET', 'a', 'b', 'busy'), arrived]);
    }
    expect(seen[0], words.join(' ')).toEqual(seen[1]);
  }
});

test.each(KINDS)('a large %s migrates to Skein, to Redis, and back', async (kind) => {
  await here.must(...fill(kind, 'k', ELEMENTS));
  await here.must('EXPIRE', 'k', 10_000);
  const looks: Command[] = [
    ['DEBUG', 'DIGEST-VALUE', 'k'],
    ['XPENDING', 'k', 'g'],
    ['HPEXPIRETIME', 'k', 'FIELDS', 2, 7, 8],
  ];
  const before = await here.pipeline(looks);
  await here.must(...migrate(target, 'k'));
  expect(await here.must('DBSIZE')).toBe(0);
  expect(await there.pipeline(looks)).toEqual(before);
  // Redis 7.0 has no hash field expiry.
  if (kind === 'timedHash') return;
  await there.must(...migrate(stock, 'k'));
  await atStock.must(...migrate(source, 'k'));
  expect(await here.pipeline(looks)).toEqual(before);
  expect(await here.must('TTL', 'k')).toBeGreaterThan(9000);
});

test('a value arrives intact while other writes exhaust snapshot-memory', async () => {
  await here.must(...fill('hash', '{k}', 10 * ELEMENTS));
  const digest = await here.must('DEBUG', 'DIGEST-VALUE', '{k}');
  await here.must('CONFIG', 'SET', 'snapshot-memory', 1);
  await here.must('SET', '{k}other', 0);
  const moved = (await connect()).must(...migrate(target, '{k}'));
  await waitUntil(
    'the move',
    async () =>
      (
        await here.pipeline([
          ['INCR', '{k}other'],
          ['EXISTS', '{k}'],
        ])
      )[1] === 0,
    LONG_MS,
    0,
  );
  await moved;
  await here.must('CONFIG', 'SET', 'snapshot-memory', 0);
  expect(await there.must('DEBUG', 'DIGEST-VALUE', '{k}')).toEqual(digest);
});

const PUSH: Command = ['RPUSH', 'k', 'new'];
const SCRIPT = `redis.call('INCR', 'runs') redis.call('RPUSH', 'k', 'new')`;
const WRITERS: Record<string, Command[]> = {
  command: [PUSH],
  pipeline: [['LLEN', 'k'], PUSH],
  transaction: [['MULTI'], PUSH, ['EXEC']],
  script: [['EVAL', SCRIPT, 2, 'k', 'runs']],
  'script that hides its key': [['EVAL', SCRIPT, 0]],
  'script that publishes': [['EVAL', `redis.call('PUBLISH', 'c', 'm') ${SCRIPT}`, 0]],
  'script in a transaction': [['MULTI'], ['EVAL', SCRIPT, 0], ['EXEC']],
  'request with a number': [['CLIENT', 'ONCE', 's', 1], PUSH],
  'copy from another database': [
    ['SELECT', 1],
    ['EVAL', `redis.call('RPUSH', 'j', 'new')`, 0],
    ['COPY', 'j', 'k', 'DB', 0, 'REPLACE'],
  ],
};

test.each(Object.keys(WRITERS))('a %s waits for a migrating key, and other commands continue', async (name) => {
  const { line, moved } = await beginMove();
  const { replies } = await sendAll(WRITERS[name]);
  await here.must('SET', '{k}other', 1);
  await here.must('EVAL', `redis.call('INCR', KEYS[1])`, 1, '{k}other');
  expect(await here.must('LRANGE', 'k', 0, -1)).toEqual(['old']);
  line.release();
  expect(await moved).toBe('OK');
  expect((await replies).flat().filter((reply) => reply instanceof ReplyError)).toEqual([]);
  expect(await there.must('LRANGE', 'k', 0, -1)).toEqual(['old']);
  expect(await here.must('LRANGE', 'k', 0, -1)).toEqual(['new']);
  expect(await here.must('GET', 'runs')).toBe(name.startsWith('script') ? '1' : null);
});

test('a blocked client does not push into a migrating key', async () => {
  const { replies } = await sendAll([['BLMOVE', 'from', 'k', 'LEFT', 'LEFT', 1000]]);
  await waitUntil('it blocks', async () => String(await here.must('INFO', 'clients')).includes('blocked_clients:1'));
  const { line, moved } = await beginMove();
  await here.must('RPUSH', 'from', 'new');
  expect(await here.must('LRANGE', 'k', 0, -1)).toEqual(['old']);
  line.release();
  expect([await moved, await replies]).toEqual(['OK', ['new']]);
  expect(await here.must('LRANGE', 'k', 0, -1)).toEqual(['new']);
});

test('a second MIGRATE and SWAPDB wait, even after the first client has disconnected', async () => {
  const { line, mover, moved } = await beginMove();
  const waiting = [await sendAll([migrate(stock, 'k')]), await sendAll([['SWAPDB', 0, 1]])];
  mover.close();
  await expect(moved).rejects.toThrow();
  line.release();
  expect(await Promise.all(waiting.map(({ replies }) => replies))).toEqual([['NOKEY'], ['OK']]);
  expect(await here.must('INFO', 'keyspace')).not.toContain('keys=');
});

test('after a failure the key stays, and can be written', async () => {
  const { line, moved } = await beginMove();
  line.close();
  expect(errorOf(await moved)).toMatch(/^IOERR/);
  for (const port of [await freePort(), 70_000])
    expect(errorOf(await here.call(...migrate({ port }, 'k')))).toBe('IOERR error or timeout connecting to the client');
  // The target is the source itself, so the RESTORE waits for the lock of this MIGRATE.
  expect(errorOf(await here.call('MIGRATE', HOST, source.port, 'k', 0, 50))).toMatch(/^IOERR/);
  expect(errorOf(await here.call('EVAL', 'redis.call(unpack(ARGV))', 0, ...migrate(target, 'k')))).toContain(
    'not allowed from scripts',
  );
  expect(await here.must(...PUSH)).toBe(2);
});

test('in a transaction the replies keep their order, and a later write to the key is rejected', async () => {
  await here.must('MSET', 'a', 1, 'b', 2);
  await there.must('SET', 'b', 0);
  const replies = await here.pipeline([
    ['MULTI'],
    migrate(target, 'a'),
    ['INCR', 'a'],
    migrate(target, 'b'),
    ['INCR', 'c'],
    ['EXEC'],
  ]);
  expect((replies[5] as Reply[]).map(errorOf)).toEqual([
    'OK',
    expect.stringMatching(/^TRYAGAIN/),
    expect.stringContaining('BUSYKEY'),
    1,
  ]);
  expect(await there.must('MGET', 'a', 'b')).toEqual(['1', '0']);
});

test('in a transaction the MIGRATE reply stays ahead of a faster reply from the acceptor', async () => {
  await here.must('SET', 'k', 'v');
  const line = await HeldLine.to(target.port);
  onTestFinished(() => line.close());
  const replies = here.pipeline([['MULTI'], migrate(line, 'k'), ['BGREWRITEAOF'], ['EXEC']]);
  const observer = await connect();
  await waitUntil('the rewrite', async () => /aof_rewrites:[1-9]/.test(String(await observer.must('INFO'))));
  await line.reached;
  line.release();
  expect((await replies)[3]).toEqual(['OK', expect.stringMatching(/^Background/)]);
});

test('a cached TLS connection is reused only for the same password, and is replaced once closed', async () => {
  await here.must('SET', 'k', 'v');
  await here.must('CONFIG', 'SET', 'tls-cluster', 'yes');
  await there.must('CONFIG', 'SET', 'requirepass', 'secret');
  const copy = migrate({ port: tlsPort }, 'k', 'COPY', 'REPLACE');
  await here.must(...copy, 'AUTH', 'secret');
  expect(errorOf(await here.call(...copy))).toContain('NOAUTH');
  expect(await there.must('CLIENT', 'KILL', 'LADDR', `${HOST}:${tlsPort}`)).toBeGreaterThan(0);
  await here.must(...copy, 'AUTH', 'secret');
  await here.must('CONFIG', 'SET', 'tls-cluster', 'no');
  await there.must('CONFIG', 'SET', 'requirepass', '');
});

test('the deletion reaches watches, replicas and the journal', async () => {
  const keys = Array.from({ length: 2000 }, (_, i) => `k${i}`);
  await here.must('MSET', 'stays', 1, ...keys.flatMap((key) => [key, key]));
  await atStock.must('REPLICAOF', HOST, source.port);
  await waitUntil('the sync', async () => (await atStock.call('DBSIZE')) === keys.length + 1);
  const watcher = await connect();
  await watcher.must('WATCH', 'k7');
  await here.must(...migrate(target, '', 'KEYS', ...keys));
  expect(await there.must('MGET', ...keys)).toEqual(keys);
  expect(await watcher.pipeline([['MULTI'], ['EXEC']])).toEqual(['OK', null]);
  await waitUntil('the deletions', async () => (await atStock.call('DBSIZE')) === 1);
  await atStock.must('REPLICAOF', 'NO', 'ONE');
  await source.kill();
  source = servers.add(await source.restart());
  here = await source.connect();
  expect(await here.must('KEYS', '*')).toEqual(['stays']);
});

/** Makes `replica` replicate `master`, and waits until the sync has completed. */
async function follow(replica: RespClient, master: ServerProcess): Promise<void> {
  await replica.must('REPLICAOF', HOST, master.port);
  await waitUntil('the sync', async () => String(await replica.must('INFO')).includes('master_link_status:up'));
}

test('the target journals a huge migrated value and the writes that run during the migration', async () => {
  await there.must('SET', '{k}huge', randomBytes(10_000_000));
  const digest = await there.must('DEBUG', 'DIGEST-VALUE', '{k}huge');
  let moved: Reply = null;
  const move = there.call(...migrate(source, '{k}huge')).then((reply) => (moved = reply));
  let count = 0;
  while (moved === null) count = Number(await here.must('INCR', '{k}count'));
  expect(await move).toBe('OK');
  await here.must('DEBUG', 'LOADAOF');
  expect(await here.must('DEBUG', 'DIGEST-VALUE', '{k}huge')).toEqual(digest);
  expect(await here.must('GET', '{k}count')).toBe(String(count));
});

test('the target does not count a partly restored value twice against maxmemory', async () => {
  const bytes = 20_000_000;
  await here.must('SET', 'k', randomBytes(bytes));
  const used = Number(/used_memory:(\d+)/.exec(String(await there.must('INFO', 'memory')))![1]);
  await there.must('CONFIG', 'SET', 'maxmemory', used + 1.5 * bytes);
  onTestFinished(async () => void (await there.must('CONFIG', 'SET', 'maxmemory', 0)));
  await here.must(...migrate(target, 'k'));
  expect(await there.must('STRLEN', 'k')).toBe(bytes);
});

test('FAILOVER waits for MIGRATE, so the new master does not keep the key', async () => {
  await follow(atStock, source);
  await waitUntil('the replica', async () => String(await here.must('INFO')).includes('state=online'));
  const { line, moved } = await beginMove();
  await here.must('FAILOVER');
  line.release();
  const reply = await moved;
  await waitUntil('the failover', async () => String(await here.must('INFO')).includes('master_link_status:up'));
  await here.must('REPLICAOF', 'NO', 'ONE');
  expect([reply, await atStock.must('EXISTS', 'k'), await there.must('EXISTS', 'k')]).toEqual(['OK', 0, 1]);
});

test('MIGRATE does not delete a value that another master has written in the meantime', async () => {
  const { line, moved } = await beginMove();
  await atStock.must('SET', 'k', 'new');
  await follow(here, stock);
  await here.must('REPLICAOF', 'NO', 'ONE');
  line.release();
  expect(errorOf(await moved)).toMatch(/^READONLY/);
  expect(await here.must('GET', 'k')).toBe('new');
});

test('a shutdown waits for MIGRATE, so the key does not come back after the restart', async () => {
  const { line, moved } = await beginMove();
  moved.catch(() => {});
  await here.must('CONFIG', 'SET', 'shutdown-timeout', LONG_MS / 1000);
  source.signal('SIGTERM');
  await waitUntil('the shutdown', () => source.log().includes('User requested shutdown'));
  line.release();
  await source.exit();
  source = servers.add(await source.restart());
  here = await source.connect();
  expect([await here.must('EXISTS', 'k'), await there.must('EXISTS', 'k')]).toEqual([0, 1]);
});
