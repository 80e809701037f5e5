/**
 * Tests the commit log in a real server: one sync per commit, the writes that it restores after a power loss, and when
 * its file is created and removed.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { COMMIT_LOG } from '../../../src/storage/files/data-set.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber } from '../../support/worker-churn.ts';
import { describeSkein } from './data-files.ts';
import { losePower, withNotedSyncs } from './power-loss.ts';

const SHARDS = 4;
const KEYS = [...'abcdefghijkl'];
const ALWAYS = { options: { appendonly: 'yes', appendfsync: 'always' }, skeinOptions: { shards: SHARDS } };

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
    // Disables the periodic sync of the shards' AOF files, so the last commits are durable only in the commit log.
    const neverDue = {
      file: 'src/storage/journal/committer.ts',
      text: 'TICK_MS = 1000;',
      replacement: 'TICK_MS = 1e6;',
    };
    const server = await servers.start({ ...ALWAYS, directory, ...withNotedSyncs(directory, [neverDue]) });
    const value = await writeUntilLogged(await server.connect());
    await server.kill();
    expect(losePower(directory, SHARDS, () => 0)).toBeGreaterThan(0);
    const check = (...args: string[]) =>
      spawnSync(SKEIN.program, [...SKEIN.args, 'check', ...args, directory], { encoding: 'utf8' }).stdout;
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
