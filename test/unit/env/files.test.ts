import { once } from 'node:events';
import fs, { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { getSystemErrorName } from 'node:util';
import { Worker } from 'node:worker_threads';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { replaceFileInPool, systemFileSystem } from '../../../src/env/file-system.ts';
import {
  ERRNO,
  errnoOf,
  errnoText,
  isNoSpace,
  OPEN,
  readFully,
  readWhole,
  realDirectory,
  replaceFile,
  systemFiles,
  writeAllParts,
} from '../../../src/env/files.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'skein-files-'));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(directory, { recursive: true, force: true });
});

function errnoFrom(run: () => void): number {
  try {
    run();
  } catch (error) {
    return errnoOf(error);
  }
  return 0;
}

test('a file is created exclusively, written and read at positions, and truncated', () => {
  const path = `${directory}/a`;
  const fd = systemFiles.open(path, OPEN.create);
  expect(getSystemErrorName(errnoFrom(() => systemFiles.open(path, OPEN.create)))).toBe('EEXIST');
  writeAllParts(systemFiles, fd, [Buffer.from('hello '), Buffer.from('world')], 0);
  expect(systemFiles.writeAt(fd, Buffer.from('xHELLO'), 1, 5, 0)).toBe(5);
  systemFiles.syncData(fd);
  expect(systemFiles.size(fd)).toBe(11);
  const buf = Buffer.alloc(20);
  expect(readFully(systemFiles, fd, buf, 20, 6)).toBe(5);
  expect(readWhole(systemFiles, path).toString()).toBe('HELLO world');
  systemFiles.truncate(fd, 5);
  systemFiles.close(fd);
  expect(readWhole(systemFiles, path).toString()).toBe('HELLO');
});

test('a file is replaced atomically, even after an interrupted replacement', () => {
  writeFileSync(`${directory}/temp-m`, 'rubbish');
  replaceFile(systemFiles, directory, 'm', Buffer.from('one'));
  replaceFile(systemFiles, directory, 'm', Buffer.from('two'));
  expect(readFileSync(`${directory}/m`, 'utf8')).toBe('two');
  expect(systemFiles.list(directory)).toEqual(['m']);
});

test('directories are created, renamed and removed', () => {
  expect(systemFiles.list(`${directory}/none`)).toEqual([]);
  systemFiles.makeDirectory(`${directory}/x/y`);
  systemFiles.makeDirectory(`${directory}/x/y`);
  systemFiles.rename(`${directory}/x`, `${directory}/z`);
  systemFiles.syncDirectory(directory);
  expect(systemFiles.exists(`${directory}/z/y`)).toBe(true);
  systemFiles.removeDirectory(`${directory}/z`);
  systemFiles.removeDirectory(`${directory}/z`);
  systemFiles.remove(`${directory}/z`);
  expect(systemFiles.exists(`${directory}/z`)).toBe(false);
});

test('renaming a directory replaces an empty directory, and fails for a non-empty one', () => {
  for (const name of ['new/inner', 'empty', 'full/kept']) systemFiles.makeDirectory(`${directory}/${name}`);
  expect(() => systemFiles.rename(`${directory}/new`, `${directory}/full`)).toThrow();
  systemFiles.rename(`${directory}/new`, `${directory}/empty`);
  expect(['empty', 'full'].map((name) => systemFiles.list(`${directory}/${name}`))).toEqual([['inner'], ['kept']]);
});

test.each([
  ['on this thread', (content: Buffer) => replaceFile(systemFiles, directory, 'm', content)],
  ['in the pool', (content: Buffer) => replaceFileInPool(systemFileSystem, `${directory}/m`, content)],
])('a file that a reader has open for a moment is replaced %s', async (_, replace) => {
  await replace(Buffer.from('one'));
  // The reader keeps the file open for 20 ms after the replacement has begun.
  const reader = new Worker(
    `const fs = require('node:fs'), { parentPort, workerData: directory } = require('node:worker_threads');
     const fd = fs.openSync(directory + '/m', 'r');
     parentPort.postMessage('open');
     while (!fs.existsSync(directory + '/temp-m') && fs.readFileSync(directory + '/m', 'utf8') === 'one');
     Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
     fs.closeSync(fd);`,
    { eval: true, workerData: directory },
  );
  await once(reader, 'message');
  await Promise.all([once(reader, 'exit'), replace(Buffer.from('two'))]);
  expect(readFileSync(`${directory}/m`, 'utf8')).toBe('two');
});

test('errors are converted to errno values and system messages', () => {
  expect(errnoFrom(() => systemFiles.open(`${directory}/none`, OPEN.read))).toBe(ERRNO.ENOENT);
  expect(errnoText(ERRNO.ENOENT)).toBe('no such file or directory');
  expect(errnoText(ERRNO.ENOSPC)).toMatch(/no space left/);
  expect(errnoOf(new Error('anything'))).toBe(ERRNO.EIO);
  expect(Object.values(ERRNO).map(getSystemErrorName)).toEqual(Object.keys(ERRNO));
  expect(Object.values(ERRNO).filter(isNoSpace)).toEqual([ERRNO.ENOSPC]);
});

test('more than 2 GiB are written in parts, because Node.js counts one write in an int32', () => {
  // The buffer is never touched, so it uses no memory.
  const gibibyte = new Uint8Array(2 ** 30);
  const writes: number[][] = [];
  const files = {
    ...systemFiles,
    writePartsAt: (_fd: number, parts: Uint8Array[], position: number): number => {
      const bytes = parts.reduce((sum, part) => sum + part.length, 0);
      writes.push([position, bytes]);
      return bytes;
    },
  };
  writeAllParts(files, 0, [gibibyte.subarray(5), gibibyte, gibibyte, Buffer.from('end')], 7);
  expect(Math.max(...writes.map(([, bytes]) => bytes))).toBeLessThan(2 ** 31);
  let position = 7;
  for (const [at, bytes] of writes) {
    expect(at).toBe(position);
    position += bytes;
  }
  expect(position).toBe(7 + 3 * 2 ** 30 - 5 + 3);
});

const failure = (code: string) => Object.assign(new Error(code), { code, syscall: 'planted' });

test('a path is absent only if its lookup proves that', () => {
  writeFileSync(`${directory}/file`, '');
  for (const name of ['none', 'file/below', 'n'.repeat(300), 'a\0b']) {
    const path = `${directory}/${name}`;
    expect([systemFiles.exists(path), systemFiles.list(path), realDirectory(path)]).toEqual([false, [], null]);
  }
  symlinkSync('loop', `${directory}/loop`);
  for (const lookUp of [systemFiles.exists, systemFiles.list, realDirectory])
    expect(() => lookUp(`${directory}/loop`)).toThrow('ELOOP');
});

test.each([
  ['EINVAL', false],
  ['EBADF', false],
  ['EIO', true],
])('the sync of a directory that gives %s fails: %s', async (code, fails) => {
  vi.spyOn(fs, 'fsyncSync').mockImplementation(() => {
    throw failure(code);
  });
  const handle = { sync: () => Promise.reject(failure(code)), close: async () => {} };
  vi.spyOn(fs.promises, 'open').mockResolvedValue(handle as never);
  const syncs = [
    async () => systemFiles.syncDirectory(directory),
    () => systemFileSystem.inPool.syncDirectory(directory),
  ];
  for (const { status } of await Promise.allSettled(syncs.map((sync) => sync())))
    expect(status).toBe(fails ? 'rejected' : 'fulfilled');
});

test('disk space is counted in fragments, not in preferred transfers', () => {
  const statfs = vi.spyOn(fs, 'statfsSync');
  statfs.mockReturnValue({ blocks: 100, bavail: 10, bsize: 2 ** 20, frsize: 4096 } as never);
  expect(systemFileSystem.space(directory)).toEqual({ totalBytes: 409_600, freeBytes: 40_960 });
});
