/**
 * Runs every command that moves or stores a value on one value of LARGE_VALUE_MB, across shards and with default
 * settings. The result must reach a replica without a full sync, and survive a kill. The default size is just enough to
 * be journalled in parts by all commands; from 1,074 MB on, the value is larger than a segment.
 */
import { crc32 } from 'node:zlib';
import { afterEach, expect, test } from 'vitest';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { ask } from '../raft/raft-group.ts';

const MEGABYTES = Number(process.env['LARGE_VALUE_MB'] ?? 70);
const TIMEOUT_MS = 240_000 + 1000 * MEGABYTES;
/** A string, and any other single element, has at most 512 MiB. */
const ELEMENT_MB = Math.min(MEGABYTES, 536);
/** Automatic rewrites are off, so that the restart replays the command's records. */
const OPTIONS = { shards: 16, save: '', 'auto-aof-rewrite-percentage': 0 };

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const start = (options: Options = {}) =>
  servers.start({ command: SKEIN, options: { ...OPTIONS, ...options }, hasDefaults: true, readyWithinMs: TIMEOUT_MS });
const element = (n: number): Buffer => Buffer.alloc(1e6, `${String(n).padStart(5, '0')} `);
const infoOf = async (server: ServerProcess, field: string) =>
  new RegExp(`^${field}:(\\w+)`, 'm').exec(String(await ask(server, 'INFO')))![1];

interface Kind {
  readonly elements?: number;
  /** Returns the command that adds element `n` to the key `b`. */
  add(n: number): Command;
  /** Returns the command that reads element `n` of a key. */
  read(key: string, n: number): Command;
  /** Each of these command lines leaves the value of `b` in `a`, which is in another shard. */
  readonly moves: readonly string[];
}

const AROUND = '0 0 BYRADIUS 500 km';
const KINDS: Record<string, Kind> = {
  list: {
    add: (n) => ['RPUSH', 'b', element(n)],
    read: (key, n) => ['LINDEX', key, n],
    moves: [
      'RENAME b a',
      'RENAMENX b a',
      'COPY b a',
      'MULTI; RENAME b a; EXEC',
      "EVAL redis.call('COPY','b','a') 0",
      'SORT b ALPHA STORE a',
      'COPY b a DB 1; SELECT 1; MOVE a 0; SELECT 0',
    ],
  },
  set: {
    add: (n) => ['SADD', 'b', element(n)],
    read: (key, n) => ['SISMEMBER', key, element(n)],
    moves: ['RENAME b a', 'SUNIONSTORE a b', 'SINTERSTORE a b', 'SDIFFSTORE a b c'],
  },
  'sorted set': {
    add: (n) => ['GEOADD', 'b', n / 1000, 0, element(n)],
    read: (key, n) => ['ZRANGE', key, n, n, 'WITHSCORES'],
    moves: [
      'RENAME b a',
      'ZUNIONSTORE a 1 b',
      'ZINTERSTORE a 1 b',
      'ZDIFFSTORE a 2 b c',
      'ZRANGESTORE a b 0 -1',
      `GEOSEARCHSTORE a b FROMLONLAT ${AROUND}`,
      'GEORADIUS b 0 0 500 km STORE a',
    ],
  },
  hash: { add: (n) => ['HSET', 'b', n, element(n)], read: (key, n) => ['HGET', key, n], moves: ['RENAME b a'] },
  stream: {
    add: (n) => ['XADD', 'b', `${n}-1`, 'f', element(n)],
    read: (key, n) => ['XRANGE', key, n, n],
    moves: ['RENAME b a'],
  },
  string: {
    elements: ELEMENT_MB,
    add: (n) => ['APPEND', 'b', element(n)],
    read: (key, n) => ['GETRANGE', key, n * 1e6, (n + 1) * 1e6],
    moves: ['RENAME b a', 'BITOP OR a b'],
  },
};

async function checksum(server: ServerProcess, { read, elements = MEGABYTES }: Kind, key: string): Promise<number> {
  const client = await server.connect();
  let sum = 0;
  for (let n = 0; n <= elements; n++) sum = crc32(await client.callRaw(read(key, n)), sum);
  client.close();
  return sum;
}

async function fill(client: RespClient, { add, elements = MEGABYTES }: Kind, replicas: number): Promise<void> {
  for (let n = 0; n < elements; n++) {
    await client.must(...add(n));
    if (n % 32 === 0) await client.must('WAIT', replicas, 0);
  }
}

async function killAndRestart(server: ServerProcess): Promise<ServerProcess> {
  await server.kill();
  return servers.add(await server.restart());
}

const CASES = Object.entries(KINDS).flatMap(([name, kind]) => kind.moves.map((move) => [move, name, kind] as const));

test.each(CASES)(
  `%s: a %s of ${MEGABYTES} MB reaches the replica and survives a kill`,
  { timeout: TIMEOUT_MS },
  async (move, _, kind) => {
    const master = await start({ 'repl-diskless-sync-delay': 0 });
    const replica = await start({ replicaof: ['127.0.0.1', master.port] });
    await waitUntil('the sync', async () => (await infoOf(replica, 'master_link_status')) === 'up');
    const client = await master.connect();
    await fill(client, kind, 1);
    const expected = await checksum(master, kind, 'b');
    const offset = Number(await infoOf(master, 'master_repl_offset'));
    for (const line of move.split('; ')) await client.must(...line.split(' '));
    await client.must('WAIT', 1, 0);
    expect(Number(await infoOf(master, 'master_repl_offset')) - offset).toBeLessThan(10_000);
    expect(await infoOf(master, 'sync_full')).toBe('1');
    expect(await checksum(replica, kind, 'a')).toBe(expected);
    await replica.kill();
    const restarted = await killAndRestart(master);
    expect(await checksum(restarted, kind, 'a')).toBe(expected);
    expect(await ask(restarted, 'EXISTS', 'b')).toBe(move.includes('RENAME') ? 0 : 1);
  },
);

test.each([
  ['appendonly', 'no', 'yes'],
  ['durability-rule', 'b none', ''],
])(
  'a large value survives a kill after CONFIG SET %s has made it durable',
  { timeout: TIMEOUT_MS },
  async (name, off, on) => {
    const server = await start();
    const client = await server.connect();
    await client.must('CONFIG', 'SET', name, off);
    await fill(client, KINDS['list'], 0);
    const expected = await checksum(server, KINDS['list'], 'b');
    await client.must('CONFIG', 'SET', name, on);
    await waitUntil('the AOF', async () => (await infoOf(server, 'aof_rewrite_in_progress')) === '0', TIMEOUT_MS);
    expect(await checksum(await killAndRestart(server), KINDS['list'], 'b')).toBe(expected);
  },
);

test.each([
  ['HSET b f', ELEMENT_MB, 'HGET a f'],
  // XADD reserves twice the size of its entry within one segment.
  ['XADD b 1-1 f', Math.min(ELEMENT_MB, 500), 'XRANGE a - +'],
])(
  '%s with one element of %i MB survives RENAME and a kill',
  { timeout: TIMEOUT_MS },
  async (write, megabytes, read) => {
    const server = await start();
    const client = await server.connect();
    await client.must(...write.split(' '), Buffer.alloc(megabytes * 1e6, 'abcdefg'));
    await client.must('RENAME', 'b', 'a');
    const reply = await (await (await killAndRestart(server)).connect()).callRaw(read.split(' '));
    expect(reply.subarray(-2 - megabytes * 1e6, -2).equals(Buffer.alloc(megabytes * 1e6, 'abcdefg'))).toBe(true);
  },
);
