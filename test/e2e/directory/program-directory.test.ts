/** Tests how the library and the tools reach a server through its directory. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, chownSync, existsSync, readdirSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ServerOptions, SkeinServer } from '../../../src/embedded/program-api.ts';
import { builtLibrary } from '../../support/built-library.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerProcess } from '../../support/server-process.ts';
import { skein } from '../moving/moved-data.ts';
import { Opener } from './opener.ts';
import { backgroundDirectory, newDirectory } from './surroundings.ts';

const { createServer } = await builtLibrary();

async function open(options: ServerOptions): Promise<SkeinServer> {
  const server = await createServer({ ownerTimeout: 120_000, ...options });
  onTestFinished(() => server.close());
  return server;
}

async function programOn(directory: string, options: Options = {}, port?: number): Promise<ServerProcess> {
  const start = { command: SKEIN, directory, port, options: { appendonly: 'yes', requirepass: 'secret', ...options } };
  const program = await ServerProcess.start({ ...start, skeinOptions: { workers: 2, shards: 4 } });
  onTestFinished(() => program.remove());
  return program;
}

describe('the library', () => {
  test('joins the skein program, and waits for its restart instead of taking over', async () => {
    const dir = newDirectory();
    const program = await programOn(dir);
    const { db, url } = await open({ dir, background: true });
    expect(url).toBe(`redis://:secret@127.0.0.1:${program.port}`);
    const keys = ['a', 'b', 'c', 'd', 'e'];
    expect(db.transaction((tx) => keys.map((key) => tx.incr(key)))).toEqual([1, 1, 1, 1, 1]);
    for (const end of ['stop', 'kill'] as const) {
      const running = end === 'stop' ? program : await programOn(dir, {}, program.port);
      await db.async.incr('n');
      await running[end]();
    }
    const waiting = db.async.incr('n');
    await programOn(dir, {}, program.port);
    expect([await waiting, db.mget(keys)]).toEqual([3, keys.map(() => '1')]);
  });

  test('does not change the settings of the program', async () => {
    const dir = newDirectory();
    await programOn(dir, { hz: 20 });
    const application = await Opener.start();
    await application.run("void (globalThis.warned = new Promise((resolve) => process.on('warning', resolve)))");
    await application.open({ dir, hz: 30 });
    expect(await application.run('warned.then(String)')).toContain('hz');
    expect(await application.run("db.async.call('CONFIG', 'GET', 'hz')")).toEqual({ hz: '20' });
  });

  test.runIf(process.getuid?.() === 0)('tells a second OS user that it cannot take over, and waits', async () => {
    const [dir, guest] = [newDirectory(), await Opener.start()];
    const owner = await Opener.open({ dir });
    // Load the library's code while its files are readable.
    await guest.open({ dir });
    await guest.run('server.close()');
    await owner.run('server.close()');
    chownSync(dir, 0, 65534);
    chmodSync(dir, 0o775);
    await owner.run('process.umask(0o002), process.setgid(65534)');
    await owner.open({ dir });
    await guest.run('process.setgroups([]), process.setgid(65534), process.setuid(65534)');
    await guest.run("void (globalThis.warned = new Promise((resolve) => process.on('warning', resolve)))");
    await guest.open({ dir, ownerTimeout: 120_000 });
    expect(await guest.run('warned.then(String)')).toContain('calls will fail when its owner exits');
    await owner.run("db.set('k', 'v'), server.close()");
    const waiting = guest.run("db.get('k')");
    await owner.open({ dir });
    expect(await waiting).toBe('v');
  });
});

describe('the tools with --dir', () => {
  const SERVERS = {
    'an application': (dir: string) => open({ dir, port: false }),
    'a background server': (dir: string) => open({ dir, background: true }),
    'the skein program': (dir: string) => programOn(dir),
    'the skein program without an AOF': (dir: string) => programOn(dir, { appendonly: 'no', save: '3600 1' }),
  };

  test.for(Object.entries(SERVERS))('reach %s without a password', async ([, start]) => {
    const [dir, copy] = [backgroundDirectory(), newDirectory()];
    await start(dir);
    expect(await skein('cli', '--dir', dir, '-n', '2', 'SET', 'k', 'v')).toEqual({ code: 0, text: 'OK\n' });
    expect(await skein('health', '--dir', dir)).toMatchObject({ code: 0 });
    expect(await skein('backup', join(copy, 'dump.rdb'), '--dir', dir)).toMatchObject({ code: 0 });
    expect((await open({ dir: copy })).db.withDatabase(2).get('k')).toBe('v');
    const { text } = await skein('tune', '--live', '--dir', dir, '--seconds', '1', '--json');
    expect(JSON.parse(text)).toMatchObject({ checked: expect.arrayContaining(['disk-full']) });
  });

  test('serve a stopped directory only for skein cli, which keeps its writes', async () => {
    const dir = newDirectory();
    await (await open({ dir })).close();
    const files = readdirSync(dir);
    expect(await skein('cli', '--dir', dir, 'INCR', 'n')).toEqual({ code: 0, text: '1\n' });
    expect(readdirSync(dir)).toEqual(files);
    for (const words of [['health'], ['backup', join(newDirectory(), 'dump.rdb')], ['tune', '--live']])
      expect(await skein(...words, '--dir', dir)).toEqual({
        code: 1,
        text: expect.stringMatching(`${basename(dir)}.*no server runs`),
      });
    expect((await open({ dir })).db.get('n')).toBe('1');
  });

  test('serve the directory of a stopped program while an application waits for that program', async () => {
    const dir = newDirectory();
    const program = await programOn(dir);
    const application = await Opener.open({ dir, ownerTimeout: 120_000 });
    await program.stop();
    for (const n of [1, 2]) expect(await skein('cli', '--dir', dir, 'INCR', 'n')).toEqual({ code: 0, text: `${n}\n` });
    await programOn(dir, {}, program.port);
    expect(await application.run("db.get('n')")).toBe('2');
  });

  test('serve a directory while a process waits that lacks the aclfile to take over', async () => {
    const dir = newDirectory();
    const aclfile = join(dir, 'users.acl');
    writeFileSync(aclfile, '');
    chmodSync(dir, 0o775);
    const owner = await Opener.open({ dir, aclfile });
    await Opener.open({ dir, ownerTimeout: 120_000 });
    await owner.run('server.close()');
    const answer = await skein('cli', '--dir', dir, '-r', '5', '-i', '0.3', 'INCR', 'n');
    expect(answer).toEqual({ code: 0, text: '1\n2\n3\n4\n5\n' });
  });

  test.runIf(process.getuid?.() === 0)(
    'tell an OS user who may not write the AOF why they cannot load it',
    async () => {
      const [dir, guest] = [newDirectory(), await Opener.start()];
      await (await open({ dir })).close();
      chmodSync(dir, 0o755);
      // Load the CLI's code while its files are readable.
      const source = new URL('../../../src/tools/cli/stopped-directory.ts', import.meta.url);
      await guest.run(`import('${source}').then((module) => void (globalThis.cli = module))`);
      await guest.run('process.setgroups([]), process.setgid(65534), process.setuid(65534)');
      await expect(guest.run(`cli.whileServing(${JSON.stringify(dir)}, async () => 0)`)).rejects.toThrow(
        `skein cli cannot open it: this OS user may not write the files in ${join(dir, 'appendonlydir')}`,
      );
    },
  );

  test('run at the same time on a stopped directory', async () => {
    const dir = newDirectory();
    await (await open({ dir })).close();
    const results = await Promise.all([1, 2, 3].map(() => skein('cli', '--dir', dir, 'INCR', 'n')));
    expect(results.map(({ text }) => text).sort()).toEqual(['1\n', '2\n', '3\n']);
  });

  test('leave a stopped directory to an application, which gets its own settings', async () => {
    const dir = backgroundDirectory();
    await (await open({ dir })).close();
    const cli = spawn(SKEIN.program, [...SKEIN.args, 'cli', '--dir', dir]);
    onTestFinished(() => void cli.kill());
    cli.stdin.write('INCR n\n');
    expect(String(await once(cli.stdout, 'data'))).toBe('1\n');
    cli.stdout.pause();
    const { db, port } = await open({ dir, background: true, databases: 32 });
    expect([db.incr('n'), db.withDatabase(20).incr('n')]).toEqual([2, 1]);
    expect(db.call('INFO', 'server')).toContain(`tcp_port:${port}\r`);
    // As in redis-cli, the first command finds the connection closed, and the next one reconnects.
    cli.stdin.end('PING\nINCR n\n');
    expect((await cli.stdout.toArray()).join('')).toBe('3\n');
  });

  test.for<[Options, string]>([
    [{ appenddirname: 'aof', save: '3600 1' }, 'no appendonlydir'],
    [{ appendonly: 'no', save: '3600 1' }, 'no appendonlydir'],
    [{ appendfilename: 'my.aof' }, 'appendfilename'],
    [{ 'cluster-enabled': 'yes' }, 'cluster node'],
  ])('refuse a stopped directory that was written with %j', async ([options, reason]) => {
    const dir = newDirectory();
    await (await programOn(dir, options)).stop();
    expect(await skein('cli', '--dir', dir, 'SET', 'k', 'v')).toEqual({
      code: 1,
      text: expect.stringContaining(reason),
    });
  });

  test('create nothing for a mistyped directory, and refuse an address beside it', async () => {
    const dir = join(newDirectory(), 'dta');
    expect(await skein('cli', '--dir', dir, 'PING')).toEqual({ code: 1, text: expect.stringContaining(dir) });
    expect(existsSync(dir)).toBe(false);
    for (const tool of ['cli', 'health'])
      expect((await skein(tool, '--dir', dir, '-p', '1')).text).toContain('cannot be used with --dir');
  });
});
