/**
 * Tests a shared data directory during deployments: processes with changed settings, rolling reloads, and scripts that
 * run as root.
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  lchownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import net, { type AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { Redis } from 'ioredis';
import { describe, expect, onTestFinished, test } from 'vitest';
import { sendMessage } from '../../../src/embedded/join/ipc-messages.ts';
import { IpcPath, lockOwnership, proofPath } from '../../../src/embedded/join/ipc-path.ts';
import type { ServerOptions, SkeinServer } from '../../../src/embedded/program-api.ts';
import { builtLibrary } from '../../support/built-library.ts';
import { freePort } from '../../support/free-port.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { Opener } from './opener.ts';
import { newDirectory } from './surroundings.ts';

const { createServer } = await builtLibrary();
/** A long timeout, so that a loaded test machine is not mistaken for a blocked owner. */
const PATIENT = { ownerTimeout: 120_000 };

async function open(options: ServerOptions): Promise<SkeinServer> {
  const server = await createServer({ ...PATIENT, ...options });
  onTestFinished(() => server.close());
  return server;
}

const spawn = (options: ServerOptions): Promise<Opener> => Opener.open({ ...PATIENT, ...options });
/**
 * Runs CONFIG GET. CONFIG is not retried after a takeover, so a test must first wait for the next owner with a read.
 */
const config = ({ db }: SkeinServer, ...names: string[]) => db.async.call('CONFIG', 'GET', ...names);
const ownerSeenBy = async (one: Opener): Promise<number> =>
  Number(/process_id:(\d+)/.exec(String(await one.run("db.call('INFO', 'server')")))![1]);

/** Collects the messages of SKEIN_OPTION_NOT_APPLIED warnings until the test finishes. */
function collectWarnings(): string[] {
  const texts: string[] = [];
  const collect = ({ code, message }: NodeJS.ErrnoException) =>
    code === 'SKEIN_OPTION_NOT_APPLIED' && texts.push(message);
  process.on('warning', collect);
  onTestFinished(() => void process.off('warning', collect));
  return texts;
}

describe('the settings of a process that opens a directory in use', () => {
  test('apply, and outlast a take-over by a process that has the old ones', async () => {
    const [dir, warnings] = [newDirectory(), collectWarnings()];
    const old = { dir, maxmemory: '100mb', hz: 20 };
    const owner = await spawn(old);
    const server = await open(old);
    const changed = {
      maxmemory: '1gb',
      'maxmemory-policy': 'allkeys-lru',
      'notify-keyspace-events': 'Ex',
      'durability-rule': ['pay:* always', 'cache:* none'],
    } as const;
    const newcomer = await spawn({ dir, ...changed, shards: 4, databases: 32 });
    const names = [...Object.keys(changed), 'hz', 'databases'];
    const applied = await config(server, ...names);
    const cold = await config(await open({ dir: newDirectory(), ...changed, hz: 20 }), ...names);
    expect(applied).toEqual(cold);
    await newcomer.kill();
    await owner.kill();
    await server.db.async.get('k');
    expect(await config(server, ...names)).toEqual(cold);
    expect(warnings).toEqual([]);
  });

  test('give a warning each if they cannot apply, and the others apply', async () => {
    const [dir, warnings] = [newDirectory(), collectWarnings()];
    const taken = net.createServer().listen(0, '127.0.0.1');
    await once(taken, 'listening');
    onTestFinished(() => void taken.close());
    const owner = await spawn({ dir });
    const server = await open({ dir, shards: 4, port: (taken.address() as AddressInfo).port, maxmemory: 2 ** 30 });
    await waitUntil('the warnings', () => warnings.length === 2);
    expect(warnings).toEqual([expect.stringContaining('shards cannot change'), expect.stringContaining('of port')]);
    // Force a takeover. It would fail if this process started the server with its own `shards` or `port` option.
    await owner.kill();
    await server.db.async.get('k');
    expect(await config(server, 'maxmemory')).toEqual({ maxmemory: String(2 ** 30) });
  });

  test.each<ServerOptions>([
    { user: 'default off' },
    { 'rename-command': 'FLUSHALL wipe' },
    { appendfilename: 'other.aof' },
    { bind: '192.0.2.1' },
  ])('are refused as a whole if %j cannot apply', async (options) => {
    const dir = newDirectory();
    const server = await open({ dir });
    const before = await config(server, '*');
    await expect(open({ dir, ...options, requirepass: 'secret', maxmemory: '1gb' })).rejects.toMatchObject({
      code: 'SKEIN_START_FAILED',
      message: expect.stringMatching(`^(?!.*secret).*another value of ${Object.keys(options)}`),
    });
    expect(await config(server, '*')).toEqual(before);
  });

  test('change the password and the port in the URL of each process', async () => {
    const [dir, port] = [newDirectory(), await freePort()];
    const file = join(newDirectory(), 'password');
    writeFileSync(file, 'new\n');
    const owner = await spawn({ dir, requirepass: 'old', ownThread: true });
    const server = await open({ dir, requirepass: 'old' });
    const newcomer = await spawn({ dir, port, 'requirepass-file': file });
    const url = `redis://:new@127.0.0.1:${port}`;
    expect(await newcomer.run('server.url')).toBe(url);
    await waitUntil('the URLs', async () => (await owner.run('server.url')) === url && server.url.includes(':new@'));
    for (const client of [new Redis(url), new Redis(server.url)]) {
      expect(await client.ping()).toBe('PONG');
      client.disconnect();
    }
  });

  test('apply if the server was opened in the same thread, as after a hot reload', async () => {
    const dir = newDirectory();
    const first = await open({ dir, maxmemory: 2 ** 29 });
    await open({ dir, maxmemory: 2 ** 30 });
    expect(await config(first, 'maxmemory')).toEqual({ maxmemory: String(2 ** 30) });
  });

  test.runIf(process.platform !== 'win32')('merge with those of rejoining processes if it takes over', async () => {
    const dir = newDirectory();
    const options = { dir, maxmemory: 2 ** 30, hz: 20 };
    const owner = await spawn(options);
    const worker = await spawn(options);
    worker.child.kill('SIGSTOP');
    await owner.kill();
    const newcomer = await open({ dir, hz: 30 });
    worker.child.kill('SIGCONT');
    await worker.run("db.set('k', 'v')");
    expect(await config(newcomer, 'maxmemory', 'hz')).toEqual({ maxmemory: String(2 ** 30), hz: '30' });
  });
});

describe('the next owner', () => {
  test('is the youngest process, so a rolling reload loads the data once', async () => {
    const dir = newDirectory();
    const workers = [await spawn({ dir }), await spawn({ dir }), await spawn({ dir }), await spawn({ dir })];
    const first = await spawn({ dir });
    const owners: number[] = [];
    for (const worker of workers) {
      await worker.run('server.close()');
      owners.push(await ownerSeenBy(first));
    }
    expect(owners).toEqual(workers.map(() => first.child.pid));
  });

  test.runIf(process.platform !== 'win32')('is an older process if the youngest is unresponsive', async () => {
    const dir = newDirectory();
    const [owner, older, youngest] = [await spawn({ dir }), await spawn({ dir }), await spawn({ dir })];
    youngest.child.kill('SIGSTOP');
    await owner.kill();
    expect(await ownerSeenBy(older)).toBe(older.child.pid);
  });
});

describe.skipIf(process.platform === 'win32')('the paths of another process', () => {
  function sharedDirectory(): string {
    const dir = newDirectory();
    chmodSync(dir, 0o770);
    return dir;
  }

  function precious(): string {
    const path = join(newDirectory(), 'precious');
    writeFileSync(path, 'precious');
    return path;
  }

  test.runIf(process.getuid?.() === 0)("are not inherited by root in an application's directory", async () => {
    const [dir, pidfile, application] = [newDirectory(), precious(), await Opener.start()];
    chownSync(dir, 65534, 65534);
    await application.run(
      'createServer({ ownThread: true }).then((one) => one.close()).then(() => process.setuid(65534))',
    );
    await application.open({ dir, pidfile });
    const server = await open({ dir });
    await application.kill();
    await server.db.async.get('k');
    await server.close();
    expect(readFileSync(pidfile, 'utf8')).toBe('precious');
  });

  describe.runIf(process.getuid?.() === 0)("are followed by root only to the link owner's files", () => {
    function plant(link: string, target: string): void {
      mkdirSync(dirname(link), { recursive: true });
      symlinkSync(target, link);
      lchownSync(link, 65534, 65534);
    }

    test('when an interrupted move is completed', async () => {
      const [dir, target] = [newDirectory(), precious()];
      const journal = join(dir, 'appendonlydir');
      await (await open({ dir })).close();
      writeFileSync(join(journal, 'precious'), 'replaced');
      renameSync(journal, `${journal}.making`);
      plant(journal, dirname(target));
      await expect(open({ dir })).rejects.toThrow('does not follow');
      expect(readFileSync(target, 'utf8')).toBe('precious');
      chownSync(dirname(target), 65534, 65534);
      await open({ dir });
    });

    test.each(['dump.rdb', 'appendonly.aof', 'appendonlydir.making', 'appendonlydir/shard-0/base'])(
      '%s',
      async (name) => {
        const dir = newDirectory();
        plant(join(dir, name), precious());
        await expect(open({ dir })).rejects.toThrow('does not follow');
      },
    );
  });

  test.each([
    ['a private directory', true, newDirectory],
    ['a shared directory', false, sharedDirectory],
    ['a directory with a shared parent', false, () => join(sharedDirectory(), 'data')],
  ])('are inherited in %s: %s', async (_, inherits, makeDirectory) => {
    const [dir, files, warnings] = [makeDirectory(), newDirectory(), collectWarnings()];
    const [pidfile, logfile, unixsocket] = ['pid', 'log', 'socket'].map((name) => join(files, name));
    const foreign = { pidfile, unixsocket, dbfilename: 'other', 'enable-protected-configs': 'local' } as const;
    const defaults = { pidfile: '', unixsocket: '', dbfilename: 'dump.rdb', 'enable-protected-configs': 'no' };
    const kept = { logfile, appendfilename: 'own.aof' };
    const owner = await spawn({ dir, ...foreign, ...kept });
    const server = await open({ dir, logfile });
    await owner.kill();
    await server.db.async.get('k');
    const expected = { ...(inherits ? foreign : defaults), ...kept };
    expect(await config(server, ...Object.keys(expected))).toEqual(expected);
    await waitUntil('the warnings', () => warnings.length === (inherits ? 0 : 4));
    await spawn({ dir, ...foreign, ...kept });
  });

  test('are not applied by the owner of a shared directory', async () => {
    const dir = sharedDirectory();
    await open({ dir });
    await expect(spawn({ dir, 'tls-key-file': precious() })).rejects.toThrow('another OS user');
  });

  test('prevent a takeover without the ACL file, until a process with that file starts', async () => {
    const [dir, aclfile] = [sharedDirectory(), join(newDirectory(), 'users.acl')];
    writeFileSync(aclfile, 'user default off\n');
    const owner = await spawn({ dir, aclfile });
    const script = await spawn({ dir });
    await script.run("void (globalThis.warned = new Promise((resolve) => process.on('warning', resolve)))");
    await owner.kill();
    expect(await script.run('warned.then(String)')).toContain('taking over requires aclfile');
    const next = await spawn({ dir, aclfile });
    expect(await ownerSeenBy(script)).toBe(next.child.pid);
  });

  test('are not reached through a link in place of the proof file', async () => {
    const [location, target] = [{ dir: sharedDirectory(), name: 'appendonlydir' }, precious()];
    symlinkSync(target, proofPath(location, 'ab'));
    const [lock, path] = [lockOwnership(location)!, new IpcPath(location)];
    const owner = net.createServer((socket) => {
      sendMessage(socket.on('error', () => {}).resume(), { kind: 'prove', nonce: 'ab', secret: path.secret });
      sendMessage(socket, { kind: 'refusal', text: 'done' });
    });
    onTestFinished(() => {
      owner.close();
      path.close();
      lock.release();
    });
    await path.listen(owner);
    await expect(spawn({ dir: location.dir })).rejects.toThrow('EEXIST');
    expect(readFileSync(target, 'utf8')).toBe('precious');
  });
});

describe.runIf(process.getuid?.() === 0)('the files that root creates', () => {
  const APPLICATION = 65534;

  /** Returns the distinct combinations of file type, owner, group and mode in the AOF directory. */
  function rightsIn(dir: string): string[] {
    const home = join(dir, 'appendonlydir');
    const all = ['', ...readdirSync(home, { recursive: true, encoding: 'utf8' })].map((one) =>
      statSync(join(home, one)),
    );
    const text = all.map(
      (one) => `${one.isFile() ? 'file' : 'dir'} ${one.uid}:${one.gid} ${(one.mode & 0o7777).toString(8)}`,
    );
    return [...new Set(text)].sort();
  }

  test.each([
    ['a rewrite', [['BGREWRITEAOF']]],
    ['a new data set', ['no', 'yes'].map((value) => ['CONFIG', 'SET', 'appendonly', value])],
  ])('in %s get the owner, group and mode of the data set', async (_, commands) => {
    const dir = newDirectory();
    await (await open({ dir, shards: 2 })).close();
    execFileSync('chown', ['-R', `${APPLICATION}:4242`, join(dir, 'appendonlydir')]);
    execFileSync('chmod', ['-R', 'u=rwX,g=rwX,o=', join(dir, 'appendonlydir')]);
    const { db } = await open({ dir, shards: 2, appendfsync: 'always' });
    await db.async.mset({ a: 1, b: 2 });
    for (const words of commands) await db.async.call(words);
    const isDone = /aof_enabled:1.*aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0/s;
    await waitUntil('the rewrite', () => isDone.test(String(db.call('INFO', 'persistence'))));
    expect(readdirSync(join(dir, 'appendonlydir/shard-0')).join()).toContain('.base.');
    expect(rightsIn(dir)).toEqual([`dir ${APPLICATION}:4242 770`, `file ${APPLICATION}:4242 660`]);
  });

  test('in the first data set belong to the owner of the directory', async () => {
    const dir = newDirectory();
    chownSync(dir, APPLICATION, 4242);
    await (await open({ dir })).close();
    const directoryMode = (0o777 & ~process.umask()).toString(8);
    expect(rightsIn(dir)).toEqual([`dir ${APPLICATION}:4242 ${directoryMode}`, `file ${APPLICATION}:4242 600`]);
  });
});

test('each directory that Skein creates has a .gitignore, and no other gets one', async () => {
  const project = newDirectory();
  for (const dir of [project, join(project, 'var/data')]) await (await open({ dir })).close();
  const paths = readdirSync(project, { recursive: true, encoding: 'utf8' }).filter((one) => one.endsWith('.gitignore'));
  const expected = ['appendonlydir', 'var/data', 'var/data/appendonlydir'].map((one) => join(one, '.gitignore'));
  expect(paths.sort()).toEqual(expected);
  for (const path of paths) expect(readFileSync(join(project, path), 'utf8')).toBe('*\n');
});

test('a start removes a data set that a crash has left before its move began', async () => {
  const dir = newDirectory();
  const journal = join(dir, 'appendonlydir');
  const first = await open({ dir });
  cpSync(journal, `${journal}.making`, { recursive: true });
  await first.db.async.set('key', 'newer');
  await first.close();
  expect(await (await open({ dir })).db.async.get('key')).toBe('newer');
  expect(existsSync(`${journal}.making`)).toBe(false);
});
