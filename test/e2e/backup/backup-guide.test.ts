/** Runs the commands of docs/guide/backup.md verbatim, and checks what the page promises. */
import { copyFileSync, globSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitForClock, waitUntil } from '../../support/wait-until.ts';
import { fileBytes, flipBit, lastIncrement } from '../crash/data-files.ts';
import { Guide, linkedDirectory, OWNER, scratchDirectory, skein } from './guide.ts';
import { filledServer, transactionsIn, Writer } from './known-data.ts';

const guide = new Guide('backup.md');
const { follow } = guide;
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const startIn = (directory: string): Promise<ServerProcess> =>
  servers.start({ command: SKEIN, directory, options: { appendonly: 'yes', workers: 1 } });

async function shutDown(server: ServerProcess): Promise<void> {
  server.signal('SIGTERM');
  await server.exit();
}

/** Returns true if a segment of the archive contains `text`. */
function holds(archive: string, text: string): boolean {
  return globSync(`${archive}/*/stream-*`).some((path) => readFileSync(path).includes(text));
}

test('every command block is covered by these tests', () => {
  expect([...guide.blocks.keys()]).toEqual([
    'Back up a server',
    'Keep an archive',
    'See what an archive has',
    'Find when a key changed',
    'Bring back chosen keys',
    'Restore a backup',
    'Restore to a point in time',
    'Undo a flush',
    'Find damage',
  ]);
});

test("a backup under load replaces flushed data in another user's directory behind a link", async () => {
  const [BACKUP, DIR] = [join(scratchDirectory(), 'backup.rdb'), linkedDirectory()];
  const source = await filledServer(servers);
  const client = await source.connect();
  await client.must('CONFIG', 'SET', 'dump-dialect', 'redis-7');
  await client.must('SET', 'brief', 'value', 'PX', 3_600_000);
  const writer = new Writer(await source.connect());
  const before = await writer.progress();
  expect(await follow('Back up a server', { BACKUP, PORT: source.port })).toMatch(/^Wrote 20,007 keys/);
  const after = await writer.progress();
  await source.kill();

  const old = await startIn(DIR);
  await (await old.connect()).must('SET', 'old', 'data');
  await expect(follow('Restore a backup', { BACKUP, DIR })).rejects.toThrow('is in use by a server');
  await shutDown(old);
  expect(await follow('Restore a backup', { BACKUP, DIR })).toMatch(/^Restored 20,007 keys.*\n0 keys have expired/);
  expect(statSync(join(DIR, 'dump.rdb')).uid).toBe(OWNER);
  const restored = await startIn(DIR);
  const found = await transactionsIn(restored);
  expect(found).toBeGreaterThanOrEqual(before);
  expect(found).toBeLessThan(after);
  expect(await (await restored.connect()).must('GET', 'old')).toBeNull();
  const aside = readdirSync(DIR).find((name) => name.startsWith('before-restore-'))!;
  expect(await (await (await startIn(join(DIR, aside))).connect()).must('GET', 'old')).toBe('data');
});

test('damage is found, a damaged backup changes nothing, and a failed backup keeps the good one', async () => {
  const server = await filledServer(servers);
  const [DIR, scratch] = [server.directory, scratchDirectory()];
  const [BACKUP, torn] = [join(scratch, 'backup.rdb'), join(scratch, 'torn.rdb')];
  await new Writer(await server.connect()).progress();
  await follow('Back up a server', { BACKUP, PORT: server.port });
  const good = readFileSync(BACKUP);
  await (await server.connect()).must('ACL', 'SETUSER', 'default', '-psync');
  await expect(follow('Back up a server', { BACKUP, PORT: server.port })).rejects.toThrow('NOPERM');
  expect([readdirSync(scratch), readFileSync(BACKUP).equals(good)]).toEqual([['backup.rdb'], true]);

  await shutDown(server);
  await follow('Find damage', { DIR });
  const journal = lastIncrement(DIR, 1);
  flipBit(journal, fileBytes(journal) >> 1);
  await expect(follow('Find damage', { DIR })).rejects.toThrow('Not all files are valid');
  writeFileSync(torn, good.subarray(0, -100));
  const files = readdirSync(DIR);
  await expect(follow('Restore a backup', { DIR, BACKUP: torn })).rejects.toThrow(`${torn}, byte`);
  expect(readdirSync(DIR)).toEqual(files);
  await follow('Restore a backup', { DIR, BACKUP });
  await transactionsIn(await startIn(DIR));
});

test('a server says that it ignores an RDB file that is newer than its AOF', async () => {
  const [DIR, BACKUP] = [scratchDirectory(), join(scratchDirectory(), 'backup.rdb')];
  const first = await startIn(DIR);
  await follow('Back up a server', { BACKUP, PORT: first.port });
  await shutDown(first);
  await waitForClock(Date.now() + 20);
  copyFileSync(BACKUP, join(DIR, 'dump.rdb'));
  const second = await startIn(DIR);
  expect(second.log()).toContain('dump.rdb is newer than the AOF');
  await (await second.connect()).must('SET', 'newer', 'write');
  await shutDown(second);
  expect((await startIn(DIR)).log()).not.toContain('newer than the AOF');
});

test('flushes are undone from the own AOF after a kill, but not after a rewrite', async () => {
  const server = await filledServer(servers);
  const DIR = server.directory;
  const client = await server.connect();
  const writing = await server.connect();
  const before = await new Writer(writing).progress();
  await client.pipeline([['SELECT', 1], ['FLUSHDB'], ['FLUSHALL']]);
  await server.kill();
  await expect(skein('restore', '--before-flush', '--flushes', 3, '--dir', DIR)).rejects.toThrow('3 flushes');
  const [, aside] = /old files are in (.*)\./.exec(await follow('Undo a flush', { DIR }))!;
  expect(await skein('restore', aside, '--before-flush', '--flushes', 2, '--dir', DIR)).toContain(
    'FLUSHDB of database 1',
  );
  const restored = await startIn(DIR);
  const found = await transactionsIn(restored);
  expect(found).toBeGreaterThanOrEqual(before);

  await (await restored.connect()).must('FLUSHALL');
  await shutDown(restored);
  expect(await follow('Undo a flush', { DIR })).toContain('the state before FLUSHALL');
  const again = await startIn(DIR);
  expect(await transactionsIn(again)).toBe(found);

  const admin = await again.connect();
  await admin.pipeline([['FLUSHALL'], ['BGREWRITEAOF']]);
  await waitUntil('the rewrite', () => /rewrite (finished|terminated)/i.test(again.log()));
  await shutDown(again);
  await expect(follow('Undo a flush', { DIR })).rejects.toThrow('may have been rewritten');
});

test('an archive restores to a time, and to before a transaction with a flush', async () => {
  const [ARCHIVE, DIR] = [join(scratchDirectory(), 'archive'), linkedDirectory()];
  const source = await filledServer(servers);
  const client = await source.connect();
  const archiver = guide.startArchiver({ ARCHIVE, PORT: source.port });
  await archiver.untilStreaming();
  await expect(skein('backup', '--follow', ARCHIVE, '-p', source.port)).rejects.toThrow('Another archiver');
  const writing = await source.connect();
  const writer = new Writer(writing);
  const early = await writer.progress();
  await waitUntil('the archiver has that write', () =>
    holds(ARCHIVE, `last\r\n$${String(early).length}\r\n${early}\r\n`),
  );
  const TIME = new Date().toISOString();
  await waitForClock(Date.parse(TIME) + 1);
  const atTime = await writer.progress();
  writing.close();
  // The stream wraps this record, because its dialect lacks the expiry of fields.
  await client.must('HSETEX', 'later', 'PXAT', 4e12, 'FIELDS', 1, 'field', 'value');
  await client.pipeline([['MULTI'], ['SET', 'partial', 1], ['FLUSHALL'], ['EXEC']]);
  expect(await client.must('WAIT', 1, 100)).toBe(0);
  const info = String(await client.must('INFO', 'replication'));
  expect(info).toMatch(/connected_slaves:0.*connected_archivers:1.*repl_dialect:redis-7/s);
  await expect(client.must('FAILOVER')).rejects.toThrow('requires connected replicas');
  await shutDown(source);
  expect(await archiver.end()).toBe(0);

  expect(await follow('See what an archive has', { ARCHIVE })).toMatch(/Timeline 1: .*snapshot\n.*Z {2}FLUSHALL\n/s);
  await follow('Restore to a point in time', { ARCHIVE, DIR, TIME });
  const earlier = await startIn(DIR);
  const found = await transactionsIn(earlier);
  expect([found >= early, found < atTime]).toEqual([true, true]);
  await shutDown(earlier);
  await skein('restore', ARCHIVE, '--before-flush', '--dir', DIR);
  const restored = await startIn(DIR);
  expect(await transactionsIn(restored)).toBeGreaterThanOrEqual(atTime);
  const replies = await (await restored.connect()).pipeline([
    ['HPEXPIRETIME', 'later', 'FIELDS', 1, 'field'],
    ['GET', 'partial'],
  ]);
  expect(replies).toEqual([[4e12], null]);
  await expect(
    follow('Restore to a point in time', { ARCHIVE, DIR: scratchDirectory(), TIME: '2020-01-01T00:00Z' }),
  ).rejects.toThrow('The first time that can be restored');
});
