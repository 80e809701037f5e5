/** Saving and loading of RDB files, with values of every type and encoding. */
import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../support/describe-with.ts';
import type { Command } from '../support/resp-client.ts';
import { type ServerCommand, SKEIN, STOCK } from '../support/server-command.ts';
import { type Options, ServerGroup } from '../support/server-process.ts';
import { waitUntil } from '../support/wait-until.ts';
import { digestOf, fill } from './sample-values.ts';

describeWith(['redis-server'], 'RDB files', () => {
  const servers = new ServerGroup();
  afterEach(() => servers.removeAll());

  const start = (command: ServerCommand, directory?: string, more: Options = {}) =>
    servers.start({
      command,
      ...(directory === undefined ? {} : { directory }),
      options: { appendonly: 'no', save: '', 'enable-debug-command': 'yes', ...more },
      ...(command === SKEIN ? { skeinOptions: { workers: 2, shards: 3 } } : {}),
    });

  // files-go-round.test.ts tests the other direction and the full round trip.
  test('that Skein saves are loaded by Redis to the same digest', async () => {
    const first = await start(SKEIN);
    await fill(first);
    const expected = await digestOf(first);
    const client = await first.connect();
    expect(await client.must('SAVE')).toBe('OK');
    first.signal('SIGKILL');
    await first.exit();
    const second = await start(STOCK, first.directory);
    expect(await digestOf(second)).toBe(expected);
  });

  test('hold a point-in-time snapshot despite concurrent writes', async () => {
    const server = await start(SKEIN);
    await fill(server);
    const client = await server.connect();
    const expected = await digestOf(server);
    // The file must contain exactly the state at the time of BGSAVE, on all shards, despite the writes that follow.
    expect(await client.must('BGSAVE')).toBe('Background saving started');
    for (let round = 0; round < 20; round++) {
      await client.pipeline(
        Array.from({ length: 200 }, (_, i): Command => ['SET', `later ${round} ${i}`, 'x'.repeat(i)]),
      );
      await client.pipeline([
        ['LPOP', 'long list', 20],
        ['SPOP', 'long set', 20],
        ['ZPOPMIN', 'long sorted', 20],
        ['HDEL', 'long hash', `field ${round}`],
        ['APPEND', 'long', 'more'],
        ['XTRIM', 'stream', 'MAXLEN', 290 - round * 10],
      ]);
    }
    await client.must('FLUSHALL');
    await waitUntil('the snapshot is done', async () => {
      const info = String(await client.must('INFO', 'persistence'));
      return info.includes('rdb_bgsave_in_progress:0');
    });
    server.signal('SIGKILL');
    await server.exit();
    const second = await start(STOCK, server.directory);
    expect(await digestOf(second)).toBe(expected);
  });

  test('are saved at shutdown if save points are set, but not with NOSAVE', async () => {
    const first = await start(SKEIN, undefined, { save: [3600, 1000] });
    await fill(first);
    const expected = await digestOf(first);
    first.signal('SIGTERM');
    expect(await first.exit()).toEqual({ code: 0, signal: null });
    const second = await start(SKEIN, first.directory, { save: [3600, 1000] });
    expect(await digestOf(second)).toBe(expected);
    const client = await second.connect();
    await client.must('FLUSHDB');
    client.send('SHUTDOWN NOSAVE\r\n');
    expect(await second.exit()).toEqual({ code: 0, signal: null });
    const third = await start(SKEIN, first.directory);
    expect(await digestOf(third)).toBe(expected);
  });

  test('obey rdb-key-save-delay, delay BGREWRITEAOF, and are aborted at shutdown', async () => {
    const server = await start(SKEIN, undefined, { 'rdb-key-save-delay': 10_000_000 });
    const client = await server.connect();
    await client.must('MSET', 'a', 1, 'b', 2);
    const info = async (): Promise<string> => String(await client.call('INFO', 'persistence'));
    await client.must('BGSAVE');
    expect(await info()).toMatch(/current_save_keys_total:2\r\n[\s\S]*rdb_bgsave_in_progress:1/);
    expect(await client.must('BGREWRITEAOF')).toMatch(/scheduled/);
    expect(await info()).toMatch(/aof_rewrite_scheduled:1/);
    await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 0);
    await waitUntil('both are done', async () => /aof_rewrites:1\r\n/.test(await info()));
    expect(await info()).toMatch(/rdb_saves:1/);
    // The AOF is disabled, but the restart below with `appendonly yes` must find the files that the rewrite wrote.
    await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 10_000_000);
    await client.must('BGSAVE');
    const working = join(server.directory, `temp-${server.pid}.rdb`);
    await waitUntil('the file that is written', () => existsSync(working));
    server.signal('SIGTERM');
    expect((await server.exit()).code).toBe(0);
    expect(existsSync(working)).toBe(false);
    const again = await start(SKEIN, server.directory, { appendonly: 'yes', 'rdb-key-save-delay': 0 });
    expect(await (await again.connect()).must('DBSIZE')).toBe(2);
  });

  test('can be cancelled, unless a client waits for them', async () => {
    const server = await start(SKEIN, undefined, { 'rdb-key-save-delay': 100_000_000 });
    const [client, saver] = [await server.connect(), await server.connect()];
    const cancel = async () => String(await client.callRaw(['BGSAVE', 'CANCEL']));
    const untilInfo = (pattern: RegExp) =>
      waitUntil(`${pattern}`, async () => pattern.test(String(await client.call('INFO', 'persistence'))));
    await client.must('MSET', 'a', 1, 'b', 2);
    await client.must('BGSAVE');
    expect(await cancel()).toBe('+Background saving cancelled\r\n');
    await untilInfo(/rdb_bgsave_in_progress:0/);
    await untilInfo(/rdb_last_bgsave_status:ok/);
    expect(readdirSync(server.directory).filter((name) => name.endsWith('.rdb'))).toEqual([]);
    const saved = saver.call('SAVE');
    await untilInfo(/rdb_bgsave_in_progress:1/);
    await client.must('BGSAVE', 'SCHEDULE');
    expect(await cancel()).toBe('+Scheduled background saving cancelled\r\n');
    expect(await cancel()).toBe('-ERR Background saving is currently not in progress or scheduled\r\n');
    await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 0);
    expect(await saved).toBe('OK');
  });

  test('that are damaged abort startup, with file name and offset', async () => {
    const server = await start(SKEIN);
    await fill(server);
    const client = await server.connect();
    await client.must('SAVE');
    server.signal('SIGKILL');
    await server.exit();
    const path = join(server.directory, 'dump.rdb');
    writeFileSync(path, 'REDIS0010 this is no database at all');
    const second = await start(SKEIN, server.directory).catch((error: unknown) => String(error));
    expect(String(second)).toContain('dump.rdb is damaged at byte');
  });
});
