/**
 * Regression tests for commands whose journal records failed on replay or produced different data. The fuzzer
 * (test/e2e/fuzz) searches for more such cases.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import type { Reply } from '../../support/reply-reader.ts';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';

const MAX_I64 = '9223372036854775807';
const LIBRARY = "#!lua name=kept\nredis.register_function('one', function() return 1 end)";

const servers = new ServerGroup();
let server: ServerProcess;
let client: RespClient;

beforeAll(async () => {
  const options = { appendonly: 'yes', 'enable-debug-command': 'yes', workers: 1, shards: 2 };
  server = await servers.start({ command: SKEIN, skeinOptions: options });
});
beforeEach(async () => {
  client = await server.connect();
  await setRule('');
  await run('FLUSHALL');
});
afterAll(() => servers.removeAll());

/** Runs commands that must succeed, and returns the last reply. A command given as a string is split on spaces. */
async function run(...commands: (string | Command)[]): Promise<Reply> {
  let reply: Reply = null;
  for (const command of commands)
    reply = await client.must(...(typeof command === 'string' ? command.split(' ') : command));
  return reply;
}

const setRule = (rule: string) => run(['CONFIG', 'SET', 'durability-rule', rule]);
const replay = () => run('DEBUG LOADAOF');

test.each([[MAX_I64, 'ABSTTL'], ['9223372036854775000']])('RESTORE TTL %s %s replays', async (ttl, ...options) => {
  const payload = String(await run('SET {a} value', 'DUMP {a}'));
  await run(['RESTORE', '{a}', ttl, payload, 'REPLACE', ...options], 'COPY {a} {b}');
  await replay();
  for (const key of ['{a}', '{b}']) expect(await run(['PEXPIRETIME', key])).toBe(Number.MAX_SAFE_INTEGER);
});

test.each(['DB 1', 'DB 2 DB 1'])('COPY … %s from an unjournalled key is replayed correctly', async (options) => {
  await setRule('cache:* none');
  await run('RPUSH cache:{a} x', `COPY cache:{a} {a} ${options}`, 'SELECT 1', 'LSET {a} 0 y');
  await replay();
  expect(await run('LRANGE {a} 0 -1')).toEqual(['y']);
});

test.each(['db:15 none', 'n everysec * none'])('the session of CLIENT ONCE is journalled under %s', async (rule) => {
  await setRule(rule);
  await run('CLIENT ONCE session 1', 'INCR n');
  await replay();
  expect(await run('CLIENT ONCE session 1', 'INCR n', 'GET n')).toEqual('1');
});

test('COPY with two DB options follows the durability rule of the last database', async () => {
  await setRule('db:1 none');
  await run('SET {a}1 x', 'COPY {a}1 {a}2 DB 2 DB 1');
  await replay();
  expect(await run('SELECT 1', 'DBSIZE')).toBe(0);
});

test('after SWAPDB the keys follow the rule of their new database', async () => {
  await setRule('kept:* always db:1 none');
  await run('MSET {a} 1 {b} 2 kept:a 3', 'SELECT 1', 'RPUSH {a} x', 'SET {b} y PXAT 4000000000000');
  await run('SWAPDB 0 1', 'SELECT 0', 'LSET {a} 0 z');
  await replay();
  expect(await run('LRANGE {a} 0 -1')).toEqual(['z']);
  expect(await run('PEXPIRETIME {b}')).toBe(4000000000000);
  expect(await run('SELECT 1', 'KEYS *')).toEqual(['kept:a']);
});

test('with durability rules, an RPUSH of 300 elements as the first write stores them all', async () => {
  await setRule('cache:* none');
  const elements = Array.from({ length: 300 }, (_, i) => i);
  await run(['RPUSH', '{a}', ...elements]);
  expect(await run('LLEN {a}')).toBe(elements.length);
});

test('function libraries that were loaded before the journal is enabled survive a kill', async () => {
  await run(['FUNCTION', 'LOAD', LIBRARY], 'CONFIG SET appendonly no', 'CONFIG SET appendonly yes');
  await server.kill();
  server = servers.add(await server.restart());
  client = await server.connect();
  expect(await run('FCALL one 0')).toBe(1);
});

test.each(['ZREMRANGEBYLEX {a} (a [b', 'ZRANGESTORE {a} {a} (a [b BYLEX'])(
  '%s on members with different scores gives the same result when replayed in another encoding',
  async (command) => {
    await run('CONFIG SET zset-max-listpack-entries 0', 'ZADD {a} 0 a 0 b 13 2 inf 1', command);
    const members = await run('ZRANGE {a} 0 -1');
    await run('CONFIG SET zset-max-listpack-entries 128');
    await replay();
    expect(await run('ZRANGE {a} 0 -1')).toEqual(members);
  },
);

test('the maximum 64-bit expiry time in an RDB file is clamped, and survives a reload and a save', async () => {
  const skeinOptions = { rdbchecksum: 'no', 'enable-debug-command': 'yes', workers: 1, shards: 2 };
  const first = await servers.start({ command: SKEIN, skeinOptions });
  client = await first.connect();
  await run('SET string a', 'RPUSH list a', 'PEXPIREAT string 4000000000000', 'PEXPIREAT list 4000000000000', 'SAVE');
  await first.kill();
  const path = join(first.directory, 'dump.rdb');
  const [saved, latest] = [4000000000000n, BigInt(MAX_I64)].map((ms) =>
    Buffer.from(BigInt64Array.of(ms).buffer).toString('latin1'),
  );
  writeFileSync(path, readFileSync(path, 'latin1').replaceAll(saved, latest), 'latin1');
  client = await servers.add(await first.restart()).connect();
  await run('DEBUG RELOAD', 'SAVE');
  for (const key of ['string', 'list']) expect(await run(['PEXPIRETIME', key])).toBe(Number.MAX_SAFE_INTEGER);
});
