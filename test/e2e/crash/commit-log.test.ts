/**
 * Tests the commit log and the flush log in a real server: one sync per commit, the writes that they restore after a
 * crash, and when their file is created and removed.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { COMMIT_LOG } from '../../../src/storage/files/data-set.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber } from '../../support/worker-churn.ts';
import { describeSkein, untilFlushLog } from './data-files.ts';
import { losePower, withNotedSyncs } from './power-loss.ts';

const SHARDS = 4;
const KEYS = [...'abcdefghijkl'];
const ALWAYS = { options: { appendonly: 'yes', appendfsync: 'always' }, skeinOptions: { shards: SHARDS } };
/** Disables the periodic group commit, so the last writes are only in the logs. */
const NEVER_DUE = { file: 'src/storage/journal/committer.ts', text: 'TICK_MS = 1000;', replacement: 'TICK_MS = 1e6;' };

const servers = new ServerGroup();
const directories: string[] = [];
afterEach(async () => {
  await servers.removeAll();
  for (const directory of directories.splice(0)) rmSync(directory, { recursive: true, force: true });
});

function newDirectory(): string {
  directories.push(mkdtempSync(join(tmpdir(), 'skein-commits-')));
  return directories.at(-1)!;
}

const hasLog = (directory: string): boolean => existsSync(join(directory, 'appendonlydir', COMMIT_LOG));
const skein = (...args: string[]) => spawnSync(SKEIN.program, [...SKEIN.args, ...args], { encoding: 'utf8' }).stdout;
const setAll = (client: RespClient, value: number) => client.must('MSET', ...KEYS.flatMap((key) => [key, value]));

/**
 * Writes to all shards at once until such a write costs only one fsync, which shows that the commit log is in use.
 * Returns the last value written.
 */
async function writeUntilLogged(client: RespClient): Promise<number> {
  let value = 0;
  await waitUntil('a commit with one sync', async () => {
    const before = await infoNumber(client, 'aof_fsyncs');
    await setAll(client, ++value);
    return (await infoNumber(client, 'aof_fsyncs')) === before + 1;
  });
  return value;
}

describeSkein('the commit log', () => {
  test.each(['a start', 'skein check --fix'])('%s restores the commits that only the log has', async (who) => {
    const directory = newDirectory();
    const server = await servers.start({ ...ALWAYS, directory, ...withNotedSyncs(directory, [NEVER_DUE]) });
    const value = await writeUntilLogged(await server.connect());
    await server.kill();
    expect(losePower(directory, SHARDS, () => 0)).toBeGreaterThan(0);
    const check = (...args: string[]) => skein('check', ...args, directory);
    if (who !== 'a start') {
      expect(check()).toMatch(/skein.commits\n {2}it has \d+ bytes that the other files lack/);
      expect(check('--fix', '--yes')).toMatch(/restored from[\s\S]*All files are valid/);
    }
    const again = await servers.start({ ...ALWAYS, directory, command: SKEIN });
    const values = (await (await again.connect()).must('MGET', ...KEYS)) as unknown[];
    expect(values.map(Number)).toEqual(KEYS.map(() => value));
    expect(hasLog(directory)).toBe(false);
  });

  test('is recreated after the journal moves to another directory, and removed by a clean shutdown', async () => {
    const [first, second] = [newDirectory(), newDirectory()];
    const server = await servers.start({
      ...ALWAYS,
      directory: first,
      command: SKEIN,
      config: 'enable-protected-configs yes\n',
    });
    const client = await server.connect();
    await writeUntilLogged(client);
    await client.must('CONFIG', 'SET', 'appendonly', 'no');
    await waitUntil('the first log is removed', () => !hasLog(first));
    await client.must('CONFIG', 'SET', 'dir', second);
    await client.must('CONFIG', 'SET', 'appendonly', 'yes');
    await writeUntilLogged(client);
    expect(hasLog(second)).toBe(true);
    await server.stop();
    expect(hasLog(second)).toBe(false);
  });
});

describeSkein('the flush log', () => {
  test('has the last writes of a killed server for a start, an export and `skein check --fix`', async () => {
    const [directory, fixed, exported, without] = Array.from({ length: 4 }, newDirectory);
    const settings = { ...ALWAYS, options: { appendonly: 'yes' } };
    const server = await servers.start({ ...settings, directory, ...withNotedSyncs(directory, [NEVER_DUE]) });
    await untilFlushLog(server);
    await setAll(await server.connect(), 7);
    await server.kill();
    for (const copy of [fixed, without])
      cpSync(join(directory, 'appendonlydir'), join(copy, 'appendonlydir'), { recursive: true });
    rmSync(join(without, 'appendonlydir', COMMIT_LOG));
    expect(skein('check', '--replay', directory)).toMatch(/it has the newest writes[\s\S]*All files are valid/);
    skein('export', '--dir', directory, '--appendonly', 'yes', '--for', 'redis-8', '--rdb', join(exported, 'dump.rdb'));
    expect(skein('check', '--fix', '--yes', fixed)).toMatch(/ [1-9]\d* missing bytes[\s\S]*All files are valid/);
    expect([directory, fixed].map(hasLog)).toEqual([true, false]);
    const values = [];
    for (const one of [directory, fixed, exported, without]) {
      const options = { appendonly: one === exported ? 'no' : 'yes' };
      const again = await servers.start({ ...settings, options, directory: one, command: SKEIN });
      values.push(await (await again.connect()).must('MGET', ...KEYS));
    }
    expect(values).toEqual(['7', '7', '7', null].map((value) => KEYS.map(() => value)));
  });
});
