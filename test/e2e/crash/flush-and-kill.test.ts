/** With save points, keys that FLUSHALL has removed do not return after a kill. Redis passes these tests too. */
import { mkdirSync, readdirSync, rmdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { serverUnderTest } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { untilShown } from '../replication/info-waits.ts';
import { describeSkein } from './data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const LIBRARY = "#!lua name=kept\nredis.register_function('one', function() return 1 end)";
const start = (options: Options = {}) =>
  servers.start({ command: serverUnderTest(), options: { save: [3600, 1], ...options }, skeinOptions: { shards: 4 } });

async function withSavedKey(options?: Options) {
  const server = await start(options);
  const client = await server.connect();
  await client.pipeline([['FUNCTION', 'LOAD', LIBRARY], ['SET', 'secret', '1'], ['SAVE']]);
  return { server, client };
}

async function afterKill(server: ServerProcess) {
  await server.kill();
  return servers.add(await server.restart({ options: {} })).connect();
}

test.each([
  ['alone', [['FLUSHALL']]],
  ['with ASYNC', [['FLUSHALL', 'ASYNC']]],
  ['in a transaction', [['MULTI'], ['FLUSHALL'], ['EXEC']]],
  ['in a script', [['EVAL', "return redis.call('FLUSHALL')", 0]]],
  [
    'with a new file name',
    [['CONFIG', 'SET', 'dbfilename', 'other.rdb'], ['SAVE'], ['CONFIG', 'SET', 'dbfilename', 'dump.rdb'], ['FLUSHALL']],
  ],
])('%s', async (_, commands) => {
  const { server, client } = await withSavedKey({ 'enable-protected-configs': 'yes' });
  await client.pipeline(commands);
  const again = await afterKill(server);
  expect(await again.pipeline([['DBSIZE'], ['FCALL', 'one', 0]])).toEqual([0, 1]);
});

test.each([
  ['with save points', '3600 1', []],
  ['without save points', '', ['secret']],
])('a running BGSAVE is ended %s', async (_, save, keys) => {
  const { server, client } = await withSavedKey();
  await client.pipeline([
    ['SET', 'later', '1'],
    ['CONFIG', 'SET', 'rdb-key-save-delay', 100_000_000, 'save', save],
    ['BGSAVE'],
  ]);
  await client.must('FLUSHALL');
  await untilShown(client, /rdb_bgsave_in_progress:0/);
  expect(await client.call('INFO', 'persistence')).toContain('rdb_last_bgsave_status:ok');
  await waitUntil('no temporary file', () => !readdirSync(server.directory).join().includes('temp-'));
  expect(await (await afterKill(server)).call('KEYS', '*')).toEqual(keys);
});

test('writes continue if the file cannot be replaced', async () => {
  const { server, client } = await withSavedKey();
  const path = join(server.directory, 'dump.rdb');
  rmSync(path);
  mkdirSync(path);
  await client.must('FLUSHALL');
  await waitUntil('the save has failed', () => /Error (saving DB|moving temp DB file)/.test(server.log()));
  expect(await client.call('SET', 'later', '1')).toBe('OK');
  rmdirSync(path);
});

test('on a replica', async () => {
  const { server, client } = await withSavedKey();
  const replica = await start({ replicaof: ['127.0.0.1', server.port] });
  const reader = await replica.connect();
  await untilShown(reader, /master_link_status:up/);
  await reader.must('SAVE');
  await client.must('FLUSHALL');
  await waitUntil('the flush', async () => (await reader.call('DBSIZE')) === 0);
  expect(await (await afterKill(replica)).call('DBSIZE')).toBe(0);
});

describeSkein('unlike in Redis', () => {
  test('the file has the whole transaction', async () => {
    const { server, client } = await withSavedKey();
    const writes = [
      ['SET', 'a', '1', 'EX', 1000],
      ['RPUSH', 'b', ...Array(3000).keys()],
      ['SELECT', 3],
      ['SET', 'c', '2'],
    ];
    await client.pipeline([['MULTI'], ['FLUSHALL'], ...writes, ['EXEC']]);
    expect(await client.call('INFO', 'persistence')).toContain('rdb_changes_since_last_save:0\r');
    const reads = [['DBSIZE'], ['PERSIST', 'a'], ['LLEN', 'b'], ['SELECT', 3], ['GET', 'c']];
    expect(await (await afterKill(server)).pipeline(reads)).toEqual([2, 1, 3000, 'OK', '2']);
  });

  test("another client's SAVE can be running, and succeeds without the flushed keys", async () => {
    const { server, client } = await withSavedKey();
    await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 100_000_000);
    const saved = (await server.connect()).call('SAVE');
    await waitUntil('the save has begun', () => readdirSync(server.directory).join().includes('temp-'));
    await client.pipeline([['FLUSHALL'], ['CONFIG', 'SET', 'rdb-key-save-delay', 0]]);
    expect(await saved).toBe('OK');
    expect(await (await afterKill(server)).call('DBSIZE')).toBe(0);
  });
});
