/** Tests the option `background`, with which the owner of a directory outlives the application. */
import { once } from 'node:events';
import { chmodSync, chownSync, cpSync, globSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { basename, dirname, join } from 'node:path';
import { Redis } from 'ioredis';
import { describe, expect, onTestFinished, test } from 'vitest';
import { bundleLibrary } from '../../../build/cached-build.ts';
import { SKEIN_VERSION } from '../../../src/config/version.ts';
import { isNewer } from '../../../src/embedded/join/background/background-option.ts';
import type { ServerOptions, SkeinServer } from '../../../src/embedded/program-api.ts';
import { isAlive, serverPidOf } from '../../support/background-server.ts';
import { builtLibrary } from '../../support/built-library.ts';
import { freePort } from '../../support/free-port.ts';
import { PROJECT_DIRECTORY } from '../../support/server-command.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { Opener } from './opener.ts';
import { backgroundDirectory, newDirectory } from './surroundings.ts';

const { createServer } = await builtLibrary();
/** The long timeout keeps a loaded test machine from being mistaken for a blocked owner. */
const BACKGROUND = { background: true, ownerTimeout: 120_000 };

async function open(options: ServerOptions): Promise<SkeinServer> {
  const server = await createServer({ ...BACKGROUND, ...options });
  onTestFinished(() => server.close());
  return server;
}

const info = ({ db }: SkeinServer, name: string): string =>
  new RegExp(`^${name}:(\\S+)`, 'm').exec(String(db.call('INFO', 'server')))![1];
const pidOf = (server: SkeinServer): number => Number(info(server, 'process_id'));
const exitOf = (pid: number) => waitUntil('the background server to exit', () => !isAlive(pid));

/** Returns the entry point of a copy of the library that has another version number. */
async function libraryOfVersion(version: string): Promise<string> {
  const [entry, home] = [await bundleLibrary(), newDirectory()];
  cpSync(dirname(entry), home, { recursive: true });
  symlinkSync(join(PROJECT_DIRECTORY, 'node_modules'), join(home, 'node_modules'));
  for (const path of globSync('**/*.?(c)js', { cwd: home, exclude: ['node_modules'] }).map((one) => join(home, one)))
    writeFileSync(path, readFileSync(path, 'utf8').replaceAll(SKEIN_VERSION, version));
  return join(home, basename(entry));
}

describe('a background server', () => {
  test('outlives a killed application, keeps its clients, and is the one that url leads to', async () => {
    const dir = backgroundDirectory();
    const application = await Opener.open({ dir, ...BACKGROUND });
    const client = new Redis(String(await application.run('server.url')), { retryStrategy: null });
    onTestFinished(() => client.disconnect());
    const [pid, clientId] = [(await serverPidOf(dir))!, await client.client('ID')];
    expect(pid).not.toBe(application.child.pid);
    if (process.platform === 'linux') expect(readFileSync(`/proc/${pid}/cmdline`, 'utf8')).toMatch(`skein ${dir}`);
    await application.run("db.transaction((tx) => tx.set('k', 'v'))");
    await application.kill();

    const next = await open({ dir, maxmemory: 2 ** 30 });
    expect([pidOf(next), next.db.get('k'), await client.client('ID')]).toEqual([pid, 'v', clientId]);
    expect([next.port, client.options.port]).toEqual([1, 2].map(() => Number(info(next, 'tcp_port'))));
    expect(await client.config('GET', 'maxmemory')).toContain(String(2 ** 30));
  });

  test('is started once by processes that open the directory together', async () => {
    const dir = backgroundDirectory();
    const openers = await Promise.all([1, 2, 3].map(() => Opener.open({ dir, ...BACKGROUND })));
    const urls = await Promise.all(openers.map((one) => one.run("db.incr('n'), server.url")));
    expect([new Set(urls).size, await openers[0].run("db.get('n')")]).toEqual([1, '3']);
  });

  test('closes cleanly after the idle timeout, which starts when the last process leaves', async () => {
    const options = { dir: backgroundDirectory(), background: { idleTimeout: 0 } };
    const [other, server] = [await Opener.open({ ...BACKGROUND, ...options }), await open(options)];
    const pid = pidOf(server);
    await other.kill();
    server.db.set('k', 'v');
    expect(pidOf(server)).toBe(pid);
    await server.close();
    await exitOf(pid);
    expect(globSync('.skein-*', { cwd: options.dir })).toEqual([]);
    expect((await open({ ...options, background: false })).db.get('k')).toBe('v');
  });

  test('exits early once a test has removed its directory', async () => {
    const dir = newDirectory();
    const server = await open({ dir, background: { idleTimeout: 3_600_000 } });
    const pid = pidOf(server);
    await server.close();
    rmSync(dir, { recursive: true });
    await expect(exitOf(pid)).resolves.not.toThrow();
  });

  test.for(['SIGKILL', 'SIGTERM'])('is started again after %s, with its URL and its settings', async (signal) => {
    const dir = backgroundDirectory();
    const server = await open({ dir });
    const warnings: unknown[] = [];
    const collect = ({ code }: NodeJS.ErrnoException) => code?.startsWith('SKEIN_') && warnings.push(code);
    process.on('warning', collect);
    onTestFinished(() => void process.off('warning', collect));
    const [pid, { url }] = [pidOf(server), server];
    const client = new Redis(url).on('error', () => {});
    onTestFinished(() => client.disconnect());
    await client.config('SET', 'hz', '33');
    expect(server.db.incr('n')).toBe(1);
    process.kill(pid, signal);
    await exitOf(pid);
    expect([server.db.incr('n'), server.db.transaction((tx) => tx.incr('n'))]).toEqual([2, 3]);
    expect([await client.get('n'), server.url]).toEqual(['3', url]);
    expect(await client.config('GET', 'hz')).toContain('33');
    expect([pid, process.pid]).not.toContain(pidOf(server));
    expect(warnings).toEqual(signal === 'SIGKILL' ? ['SKEIN_SERVER_FAILED'] : []);
  });

  test.for([false, true])('recovers when another program has taken its port (explicit: %s)', async (isExplicit) => {
    const dir = backgroundDirectory();
    const application = await Opener.open({ dir, ...BACKGROUND, ...(isExplicit ? { port: await freePort() } : {}) });
    const [pid, port] = [(await serverPidOf(dir))!, await application.run('server.port')];
    await application.run("void (globalThis.warnings = '', process.on('warning', (one) => (warnings += one)))");
    application.child.kill('SIGSTOP');
    process.kill(pid, 'SIGKILL');
    await exitOf(pid);
    const other = net.createServer();
    onTestFinished(() => void other.close());
    const isTaken = () => once(other.listen(Number(port), '127.0.0.1'), 'listening').then(Boolean, () => false);
    await waitUntil('the port', isTaken);
    application.child.kill('SIGCONT');
    await waitUntil('the warning', async () => String(await application.run('warnings')).includes(String(port)));
    other.close();
    expect(await application.run("db.incr('n')")).toBe(1);
    const actual = Number(/tcp_port:(\d+)/.exec(String(await application.run("db.call('INFO')")))![1]);
    expect([await application.run('server.port'), actual === port]).toEqual([actual, isExplicit]);
  });

  test('is replaced by a newer package but not by an older one, while the older one keeps writing', async () => {
    const [dir, older] = [backgroundDirectory(), await libraryOfVersion('0.0.9')];
    const writer = await Opener.start(older);
    await writer.open({ dir, ...BACKGROUND });
    const [oldPid, url] = [await serverPidOf(dir), await writer.run('server.url')];
    const writing = writer.run(
      "for (var n = 0; !db.exists('stop'); ) if (db.incr('n') !== ++n) throw new Error('lost or repeated'); n",
    );
    const server = await open({ dir });
    expect([info(server, 'skein_version'), server.url]).toEqual([SKEIN_VERSION, url]);
    await exitOf(oldPid!);
    const pid = pidOf(server);
    await (await Opener.start(older)).open({ dir, ...BACKGROUND });
    server.db.set('stop', 1);
    expect([await writing, pidOf(server)]).toEqual([Number(server.db.get('n')), pid]);
  });

  test('does not stay older than a joined package after a kill', async () => {
    const dir = backgroundDirectory();
    const older = await Opener.start(await libraryOfVersion('0.0.9'));
    const newer = await Opener.open({ dir, ...BACKGROUND });
    await older.open({ dir, ...BACKGROUND });
    const pid = (await serverPidOf(dir))!;
    newer.child.kill('SIGSTOP');
    process.kill(pid, 'SIGKILL');
    await exitOf(pid);
    const readInfo = async () => String(await older.run("db.incr('n'), db.call('INFO', 'server')"));
    expect(await readInfo()).toContain('skein_version:0.0.9');
    newer.child.kill('SIGCONT');
    await waitUntil('the newer server', async () => (await readInfo()).includes(`skein_version:${SKEIN_VERSION}`));
    expect(await newer.run("db.get('n')")).toBe(await older.run("db.get('n')"));
  });

  test('is started again by the newest package, even if an older one has started later', async () => {
    const dir = backgroundDirectory();
    const newer = await Opener.open({ dir, ...BACKGROUND });
    const older = await Opener.start(await libraryOfVersion('0.0.9'));
    await older.open({ dir, ...BACKGROUND });
    // Only the process that starts the next server reports the kill.
    const listen = "void (globalThis.codes = [], process.on('warning', ({ code }) => codes.push(code)))";
    for (const opener of [older, newer]) await opener.run(listen);
    const pid = (await serverPidOf(dir))!;
    process.kill(pid, 'SIGKILL');
    await exitOf(pid);
    for (const opener of [older, newer]) await opener.run("db.async.get('k')");
    expect([await older.run('codes'), await newer.run('codes')]).toEqual([[], ['SKEIN_SERVER_FAILED']]);
  });

  test('is not closed by a newer package that lacks its aclfile', async () => {
    const dir = backgroundDirectory();
    const aclfile = join(dir, 'users.acl');
    writeFileSync(aclfile, '');
    chmodSync(dir, 0o775);
    const older = await Opener.start(await libraryOfVersion('0.0.9'));
    await older.open({ dir, ...BACKGROUND, aclfile });
    const pid = await serverPidOf(dir);
    expect(pidOf(await open({ dir }))).toBe(pid);
  });

  test.runIf(process.getuid?.() === 0)('is not closed by a newer package that could not start another', async () => {
    const dir = backgroundDirectory();
    const [older, guest] = [await Opener.start(await libraryOfVersion('0.0.9')), await Opener.start()];
    chownSync(dir, 0, 65534);
    chmodSync(dir, 0o775);
    await older.run('process.umask(0o002), process.setgid(65534)');
    await older.open({ dir, ...BACKGROUND });
    const pid = await serverPidOf(dir);
    // Load the library's code while its files are readable.
    await guest.open({ dir });
    await guest.run('server.close()');
    await guest.run('process.setgroups([]), process.setgid(65534), process.setuid(65534)');
    await guest.open({ dir, ...BACKGROUND });
    // Each change of a limit sends the joiners a new welcome. The second arrives after any answer to the first.
    for (const megabytes of [2, 1]) {
      await older.run(`db.async.call('CONFIG', 'SET', 'proto-max-bulk-len', '${megabytes}mb')`);
      const write = `db.set('k', 'x'.repeat(${megabytes * 2 ** 20 + 1}))`;
      await waitUntil('the new limit', () =>
        guest.run(write).then(
          () => false,
          () => true,
        ),
      );
    }
    expect(await guest.run("db.call('INFO', 'server')")).toContain(`process_id:${pid}\r\n`);
  });

  test('takes over from an application that runs without the option', async () => {
    const dir = backgroundDirectory();
    const owner = await Opener.open({ dir });
    const server = await open({ dir });
    const { url } = server;
    expect(pidOf(server)).toBe(owner.child.pid);
    await owner.run("db.set('k', 'v'), server.close()");
    const client = new Redis(url);
    onTestFinished(() => client.disconnect());
    expect([await client.get('k'), server.url]).toEqual(['v', url]);
    expect(pidOf(server)).not.toBe(process.pid);
  });

  test('reports why it cannot start, and leaves no process', async () => {
    const dir = backgroundDirectory();
    writeFileSync(join(dir, 'dump.rdb'), 'no snapshot');
    await expect(open({ dir })).rejects.toMatchObject({
      code: 'SKEIN_START_FAILED',
      message: expect.stringContaining('dump.rdb'),
    });
    expect(await serverPidOf(dir)).toBe(null);
  });
});

test.for([{ dir: undefined }, { appendonly: false }, { background: { idleTimeout: -1 } }, { background: { idle: 1 } }])(
  'background is refused with %j',
  async (options) => {
    const opening = open({ dir: newDirectory(), ...options } as ServerOptions);
    await expect(opening).rejects.toMatchObject({ code: 'SKEIN_INVALID_OPTION' });
  },
);

test('package versions are ordered by their numbers, with pre-releases first', () => {
  const versions = ['0.1.0-rc.2', '0.1.0-rc.10', '0.1.0', '0.1.1', '0.2.0', '0.10.0', '1.0.0'];
  for (const [i, one] of versions.entries())
    expect(versions.filter((other) => isNewer(one, other))).toEqual(versions.slice(0, i));
});
