/** In each of these cases, a tool must give what the operator means, or fail and say why. */
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { run } from '../../support/run-program.ts';
import { referenceServer, SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { TestCluster } from '../cluster/test-cluster.ts';
import { batchStarts, cutFile, fileBytes, lastIncrement } from '../crash/data-files.ts';
import { ask } from '../raft/raft-group.ts';
import { adviceIn, Guide, refusalOf, scratchDirectory, shell, skein, untilComplete } from './guide.ts';

const guide = new Guide('backup.md');
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const pairs = (count: number): string[] => Array.from({ length: count }, (_, i) => [`key:${i}`, 'value']).flat();
const startIn = (directory: string, options = {}): Promise<ServerProcess> =>
  servers.start({ command: SKEIN, directory, options: { appendonly: 'yes', workers: 1, ...options } });

async function archiveOf({ port }: { port: number }) {
  const scratch = scratchDirectory();
  const [ARCHIVE, metrics] = [join(scratch, 'archive'), join(scratch, 'archive.prom')];
  const archiver = guide.startArchiver({ ARCHIVE, PORT: port }, `--metrics-file ${metrics}`);
  await archiver.untilStreaming();
  return { ARCHIVE, archiver, untilArchived: () => untilComplete(metrics) };
}

test('an archive of the first release restores, and shows its flush and its lost volume', async () => {
  const [archive, dir] = [join(import.meta.dirname, 'format-1'), scratchDirectory()];
  const [earlier, later] = adviceIn(await refusalOf('restore', archive, '--dir', dir));
  expect(await shell(later)).toContain('Restored 1 key ');
  expect(await shell(earlier)).toContain('Restored 5 keys');
  await skein('restore', archive, '--timeline', 1, '--before-flush', '--dir', dir);
  expect(await ask(await startIn(dir), 'MGET', 'snapshot', 'stream')).toEqual(['1', '2']);
});

test('a flush is found after a crash', async () => {
  const source = await startIn(scratchDirectory());
  const { ARCHIVE, archiver, untilArchived } = await archiveOf(source);
  await (await source.connect()).pipeline([['MSET', ...pairs(100)], ['FLUSHALL']]);
  await untilArchived();
  await source.kill();
  servers.add(await source.restart());
  await archiver.until(/Began timeline 2/g);
  expect(await skein('restore', ARCHIVE, '--before-flush', '--dir', scratchDirectory())).toContain('Restored 100 keys');
  for (const line of archiver.log.match(/WARNING.*/g)!) expect(line).toContain(`127.0.0.1:${source.port}: `);
});

test('a far smaller backup is saved beside the earlier one, whether it has fewer keys or smaller values', async () => {
  const server = await servers.start({ command: SKEIN });
  const [client, { port }] = [await server.connect(), server];
  const file = join(scratchDirectory(), 'backup.rdb');
  await client.must('MSET', ...pairs(1000));
  await skein('backup', file, '-p', port);
  await client.pipeline([['FLUSHALL'], ['RPUSH', 'list', ...Array.from({ length: 20_000 }, Math.random)]]);
  expect(await refusalOf('backup', file, '-p', port)).toMatch(/only 1 key .* has 1,000 keys .*--replace/);
  expect(await skein('restore', file, '--list')).toContain('1,000 keys');
  expect(await skein('restore', `${file}.smaller`, '--list')).toContain('1 key.');
  await skein('backup', file, '-p', port, '--replace');
  await client.must('LTRIM', 'list', 0, 0);
  expect(await refusalOf('backup', file, '-p', port)).toContain('That backup is kept');

  await using empty = await createServer({ port: false });
  await expect(empty.backup(file)).rejects.toThrow('That backup is kept');
});

test('the backup of a cluster is kept if one master has lost its keys', async () => {
  const { nodes } = await TestCluster.start(servers, { masters: [SKEIN, SKEIN] });
  const backup = join(scratchDirectory(), 'cluster');
  await nodes[0].must('SET', 'b', 'first');
  await nodes[1].must('SET', 'a', 'second');
  await skein('backup', backup, '-p', nodes[0].port);
  const files = readdirSync(backup);
  await nodes[1].must('FLUSHALL');
  expect(await refusalOf('backup', backup, '-p', nodes[0].port)).toMatch(/slot-8192.* has 1 key/);
  expect(readdirSync(backup)).toEqual([...files, 'smaller']);
  expect(await skein('restore', join(backup, 'smaller'), '--list')).toContain('ADDSLOTSRANGE 8192');
});

test.for([
  ['Redis 7.0', STOCK],
  ['Valkey 9.1', referenceServer('valkey-9.1')],
  ['Skein without persistence', SKEIN],
] as const)('a restore refuses the directory of a running %s', async ([, command], { skip }) => {
  if (command === null) return skip('the reference server is not installed');
  const first = await servers.start({ command });
  const { directory } = first;
  const second = await servers.start({ command, directory });
  const file = join(scratchDirectory(), 'backup.rdb');
  await skein('backup', file, '-p', first.port);
  for (const server of [first, second]) {
    expect(await refusalOf('restore', file, '--dir', directory)).toMatch(/is in use by .*--into/);
    await server.kill();
  }
  expect(readdirSync(directory)).not.toContain('dump.rdb');
  await skein('restore', file, '--dir', directory);
});

test('a restore passes over a directory that it cannot read, such as lost+found', async () => {
  const dir = scratchDirectory();
  mkdirSync(join(dir, 'lost+found'), 0);
  const archive = join(import.meta.dirname, 'format-1');
  const asUser = process.getuid!() === 0 ? ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] : [];
  const [program, ...args] = [...asUser, SKEIN.program, ...SKEIN.args];
  const { stdout, stderr } = await run(program, [...args, 'restore', archive, '--timeline', '1', '--dir', dir]);
  expect(stdout + stderr).toContain('Restored 5 keys');
});

test('a server that a restore could not detect keeps the restored file at its first save', async () => {
  const [dir, file] = [scratchDirectory(), join(scratchDirectory(), 'backup.rdb')];
  await using server = await createServer({ dir, port: false, appendonly: false, save: '' });
  server.db.set('restored', 'value');
  await server.backup(file);
  await skein('restore', file, '--dir', dir);
  server.db.set('later', 'value');
  for (let i = 0; i < 2; i++) await server.db.async.call('SAVE');
  const files = readdirSync(dir).filter((name) => name.startsWith('dump.rdb'));
  expect(files).toEqual(['dump.rdb', expect.stringContaining('.before-save-')]);
  expect(readFileSync(join(dir, files[1]))).toEqual(readFileSync(file));
});

test.each([1, 16])('the own AOF with %i shards keeps no part of a transaction with a flush', async (shards) => {
  const dir = scratchDirectory();
  const server = await startIn(dir, { shards });
  const script = "redis.call('DECRBY', 'b', 7) redis.call('FLUSHDB') redis.call('INCRBY', 'a', 7)";
  await (await server.connect()).pipeline([
    ['MSET', 'a', 100, 'b', 100],
    ...[['MULTI'], ['DECRBY', 'a', 10], ['SELECT', 1], ['FLUSHDB'], ['SELECT', 2], ['FLUSHDB'], ['SELECT', 0]],
    ...[['INCRBY', 'b', 10], ['EXEC']],
    ['EVAL', script, 0],
  ]);
  await server.kill();
  const restarted = servers.add(await server.restart());
  expect(await ask(restarted, 'MGET', 'a', 'b')).toEqual(['7', null]);
  await restarted.kill();
  for (const [flushes, values] of [
    [1, ['90', '110']],
    [2, ['100', '100']],
  ] as const) {
    const copy = scratchDirectory();
    await skein('restore', dir, '--before-flush', '--flushes', flushes, '--dir', copy);
    expect(await ask(await startIn(copy), 'MGET', 'a', 'b')).toEqual(values);
  }
});

test.each([{}, { 'auto-aof-rewrite-min-size': '1mb' }])(
  'close() keeps the undo of a flush, with %o',
  async (options) => {
    const dir = scratchDirectory();
    const server = await createServer({ dir, port: false, ...options });
    for (let i = 0; i < 100; i++) server.db.set(`key:${i}`, 'v'.repeat(30_000));
    server.db.flushall();
    await server.close();
    if (Object.keys(options).length === 0) await (await createServer({ dir, port: false })).close();
    expect(await skein('restore', '--before-flush', '--dir', dir)).toContain('Restored 100 keys');
  },
);

test.for([
  ['torn, given the directory', 3, false],
  ['torn, given the file', 3, true],
  ['missing', 0, false],
] as const)('skein check --fix removes a whole MSET of which a part is %s', async ([, keptBytes, namesFile]) => {
  const dir = scratchDirectory();
  const server = await startIn(dir, { shards: 4, appendfsync: 'no' });
  await ask(server, 'SET', 'before', 1);
  await ask(server, 'MSET', 'a', 1, 'b', 1, 'c', 1, 'd', 1);
  await server.kill();
  const path = lastIncrement(dir, 1);
  cutFile(path, keptBytes === 0 ? batchStarts(path).at(-1)! : fileBytes(path) - keptBytes);
  expect((await refusalOf('check', dir)).match(/NOT VALID/g)).toHaveLength(keptBytes === 0 ? 3 : 4);
  expect(await skein('check', '--fix', '--yes', namesFile ? path : dir)).toContain('All files are valid');
  for (let shard = 0; shard < 4; shard++)
    expect(readFileSync(lastIncrement(dir, shard), 'latin1')).not.toContain('MSET');
  const restarted = await startIn(dir, { 'aof-load-truncated': 'no' });
  expect(await ask(restarted, 'KEYS', '*')).toEqual(['before']);
});

test('an archive of a Valkey cluster restores past CLUSTER SETSLOT', async ({ skip }) => {
  const valkey = referenceServer('valkey-9.1');
  if (valkey === null) return skip('the reference server is not installed');
  const { nodes } = await TestCluster.start(servers, { masters: [valkey, valkey], replicas: [valkey] });
  const { ARCHIVE, archiver, untilArchived } = await archiveOf(nodes[0]);
  await nodes[0].must('CLUSTER', 'SETSLOT', 1, 'MIGRATING', String(await nodes[1].must('CLUSTER', 'MYID')));
  await nodes[0].must('SET', 'b', 'after');
  await untilArchived();
  expect(await shell(`cat ${ARCHIVE}/*/stream-*`)).toContain('SETSLOT');
  expect(archiver.log).not.toContain('cannot be restored');
  expect(await skein('restore', ARCHIVE, '--dir', scratchDirectory())).toContain('Restored 1 key ');
});

test('a renamed command is reported by the archiver and by --list, and restores with its name', async () => {
  const source = await servers.start({ command: STOCK, config: 'rename-command FLUSHALL wipe\n' });
  const { ARCHIVE, archiver, untilArchived } = await archiveOf(source);
  await (await source.connect()).pipeline([['MSET', ...pairs(100)], ['wipe']]);
  await archiver.until(new RegExp(`:${source.port}: A record cannot be restored.*"WIPE"`, 'g'));
  await untilArchived();
  expect(await refusalOf('restore', ARCHIVE, '--list')).toMatch(/CANNOT BE RESTORED.*--rename-command/);
  const restore = ['restore', ARCHIVE, '--before-flush', '--dir', scratchDirectory()];
  expect(await skein(...restore, '--rename-command', 'FLUSHALL=wipe')).toContain('Restored 100 keys');
});
