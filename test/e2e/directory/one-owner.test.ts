/**
 * Checks that every writer of a data directory holds the lock on its files, and that a second writer fails with a clear
 * error.
 */
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, readdirSync, readFileSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { builtLibrary } from '../../support/built-library.ts';
import { freePort } from '../../support/free-port.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { run } from '../../support/run-program.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { lastIncrement } from '../crash/data-files.ts';
import { CONTAINER, canUnshare, newDirectory, posingAs } from './surroundings.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const JOURNAL = { appendonly: 'yes' };
const SNAPSHOTS = { save: [900, 1] };
const IN_USE = /is in use by another server/;
const ELSEWHERE = canUnshare
  ? { command: { ...SKEIN, program: 'unshare', args: [...CONTAINER, SKEIN.program, ...SKEIN.args] } }
  : {};

function inside(directory: string, options: Options, more: Partial<StartOptions> = {}): StartOptions {
  return { command: SKEIN, directory, options, skeinOptions: { workers: 1, shards: 1 }, ...more };
}

/** Starts a server that must exit with code 1, and returns its log. */
async function refusal(start: StartOptions): Promise<string> {
  const server = servers.add(await ServerProcess.spawn(start));
  expect(await server.ready()).toBe(false);
  expect((await server.exit()).code).toBe(1);
  return server.log();
}

test('a server in another container or on another platform is refused, also while the owner is stopped', async () => {
  // Use a path that exceeds the length limit of a Unix socket address.
  const directory = join(newDirectory(), 'deep'.repeat(30));
  mkdirSync(directory);
  const owner = await servers.start(inside(directory, JOURNAL, { nodeOptions: posingAs('darwin') }));
  await (await owner.connect()).must('SET', 'k', 1);
  const files = readdirSync(directory);
  expect(await refusal(inside(directory, JOURNAL, { nodeOptions: posingAs('darwin') }))).toMatch(IN_USE);
  owner.signal('SIGSTOP');
  expect(await refusal(inside(directory, JOURNAL, ELSEWHERE))).toMatch(IN_USE);
  expect(readdirSync(directory)).toEqual(files);
  await owner.kill();
  const next = await servers.start(inside(directory, JOURNAL));
  expect(await (await next.connect()).must('GET', 'k')).toBe('1');
  await next.stop();
  expect(readdirSync(directory)).toEqual(['appendonlydir']);
});

test('a journal has one owner, also if other directories link to it or mount it', async () => {
  const [directory, first, second] = [newDirectory(), newDirectory(), newDirectory()];
  const journal = join(directory, 'appendonlydir');
  const owner = await servers.start(inside(directory, JOURNAL));
  symlinkSync(journal, join(first, 'appendonlydir'));
  expect(await refusal(inside(first, JOURNAL))).toMatch(IN_USE);
  await owner.stop();
  if (!canUnshare) return;
  const mounting = (parent: string): StartOptions => {
    mkdirSync(join(parent, 'appendonlydir'));
    const script = `mount --bind ${journal} ${parent}/appendonlydir && exec "$0" "$@"`;
    const args = [...CONTAINER, 'sh', '-c', script, SKEIN.program, ...SKEIN.args];
    return inside(parent, JOURNAL, { command: { ...SKEIN, program: 'unshare', args } });
  };
  await servers.start(mounting(second));
  expect(await refusal(mounting(newDirectory()))).toMatch(IN_USE);
});

test('servers of one program that share a directory save their own keys', async () => {
  const { createServer } = await builtLibrary();
  const dir = newDirectory();
  const open = (name: string) => createServer({ dir, port: false, appendonly: false, dbfilename: name, save: '900 1' });
  const names = ['a.rdb', 'b.rdb'];
  for (let round = 0; round < 5; round++) {
    const both = await Promise.all(names.map(open));
    for (const [i, { db }] of both.entries()) {
      expect(db.keys('*')).toEqual(round === 0 ? [] : [names[i]]);
      db.set(names[i], 'x'.repeat(1_000_000));
    }
    await Promise.all(both.map((server) => server.close()));
  }
});

test('a server with save points locks its RDB file against other servers, but not other file names', async () => {
  const directory = newDirectory();
  await servers.start(inside(directory, SNAPSHOTS));
  for (const options of [SNAPSHOTS, JOURNAL, { raft: 'yes', 'raft-port': await freePort() }])
    expect(await refusal(inside(directory, options, ELSEWHERE))).toMatch(/dump\.rdb is in use by another server/);
  await servers.start(inside(directory, { ...SNAPSHOTS, dbfilename: 'other.rdb' }));
});

test('a server without persistence cannot save or enable the AOF while another owns the directory', async () => {
  const directory = newDirectory();
  const owner = await servers.start(inside(directory, JOURNAL));
  await (await owner.connect()).must('SAVE');
  const saved = readFileSync(join(directory, 'dump.rdb'));
  const guest = await servers.start(inside(directory, { 'enable-debug-command': 'yes' }));
  const client = await guest.connect();
  await client.must('SET', 'k', 'guest');
  expect(await client.call('SAVE')).toBeInstanceOf(ReplyError);
  for (const command of ['BGSAVE', 'BGREWRITEAOF', 'DEBUG RELOAD', 'CONFIG SET appendonly yes'])
    await expect(client.must(...command.split(' ')), command).rejects.toThrow(IN_USE);
  expect(readFileSync(join(directory, 'dump.rdb'))).toEqual(saved);
  await owner.kill();
  await client.must('CONFIG', 'SET', 'appendonly', 'yes');
  expect(await refusal(inside(directory, JOURNAL, ELSEWHERE))).toMatch(IN_USE);
});

test('a replica does not save the snapshot of its master to the RDB path of another server', async () => {
  const directory = newDirectory();
  const owner = await servers.start(inside(directory, SNAPSHOTS));
  const master = await servers.start(inside(newDirectory(), {}));
  const options = { replicaof: ['127.0.0.1', master.port], 'repl-diskless-load': 'disabled' };
  const replica = await servers.start(inside(directory, options));
  await waitUntil('the refusal', () => /cannot be saved: .* in use by another server/.test(replica.log()));
  expect(readdirSync(owner.directory)).not.toContain('dump.rdb');
});

test('the tools leave the files of a running server alone, also a single one', async () => {
  const directory = newDirectory();
  await servers.start(inside(directory, JOURNAL));
  const increment = lastIncrement(directory, 0);
  appendFileSync(increment, '*3\r\n$3\r\nSET');
  const { size } = statSync(increment);
  const { program, args } = ELSEWHERE.command ?? SKEIN;
  for (const words of [
    ['check', '--fix', '--yes', directory],
    ['check', '--fix', '--yes', increment],
    ['export', '--dir', directory, '--for', 'redis-7', '--rdb', join(newDirectory(), 'out.rdb')],
  ]) {
    const { code, stdout, stderr } = await run(program, [...args, ...words]);
    expect(stdout + stderr).toContain('appendonlydir is in use by a server');
    expect(code).toBe(1);
  }
  expect(statSync(increment).size).toBe(size);
});

test('a copy of a directory is not locked by the lock that was copied with it', async () => {
  const [directory, copy] = [newDirectory(), newDirectory()];
  const owner = await servers.start(inside(directory, JOURNAL));
  await (await owner.connect()).must('SET', 'k', 1);
  execFileSync('cp', ['-a', `${directory}/.`, copy]);
  expect(await (await (await servers.start(inside(copy, JOURNAL))).connect()).must('GET', 'k')).toBe('1');
  expect(await refusal(inside(directory, JOURNAL))).toMatch(IN_USE);
});
