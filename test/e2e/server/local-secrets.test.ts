/** Other users of the machine must not be able to read a server's secrets or take control of it. */
import { spawn } from 'node:child_process';
import {
  chmodSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { RespClient } from '../../support/resp-client.ts';
import { PROJECT_DIRECTORY, SKEIN, serverUnderTest } from '../../support/server-command.ts';
import { freePort, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** test/support/node-versions.ts sets the server under test to a Skein on another version of Node.js. */
const command = serverUnderTest().kind === 'skein' ? serverUnderTest() : SKEIN;
const servers = new ServerGroup();
const directory = mkdtempSync(join(tmpdir(), 'skein-test-'));
const modeOf = (name: string): number => statSync(join(directory, name)).mode & 0o777;
const commandLineOf = (pid: number): string => readFileSync(`/proc/${pid}/cmdline`, 'latin1');
let server: ServerProcess;
let client: RespClient;

beforeAll(async () => {
  writeFileSync(join(directory, 'users.acl'), 'user default on >hunter1 ~* &* +@all\n');
  const options = {
    requirepass: 'hunter1',
    MASTERAUTH: 'hunter2',
    'tls-key-file-pass': 'hunter3',
    aclfile: 'users.acl',
    unixsocket: join(directory, 'socket'),
    unixsocketperm: 600,
    'cluster-enabled': 'yes',
    'cluster-port': await freePort(),
  };
  const skeinOptions = { workers: 1, shards: 1 };
  server = await servers.start({ command, directory, config: '', options, skeinOptions, startsOver: true });
  client = await RespClient.connect(join(directory, 'socket'));
  await client.must('AUTH', 'hunter1');
});
afterAll(async () => {
  await servers.removeAll();
  rmSync(directory, { recursive: true });
});

test.runIf(process.platform === 'linux')(
  'the command lines of the server and of its client show no password',
  async () => {
    expect(commandLineOf(server.pid)).toContain(`--port ${server.port}`);
    expect(commandLineOf(server.pid)).not.toContain('hunter');
    const args = ['src/main.ts', 'cli', '-p', String(server.port), '-a', 'hunter1', 'SUBSCRIBE', 'news'];
    const cli = spawn(process.execPath, args, { cwd: PROJECT_DIRECTORY, stdio: 'ignore' });
    try {
      await waitUntil('the client', async () => String(await client.call('PUBSUB', 'CHANNELS')) === 'news');
      expect(commandLineOf(cli.pid!)).not.toContain('hunter');
    } finally {
      cli.kill('SIGKILL');
    }
  },
);

test.each([
  ['server.conf', ['CONFIG', 'REWRITE']],
  ['users.acl', ['ACL', 'SAVE']],
  ['dump.rdb', ['SAVE']],
  ['nodes.conf', ['CLUSTER', 'SAVECONFIG']],
])('%s keeps its mode when %j replaces it', async (name, command) => {
  await client.must(...command);
  for (const mode of [0o600, 0o640]) {
    chmodSync(join(directory, name), mode);
    await client.must(...command);
    expect(modeOf(name)).toBe(mode);
  }
});

test.each([
  ['server.conf', ['CONFIG', 'SET', 'maxclients', 4321], ['CONFIG', 'REWRITE'], 'maxclients 4321'],
  ['users.acl', ['ACL', 'SETUSER', 'linked'], ['ACL', 'SAVE'], 'user linked'],
])('a symbolic link %s stays, and its target gets the change', async (name, change, save, line) => {
  const [link, target] = [join(directory, name), join(mkdtempSync(join(directory, 'elsewhere-')), 'target')];
  renameSync(link, target);
  symlinkSync(target, link);
  await client.must(...change);
  await client.must(...save);
  expect(readlinkSync(link)).toBe(target);
  expect(readFileSync(target, 'latin1')).toContain(line);
});

test('ACL SAVE creates the target of a dangling link, and keeps the links', async () => {
  const elsewhere = mkdtempSync(join(directory, 'elsewhere-'));
  const link = join(directory, 'users.acl');
  rmSync(link);
  symlinkSync(join(elsewhere, 'second'), link);
  symlinkSync('target', join(elsewhere, 'second'));
  await client.must('ACL', 'SAVE');
  expect(readlinkSync(link)).toBe(join(elsewhere, 'second'));
  expect(readFileSync(join(elsewhere, 'target'), 'latin1')).toContain('user default');
  expect(statSync(link).mode & 0o777).toBe(0o600);
});

/**
 * Returns the distinct modes of the files below `home`, in octal. server.conf is skipped, because the test creates it.
 */
function modesIn(home: string): string[] {
  const names = readdirSync(home, { recursive: true, encoding: 'utf8' }).filter((name) => name !== 'server.conf');
  const files = names.map((name) => statSync(join(home, name), { throwIfNoEntry: false }));
  return [...new Set(files.flatMap((file) => (file?.isFile() ? [(file.mode & 0o777).toString(8)] : [])))];
}

test.each([
  ['a private directory', 0o755, '600'],
  ['a directory that is shared with a group', 0o2755, (0o660 & ~process.umask()).toString(8)],
])('the journal, its rewrite and a snapshot get restricted file modes in %s', async (_, mode, expected) => {
  const home = mkdtempSync(join(directory, 'data-'));
  chmodSync(home, mode);
  const [options, skeinOptions] = [{ appendonly: 'yes' }, { workers: 1, shards: 2 }];
  const writer = await (await servers.start({ command, directory: home, options, skeinOptions })).connect();
  for (const words of [['SET', 'a', 'secret'], ['SAVE'], ['BGREWRITEAOF']]) await writer.must(...words);
  await waitUntil('the rewrite', async () =>
    /aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0/.test(String(await writer.must('INFO', 'persistence'))),
  );
  expect(readdirSync(join(home, 'appendonlydir/shard-0')).join()).toContain('.base.');
  expect(modesIn(home)).toEqual([expected]);
});

test('the snapshot that a replica receives keeps the mode of the one that it replaces', async () => {
  const skeinOptions = { workers: 1, shards: 1 };
  const options = { save: '3600 1', 'repl-diskless-load': 'disabled', 'repl-diskless-sync-delay': 0 };
  const [master, replica] = await Promise.all([0, 1].map(() => servers.start({ command, options, skeinOptions })));
  const [admin, path] = [await replica.connect(), join(replica.directory, 'dump.rdb')];
  await admin.must('SAVE');
  chmodSync(path, 0o640);
  const { ino } = statSync(path);
  await admin.must('REPLICAOF', '127.0.0.1', master.port);
  await waitUntil('the new snapshot', () => statSync(path).ino !== ino);
  expect(statSync(path).mode & 0o777).toBe(0o640);
});

test('only the owner can read the files of a Raft member', async () => {
  const member = await servers.start({
    command,
    skeinOptions: { workers: 1, shards: 1, raft: 'yes', 'raft-port': await freePort() },
  });
  await member.kill();
  expect(modesIn(join(member.directory, 'raft'))).toEqual(['600']);
});

test('the log warns that passwords do not protect the cluster bus', async () => {
  await waitUntil('the warning', () => /cluster bus .* has no authentication/.test(server.log()));
});

test('a server that has no private directory for compiled code does not use the shared one', async () => {
  const TMPDIR = mkdtempSync(join(directory, 'tmp-'));
  const env = { TMPDIR, HOME: '', XDG_CACHE_HOME: '' };
  await servers.start({ command, env, skeinOptions: { workers: 1, shards: 1 }, startsOver: true });
  expect(readdirSync(TMPDIR)).toEqual([]);
});

test('SIGUSR1 opens no debugger', async () => {
  server.signal('SIGUSR1');
  // Once the main thread has replied to a later command, it has handled the signal.
  for (let i = 0; i < 3; i++) await client.must('SAVE');
  await server.stop();
  expect(server.log()).not.toMatch(/debugger|inspector/i);
});
