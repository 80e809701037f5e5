/**
 * Checks that helper threads write the files of an AOF rewrite in parallel with the background thread, and that syncs
 * continue during a snapshot.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, globSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { type Options, ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber } from '../../support/worker-churn.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const SHARDS = 4;
const SMALL_KEYS = 200;
/** Enough data for a rewrite to use one helper thread. */
const LARGE_BYTES = 130 * 2 ** 20;
const FOR_EVER_MICROS = 1e9;
const ANY_SIZE: Plant = {
  file: 'src/thresholds.ts',
  text: 'bytesPerSnapshotHelper: 128 * 1024 * 1024',
  replacement: 'bytesPerSnapshotHelper: 1',
};

/** Fixes whether the server counts as serving clients, which otherwise depends on how long the setup took. */
const serving = (isServing: boolean): Plant => ({
  file: 'src/server/main/acceptor.ts',
  text: 'this.router.isServing',
  replacement: String(isServing),
});

/**
 * Starts a server with three workers, two of them spare. Without plants, it is filled with enough data for one helper
 * thread.
 */
async function start(plants: readonly Plant[] = [], options: Options = {}) {
  const server = await servers.start({
    ...planted(plants),
    options: { appendonly: 'yes', 'auto-aof-rewrite-percentage': 0, ...options },
    skeinOptions: { workers: 3, shards: SHARDS, 'connection-routing': 'slot', 'enable-debug-command': 'yes' },
  });
  const client = await server.connect();
  await client.pipeline(Array.from({ length: SMALL_KEYS }, (_, n) => ['SET', `k${n}`, n]));
  if (plants.length === 0) await client.must('SETRANGE', 'large', LARGE_BYTES, 'end');
  const files = (pattern: string) => globSync(`appendonlydir/shard-*/${pattern}`, { cwd: server.directory }).sort();
  const delay = (micros: number) => client.must('CONFIG', 'SET', 'rdb-key-save-delay', micros);
  return {
    server,
    client,
    files,
    delay,
    /** Begins a rewrite whose writers pause after their first keys, and waits until `writers` have paused. */
    async holdRewrite(writers: number): Promise<void> {
      await delay(FOR_EVER_MICROS);
      await client.must('BGREWRITEAOF');
      await waitUntil('the writers', async () => (await infoNumber(client, 'current_save_keys_processed')) === writers);
      expect(files('temp-*.rdb')).toHaveLength(writers);
    },
    /** Waits for the end of the rewrite, and returns its status. */
    async outcome(): Promise<string> {
      await waitUntil('the rewrite', async () => (await infoNumber(client, 'aof_rewrite_in_progress')) === 0);
      return /aof_last_bgrewrite_status:(\w+)/.exec(String(await client.must('INFO', 'persistence')))![1];
    },
    /** Modifies all small keys, terminates the server by calling `end`, and expects the same data after a restart. */
    async expectKept(end: () => Promise<unknown>): Promise<void> {
      await client.pipeline(Array.from({ length: SMALL_KEYS }, (_, n) => ['INCR', `k${n}`]));
      const digest = await client.must('DEBUG', 'DIGEST');
      await end();
      const again = servers.add(await server.restart());
      expect(await (await again.connect()).must('DEBUG', 'DIGEST')).toBe(digest);
    },
  };
}

function threadNames(pid: number): string[] {
  // Use `cat`, which continues if a thread exits between the directory listing and the read.
  return spawnSync('sh', ['-c', `cat /proc/${pid}/task/*/comm`], { encoding: 'utf8' }).stdout.split('\n');
}

describeSkein('helper threads', () => {
  test('write files concurrently, and exit when the rewrite finishes', async () => {
    const { server, delay, holdRewrite, outcome, expectKept } = await start();
    await holdRewrite(2);
    // Do not count the threads that sync the AOF or libuv's pool, which closes the old files. Both may start in the
    // meantime.
    const threads = () => threadNames(server.pid).filter((name) => !/^(skein|libuv)-/.test(name)).length;
    const withHelper = threads();
    await expectKept(async () => {
      await delay(0);
      expect(await outcome()).toBe('ok');
      await waitUntil('the log', () => server.log().includes(`rewrite finished successfully: ${SMALL_KEYS + 1} keys`));
      await waitUntil('the end of the helper', () => threads() < withHelper);
      await server.kill();
    });
  });

  test('leave a core for the background thread while clients are served', async () => {
    const { holdRewrite } = await start([ANY_SIZE, serving(true)]);
    await holdRewrite(2);
  });

  test.each(['SIGKILL', 'SIGTERM'] as const)('%s in a rewrite with three threads loses no data', async (signal) => {
    const { server, files, holdRewrite, expectKept } = await start([ANY_SIZE, serving(false)]);
    await holdRewrite(3);
    await expectKept(async () => {
      server.signal(signal);
      const { code } = await server.exit();
      if (signal === 'SIGTERM') expect([code, files('temp-*.rdb')]).toEqual([0, []]);
    });
  });

  test.each([
    ['stops the others', 1, FOR_EVER_MICROS],
    ['removes those that are complete', SHARDS - 1, 0],
  ])('a failure to write one file %s, and the next rewrite works', async (_, shard, delayMicros) => {
    const { server, client, files, delay, outcome, expectKept } = await start([ANY_SIZE]);
    const bases = files('*.base.*');
    const obstacle = join(server.directory, `appendonlydir/shard-${shard}/temp-${server.pid}.rdb`);
    mkdirSync(join(obstacle, 'full'), { recursive: true });
    await delay(delayMicros);
    await client.must('BGREWRITEAOF');
    expect(await outcome()).toBe('err');
    await waitUntil('the cause in the log', () => /rewrite failed: .*shard-\d\/temp-/.test(server.log()));
    rmSync(obstacle, { recursive: true });
    expect([files('*.base.*'), files('temp-*')]).toEqual([bases, []]);
    await delay(0);
    // This second rewrite checks that every shard released its snapshot; otherwise the shard could not start another.
    await client.must('BGREWRITEAOF');
    expect(await outcome()).toBe('ok');
    await expectKept(() => server.kill());
  });

  test('if they cannot start, the background thread writes all files', async () => {
    const refused: Plant = {
      file: 'workers/background.ts',
      text: 'if (areTypesListed) addDataTypes',
      replacement: `if (process.getBuiltinModule('fs').existsSync('refuse')) throw new Error('planted');
        if (areTypesListed) addDataTypes`,
    };
    const { server, client, outcome, expectKept } = await start([ANY_SIZE, refused]);
    await client.must('SAVE');
    writeFileSync(join(server.directory, 'refuse'), '');
    await client.must('BGREWRITEAOF');
    expect(await outcome()).toBe('ok');
    await waitUntil('the warning', () => server.log().includes('its helpers cannot start: planted'));
    await expectKept(() => server.kill());
  });

  test('the server exits with status 1 if one of them dies', async () => {
    const dies: Plant = {
      file: 'src/server/persistence/background-save.ts',
      text: 'const result = new SaveRun(',
      replacement: 'if (task.writer === 2) process.exit(7); const result = new SaveRun(',
    };
    const { server, client, delay, expectKept } = await start([ANY_SIZE, serving(false), dies]);
    await delay(FOR_EVER_MICROS);
    await expectKept(async () => {
      await client.must('BGREWRITEAOF');
      expect((await server.exit()).code).toBe(1);
      expect(server.log()).toContain('exited with code: 7');
    });
  });

  test('the server ends at once if its background thread fails between two tasks', async () => {
    const fails: Plant = {
      file: 'src/server/persistence/background-save.ts',
      text: 'access.mustHoldNothing();',
      replacement: 'setTimeout(() => { throw new Error("failed while idle"); }, 100);',
    };
    const { server, client } = await start([fails]);
    await client.must('BGSAVE');
    expect((await server.exit()).code).toBe(1);
    expect(server.log()).toContain('failed while idle');
  });

  test('an unused background thread exits, and the next rewrite starts a new one', async () => {
    const soon: Plant = { file: 'src/server/persistence/unused-thread.ts', text: 'MS = 5000', replacement: 'MS = 1' };
    const logsExit: Plant = {
      file: 'src/server/persistence/unused-thread.ts',
      text: 'host.trimMemory();',
      replacement: "console.log('the thread has exited');",
    };
    const { server, client, outcome, expectKept } = await start([soon, logsExit]);
    for (const exits of [1, 2]) {
      await client.must('BGREWRITEAOF');
      expect(await outcome()).toBe('ok');
      await waitUntil('the exit', () => server.log().split('the thread has exited').length > exits);
    }
    await expectKept(() => server.kill());
  });

  test('the commit log is created and used while a snapshot is stalled', async () => {
    const { server, client, delay } = await start([ANY_SIZE], { appendfsync: 'no' });
    await delay(FOR_EVER_MICROS);
    await client.must('BGSAVE');
    expect(existsSync(join(server.directory, 'appendonlydir/skein.commits'))).toBe(false);
    await client.must('CONFIG', 'SET', 'appendfsync', 'always');
    await waitUntil('a commit of all shards with one sync', async () => {
      const before = await infoNumber(client, 'aof_fsyncs');
      await client.must('MSET', ...[...'abcdefghijkl'].flatMap((key) => [key, before]));
      return (await infoNumber(client, 'aof_fsyncs')) === before + 1;
    });
    expect(await infoNumber(client, 'rdb_bgsave_in_progress')).toBe(1);
  });
});
