/** A full server with string-compression: its data fits again after a load, and survives a change of the setting. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { page, record } from '../../support/record-kinds.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup } from '../../support/server-process.ts';
import { pauseFor, waitUntil } from '../../support/wait-until.ts';

const MB = 2 ** 20;
const group = new ServerGroup();
afterEach(() => group.removeAll());

function start(options: Options = {}) {
  const skeinOptions = {
    'string-compression': 'yes',
    workers: 2,
    shards: 4,
    'enable-debug-command': 'yes',
    ...options,
  };
  return group.start({ command: SKEIN, skeinOptions });
}

async function info(client: RespClient, field: string): Promise<number> {
  return Number(new RegExp(`\n${field}:([\\d.]+)`).exec(String(await client.must('INFO')))![1]);
}

/** Writes records of a kind until the server uses `bytes`. */
async function fill(client: RespClient, kind: number, bytes: number): Promise<void> {
  for (let n = 0; (await info(client, 'used_memory_dataset')) < bytes;)
    await client.pipeline(Array.from({ length: 500 }, () => ['SET', `key:${n++}:${kind}`, record(kind, n)]));
}

async function converted(client: RespClient): Promise<void> {
  await waitUntil('the conversion has ended', async () => (await info(client, 'compression_converting')) === 0);
}

test('data that has changed its kind three times fits within a tenth on a replica and after each kind of restart', async () => {
  const master = await start({ appendonly: 'yes', 'auto-aof-rewrite-percentage': 0 });
  const client = await master.connect();
  for (let kind = 0; kind < 4; kind++) await fill(client, kind, (kind + 1) * 3 * MB);
  const used = await info(client, 'allocator_allocated');
  const digest = await client.must('DEBUG', 'DIGEST');
  expect(await info(client, 'compressed_strings_ratio')).toBeGreaterThan(5);
  const expectSame = async (other: RespClient): Promise<void> => {
    expect(await info(other, 'allocator_allocated')).toBeLessThan(1.1 * used);
    expect(await other.must('DEBUG', 'DIGEST')).toEqual(digest);
  };

  const replica = await (await start({ replicaof: ['127.0.0.1', master.port] })).connect();
  await waitUntil('the link is up', async () => String(await replica.must('INFO')).includes('master_link_status:up'));
  await expectSame(replica);

  await client.must('SAVE');
  await master.kill();
  const replayed = group.add(await master.restart());
  await expectSame(await replayed.connect());
  await replayed.kill();
  const skeinOptions = { 'string-compression': 'yes', workers: 2, 'enable-debug-command': 'yes', appendonly: 'no' };
  await expectSame(await group.add(await master.restart({ skeinOptions })).connect());
});

test('turning it off in a full server keeps the keys and the limit, and finishes once there is room', async () => {
  const server = await start({ 'string-compression': 'no' });
  const client = await server.connect();
  const savedBytes = async (): Promise<number> => {
    await client.must('SAVE');
    return statSync(join(server.directory, 'dump.rdb')).size;
  };
  await fill(client, 0, 6 * MB);
  for (const [n, bytes] of [5000, 20_000, 300_000, MB, MB + 1].entries())
    await client.must('SET', `page:${n}`, page(n, bytes), 'EX', 1000);
  const [plain, keys] = [await info(client, 'used_memory'), await client.must('DBSIZE')];
  const digest = await client.must('DEBUG', 'DIGEST');
  const fileBytes = await savedBytes();

  await client.must('CONFIG', 'SET', 'string-compression', 'yes');
  await converted(client);
  expect(Math.abs((await savedBytes()) - fileBytes)).toBeLessThan(100);
  expect(await info(client, 'compressed_strings')).toBeGreaterThan(0.98 * Number(keys));
  expect(await info(client, 'used_memory')).toBeLessThan(plain / 2);
  expect(await client.must('MEMORY', 'USAGE', 'page:3')).toBeLessThan(MB / 4);
  expect((await info(client, 'used_memory_uncompressed')) / plain).toBeCloseTo(1, 1);
  expect(await client.must('DEBUG', 'DIGEST')).toEqual(digest);

  const limit = 6 * MB;
  await client.must('CONFIG', 'SET', 'maxmemory', limit, 'string-compression', 'no');
  await waitUntil('the memory is nearly full', async () => (await info(client, 'used_memory')) > 0.9 * limit);
  await pauseFor(300);
  expect(await info(client, 'used_memory')).toBeLessThan(limit);
  expect(await info(client, 'compression_converting')).toBe(1);
  await client.must('SET', 'one more', 'fits');
  await client.must('DEL', 'one more');

  await client.must('CONFIG', 'SET', 'maxmemory', 0);
  await converted(client);
  await waitUntil(
    'the dictionaries are freed',
    async () => (await info(client, 'compression_dictionaries_bytes')) === 0,
  );
  expect(await client.must('DEBUG', 'DIGEST')).toEqual(digest);
  expect(await client.must('TTL', 'page:3')).toBeGreaterThan(0);
});

test('a conversion that a memory rule has stopped continues when the rule is raised', async () => {
  const client = await (await start({ 'memory-rule': 'key:* 700kb noeviction' })).connect();
  await client.pipeline(Array.from({ length: 3000 }, (_, n) => ['SET', `key:${n}`, record(0, n)]));
  await client.must('ACL', 'SETUSER', 'other', '%W~key:*', '+@all');
  await waitUntil('the rule is nearly full', async () => (await info(client, 'used_memory_dataset')) > 600_000);
  await pauseFor(300);
  expect(await info(client, 'compression_converting')).toBe(1);
  await client.must('CONFIG', 'SET', 'memory-rule', 'key:* 7mb noeviction');
  await converted(client);
});

test('a transaction of short GETRANGEs of a long string needs little memory', async () => {
  const client = await (await start()).connect();
  const text = page(0, 300_000);
  await client.must('SET', 'page', text);
  const before = await info(client, 'used_memory_rss');
  const reads = Array.from({ length: 10_000 }, (_, n) => ['GETRANGE', 'page', 29 * n, 29 * n + 1]);
  const replies = await client.pipeline([['MULTI'], ...reads, ['EXEC']]);
  expect(replies.at(-1)).toEqual(reads.map((_, n) => text.slice(29 * n, 29 * n + 2)));
  expect((await info(client, 'used_memory_rss')) - before).toBeLessThan(100 * MB);
});

test('a full sync keeps the dictionaries of users with different databases apart', async () => {
  const master = await start({ shards: 1 });
  const client = await master.connect();
  await client.pipeline(Array.from({ length: 2000 }, (_, n) => ['SET', n, record(0, n)]));
  await client.must('SELECT', 1);
  await client.must('SET', 'guess', record(0, 0));
  const replica = await (await start({ shards: 1 })).connect();
  await replica.must('ACL', 'SETUSER', 'other', 'on', 'nopass', '~*', '+@all', 'db=1');
  await replica.must('REPLICAOF', '127.0.0.1', master.port);
  await waitUntil('the link is up', async () => String(await replica.must('INFO')).includes('master_link_status:up'));
  await replica.must('SELECT', 1);
  expect(await replica.must('MEMORY', 'USAGE', 'guess')).toBeGreaterThan(200);
});

test('an AOF with FLUSHALL needs no more memory during its load, and leaves no sample of the flushed values', async () => {
  const server = await start({ shards: 16, appendonly: 'yes', 'auto-aof-rewrite-percentage': 0 });
  const client = await server.connect();
  await client.pipeline([...Array.from({ length: 1000 }, (_, n) => ['SET', n, record(9, n)]), ['FLUSHALL']]);
  await client.pipeline(Array.from({ length: 30_000 }, (_, n) => ['SET', n, record(n % 3, n)]));
  const stored = await info(client, 'compressed_strings_bytes');
  await server.kill();
  const restarted = await group.add(await server.restart()).connect();
  expect(await info(restarted, 'compressed_strings_bytes')).toBeLessThan(1.3 * stored);
  await waitUntil('the flushed kind has no dictionary', async () => {
    await restarted.must('SET', 'guess', record(9, 0));
    return Number(await restarted.must('MEMORY', 'USAGE', 'guess')) > 200;
  });
});
