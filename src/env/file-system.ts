/**
 * The file system as a server sees it: the synchronous calls of `Files`, metadata, locks, and calls that run in libuv's
 * thread pool, so that a slow disk does not block the calling thread. All methods fail with the system error.
 */
import fs from 'node:fs';
import { basename, dirname, isAbsolute } from 'node:path';
import { promisify } from 'node:util';
import { type FileLock, fileIdentity, lockFile } from './file-lock.ts';
import {
  dataPermissions,
  type Files,
  findForeignLink,
  ignoreUnsupportedSync,
  inheritPermissions,
  meansAbsent,
  OPEN,
  type OpenMode,
  OWNER_ONLY,
  realDirectory,
  replaceFile,
  systemFiles,
} from './files.ts';
import { IS_WINDOWS, renameInPool } from './windows-files.ts';

export type FileStatus = Pick<
  fs.Stats,
  'size' | 'mode' | 'dev' | 'ino' | 'nlink' | 'ctimeMs' | 'isFile' | 'isDirectory'
>;

/** The size of a file system, and how much of it this user can still fill. */
export interface DiskSpace {
  readonly totalBytes: number;
  readonly freeBytes: number;
}

export interface FileSystem extends Files {
  readonly inPool: PooledFiles;
  /** Returns the status of a file or directory, following symbolic links. Throws ENOENT if it does not exist. */
  status(path: string): FileStatus;
  statusOfOpen(fd: number): FileStatus;
  /** Returns the space of the file system that contains `path`. */
  space(path: string): DiskSpace;
  /** Creates a hard link. Not every file system supports that. */
  link(from: string, to: string): void;
  /** Copies a file. The copy is not synced. */
  copy(from: string, to: string): void;
  changeMode(path: string, mode: number): void;
  /** Reads a settings file. Unlike `readWhole`, it also works for a pipe or device, whose size is unknown. */
  readToEnd(path: string): Buffer;
  /** Writes a small file with the default permissions and without a sync: replaces its content, or appends to it. */
  writeText(path: string, text: string, flag: 'w' | 'a'): void;
  /** Resolves symbolic links and returns the final target, which need not exist. */
  linkTarget(path: string): string;
  /** See `realDirectory` in files.ts. */
  realDirectory(path: string): string | null;
  /** See `findForeignLink` in files.ts. */
  findForeignLink(path: string, depth: number): string | null;
  /** See `fileIdentity` in file-lock.ts. Unlike `status`, it is exact for 64-bit inode numbers. */
  identity(path: string): string;
  /** See `lockFile` in file-lock.ts. */
  lock(parent: string, name: string): FileLock | null;
}

/** Calls that work like their namesakes in `Files` and `FileSystem`. Both kinds share their file descriptors. */
export interface PooledFiles {
  open(path: string, mode: OpenMode, permissions?: number): Promise<number>;
  close(fd: number): Promise<void>;
  size(fd: number): Promise<number>;
  readAt(fd: number, buf: Uint8Array, offset: number, length: number, position: number): Promise<number>;
  writeAt(fd: number, buf: Uint8Array, offset: number, length: number, position: number): Promise<number>;
  truncate(fd: number, bytes: number): Promise<void>;
  syncData(fd: number): Promise<void>;
  syncDirectory(path: string): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  removeDirectory(path: string): Promise<void>;
  space(path: string): Promise<DiskSpace>;
}

const pooledFiles: PooledFiles = {
  async open(path, mode, permissions) {
    if (mode === OPEN.create) return promisify(fs.open)(path, 'wx+', permissions ?? dataPermissions(path));
    return promisify(fs.open)(path, mode === OPEN.read ? 'r' : 'r+');
  },
  close: (fd) => promisify(fs.close)(fd),
  size: async (fd) => (await promisify(fs.fstat)(fd)).size,
  readAt: async (...args) => (await promisify(fs.read)(...args)).bytesRead,
  writeAt: async (...args) => (await promisify(fs.write)(...args)).bytesWritten,
  truncate: (fd, bytes) => promisify(fs.ftruncate)(fd, bytes),
  syncData: (fd) => promisify(fs.fdatasync)(fd),
  async syncDirectory(path) {
    if (IS_WINDOWS) return;
    const directory = await fs.promises.open(path, 'r');
    await directory
      .sync()
      .catch(ignoreUnsupportedSync)
      .finally(() => directory.close());
  },
  async rename(from, to) {
    inheritPermissions(from, to);
    await renameInPool(from, to);
  },
  remove: (path) => fs.promises.rm(path, { force: true }),
  removeDirectory: (path) => fs.promises.rm(path, { recursive: true, force: true }),
  space: async (path) => spaceOf(await fs.promises.statfs(path)),
};

export const systemFileSystem: FileSystem = {
  ...systemFiles,
  inPool: pooledFiles,
  status: (path) => fs.statSync(path),
  statusOfOpen: (fd) => fs.fstatSync(fd),
  space: (path) => spaceOf(fs.statfsSync(path)),
  link: (from, to) => fs.linkSync(from, to),
  copy: (from, to) => fs.copyFileSync(from, to),
  changeMode: (path, mode) => fs.chmodSync(path, mode),
  readToEnd: (path) => fs.readFileSync(path),
  writeText: (path, text, flag) => fs.writeFileSync(path, text, { flag }),
  linkTarget,
  realDirectory,
  findForeignLink,
  identity: fileIdentity,
  lock: lockFile,
};

/**
 * Blocks are counted in units of `frsize`. `bsize` is the preferred size of a transfer, which on virtiofs is 256 times
 * larger.
 */
function spaceOf({ blocks, bavail, frsize }: fs.StatsFs): DiskSpace {
  return { totalBytes: blocks * frsize, freeBytes: bavail * frsize };
}

function linkTarget(path: string): string {
  if (fs.statSync(path, { throwIfNoEntry: false }) !== undefined) return fs.realpathSync.native(path);
  if (fs.lstatSync(path, { throwIfNoEntry: false }) === undefined) return path;
  const next = fs.readlinkSync(path);
  // Do not normalize the path: `..` after a symlinked directory refers to the parent of the link's target.
  return linkTarget(isAbsolute(next) ? next : `${dirname(path)}/${next}`);
}

/** Works like `FileSystem.status`, but returns undefined if nothing exists at `path`. */
export function statusIfExists(files: FileSystem, path: string): FileStatus | undefined {
  try {
    return files.status(path);
  } catch (error) {
    if (meansAbsent(error)) return undefined;
    throw error;
  }
}

/**
 * Like `replaceFile`, for an operator's configuration file that may contain passwords. If `path` is a symbolic link,
 * its target is replaced, so that other readers of the target see the change.
 */
export function replaceSettingsFile(files: FileSystem, path: string, content: Buffer): void {
  const target = files.linkTarget(path);
  replaceFile(files, dirname(target), basename(target), content, OWNER_ONLY);
}

/** Writes all of `bytes` at `position` in the thread pool, retrying after short writes. */
export async function writeAllInPool(files: FileSystem, fd: number, bytes: Uint8Array, position: number) {
  for (let at = 0; at < bytes.length;) {
    const length = Math.min(bytes.length - at, MAX_POOLED_WRITE_BYTES);
    const written = await files.inPool.writeAt(fd, bytes, at, length, position + at);
    if (written <= 0) throw new Error('the write system call wrote 0 bytes');
    at += written;
  }
}

const MAX_POOLED_WRITE_BYTES = 2 ** 26;

/** Works like `replaceFile` in the thread pool. */
export async function replaceFileInPool(files: FileSystem, path: string, content: Buffer, permissions?: number) {
  const { inPool } = files;
  const temporary = `${dirname(path)}/temp-${basename(path)}`;
  // Remove any temporary file left by a crash, because overwriting it would keep its old permissions.
  await inPool.remove(temporary);
  const fd = await inPool.open(temporary, OPEN.create, permissions);
  try {
    await writeAllInPool(files, fd, content, 0);
    await inPool.syncData(fd);
  } finally {
    await inPool.close(fd);
  }
  await inPool.rename(temporary, path);
  await inPool.syncDirectory(dirname(path));
}

/**
 * Keeps a file open, so that removing or replacing it frees no disk blocks. Freeing them is slow for a large file, and
 * can wait for the disk even for a small one (the mount option `discard`). Returns a function that closes the file in
 * the thread pool; its promise never rejects. Windows cannot replace an open file, so there it has no effect.
 */
export function retainBlocks(files: FileSystem, path: string): () => Promise<void> {
  try {
    if (IS_WINDOWS) return async () => {};
    const fd = files.open(path, OPEN.read);
    // The descriptor is released even if close fails.
    return () => files.inPool.close(fd).catch(() => {});
  } catch {
    // If the file cannot be opened, its blocks are freed synchronously.
    return async () => {};
  }
}

/**
 * Unlinks a file immediately, and frees its disk blocks in the background. Throws synchronously like `Files.remove`.
 * The promise never rejects.
 */
export function removeInBackground(files: FileSystem, path: string): Promise<void> {
  const release = retainBlocks(files, path);
  try {
    files.remove(path);
  } catch (error) {
    void release();
    throw error;
  }
  return release();
}
