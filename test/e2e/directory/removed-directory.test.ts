import { cpSync, lstatSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { builtLibrary } from '../../support/built-library.ts';
import { freePort } from '../../support/free-port.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { ask, RaftGroup, raftInfo } from '../raft/raft-group.ts';
import { newDirectory } from './surroundings.ts';

const servers = new ServerGroup();
const group = new RaftGroup();
afterEach(async () => {
  await servers.removeAll();
  await group.removeAll();
});

const remove = (path: string): void => rmSync(path, { recursive: true, maxRetries: 5 });

/** Replaces `path` with a copy of itself, as restoring a backup would. */
function replace(path: string): void {
  const spare = newDirectory();
  // Skip temporary files, which the server may rename during the copy, and sockets, on which cpSync fails.
  const filter = (file: string): boolean => !basename(file).startsWith('temp-') && !lstatSync(file).isSocket();
  cpSync(path, join(spare, 'copy'), { recursive: true, filter });
  renameSync(path, join(spare, 'old'));
  renameSync(join(spare, 'copy'), path);
}

function start(options: Options): Promise<ServerProcess> {
  const skeinOptions = { workers: 1, shards: 2 };
  return servers.start({ command: SKEIN, directory: newDirectory(), options, skeinOptions });
}

async function becomesUnready(server: ServerProcess, reason: string): Promise<void> {
  await waitUntil('the line in the log', () =>
    server.log().includes('was removed or replaced while the server was running'),
  );
  await waitUntil(reason, async () => String(await ask(server, 'INFO', 'health')).includes(reason));
}

test.each<[string, (directory: string) => void]>([
  ['the directory is removed', remove],
  ['the directory is replaced', replace],
  ['the data set is replaced', (directory) => replace(join(directory, 'appendonlydir'))],
  ['the files of one shard are removed', (directory) => remove(join(directory, 'appendonlydir/shard-1'))],
])('with a journal, writes and the shutdown are refused when %s', async (_, damage) => {
  const server = await start({ appendonly: 'yes', appendfsync: 'always' });
  const client = await server.connect();
  await client.must('SET', 'k', 1);
  damage(server.directory);
  await becomesUnready(server, 'disk-failed');
  await expect(client.must('SET', 'k', 2)).rejects.toThrow('MISCONF');
  expect(await client.call('GET', 'k')).toBe('1');
  expect(await client.call('SHUTDOWN')).toBeInstanceOf(ReplyError);
});

test('with a journal, writes are refused when its files are moved away', async () => {
  const server = await start({ appendonly: 'yes', appendfsync: 'always' });
  const [journal, spare] = [join(server.directory, 'appendonlydir'), newDirectory()];
  for (const name of readdirSync(journal)) renameSync(join(journal, name), join(spare, name));
  await becomesUnready(server, 'disk-failed');
});

test('a cluster node exits with status 1 when its directory is removed', async () => {
  const server = await start({ 'cluster-enabled': 'yes', 'cluster-port': await freePort() });
  remove(server.directory);
  expect((await server.exit()).code).toBe(1);
  expect(server.log()).toMatch('The lock of the cluster config file');
});

test('a server with save points moves its lock to the new file after CONFIG SET dbfilename', async () => {
  const server = await start({ save: [900, 1], 'enable-protected-configs': 'yes' });
  const claims = (): string[] => readdirSync(server.directory).filter((name) => name.endsWith('.claim'));
  // The second lock is that of the socket for `--dir`, which keeps its name.
  const before = claims();
  await (await server.connect()).must('CONFIG', 'SET', 'dbfilename', 'other.rdb');
  await waitUntil('the new lock', () => {
    const now = claims();
    return now.length === 2 && new Set([...before, ...now]).size === 3;
  });
});

test('a directory replaced under a running server keeps its journal files, and SAVE still works', async () => {
  const server = await start({ appendonly: 'yes', appendfsync: 'everysec' });
  const client = await server.connect();
  const manifest = (): string => readFileSync(join(server.directory, 'appendonlydir/skein.manifest'), 'latin1');
  const restored = manifest();
  replace(server.directory);
  await becomesUnready(server, 'disk-failed');
  await waitUntil('the moment of a renewal', () => server.log().includes('cannot be written'));
  await expect(client.must('BGREWRITEAOF')).rejects.toThrow('another directory');
  await client.must('SAVE');
  expect(readdirSync(server.directory)).toContain('dump.rdb');
  expect(manifest()).toBe(restored);
  await expect(client.must('SET', 'k', 2)).rejects.toThrow('MISCONF');
});

test('with save points, writes are refused until a save succeeds', async () => {
  const server = await start({ save: [900, 1] });
  const client = await server.connect();
  remove(server.directory);
  await becomesUnready(server, 'save-failed');
  await expect(client.must('SET', 'k', 1)).rejects.toThrow('MISCONF');
  mkdirSync(server.directory);
  await client.must('SAVE');
  await client.must('SET', 'k', 1);
});

test.each([false, true])('close() fails at once after the removal, with ownThread %s', async (ownThread) => {
  const { createServer } = await builtLibrary();
  const dir = newDirectory();
  const server = await createServer({ dir, port: false, appendfsync: 'always', ownThread });
  await server.db.async.set('k', '1');
  remove(dir);
  await expect(server.close()).rejects.toMatchObject({ code: 'SKEIN_SAVE_FAILED' });
});

test('the only Raft member rejects writes and SHUTDOWN but serves reads after its files are replaced', async () => {
  const member = await group.add();
  const [busy, client] = [await member.connect(), await member.connect()];
  await client.must('SET', 'k', 1);
  replace(join(member.directory, 'raft'));
  // The write that hits the disk failure must get an error or lose its connection. It must not hang.
  await waitUntil('a failed write', () =>
    busy.must('INCR', 'n').then(
      () => false,
      () => true,
    ),
  );
  await becomesUnready(member, 'disk-failed');
  await expect(client.must('SET', 'k', 2)).rejects.toThrow('MISCONF');
  expect(await client.call('GET', 'k')).toBe('1');
  expect(await client.call('SHUTDOWN')).toBeInstanceOf(ReplyError);
  await client.must('SAVE');
});

test('a Raft member notices that the files of its region are removed', async () => {
  const member = await group.add();
  await (await member.connect()).must('SET', 'k', 1);
  const region = join(member.directory, 'raft/region-0');
  for (const name of readdirSync(region)) remove(join(region, name));
  await becomesUnready(member, 'disk-failed');
});

test('a Raft leader whose directory is removed is replaced, and the group accepts writes', async () => {
  const [leader, other] = await group.start(3);
  const { raft_leader_id: before } = await raftInfo(leader);
  remove(leader.directory);
  await becomesUnready(leader, 'disk-failed');
  await waitUntil('another leader', async () => ![before, '0'].includes((await raftInfo(other))['raft_leader_id']));
  expect(await ask(other, 'SET', 'k', 1)).toBe('OK');
});
