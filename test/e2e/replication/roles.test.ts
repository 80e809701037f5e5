/** Skein changes between the roles of master and replica, and keeps its data and its history. */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { type ServerCommand, SKEIN, STOCK } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';

describeWith(['redis-server'], 'roles', () => {
  const servers = new ServerGroup();
  afterEach(() => servers.removeAll());

  const start = (
    command: ServerCommand,
    options: Options = {},
    more: Partial<StartOptions> = {},
  ): Promise<ServerProcess> =>
    servers.start({
      command,
      options: {
        'enable-debug-command': 'yes',
        ...(command === STOCK ? { 'repl-diskless-sync-delay': '0' } : {}),
        ...options,
      },
      skeinOptions: { workers: 2 },
      ...more,
    });
  const field = async (client: RespClient, name: string): Promise<string | undefined> =>
    new RegExp(`^${name}:(.*)\r$`, 'm').exec(String(await client.call('INFO')))?.[1];
  const isUp = (reader: RespClient): Promise<void> =>
    waitUntil('the link is up', async () => (await field(reader, 'master_link_status')) === 'up');

  test.each([
    ['stock', STOCK],
    ['Skein', SKEIN],
  ])('a promoted Skein keeps the replication history: another replica (%s) resyncs partially', async (_, command) => {
    const master = await start(STOCK);
    const options = { replicaof: ['127.0.0.1', String(master.port)] };
    const [next, other] = [await start(SKEIN, options), await start(command, options)];
    const [writer, promoted, reader] = [await master.connect(), await next.connect(), await other.connect()];
    await isUp(promoted);
    await isUp(reader);
    await writer.must('SET', 'a', '1');
    expect(await writer.call('WAIT', 2, 10_000)).toBe(2);
    const [id, offset] = [await field(writer, 'master_replid'), await field(writer, 'master_repl_offset')];
    await master.kill();
    await promoted.must('REPLICAOF', 'NO', 'ONE');
    await waitUntil('it is a master', async () => (await field(promoted, 'role')) === 'master');
    expect(await field(promoted, 'master_replid2')).toBe(id);
    expect(Number(await field(promoted, 'master_repl_offset'))).toBeGreaterThanOrEqual(Number(offset));
    await reader.must('REPLICAOF', '127.0.0.1', next.port);
    await promoted.must('SET', 'b', '2');
    await waitUntil('it has the new key', async () => (await reader.call('GET', 'b')) === '2');
    expect(await field(promoted, 'sync_partial_ok')).toBe('1');
    expect(await field(promoted, 'sync_full')).toBe('0');
  });

  test('blocked clients get UNBLOCKED when their server becomes a replica', async () => {
    const [master, next] = [await start(STOCK), await start(SKEIN)];
    const [waiting, admin] = [await next.connect(), await next.connect()];
    const reply = waiting.callRaw(['BLPOP', 'queue', 0]);
    await waitUntil('it waits', async () => (await field(admin, 'blocked_clients')) === '1');
    await admin.must('REPLICAOF', '127.0.0.1', master.port);
    expect((await reply).toString()).toMatch(/^-UNBLOCKED/);
    await isUp(admin);
    await (await master.connect()).must('RPUSH', 'queue', 'a');
    await waitUntil('the element is there', async () => (await admin.call('LLEN', 'queue')) === 1);
  });

  test('a replica rejects writes, hides expired keys, and writes its own journal', async () => {
    const master = await start(STOCK);
    const writer = await master.connect();
    await writer.must('MSET', 'a', '1', 'b', '2');
    const directory = mkdtempSync(join(tmpdir(), 'skein-replica-'));
    const replicaOptions = { appendonly: 'yes', replicaof: ['127.0.0.1', String(master.port)] };
    const replica = await start(SKEIN, replicaOptions, { directory });
    const reader = await replica.connect();
    await isUp(reader);
    expect((await reader.callRaw(['SET', 'a', '2'])).toString()).toMatch(/^-READONLY/);
    await writer.must('DEBUG', 'SET-ACTIVE-EXPIRE', 0);
    await writer.must('SET', 'short', '1', 'PX', 50);
    expect(await writer.call('WAIT', 1, 10_000)).toBe(1);
    await waitUntil('it has expired', async () => (await reader.call('GET', 'short')) === null);
    expect(await reader.call('DBSIZE')).toBe(3);
    expect(await writer.call('GET', 'short')).toBe(null);
    await waitUntil('the master has removed it', async () => (await reader.call('DBSIZE')) === 2);
    await writer.must('SET', 'c', '3');
    expect(await writer.call('WAIT', 1, 10_000)).toBe(1);
    await replica.kill();
    const alone = await start(SKEIN, { appendonly: 'yes' }, { directory });
    expect(await (await alone.connect()).call('MGET', 'a', 'b', 'c')).toEqual(['1', '2', '3']);
  });

  test('replica-serve-stale-data no: without its master, a replica runs only commands that need no data', async () => {
    const master = await start(STOCK);
    const options = { replicaof: ['127.0.0.1', String(master.port)], 'replica-serve-stale-data': 'no' };
    const [skein, stock] = [await start(SKEIN, options), await start(STOCK, options)];
    const [mine, theirs] = [await skein.connect(), await stock.connect()];
    await isUp(mine);
    await isUp(theirs);
    expect(await mine.call('GET', 'a')).toBe(null);
    await master.kill();
    for (const client of [mine, theirs])
      await waitUntil('the link is down', async () => (await field(client, 'master_link_status')) === 'down');
    for (const line of [
      ['GET', 'a'],
      ['SET', 'a', '1'],
      ['PING'],
      ['ECHO', 'x'],
      ['CONFIG', 'GET', 'maxclients'],
      ['EVAL', 'return 1', '0'],
      ['EVAL', '#!lua\nreturn 1', '0'],
      ['EVAL', '#!lua flags=allow-stale,no-writes\nreturn 1', '0'],
      ['EVAL', "#!lua flags=allow-stale,no-writes\nreturn redis.pcall('get', 'a')", '1', 'a'],
      ['MULTI'],
      ['GET', 'a'],
      ['EXEC'],
    ])
      expect([line, (await mine.callRaw(line)).toString()]).toEqual([line, (await theirs.callRaw(line)).toString()]);
    await mine.must('CONFIG', 'SET', 'replica-serve-stale-data', 'yes');
    expect(await mine.call('GET', 'a')).toBe(null);
  });

  test.each([
    ['Skein', 'stock', SKEIN, STOCK],
    ['stock', 'Skein', STOCK, SKEIN],
    ['Skein', 'Skein', SKEIN, SKEIN],
  ])('%s follows %s over TLS', async (_follower, _leader, follower, leader) => {
    const secured = await tlsOptions();
    const master = await start(leader, secured);
    const writer = await master.connect();
    await writer.must('SET', 'a', '1');
    const replicaof = ['127.0.0.1', String(secured['tls-port'])];
    const replica = await start(follower, { ...(await tlsOptions()), 'tls-replication': 'yes', replicaof });
    const reader = await replica.connect();
    await isUp(reader);
    await writer.must('SET', 'b', 'x'.repeat(1e6));
    expect(await writer.call('WAIT', 1, 10_000)).toBe(1);
    expect(await reader.call('GET', 'a')).toBe('1');
    expect(await reader.call('STRLEN', 'b')).toBe(1e6);
  });
});
