/** The system calls on files of one simulated process. */
import { constants } from 'node:fs';
import { resolve } from 'node:path/posix';
import type { FileStatus, FileSystem, PooledFiles } from '../../../../src/env/file-system.ts';
import { OPEN } from '../../../../src/env/files.ts';
import { Directory, type Disk, type Entry, File, systemError } from './disk.ts';

/** What the calls of one thread need from its process. */
export interface FileContext {
  readonly disk: Disk;
  /** The open files of the process, by descriptor. */
  readonly descriptors: Map<number, File>;
  readonly readAheadBytes: number;
  /** Called before each call that changes the disk. It may inject a fault, and throws if the process has ended. */
  beforeChange(syscall: string): void;
  /** Called before each sync. Returns false if the sync fails. */
  beforeSync(): boolean;
  /** Runs a call of the thread pool after the disk's delay, and settles the promise on the calling thread. */
  inPool<Result>(call: () => Result): Promise<Result>;
}

const FIRST_DESCRIPTOR = 20;

export function simulatedFiles(context: FileContext): FileSystem {
  const { disk, descriptors } = context;
  const fileOf = (fd: number, syscall: string): File => {
    const file = descriptors.get(fd);
    if (file === undefined) throw systemError('EBADF', syscall);
    return file;
  };
  const contentOf = (path: string): Buffer => fileAt(disk, path).content.view();
  const changing =
    <Args extends unknown[], Result>(syscall: string, call: (...args: Args) => Result) =>
    (...args: Args): Result => {
      context.beforeChange(syscall);
      return call(...args);
    };
  const replace = (path: string, bytes: Buffer, appends: boolean): void => {
    const file = disk.find(path) === undefined ? disk.createFile(path) : fileAt(disk, path);
    if (!appends) disk.truncate(file, 0);
    if (disk.write(file, bytes, file.content.size) < bytes.length) throw systemError('ENOSPC', 'write', path);
  };
  const files: Omit<FileSystem, 'inPool'> = {
    readAheadBytes: () => context.readAheadBytes,
    open(path, mode) {
      if (mode === OPEN.create) context.beforeChange('open');
      const file = mode === OPEN.create ? disk.createFile(path) : fileAt(disk, path);
      // As in POSIX, the lowest free descriptor is used, so a stale descriptor soon names another file.
      let fd = FIRST_DESCRIPTOR;
      while (descriptors.has(fd)) fd++;
      descriptors.set(fd, file);
      file.descriptors++;
      return fd;
    },
    close(fd) {
      disk.close(fileOf(fd, 'close'));
      descriptors.delete(fd);
    },
    size: (fd) => fileOf(fd, 'fstat').content.size,
    readAt(fd, buf, offset, length, position) {
      const bytes = fileOf(fd, 'read')
        .content.view()
        .subarray(position, position + length);
      buf.set(bytes, offset);
      return bytes.length;
    },
    writeAt: changing('write', (fd, buf, offset, length, position) =>
      disk.write(fileOf(fd, 'write'), buf.subarray(offset, offset + length), position),
    ),
    writePartsAt: changing('write', (fd, parts, position) =>
      disk.write(fileOf(fd, 'write'), Buffer.concat(parts), position),
    ),
    truncate: changing('ftruncate', (fd, bytes) => disk.truncate(fileOf(fd, 'ftruncate'), bytes)),
    syncData: changing('fdatasync', (fd) => {
      const file = fileOf(fd, 'fdatasync');
      if (context.beforeSync()) return file.sync();
      file.failSync();
      throw systemError('EIO', 'fdatasync');
    }),
    syncDirectory: changing('fsync', (path) => {
      if (!context.beforeSync()) throw systemError('EIO', 'fsync', path);
      disk.syncDirectory(disk.directory(path, 'fsync'));
    }),
    rename: changing('rename', (from, to) => disk.rename(from, to)),
    remove: changing('unlink', (path) => {
      if (disk.find(path) instanceof Directory) throw systemError('EISDIR', 'unlink', path);
      disk.remove(path);
    }),
    removeDirectory: changing('rmdir', (path) => disk.remove(path)),
    exists: (path) => disk.find(path) !== undefined,
    isLinkOrMount: () => false,
    list: (path) => (disk.find(path) === undefined ? [] : [...disk.directory(path, 'scandir').entries.keys()]),
    makeDirectory: changing('mkdir', (path) => disk.makeDirectory(path)),
    status: (path) => statusOf(disk.get(path, 'stat')),
    statusOfOpen: (fd) => statusOf(fileOf(fd, 'fstat')),
    space: () => ({ totalBytes: disk.capacityBytes, freeBytes: Math.min(disk.freeBytes, disk.capacityBytes / 2) }),
    link: changing('link', (from, to) => void disk.link(fileAt(disk, from), to, 'link')),
    copy: changing('copyfile', (from, to) => replace(to, contentOf(from), false)),
    changeMode: (path, mode) => void (disk.get(path, 'chmod').mode = mode),
    readToEnd: (path) => Buffer.from(contentOf(path)),
    writeText: changing('write', (path, text, flag) => replace(path, Buffer.from(text), flag === 'a')),
    linkTarget: (path) => path,
    realDirectory: (path) => (disk.find(path) instanceof Directory ? resolve(path) : null),
    findForeignLink: () => null,
    identity: (path) => String(disk.find(path)?.ino ?? ''),
    lock(parent, name) {
      const [path, directory] = [resolve(parent, name), disk.directory(parent, 'bind')];
      if (disk.locks.get(path) === directory) return null;
      disk.locks.set(path, directory);
      return { isLost: () => disk.find(parent) !== directory, release: () => void disk.locks.delete(path) };
    },
  };
  const pooled = <Args extends unknown[], Result>(call: (...args: Args) => Result) => {
    return (...args: Args) => context.inPool(() => call(...args));
  };
  const inPool: PooledFiles = {
    open: pooled(files.open),
    close: pooled(files.close),
    size: pooled(files.size),
    readAt: pooled(files.readAt),
    writeAt: pooled(files.writeAt),
    truncate: pooled(files.truncate),
    syncData: pooled(files.syncData),
    syncDirectory: pooled(files.syncDirectory),
    rename: pooled(files.rename),
    remove: pooled(files.remove),
    removeDirectory: pooled(files.removeDirectory),
    space: pooled(files.space),
  };
  return { ...files, inPool };
}

function fileAt(disk: Disk, path: string): File {
  const entry = disk.get(path, 'open');
  if (entry instanceof Directory) throw systemError('EISDIR', 'open', path);
  return entry;
}

function statusOf(entry: Entry): FileStatus {
  const isFile = entry instanceof File;
  return {
    size: isFile ? entry.content.size : 4096,
    mode: entry.mode | (isFile ? constants.S_IFREG : constants.S_IFDIR),
    dev: 1,
    ctimeMs: isFile ? entry.ctimeMs : 0,
    ino: entry.ino,
    nlink: isFile ? entry.links : 2,
    isFile: () => isFile,
    isDirectory: () => !isFile,
  };
}
