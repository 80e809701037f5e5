/** When the disk is full or fails to sync, writes are rejected, reads are served, and nothing acknowledged is lost. */
import { mkdirSync, readdirSync, rmdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { type Plant, planted } from '../../support/planted-server.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein, limitFiles } from './data-files.ts';
import { recordChecked, recordFaults } from './fault-tally.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const SHARDS = 2;
const PLUS = 43;
const KEYS = 600;
const BURST = 60;
const VALUE = 'v'.repeat(2000);
const OPTIONS = { options: { appendonly: 'yes' }, skeinOptions: { workers: 2, shards: SHARDS } };

/**
 * Writes until the disk fails, and checks that another client then gets the error. Records each acknowledged key.
 */
async function writeUntilRefused(server: ServerProcess) {
  recordFaults('disks that take or sync no more');
  const writer = await server.connect();
  const acknowledged: string[] = [];
  const keys = Array.from({ length: KEYS }, (_, n) => `k:${n}`);
  await writer.must('SET', 'first', '1');
  const owed: Promise<void>[] = [];
  const write = async (key: string): Promise<void> => {
    // The server closes the connection if the outcome of the write is unknown.
    const reply = await writer.callRaw(['SET', key, VALUE]).catch(() => null);
    if (reply?.[0] === PLUS) acknowledged.push(key);
  };
  const failed = () => server.log().includes('cannot be written');
  // Writes are sent in bursts, so that each burst gets its own sync under `always`.
  for (let n = 0; n < KEYS && !failed(); n += BURST) {
    owed.push(...keys.slice(n, n + BURST).map(write));
    await waitUntil('the burst is answered, or the disk fails', () => acknowledged.length === owed.length || failed());
  }
  await waitUntil('the failure in the log', failed);
  const client = await server.connect();
  const refusal = await client.call('SET', 'other', '1');
  expect(String((refusal as ReplyError).message)).toMatch(/^MISCONF /);
  return { acknowledged, owed: Promise.allSettled(owed), refusal, client };
}

async function expectAll(server: ServerProcess, keys: readonly string[]): Promise<void> {
  const client = await server.connect();
  expect(await client.call('EXISTS', 'never written', ...keys)).toBe(keys.length);
  recordChecked(keys.length);
}

describeSkein('a disk that', () => {
  describeWith(['prlimit'], 'is full', () => {
    test.each(['always', 'everysec', 'no'])('writes are rejected until space is free: %s', async (appendfsync) => {
      const start = { ...OPTIONS, options: { ...OPTIONS.options, appendfsync }, command: serverUnderTest() };
      const server = await servers.start(start);
      limitFiles(server, 300_000);
      const { acknowledged, owed, client } = await writeUntilRefused(server);
      expect(await client.call('GET', 'first')).toBe('1');
      expect(String(await client.call('INFO', 'persistence'))).toMatch(/aof_last_write_status:err/);

      limitFiles(server, 'unlimited');
      await waitUntil('writes are taken again', async () => (await client.call('SET', 'later', '2')) === 'OK');
      await owed;
      await server.kill();
      await expectAll(servers.add(await server.restart()), ['later', ...acknowledged]);
    });

    test.each([
      ['no', 'OK'],
      ['everysec', 'OK'],
      ['always', 'ERR'],
    ])('appendfsync %s: CONFIG SET appendonly no replies %s, and no write is lost', async (appendfsync, answer) => {
      const start = { ...OPTIONS, options: { ...OPTIONS.options, appendfsync }, command: serverUnderTest() };
      const server = await servers.start(start);
      limitFiles(server, 300_000);
      const { acknowledged, owed, client } = await writeUntilRefused(server);
      const off = await client.call('CONFIG', 'SET', 'appendonly', 'no');
      if (answer !== 'OK') {
        expect((off as ReplyError).message).toContain('the AOF cannot be written');
        expect(await client.call('SET', 'other', '1')).toBeInstanceOf(ReplyError);
        limitFiles(server, 'unlimited');
        await waitUntil(
          'the journal is switched off',
          async () => (await client.call('CONFIG', 'SET', 'appendonly', 'no')) === 'OK',
        );
      } else expect(off).toBe('OK');
      await owed;
      expect(await client.call('SET', 'later', '2')).toBe('OK');
      expect(String(await client.call('INFO', 'persistence'))).toMatch(
        /aof_enabled:0[\s\S]*aof_last_write_status:ok|aof_last_write_status:ok[\s\S]*aof_enabled:0/,
      );
      limitFiles(server, 'unlimited');
      // After the journal is switched on again, all data is persisted.
      expect(await client.call('CONFIG', 'SET', 'appendonly', 'yes')).toBe('OK');
      await client.must('SET', 'last', '3');
      await server.kill();
      await expectAll(servers.add(await server.restart()), ['later', 'last', ...acknowledged]);
    });

    test('a crash loses no acknowledged write', async () => {
      const server = await servers.start({ ...OPTIONS, command: serverUnderTest() });
      limitFiles(server, 200_000);
      const { acknowledged } = await writeUntilRefused(server);
      await server.kill();
      await expectAll(servers.add(await server.restart()), acknowledged);
    });
  });

  test('fails the final rename of a reload: no files are left behind', async () => {
    const plant = {
      file: 'src/storage/files/rdb/rdb-file-writer.ts',
      text: 'this.files.rename(this.path, finalPath);',
      replacement: "throw Object.assign(new Error('planted'), { errno: -28, code: 'ENOSPC', syscall: 'rename' });",
    };
    const server = await servers.start({ ...planted([plant]), options: { 'enable-debug-command': 'yes', save: '' } });
    const client = await server.connect();
    await client.must('SET', 'k', '1');
    expect(((await client.call('DEBUG', 'RELOAD')) as ReplyError).message).toContain('planted');
    expect(await client.call('GET', 'k')).toBe('1');
    recordFaults('snapshots that cannot be written');
    expect(readdirSync(server.directory).filter((name) => name.startsWith('appendonlydir'))).toEqual([]);
  });

  test('fails a snapshot: writes are rejected until one succeeds, unless stop-writes-on-bgsave-error is off', async () => {
    const server = await servers.start({ command: serverUnderTest(), options: { save: [900, 1000] } });
    const client = await server.connect();
    await client.must('SET', 'k', '1');
    const status = async () =>
      /rdb_last_bgsave_status:(\w+)/.exec(String(await client.call('INFO', 'persistence')))?.[1];
    // A file cannot replace a directory.
    mkdirSync(join(server.directory, 'dump.rdb'));
    recordFaults('snapshots that cannot be written', 3);
    expect(((await client.call('SAVE')) as ReplyError).message).toBe('ERR');
    await client.must('SET', 'k', '2');
    await client.must('BGSAVE');
    await waitUntil('the failure', async () => (await status()) === 'err');
    expect(server.log()).toMatch(/Error saving DB on disk: .*dump\.rdb/);
    const refusal =
      /^MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk\./;
    await waitUntil('a refusal', async () =>
      refusal.test(((await client.call('SET', 'k', '3')) as ReplyError).message),
    );
    expect(((await client.call('PING')) as ReplyError).message).toMatch(refusal);
    expect(await client.call('GET', 'k')).toBe('2');
    await client.must('CONFIG', 'SET', 'stop-writes-on-bgsave-error', 'no');
    await client.must('SET', 'k', '3');
    await client.must('CONFIG', 'SET', 'stop-writes-on-bgsave-error', 'yes');
    expect(((await client.call('SET', 'k', '4')) as ReplyError).message).toMatch(refusal);
    // SHUTDOWN fails too if its final snapshot fails, and the server keeps running.
    expect(((await client.call('SHUTDOWN')) as ReplyError).message).toBe('ERR Errors trying to SHUTDOWN. Check logs.');
    expect(server.log()).toMatch(/Error trying to save the DB, can't exit\./);
    expect(await (await server.connect()).call('GET', 'k')).toBe('3');
    rmdirSync(join(server.directory, 'dump.rdb'));
    await client.must('BGSAVE');
    await waitUntil('writes are taken again', async () => (await client.call('SET', 'k', '5')) === 'OK');
    expect(await status()).toBe('ok');
  });

  test.each([
    ['always', 2],
    ['everysec', 0],
  ])('keeps failing to sync: writes stay rejected, appendfsync %s', async (appendfsync, good) => {
    const failing: Plant = {
      file: 'src/env/files.ts',
      text: 'fs.fdatasyncSync(fd);',
      // The main thread's syncs prepare the files. On every other thread only the first `good` syncs succeed.
      replacement: `globalThis.syncs = (globalThis.syncs ?? 0) + 1;
        if (!process.getBuiltinModule('worker_threads').isMainThread && globalThis.syncs > ${good})
          throw Object.assign(new Error('planted'), { errno: -5, code: 'EIO' });
        fs.fdatasyncSync(fd);`,
    };
    const server = await servers.start({
      ...OPTIONS,
      ...planted([failing]),
      options: { ...OPTIONS.options, appendfsync },
    });
    const { acknowledged, refusal, client } = await writeUntilRefused(server);
    expect(await client.call('PING')).toEqual(refusal);
    expect(await client.call('ECHO', 'x')).toBe('x');
    expect(await client.call('SET', 'later', '2')).toEqual(refusal);
    expect(server.log()).toMatch(/i\/o error/i);
    await server.kill();
    // The page cache survives the kill, so only unacknowledged writes may be missing.
    await expectAll(servers.add(await server.restart(planted([]))), acknowledged);
  });

  test('fails to sync once under everysec: the files are rewritten, then writes are accepted again', async () => {
    const once: Plant = {
      file: 'src/env/files.ts',
      text: 'fs.fdatasyncSync(fd);',
      // Only the journal thread's first sync fails, so the threads that write the new files succeed.
      replacement: `globalThis.syncs = (globalThis.syncs ?? 0) + 1;
        if (process.getBuiltinModule('worker_threads').threadName === 'skein-journal' && globalThis.syncs === 1)
          throw Object.assign(new Error('planted'), { errno: -5, code: 'EIO', syscall: 'fdatasync' });
        fs.fdatasyncSync(fd);`,
    };
    const options = { ...OPTIONS.options, appendfsync: 'everysec' };
    const server = await servers.start({ ...OPTIONS, ...planted([once]), options });
    const { acknowledged, owed, client } = await writeUntilRefused(server);
    expect(await client.call('GET', 'first')).toBe('1');
    const inode = () => statSync(join(server.directory, 'appendonlydir/skein.manifest')).ino;
    const before = inode();
    await waitUntil('writes are taken again', async () => (await client.call('SET', 'later', '2')) === 'OK');
    // Another thread writes that log line.
    await waitUntil('the log says so', () => server.log().includes('The AOF is writable again'));
    expect(inode()).not.toBe(before);
    await owed;
    await client.must('SET', 'last', '3');
    await server.kill();
    const again = servers.add(await server.restart(planted([])));
    await expectAll(again, ['first', 'later', 'last', ...acknowledged]);
    expect(readdirSync(join(again.directory, 'appendonlydir')).sort()).toEqual([
      '.gitignore',
      'appendonly.aof.manifest',
      'shard-0',
      'shard-1',
      'skein.manifest',
    ]);
  });
});
