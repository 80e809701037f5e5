/**
 * Tests a symlink attack: another user with write access to the directory replaces a new file with a symbolic link, so
 * that the server would change the permissions of the link's target.
 */
import fs from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { IpcPath } from '../../../src/embedded/join/ipc-path.ts';
import { lockFile } from '../../../src/env/file-lock.ts';
import { changeRights, OPEN, systemFiles } from '../../../src/env/files.ts';

const REFUSED = 'has been replaced by a symbolic link';

describe.runIf(process.platform === 'linux')('a symlink attack does not change the permissions of the target', () => {
  let dir: string;
  let target: string;
  const modeOf = (path: string): number => fs.statSync(path).mode & 0o777;

  function plantLink(path: string): void {
    fs.renameSync(path, join(dir, 'moved'));
    fs.symlinkSync(target, path);
  }

  function plantAfterListen(): void {
    const { listen } = net.Server.prototype;
    vi.spyOn(net.Server.prototype, 'listen').mockImplementationOnce(function (this: net.Server, options) {
      listen.call(this, options);
      plantLink((options as net.ListenOptions).path!);
      return this;
    });
  }

  beforeEach(() => {
    dir = fs.mkdtempSync(join(tmpdir(), 'skein-links-'));
    target = join(dir, 'secret');
    fs.writeFileSync(target, '', { mode: 0o400 });
  });
  afterEach(() => {
    vi.restoreAllMocks();
    fs.rmSync(dir, { recursive: true });
  });

  test('when the link replaces the lock file', () => {
    plantAfterListen();
    expect(() => lockFile(dir, 'data')).toThrow(REFUSED);
    expect(modeOf(target)).toBe(0o400);
  });

  test('when the link replaces the IPC socket file', async () => {
    const [ipcPath, listener] = [new IpcPath({ dir, name: 'data' }), net.createServer()];
    onTestFinished(() => void listener.close(() => ipcPath.close()));
    plantAfterListen();
    await expect(ipcPath.listen(listener)).rejects.toThrow(REFUSED);
    expect(modeOf(target)).toBe(0o400);
  });

  test('when the link replaces a file that is renamed over another', () => {
    const [from, to] = [join(dir, 'new'), join(dir, 'old')];
    fs.writeFileSync(to, '');
    fs.symlinkSync(target, from);
    expect(() => systemFiles.rename(from, to)).toThrow(REFUSED);
    expect(modeOf(target)).toBe(0o400);
  });

  test('when the link is created between the check and chmod', () => {
    const path = join(dir, 'new');
    fs.writeFileSync(path, '');
    changeRights(path, (file) => {
      plantLink(path);
      fs.chmodSync(file, 0o666);
    });
    expect([modeOf(target), modeOf(join(dir, 'moved'))]).toEqual([0o400, 0o666]);
  });
});

test.runIf(process.platform === 'linux')('a data file is written through a link only in a private directory', () => {
  const dir = fs.mkdtempSync(join(tmpdir(), 'skein-links-'));
  onTestFinished(() => fs.rmSync(dir, { recursive: true }));
  fs.writeFileSync(join(dir, 'target'), '');
  fs.symlinkSync('target', join(dir, 'link'));
  const open = (): void => systemFiles.close(systemFiles.open(join(dir, 'link'), OPEN.update));
  open();
  fs.chmodSync(dir, 0o770);
  expect(open).toThrow('ELOOP');
});
