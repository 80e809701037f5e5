/** Checks that `skein check` and `skein migrate` give the same results with a thread pool as on a single thread. */
import { cpSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { run } from '../../support/run-program.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { cutFile, fileBytes, flipBit, lastIncrement } from '../crash/data-files.ts';
import { skeinCheck } from '../faults/bad-records.ts';
import { relayTo, urlOf } from './moved-data.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const POOL = 'src/tools/check/tool-pool.ts';
const withThreads = (threads: number): Plant => ({
  file: POOL,
  text: 'maxThreads = threadLimit();',
  replacement: `maxThreads = ${threads};`,
});
/** Prints "~" to stderr for each task that runs in the thread pool. */
const MARKED: Plant = {
  file: POOL,
  text: 'return this.pool.run(task);',
  replacement: "return this.pool.run(task).finally(() => process.stderr.write('~'));",
};
/** Raises the estimated cost of AOF files, so that even the small files of a test are checked in the thread pool. */
const COSTLY_JOURNALS: Plant = {
  file: 'src/tools/check/check-command.ts',
  text: 'JOURNAL_BYTE_COST = 1 / 32;',
  replacement: 'JOURNAL_BYTE_COST = 1;',
};
const marks = (text: string): number => text.split('~').length - 1;

describe('skein check', () => {
  /**
   * Creates an AOF directory with three shards: one damaged, one valid and one with a torn write. Returns the paths of
   * that directory, of an RDB file and of a damaged copy of the RDB file.
   */
  async function damagedFiles(): Promise<string[]> {
    const options = { appendonly: 'yes', rdbcompression: 'no' };
    const server = await servers.start({ command: SKEIN, options, skeinOptions: { workers: 1, shards: 3 } });
    const client = await server.connect();
    for (let n = 0; n < 36; n++) await client.must('SET', `k${n}`, Buffer.alloc(2 ** 20, n + 1));
    await client.must('SAVE');
    await server.kill();
    const { directory } = server;
    flipBit(lastIncrement(directory, 0), 2 ** 19);
    cutFile(lastIncrement(directory, 2), fileBytes(lastIncrement(directory, 2)) - 2 ** 19);
    const paths = ['appendonlydir', 'dump.rdb', 'copy.rdb'].map((name) => join(directory, name));
    cpSync(paths[1], paths[2]);
    flipBit(paths[2], 2 ** 19);
    return paths;
  }

  test('reports damage and unreadable files in the order of its arguments', async () => {
    const paths = await damagedFiles();
    paths.splice(1, 0, `${paths[1]}.missing`);
    const alone = await skeinCheck(paths, '', planted([withThreads(1), MARKED]));
    expect(alone.status).toBe(1);
    expect(alone.text).toMatch(/NOT VALID.*torn write.*missing: ENOENT.*keys: 36.*copy.rdb.*NOT VALID/s);
    const shared = await skeinCheck(paths, '', planted([withThreads(3), MARKED, COSTLY_JOURNALS]));
    expect(marks(shared.text)).toBe(5);
    const onlyRdbFiles = await skeinCheck(paths, '', planted([withThreads(3), MARKED]));
    expect(marks(onlyRdbFiles.text)).toBe(2);
    expect({ ...shared, text: shared.text.replaceAll('~', '') }).toEqual(alone);
    // Also check that the bundled build can locate the entry file of its threads.
    if (availableParallelism() > 1) expect(await skeinCheck(paths)).toEqual(alone);
  });

  test('fails if a thread cannot start', async () => {
    const paths = await damagedFiles();
    const refused: Plant = {
      file: 'src/tools/check/file-tasks.ts',
      text: 'const THREAD = 1;',
      replacement:
        "const THREAD = 1; if (!process.getBuiltinModule('worker_threads').isMainThread) throw new Error('planted');",
    };
    const { status, text } = await skeinCheck(paths, '', planted([withThreads(2), refused]));
    expect(status).toBe(1);
    expect(text).toContain('Error: planted');
  });
});

test('skein migrate finds the one changed hash, although the DUMP payloads of all hashes differ', async () => {
  const start = () => servers.start({ command: SKEIN, skeinOptions: { workers: 1 } });
  const [source, target] = [await start(), await start()];
  const [atSource, atTarget] = [await source.connect(), await target.connect()];
  // Each server stores the fields of a large hash in a different order, so the DUMP payloads differ.
  const fields = Array.from({ length: 2000 }, (_, n) => [`field ${n}`, `value ${n}`]).flat();
  await atSource.pipeline(Array.from({ length: 40 }, (_, n) => ['HSET', `h${n}`, 'own', n, ...fields]));
  let isChanged = false;
  const port = await relayTo(source, 'EXISTS', async () => {
    if (!isChanged) await atTarget.must('HSET', 'h17', 'field 5', 'other');
    isChanged = true;
  });
  const { command, nodeOptions, env } = planted([withThreads(2), MARKED]);
  const words = ['migrate', '--from', `redis://127.0.0.1:${port}`, '--to', urlOf(target), '--method', 'scan'];
  const moved = await run(command.program, [...nodeOptions, ...command.args, ...words, '--hand-over'], '', env);
  expect(moved.stdout).toContain('Compared 40 keys, and copied 1 of them again.');
  expect(moved.code).toBe(0);
  expect(marks(moved.stderr)).toBeGreaterThanOrEqual(80);
  expect(await atTarget.must('HGET', 'h17', 'field 5')).toBe('value 5');
});
