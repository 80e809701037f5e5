/**
 * Checks that servers commit memory on demand, and keep running when the system denies more. Like Windows's commit
 * limit, `prlimit --data` counts all writable memory, whether or not it has been touched.
 */
import { join } from 'node:path';
import { afterEach, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { bundleLibrary } from '../../../build/cached-build.ts';
import { startInThisThread } from '../../../src/embedded/embedded-server.ts';
import { describeWith } from '../../support/describe-with.ts';
import { allowMore } from '../../support/memory-limit.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { run } from '../../support/run-program.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { buffersIn, committedBytes } from '../../support/shared-buffers.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber } from '../../support/worker-churn.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;
const MEMBERS = 3000;
const OOM = /^OOM /;
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

async function start(options: Options = {}, limits: string[] = []): Promise<ServerProcess> {
  const server = await servers.start({
    command: { ...SKEIN, program: 'prlimit', args: [...limits, SKEIN.program, ...SKEIN.args] },
    options: { appendonly: 'yes', 'auto-aof-rewrite-percentage': 0, ...options },
    skeinOptions: { workers: 2, shards: 4, 'connection-routing': 'even', 'enable-debug-command': 'yes' },
  });
  onTestFailed(() => console.log(server.log()));
  return server;
}

const textOf = (n: number): string => `${n} `.padEnd(20_000, `${n} `);
const errorOf = (reply: unknown): string => (reply instanceof ReplyError ? reply.message : '');

/**
 * Writes through all clients concurrently until nearly every write fails with OOM. Returns the numbers of the stored
 * keys.
 */
async function fillUp(clients: readonly RespClient[]): Promise<number[]> {
  const stored: number[] = [];
  let next = 0;
  const write = async (client: RespClient): Promise<void> => {
    for (let before = -1; stored.length > before;) {
      before = stored.length;
      const batch = Array.from({ length: 50 }, () => next++);
      const replies = await client.pipeline(batch.map((n) => ['SET', n, textOf(n)]));
      for (const [i, reply] of replies.entries()) {
        if (reply === 'OK') stored.push(batch[i]);
        else expect(errorOf(reply)).toMatch(OOM);
      }
      expect(next).toBeLessThan(GIB / 20_000);
    }
  };
  await Promise.all(clients.map(write));
  return stored;
}

/** Adds 60 MB of members to a set, in small requests, so that the server retains no large input buffers. */
async function addMembers(client: RespClient, key: string): Promise<void> {
  for (let n = 0; n < MEMBERS; n += 10)
    await client.must('SADD', key, ...Array.from({ length: 10 }, (_, i) => textOf(n + i)));
}

async function rewrite(client: RespClient, meanwhile = async () => {}): Promise<string> {
  await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 1e9);
  await client.must('BGREWRITEAOF');
  await waitUntil('the snapshot', async () => (await infoNumber(client, 'snapshot_memory_limit')) > 0);
  await meanwhile();
  await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 0);
  await waitUntil('the rewrite', async () => (await infoNumber(client, 'aof_rewrite_in_progress')) === 0);
  return /aof_last_bgrewrite_status:(\w+)/.exec(String(await client.must('INFO')))![1];
}

test('an empty server commits under 16 MiB, in buffers below huge page size, and can grow beyond 8 GiB', async () => {
  const server = await startInThisThread({});
  onTestFinished(() => server.close());
  const { memory, access } = server['acceptor']!;
  expect(committedBytes(memory)).toBeLessThan(16 * MIB);
  expect(Math.max(...buffersIn(memory).map(({ byteLength }) => byteLength))).toBeLessThan(2 * MIB);
  server.db.set('k', 'v');
  expect(committedBytes(memory)).toBeLessThan(48 * MIB);
  expect(access.pools[0].capacityBytes).toBeGreaterThan(Math.min(process.availableMemory(), 50 * GIB));
});

describeWith(['prlimit'], 'under a memory limit of the operating system', () => {
  test('20 embedded servers run at once in 4 GB, half of them with a journal', async () => {
    const program = join(import.meta.dirname, 'many-servers.cjs');
    const ended = await run('prlimit', ['--data=4000000000', process.execPath, program, await bundleLibrary(), '20']);
    expect(ended).toEqual({ code: 0, stdout: '20 servers have their values\n', stderr: '' });
  });

  test.each(['--data', '--as'])('the program starts, saves and starts again with %s of 4 GB', async (limit) => {
    const server = await start({}, [`${limit}=4000000000`]);
    const client = await server.connect();
    await client.must('SETRANGE', 'long', 50 * MIB, 'end');
    await client.must('SAVE');
    await server.kill();
    const again = await (await start({ dir: server.directory }, [`${limit}=4000000000`])).connect();
    expect(await again.must('GETRANGE', 'long', -3, -1)).toBe('end');
  });

  test('writes get OOM when allocations fail, other commands work, and no acknowledged write is lost', async () => {
    const server = await start({ 'repl-backlog-size': '1gb' });
    const replica = await (await start({ appendonly: 'no', replicaof: ['127.0.0.1', server.port] })).connect();
    const clients = [await server.connect(), await server.connect()];
    const [client, subscriber] = [clients[0], await server.connect()];
    await client.must('SET', 'first', 'v');
    await client.must('WAIT', 1, 0);
    allowMore(server, 400 * MIB);
    const stored = await fillUp(clients);
    expect(stored.length * 20_000).toBeGreaterThan(40 * MIB);

    expect(errorOf(await client.call('EVAL', 'redis.call("SETRANGE", KEYS[1], 9e7, "x")', 1, 'k'))).toMatch(OOM);
    await subscriber.must('SUBSCRIBE', 'news');
    expect(await client.must('PUBLISH', 'news', 'full')).toBe(1);
    expect(String(await subscriber.nextReply())).toContain('full');
    const greedy = await server.connect();
    greedy.send(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$${500 * MIB}\r\nabc`);
    expect(String(await greedy.nextReply())).toMatch(/^-OOM /);
    const [some] = stored.slice(-1);
    expect(errorOf(await client.call('MGET', ...new Array(20_000).fill(some)))).toMatch(OOM);
    const remove = async () => void (await client.pipeline(stored.splice(0, 20).map((n) => ['DEL', n])));
    expect(await rewrite(client, remove)).toBe('ok');

    allowMore(server, Infinity);
    await waitUntil('a write', async () => (await client.call('SETRANGE', 'long', 40 * MIB, 'x')) === 40 * MIB + 1);
    const digest = await client.must('DEBUG', 'DIGEST');
    await client.must('WAIT', 1, 0);
    expect(await replica.must('DEBUG', 'DIGEST')).toBe(digest);
    await server.kill();
    const again = await (await start({ dir: server.directory })).connect();
    expect([await again.must('DEBUG', 'DIGEST'), await again.must('DBSIZE')]).toEqual([digest, stored.length + 2]);
    for (const n of stored.slice(-100)) expect(await again.must('GET', n)).toBe(textOf(n));
  });

  test('without memory for its reply, a write closes its connection and a read gets OOM', async () => {
    const server = await start({ appendonly: 'no' });
    const client = await server.connect();
    for (const name of ['set', 'members']) await addMembers(client, name);
    for (const name of ['long', 'old']) await client.must('SETRANGE', name, 60 * MIB, 'x');
    await client.must('SETRANGE', 'short', 64_000, 'x');
    allowMore(server, 30 * MIB);
    expect(errorOf(await client.call('SMEMBERS', 'members'))).toMatch(OOM);
    expect(errorOf(await client.call('GET', 'long'))).toMatch(OOM);
    const ranges = (count: number, bytes: number) => new Array<Command>(count).fill(['GETRANGE', 'short', 1, bytes]);
    const writes: Command[][] = [
      [['SPOP', 'set', MEMBERS - 1]],
      [['GETDEL', 'old']],
      [['MULTI'], ['INCR', 'n'], ['GET', 'long'], ['EXEC']],
      // Here the reply buffer fills up in the middle of a short reply, which leaves no space even for an error.
      [['MULTI'], ['INCR', 'n'], ...ranges(62, 64_000), ...ranges(8000, 30), ['EXEC']],
    ];
    for (const commands of writes) {
      const writer = await server.connect();
      await expect(writer.pipeline(commands)).rejects.toThrow();
    }
    expect(
      await client.pipeline([
        ['SCARD', 'set'],
        ['EXISTS', 'old'],
        ['GET', 'n'],
      ]),
    ).toEqual([1, 0, '2']);
  });

  test('JSON commands and queries get OOM when their arguments would create too many copies of the data', async () => {
    const server = await start({ appendonly: 'no' });
    const client = await server.connect();
    const long = JSON.stringify('x'.repeat(MIB));
    await client.must('JSON.SET', 'j', '$', `[${long}]`);
    await client.must('JSON.SET', 'few', '$', `[${new Array(200).fill(0)}]`);
    await client.must('JSON.SET', 'many', '$', `[${new Array(1_000_000).fill(0)}]`);
    for (let n = 0; n < 40; n++) await client.must('HSET', n, 't', 'x'.repeat(100_000));
    await client.must(...'FT.CREATE i SCHEMA n NUMERIC'.split(' '));
    await client.must('FT.INFO', 'i');
    const digest = await client.must('DEBUG', 'DIGEST');
    const copies = Array.from({ length: 100 }, (_, i) => ['t', 'AS', `f${i}`]).flat();
    const commands: Command[] = [
      ['JSON.GET', 'j', `$[${new Array(380).fill(0)}]`],
      ['JSON.GET', 'few', 'INDENT', ' '.repeat(MIB / 2)],
      ['JSON.SET', 'few', '$[*]', long],
      ['JSON.MSET', '{few}new', '$', 1, 'few', '$[*]', long],
      ['JSON.SET', 'new', '$', `{${'"":0,'.repeat(6_000_000)}"":0}`],
      ['JSON.MERGE', 'few', '$[*]', long],
      ['JSON.NUMINCRBY', 'many', '$[*]', 1],
      ['FT.SEARCH', 'i', '*', 'RETURN', copies.length, ...copies, 'LIMIT', 0, 40],
      ['FT.AGGREGATE', 'i', '*', 'LOAD', copies.length, ...copies],
    ];
    allowMore(server, 150 * MIB);
    for (const command of commands) expect(errorOf(await client.call(...command)), String(command[0])).toMatch(OOM);
    allowMore(server, Infinity);
    expect(await client.must('DEBUG', 'DIGEST')).toBe(digest);
  });

  test('a blocked client whose long reply cannot be copied loses its connection', async () => {
    const server = await start({ appendonly: 'no' });
    const [client, blocked] = [await server.connect(), await server.connect()];
    await client.must('SETRANGE', 'long', 120 * MIB, 'x');
    await client.must('RPUSH', '{a}names', 'on');
    await client.must('SORT', '{a}names', 'BY', 'nosort', 'GET', 'l*g', 'STORE', '{a}list');
    const popped = blocked.call('BLPOP', '{a}awaited', 0).catch(() => 'closed');
    await waitUntil('the client blocks', async () => (await infoNumber(client, 'blocked_clients')) === 1);
    allowMore(server, 210 * MIB);
    await client.must('RENAME', '{a}list', '{a}awaited');
    expect((await popped) === 'closed').toBe(true);
    expect(await client.must('EXISTS', '{a}awaited')).toBe(0);
  });

  test('a write gets OOM if there is no memory to pass its records on to a replica', async () => {
    const server = await start({ appendonly: 'no' });
    const replica = await (await start({ appendonly: 'no', replicaof: ['127.0.0.1', server.port] })).connect();
    const client = await server.connect();
    await addMembers(client, 'set');
    await client.must('WAIT', 1, 0);
    allowMore(server, 60 * MIB);
    expect(errorOf(await client.call('SPOP', 'set', MEMBERS - 1))).toMatch(OOM);
    const script = 'local v = string.rep("v", 10000) for i = 1, 10000 do redis.call("SET", KEYS[1], v) end';
    expect(errorOf(await client.call('EVAL', script, 1, 'k'))).toMatch(OOM);
    await client.must('WAIT', 1, 0);
    expect(await replica.must('DEBUG', 'DIGEST')).toBe(await client.must('DEBUG', 'DIGEST'));
  });

  test('the journal stays off while there is no memory for its thread', async () => {
    const server = await start({ appendonly: 'no' });
    const client = await server.connect();
    await client.must('SET', 'k', 'v');
    allowMore(server, 40 * MIB);
    expect(errorOf(await client.call('CONFIG', 'SET', 'appendonly', 'yes'))).toMatch(
      /no memory for the AOF writer thread/,
    );
    expect(await infoNumber(client, 'aof_enabled')).toBe(0);
    allowMore(server, Infinity);
    await client.must('CONFIG', 'SET', 'appendonly', 'yes');
    expect(await client.must('WAITAOF', 1, 0, 0)).toEqual([1, 0]);
  });

  test('a snapshot fails without memory for copy-on-write data, and a new worker is refused', async () => {
    const server = await start();
    const client = await server.connect();
    allowMore(server, 20 * MIB);
    expect(errorOf(await client.call('CONFIG', 'SET', 'workers', 3))).toMatch(/no memory for another thread/);
    allowMore(server, 450 * MIB);
    const stored = await fillUp([client]);
    await client.must('DEL', ...stored.splice(0, stored.length / 4));
    // Modify all keys in one transaction, because writes can wait for the snapshot only between operations.
    const changeAll = [['MULTI'], ...stored.map((n) => ['SETRANGE', n, 0, 'x']), ['EXEC']];
    expect(await rewrite(client, async () => void (await client.pipeline(changeAll)))).toBe('err');
    expect(server.log()).toContain('Out of memory for copy-on-write data');
    expect(await rewrite(client)).toBe('ok');
  });
});
