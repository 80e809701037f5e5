/**
 * When Skein starts in a Redis data directory, it imports the data and leaves Redis's files unchanged, except for the
 * guard line in the manifest that stops Redis from starting with stale data.
 */
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { withoutGuardLine } from '../../src/storage/files/redis-guard.ts';
import { describeWith } from '../support/describe-with.ts';
import type { Command } from '../support/resp-client.ts';
import { SKEIN, STOCK } from '../support/server-command.ts';
import { type Options, ServerGroup, ServerProcess } from '../support/server-process.ts';
import { waitUntil } from '../support/wait-until.ts';
import { digestOf, fill } from './sample-values.ts';

/** These records touch several keys, and therefore several shards. */
const CROSSING: Command[] = [
  ['SELECT', 0],
  ['RENAME', 'text', 'renamed'],
  ['MSET', 'm1', 1, 'm2', 2, 'm3', 3, 'm4', 4],
  ['SUNIONSTORE', 'union', 'set', 'integers'],
  ['LMOVE', 'list', 'moved', 'LEFT', 'RIGHT'],
  ['MULTI'],
  ['INCR', 'm1'],
  ['INCR', 'm4'],
  ['EXEC'],
  ['SORT', 'list', 'ALPHA', 'STORE', 'sorted list'],
  ['PEXPIRE', 'm2', 10_000_000],
  ['SET', 'dead', 'x', 'PX', 1],
  ['SPOP', 'long set', 20],
  ['MOVE', 'm3', 7],
  ['SWAPDB', 7, 8],
];

describeWith(['redis-server'], 'importing the files of a Redis server', () => {
  const servers = new ServerGroup();
  afterEach(() => servers.removeAll());

  const startStock = (options: Options, directory?: string): Promise<ServerProcess> =>
    servers.start({
      command: STOCK,
      ...(directory === undefined ? {} : { directory }),
      options: { save: '', 'enable-debug-command': 'yes', ...options },
    });

  const skein = (directory: string, options: Options = {}) => ({
    command: SKEIN,
    directory,
    options: { appendonly: 'yes', 'enable-debug-command': 'yes', ...options },
    skeinOptions: { workers: 2, shards: 3 },
  });

  /**
   * Runs Redis until its AOF consists of a base file and an incremental file with data, then kills it. Returns the
   * server and the digest of its data.
   */
  async function redisData(options: Options = {}): Promise<{ server: ServerProcess; digest: string }> {
    const server = await startStock({ appendonly: 'yes', ...options });
    await fill(server);
    const client = await server.connect();
    await client.must('BGREWRITEAOF');
    await waitUntil('the rewrite', async () =>
      /aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0/.test(String(await client.call('INFO', 'persistence'))),
    );
    await client.pipeline(CROSSING);
    await waitUntil('an expired key', async () => (await client.call('EXISTS', 'dead')) === 0);
    const digest = await digestOf(server);
    await client.must('CONFIG', 'SET', 'appendfsync', 'always');
    server.signal('SIGKILL');
    await server.exit();
    return { server, digest };
  }

  /** Returns the contents of the files that Redis wrote, by path, without Skein's guard line. */
  function redisFiles(directory: string): Map<string, string> {
    const files = new Map<string, string>();
    for (const place of [directory, join(directory, 'appendonlydir')])
      for (const name of existsSync(place) ? readdirSync(place) : [])
        if (/^(appendonly|dump)/.test(name) && statSync(join(place, name)).isFile())
          files.set(join(place, name), withoutGuardLine(readFileSync(join(place, name))).toString('latin1'));
    return new Map([...files].filter(([path, content]) => content !== '' || !path.endsWith('.manifest')));
  }

  /**
   * Starts Skein twice in the directory, and checks that Skein serves Redis's data and has not changed Redis's files.
   */
  async function expectTakenOver(directory: string, digest: string): Promise<void> {
    const before = redisFiles(directory);
    const server = await servers.start(skein(directory));
    expect(server.log()).toMatch(/Redis data imported: \d+ keys in 3 shards/);
    expect(await digestOf(server)).toBe(digest);
    const client = await server.connect();
    await client.must('SET', 'after', '1');
    const after = await digestOf(server);
    await server.kill();
    expect(redisFiles(directory)).toEqual(before);
    const again = await servers.start(skein(directory));
    expect(again.log()).not.toMatch(/Redis data imported/);
    expect(await digestOf(again)).toBe(after);
    await again.kill();
  }

  test.each([
    ['a base in RDB form and an increment', {}],
    ['a base of records and an increment', { 'aof-use-rdb-preamble': 'no' }],
  ])('loads all data from %s', async (_, options) => {
    const { server, digest } = await redisData(options);
    await expectTakenOver(server.directory, digest);
  });

  test('loads the single AOF of servers before Redis 7, with an RDB preamble and later records', async () => {
    const { server, digest } = await redisData();
    const part = (end: string): Buffer => {
      const name = readdirSync(join(server.directory, 'appendonlydir')).find((file) => file.endsWith(end));
      return readFileSync(join(server.directory, 'appendonlydir', String(name)));
    };
    writeFileSync(join(server.directory, 'appendonly.aof'), Buffer.concat([part('.base.rdb'), part('.incr.aof')]));
    rmSync(join(server.directory, 'appendonlydir'), { recursive: true });
    await expectTakenOver(server.directory, digest);
  });

  test('loads the RDB snapshot if there is no append-only file', async () => {
    const server = await startStock({ appendonly: 'no' });
    await fill(server);
    const digest = await digestOf(server);
    await (await server.connect()).must('SAVE');
    await server.kill();
    await expectTakenOver(server.directory, digest);
  });

  test('a torn write is skipped with a warning or rejected, damage is rejected, and no file is changed', async () => {
    const { server, digest } = await redisData();
    const directory = join(server.directory, 'appendonlydir');
    const increment = join(directory, String(readdirSync(directory).find((name) => name.endsWith('.incr.aof'))));
    const { size } = statSync(increment);
    writeFileSync(increment, '*3\r\n$3\r\nSET\r\n$1', { flag: 'a' });
    const before = redisFiles(server.directory);

    const refused = servers.add(await ServerProcess.spawn(skein(server.directory, { 'aof-load-truncated': 'no' })));
    expect((await refused.exit()).code).toBe(1);
    expect(refused.log()).toContain(`Unexpected end of file reading the append only file ${increment}: 15 bytes`);

    const copy = join(server.directory, 'copy');
    cpSync(directory, join(copy, 'appendonlydir'), { recursive: true });
    const inCopy = increment.replace(directory, join(copy, 'appendonlydir'));
    truncateSync(inCopy, size);
    writeFileSync(inCopy, '!!!\r\n', { flag: 'a' });
    const damaged = servers.add(await ServerProcess.spawn(skein(copy)));
    expect((await damaged.exit()).code).toBe(1);
    expect(damaged.log()).toContain(`${inCopy} is damaged at byte ${size}: Bad file format`);
    expect(existsSync(join(copy, 'appendonlydir', 'skein.manifest'))).toBe(false);

    const loaded = await servers.start(skein(server.directory));
    expect(await digestOf(loaded)).toBe(digest);
    expect(loaded.log()).toContain(`${increment}: the last 15 bytes, from byte ${size} on, are a torn write`);
    expect(redisFiles(server.directory)).toEqual(before);
  });

  test('files that changed after the import abort startup, or are reloaded with changed-redis-files load', async () => {
    const { server, digest } = await redisData();
    const first = await servers.start(skein(server.directory));
    await (await first.connect()).must('SET', 'of skein', '1');
    await first.kill();
    const manifest = join(server.directory, 'appendonlydir', 'appendonly.aof.manifest');
    writeFileSync(manifest, readFileSync(manifest, 'latin1').replace(/^SKEIN:.*\n/, ''));
    const back = await startStock({ appendonly: 'yes' }, server.directory);
    expect(await digestOf(back)).toBe(digest);
    await (await back.connect()).must('SET', 'of redis', '1');
    const changed = await digestOf(back);
    await back.kill();
    const refused = servers.add(await ServerProcess.spawn(skein(server.directory)));
    expect((await refused.exit()).code).toBe(1);
    expect(refused.log()).toMatch(/have changed since Skein imported them/);
    const anew = await servers.start(skein(server.directory, { 'changed-redis-files': 'load' }));
    expect(await digestOf(anew)).toBe(changed);
    expect(readdirSync(join(server.directory, 'appendonlydir')).filter((name) => /^skein-old-/.test(name)).length).toBe(
      1,
    );
  });

  test('the files stay unchanged when the journal is enabled at run time', async () => {
    const { server } = await redisData();
    const before = redisFiles(server.directory);
    const without = await servers.start(skein(server.directory, { appendonly: 'no' }));
    const client = await without.connect();
    await client.must('SET', 'only', '1');
    await client.must('CONFIG', 'SET', 'appendonly', 'yes');
    await client.must('SET', 'second', '2');
    await without.kill();
    expect(redisFiles(server.directory)).toEqual(before);
    const again = await servers.start(skein(server.directory));
    expect(await (await again.connect()).must('DBSIZE')).toBe(2);
  });
});
