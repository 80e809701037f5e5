/** The lock of a directory whose file system has no Unix sockets. */
import fs, { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { IpcPath } from '../../../src/embedded/join/ipc-path.ts';
import { lockFile } from '../../../src/env/file-lock.ts';

let directory: string;
beforeEach(() => {
  directory = fs.realpathSync(mkdtempSync(join(tmpdir(), 'skein-lock-')));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(directory, { recursive: true, force: true });
});

const { listen } = net.Server.prototype;
const failure = (code: string) => Object.assign(new Error(code), { code, syscall: 'planted' });

/** Makes each Unix socket bind to the path that `move` returns. */
function moveSockets(move: (path: string) => string): void {
  vi.spyOn(net.Server.prototype, 'listen').mockImplementation(function (this: net.Server, options) {
    return listen.call(this, { ...options, path: move(options.path) });
  });
}

const unbindable = (path: string): string => (path.startsWith(directory) ? join(directory, 'none', 'socket') : path);

const FILE_SYSTEMS = {
  'cannot bind a socket': () => moveSockets(unbindable),
  'cannot change the mode of a socket': () =>
    vi.spyOn(fs, 'chmodSync').mockImplementation(() => {
      throw failure('EINVAL');
    }),
};

describe.runIf(process.platform === 'linux')('on Linux', () => {
  describe.each(Object.entries(FILE_SYSTEMS))('a file system that %s', (_, simulate) => {
    test('has one holder per name', () => {
      simulate();
      const [first, other] = [lockFile(directory, 'a')!, lockFile(directory, 'b')!];
      expect(lockFile(directory, 'a')).toBeNull();
      first.release();
      const second = lockFile(directory, 'a')!;
      expect(readdirSync(directory).sort()).toEqual(['.skein-a.lock', '.skein-b.lock']);
      rmSync(join(directory, '.skein-a.lock'));
      expect([second.isLost(), other.isLost()]).toEqual([true, false]);
      for (const lock of [second, other]) lock.release();
    });

    test('gets an IPC file with the address of a socket elsewhere', async () => {
      simulate();
      const [path, listener] = [new IpcPath({ dir: directory, name: 'a' }), net.createServer()];
      await path.listen(listener);
      onTestFinished(() => void listener.close());
      expect(path.find()).toEqual({ address: listener.address(), secret: path.secret });
      path.close();
      expect(readdirSync(directory)).toEqual([]);
    });
  });

  test('flock excludes a contender in another network namespace', () => {
    moveSockets(unbindable);
    const lock = lockFile(directory, 'a')!;
    moveSockets((path) => (path.startsWith('\0') ? `${path}-other` : unbindable(path)));
    expect(lockFile(directory, 'a')).toBeNull();
    lock.release();
  });

  test('a contender that can create a socket respects a holder that could not', () => {
    moveSockets(unbindable);
    const lock = lockFile(directory, 'a')!;
    vi.restoreAllMocks();
    expect(lockFile(directory, 'a')).toBeNull();
    lock.release();
    expect(lockFile(directory, 'a')!.release()).toBeUndefined();
  });

  test("a link's target is locked from inside if its parent is not writable", () => {
    const [parent, target] = [join(directory, 'disk'), join(directory, 'disk', 'aof')];
    mkdirSync(target, { recursive: true });
    symlinkSync(target, join(directory, 'link'));
    moveSockets((path) => (path.startsWith(`${parent}/.`) ? unbindable(path) : path));
    vi.spyOn(fs, 'writeFileSync').mockImplementation(() => {
      throw failure('EACCES');
    });
    const lock = lockFile(directory, 'link')!;
    vi.restoreAllMocks();
    expect(lockFile(parent, 'aof')).toBeNull();
    lock.release();
  });
});
