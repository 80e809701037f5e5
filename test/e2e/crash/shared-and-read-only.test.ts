/** If the data directory is in use by another server or is read-only, the error is clear and nothing is changed. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import { SKEIN, serverUnderTest } from '../../support/server-command.ts';
import { type Options, ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { canMount, describeSkein, lastIncrement } from './data-files.ts';
import { recordFaults } from './fault-tally.ts';

const servers = new ServerGroup();
const directories: string[] = [];
afterEach(async () => {
  await servers.removeAll();
  for (const directory of directories.splice(0)) {
    spawnSync('umount', ['-l', directory], { stdio: 'ignore' });
    rmSync(directory, { recursive: true, force: true });
  }
});

const options = (directory: string, more: Options = {}) => ({
  command: SKEIN,
  directory,
  options: { appendonly: 'yes', ...more },
  skeinOptions: { workers: 2, shards: 2 },
});

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'skein-shared-'));
  directories.push(directory);
  return directory;
}

describeSkein('two servers in one directory', () => {
  test('the second server fails to start, and can start after the first is killed', async () => {
    const directory = newDirectory();
    const first = await servers.start(options(directory));
    await (await first.connect()).must('SET', 'k', '1');
    const before = readFileSync(lastIncrement(directory, 0));
    // A symlink to the same directory does not bypass the lock.
    const alias = `${directory}.alias`;
    directories.push(alias);
    symlinkSync(directory, alias);
    for (const path of [directory, alias]) {
      const second = servers.add(await ServerProcess.spawn(options(path)));
      expect((await second.exit()).code).toBe(1);
      expect(second.log()).toMatch(/The data in \S+appendonlydir is in use by another server/);
    }
    expect(readFileSync(lastIncrement(directory, 0)).equals(before)).toBe(true);
    await first.kill();
    recordFaults('second servers in one directory', 2);
    const third = await servers.start(options(directory));
    expect(await (await third.connect()).must('GET', 'k')).toBe('1');
  });

  test('a second server without a journal may share the directory, but cannot switch its journal on', async () => {
    const directory = newDirectory();
    await servers.start(options(directory));
    const second = await servers.start(options(directory, { appendonly: 'no' }));
    const client = await second.connect();
    const refusal = await client.call('CONFIG', 'SET', 'appendonly', 'yes');
    expect(String((refusal as ReplyError).message)).toMatch(/in use by another server/);
    expect(await client.call('CONFIG', 'GET', 'appendonly')).toEqual(['appendonly', 'no']);
    await client.must('SET', 'k', '1');
    recordFaults('second servers in one directory', 1);
  });

  test('the journal may be switched off and on again, by clients of any worker', async () => {
    const directory = newDirectory();
    const server = await servers.start(options(directory, { appendonly: 'no' }));
    for (let round = 0; round < 4; round++) {
      const client = await server.connect();
      expect(await client.call('CONFIG', 'SET', 'appendonly', 'yes')).toBe('OK');
      expect(await client.call('CONFIG', 'SET', 'appendonly', 'no')).toBe('OK');
    }
  });

  test('the journal may move to another directory and back, by clients of any worker', async () => {
    const first = newDirectory();
    const second = newDirectory();
    const server = await servers.start(options(first, { 'enable-protected-configs': 'yes' }));
    for (const [round, directory] of [second, first, second, first].entries()) {
      const client = await server.connect();
      await client.must('CONFIG', 'SET', 'appendonly', 'no');
      await client.must('CONFIG', 'SET', 'dir', directory);
      await client.must('CONFIG', 'SET', 'appendonly', 'yes');
      await client.must('SET', `k${round}`, '1');
    }
    // The lock has moved with the journal.
    const other = servers.add(await ServerProcess.spawn(options(first)));
    expect((await other.exit()).code).toBe(1);
    await (await servers.start(options(second))).kill();
    await server.kill();
    for (const [directory, keys] of [
      [first, 4],
      [second, 3],
    ] as const) {
      const client = await (await servers.start(options(directory))).connect();
      expect(await client.must('DBSIZE')).toBe(keys);
    }
  });
});

describe.skipIf(serverUnderTest().kind === 'stock' || !canMount())('a read-only file system', () => {
  /** Returns a directory in which a server has run, on its own file system that is now read-only. */
  async function readOnlyDirectory(): Promise<string> {
    const mounted = newDirectory();
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=16m', 'tmpfs', mounted]);
    const directory = join(mounted, 'data');
    mkdirSync(directory);
    const server = await servers.start(options(directory));
    const client = await server.connect();
    await client.must('SET', 'k', '1');
    await client.must('SAVE');
    await server.kill();
    execFileSync('mount', ['-o', 'remount,ro', mounted]);
    recordFaults('read-only file systems', 1);
    return directory;
  }

  test('with a journal, the startup fails and the log says why', async () => {
    const directory = await readOnlyDirectory();
    const server = servers.add(await ServerProcess.spawn(options(directory)));
    expect((await server.exit()).code).toBe(1);
    expect(server.log()).toMatch(/appendonlydir\S*.*read-only file system|EROFS/);
  });

  test('without a journal, the snapshot loads, saving fails, and writes are rejected if there are save points', async () => {
    const directory = await readOnlyDirectory();
    const server = await servers.start(options(directory, { appendonly: 'no', save: [900, 1000] }));
    const client = await server.connect();
    expect(await client.call('GET', 'k')).toBe('1');
    expect(await client.call('SET', 'k', '2')).toBe('OK');
    expect(await client.call('SAVE')).toBeInstanceOf(ReplyError);
    expect(await client.call('CONFIG', 'SET', 'appendonly', 'yes')).toBeInstanceOf(ReplyError);
    await client.must('BGSAVE');
    await waitUntil('a refusal', async () => {
      const reply = await client.call('SET', 'k', '3');
      return reply instanceof ReplyError && reply.message.startsWith('MISCONF ');
    });
    expect(await client.call('GET', 'k')).toMatch(/[23]/);
    expect(readdirSync(directory).filter((name) => name.startsWith('temp'))).toEqual([]);
  });
});
