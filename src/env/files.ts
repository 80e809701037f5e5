/**
 * The file system interface for the journal and recovery: synchronous calls on file descriptors. Tests replace it with
 * a model that can lose unsynced bytes or run out of space.
 *
 * File descriptors are process-wide: any thread can write and sync a file that another thread opened.
 */
import fs from 'node:fs';
import { constants as osConstants } from 'node:os';
import { dirname, resolve } from 'node:path';
import { getSystemErrorMessage } from 'node:util';
import { newBuffer } from '../../native-free-shm/available-memory.ts';
import { checkUpwards, WRITABLE_BY_OTHERS } from './compile-cache.ts';
import { IS_NODE } from './runtime.ts';
import { isError, isSystemError } from './thrown.ts';
import { IS_WINDOWS, renameOnWindows } from './windows-files.ts';

/** The open modes: read-only, read and write an existing file, or create a file that must not exist yet. */
export const OPEN = { read: 0, update: 1, create: 2 } as const;
export type OpenMode = (typeof OPEN)[keyof typeof OPEN];

/**
 * The permissions of a new file or directory: either a mode, to which the umask applies, or the path of a `model` whose
 * owner, group and mode are inherited. If the model does not exist, the default mode applies, and a process running as
 * root assigns the new entry to the owner of the parent directory.
 */
export type Rights = number | InheritedRights;
export type InheritedRights = { readonly model: string };

/**
 * All methods throw the system error on failure (see `errnoOf`). Reads and writes may transfer fewer bytes than
 * requested, so call them in a loop.
 */
export interface Files {
  /** Returns the buffer size for sequential reads. A reader grows its buffer for a longer record or value. */
  readAheadBytes(): number;
  /** Opens a file and returns its descriptor. A newly created file gets `rights` (default: `dataPermissions`). */
  open(path: string, mode: OpenMode, rights?: Rights): number;
  close(fd: number): void;
  size(fd: number): number;
  /** Returns the number of bytes read, 0 at the end of the file. */
  readAt(fd: number, buf: Uint8Array, offset: number, length: number, position: number): number;
  writeAt(fd: number, buf: Uint8Array, offset: number, length: number, position: number): number;
  /** Writes up to 1024 buffers consecutively at `position` (pwritev). Returns the number of bytes written. */
  writePartsAt(fd: number, parts: Uint8Array[], position: number): number;
  truncate(fd: number, bytes: number): void;
  /** Makes the content, and the metadata needed to read it, durable (fdatasync). */
  syncData(fd: number): void;
  /** Makes the entries of a directory durable, if its file system supports that. */
  syncDirectory(path: string): void;
  /**
   * Renames an entry. A file may replace a file, and then gets its permissions; a directory may replace an empty
   * directory.
   */
  rename(from: string, to: string): void;
  /** Removes a file. Does nothing if it does not exist. */
  remove(path: string): void;
  /** Removes a directory and its content; does nothing if it does not exist. */
  removeDirectory(path: string): void;
  /** Follows symbolic links. A lookup that fails, as with EIO or EACCES, throws: the file may well exist. */
  exists(path: string): boolean;
  /** Returns true for a symbolic link or a mount point, whose content can be on another file system than its parent. */
  isLinkOrMount(path: string): boolean;
  /** Returns the names in a directory, unordered, or none if it does not exist. */
  list(path: string): string[];
  /** Creates a directory and its parents. Only the last directory gets `rights`. */
  makeDirectory(path: string, rights?: InheritedRights): void;
}

export const systemFiles: Files = {
  // Each file of each shard leaves such a buffer as garbage, and a load hardly ever triggers a garbage collection.
  readAheadBytes: () => 256 * 1024,
  open(path, mode, rights) {
    if (mode !== OPEN.create) return mode === OPEN.read ? fs.openSync(path, 'r') : openToWrite(path);
    const fd = fs.openSync(path, 'wx+', typeof rights === 'number' ? rights : dataPermissions(path));
    try {
      if (typeof rights === 'object') inheritFromModel(path, rights.model);
      return fd;
    } catch (error) {
      fs.closeSync(fd);
      throw error;
    }
  },
  close(fd) {
    fs.closeSync(fd);
  },
  size(fd) {
    return fs.fstatSync(fd).size;
  },
  readAt(fd, buf, offset, length, position) {
    return fs.readSync(fd, buf, offset, length, position);
  },
  writeAt(fd, buf, offset, length, position) {
    return fs.writeSync(fd, buf, offset, length, position);
  },
  writePartsAt(fd, parts, position) {
    return fs.writevSync(fd, parts, position);
  },
  truncate(fd, bytes) {
    fs.ftruncateSync(fd, bytes);
  },
  syncData(fd) {
    fs.fdatasyncSync(fd);
  },
  syncDirectory(path) {
    // Windows cannot fsync a directory. It need not, because its file systems journal directory entries.
    if (IS_WINDOWS) return;
    const fd = fs.openSync(path, 'r');
    try {
      fs.fsyncSync(fd);
    } catch (error) {
      ignoreUnsupportedSync(error);
    } finally {
      fs.closeSync(fd);
    }
  },
  rename(from, to) {
    inheritPermissions(from, to);
    if (IS_WINDOWS) return renameOnWindows(from, to);
    fs.renameSync(from, to);
  },
  remove(path) {
    fs.rmSync(path, { force: true });
  },
  removeDirectory(path) {
    fs.rmSync(path, { recursive: true, force: true });
  },
  exists(path) {
    return statIfExists(path) !== undefined;
  },
  isLinkOrMount(path) {
    const entry = statIfExists(path, fs.lstatSync);
    return entry !== undefined && (entry.isSymbolicLink() || isMount(fs.realpathSync(path)));
  },
  list(path) {
    return statIfExists(path) === undefined ? [] : fs.readdirSync(path);
  },
  makeDirectory(path, rights) {
    const created = fs.mkdirSync(path, { recursive: true });
    if (created !== undefined && rights !== undefined) inheritFromModel(path, rights.model);
  },
};

/** Returns true for the failure of a system call with one of these codes. */
export function hasCode(error: unknown, ...codes: string[]): boolean {
  return isSystemError(error) && codes.includes(error.code ?? '');
}

/** Returns true if the error of a lookup proves that nothing exists at the path. */
export function meansAbsent(error: unknown): boolean {
  return hasCode(error, 'ENOENT', 'ENOTDIR', 'ENAMETOOLONG');
}

function statIfExists(path: string, stat: (path: string) => fs.Stats = fs.statSync): fs.Stats | undefined {
  try {
    // No file name contains a null byte, and Node.js rejects it with a TypeError.
    return path.includes('\0') ? undefined : stat(path);
  } catch (error) {
    if (meansAbsent(error)) return undefined;
    throw error;
  }
}

/**
 * Rethrows the error of a directory's fsync, unless the file system has no such operation, as with SMB and the shared
 * folders of virtual machines. Redis and PostgreSQL ignore the same two codes.
 */
export function ignoreUnsupportedSync(error: unknown): void {
  if (!hasCode(error, 'EINVAL', 'EBADF')) throw error;
}

/** Returns true if a file system is mounted at `path`, which must be a real path. */
export function isMount(path: string): boolean {
  if (fs.statSync(path).dev !== fs.statSync(dirname(path)).dev) return true;
  // A bind mount within the same file system has the same device number, and is visible only in Linux's mountinfo.
  const listed = path.replace(/[ \t\n\\]/g, (one) => `\\${one.charCodeAt(0).toString(8).padStart(3, '0')}`);
  return listOfMounts()
    .split('\n')
    .some((line) => line.split(' ')[4] === listed);
}

/** Returns the contents of /proc/self/mountinfo, or '' if it is not available. */
function listOfMounts(): string {
  try {
    return fs.readFileSync('/proc/self/mountinfo', 'utf8');
  } catch (error) {
    if (hasCode(error, 'ENOENT', 'EACCES')) return '';
    throw error;
  }
}

/** Opens an existing file. Throws ELOOP for a symbolic link that another user may have created. */
function openToWrite(path: string): number {
  const mayFollow =
    fs.lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() && isPrivateDirectory(dirname(path));
  return fs.openSync(path, fs.constants.O_RDWR | (mayFollow || IS_WINDOWS ? 0 : fs.constants.O_NOFOLLOW));
}

/**
 * Returns true if only this process's user and root can create files in the directory, or replace the directory. Always
 * true on Windows, where Node.js reports no owners.
 */
export function isPrivateDirectory(directory: string): boolean {
  if (IS_WINDOWS) return true;
  try {
    checkUpwards(resolve(directory), process.geteuid!());
    return (fs.statSync(directory).mode & WRITABLE_BY_OTHERS) === 0;
  } catch {
    // The check has failed, or the permission model of Node.js hides an ancestor.
    return false;
  }
}

/**
 * Returns a symbolic link, at `path` or up to `depth` levels below it, through which another user could make root
 * access a file that the user does not own. Returns null if there is none, or if this process is not root.
 */
export function findForeignLink(path: string, depth: number): string | null {
  const entry = process.geteuid?.() === 0 ? fs.lstatSync(path, { throwIfNoEntry: false }) : undefined;
  if (entry === undefined) return null;
  const target = entry.isSymbolicLink() ? fs.statSync(path, { throwIfNoEntry: false }) : entry;
  if (entry.uid !== 0 && entry.uid !== target?.uid) return path;
  for (const name of depth > 0 && target?.isDirectory() ? fs.readdirSync(path) : []) {
    const link = findForeignLink(`${path}/${name}`, depth - 1);
    if (link !== null) return link;
  }
  return null;
}

/**
 * A .gitignore that makes Git, and tools that honour it such as Tailwind's scanner, skip the directory that contains
 * it.
 */
export const GITIGNORE = { name: '.gitignore', content: Buffer.from('*\n') };

/**
 * Creates a server's data directory (`dir`) with a GITIGNORE file, unless the directory exists. Throws the system error
 * on failure.
 */
export function makeServerDirectory(path: string): void {
  if (fs.mkdirSync(path, { recursive: true }) !== undefined)
    fs.writeFileSync(`${path}/${GITIGNORE.name}`, GITIGNORE.content);
}

/** The permissions of a new file with passwords or other secrets. */
export const OWNER_ONLY = 0o600;
const OWNER_AND_GROUP = 0o660;
const GROUP_BITS = 0o070;
const SET_GROUP_ID = 0o2000;

/**
 * Returns the mode for a new data file at `path`: owner-only, or owner and group if the directory has the set-group-ID
 * bit. The mode is derived from the directory because journal and log files are constantly recreated under new names,
 * so a mode that the operator set on a file would be lost.
 */
export function dataPermissions(path: string): number {
  const directory = fs.statSync(dirname(path), { throwIfNoEntry: false });
  return ((directory?.mode ?? 0) & SET_GROUP_ID) === 0 ? OWNER_ONLY : OWNER_AND_GROUP;
}

/**
 * Gives `replacement` the permissions, owner and group of the file at `path`, if there is one. Throws the system's
 * error.
 */
export function inheritPermissions(replacement: string, path: string): void {
  const old = fs.statSync(path, { throwIfNoEntry: false });
  if (old?.isFile() === true) setRights(replacement, fs.statSync(replacement), old);
}

/**
 * Applies the owner, group and mode of `modelPath` to the new file or directory at `path`; see Rights. Throws the
 * system error on failure.
 */
function inheritFromModel(path: string, modelPath: string): void {
  if (IS_WINDOWS) return;
  const [own, parent] = [fs.statSync(path), fs.statSync(dirname(path))];
  const model = fs.statSync(modelPath, { throwIfNoEntry: false });
  if (model === undefined) {
    if (own.uid === 0 && parent.uid !== 0) setRights(path, own, { uid: parent.uid, gid: parent.gid, mode: own.mode });
  } else if ((parent.mode & SET_GROUP_ID) === 0) {
    // Always grant the owner read and write access, because the model may be read-only, for example after a restore
    // from a backup.
    setRights(path, own, { uid: model.uid, gid: model.gid, mode: model.mode | OWNER_ONLY });
  } else {
    // In a set-group-ID directory, keep the new entry's group and permissions, because the directory may have been
    // shared with its group after the model was created.
    setRights(path, own, { uid: model.uid, gid: own.gid, mode: own.mode | (own.gid === model.gid ? model.mode : 0) });
  }
}

type Ownership = Pick<fs.Stats, 'uid' | 'gid' | 'mode'>;

/** Changes the owner, group and mode of `path` from `own` to `wanted`, as far as the system allows. */
function setRights(path: string, own: fs.Stats, wanted: Ownership): void {
  const mask = own.isDirectory() ? SET_GROUP_ID | 0o777 : 0o777;
  let permissions = wanted.mode & mask;
  if (own.uid === wanted.uid && own.gid === wanted.gid && (own.mode & mask) === permissions) return;
  changeRights(path, (file) => {
    // Only root can change a file's owner. If that fails, the current user remains the owner, which is acceptable
    // because it wrote the contents.
    if (own.uid !== wanted.uid) tryChown(file, wanted.uid, -1);
    // If the group cannot be changed, drop the group permissions, so that they are not granted to a different group.
    if (own.gid !== wanted.gid && !tryChown(file, -1, wanted.gid)) permissions &= ~GROUP_BITS;
    if ((own.mode & mask) !== permissions) fs.chmodSync(file, permissions);
  });
}

/**
 * Linux's O_PATH flag, which opens any file, including a socket, only as a reference. Node.js defines no constant for
 * it.
 */
const O_PATH = 0x200000;
const OWN_FILES = '/proc/self/fd';

/**
 * Calls `change` with a path that is safe for chmod and chown of the file or socket at `path`. Throws if `path` is a
 * symbolic link: anyone with write access to the directory could plant one to gain access to any file of this user.
 * With Node.js on Linux the check is race-free. Elsewhere, and under the permission model, a link can still be swapped
 * in just after the check.
 */
export function changeRights(path: string, change: (file: string) => void): void {
  const canHold = IS_NODE && process.platform === 'linux' && process.permission === undefined;
  const fd = canHold && fs.existsSync(OWN_FILES) ? fs.openSync(path, O_PATH | fs.constants.O_NOFOLLOW) : -1;
  try {
    if ((fd < 0 ? fs.lstatSync(path) : fs.fstatSync(fd)).isSymbolicLink()) {
      const failure = { code: 'ELOOP', errno: -osConstants.errno.ELOOP, syscall: 'chmod', path };
      throw Object.assign(new Error(`${path} has been replaced by a symbolic link`), failure);
    }
    // fchmod fails on an O_PATH descriptor, so refer to the file through /proc/self/fd.
    change(fd < 0 ? path : `${OWN_FILES}/${fd}`);
  } finally {
    if (fd >= 0) fs.closeSync(fd);
  }
}

/** Changes the owner or group, where an id of -1 means unchanged. Returns false on failure. */
function tryChown(path: string, uid: number, gid: number): boolean {
  try {
    fs.chownSync(path, uid, gid);
    return true;
  } catch {
    return false;
  }
}

/**
 * Closes a file whose contents are durable or no longer needed. Ignores errors, because the descriptor is released in
 * any case.
 */
export function closeQuietly(files: Files, fd: number): void {
  try {
    files.close(fd);
  } catch {
    // The descriptor is released even if close fails.
  }
}

/** Removes a file that is no longer needed; ignores errors. */
export function removeQuietly(files: Files, path: string): void {
  try {
    files.remove(path);
  } catch {
    // A leftover file is removed by the next rewrite or at the next startup.
  }
}

/**
 * Values of the `errno` property of system errors. On Windows these are libuv's own codes, which differ from
 * `os.constants.errno`.
 */
export const ERRNO = IS_WINDOWS
  ? { EIO: -4070, ENOENT: -4058, ENOSPC: -4055 }
  : { EIO: -osConstants.errno.EIO, ENOENT: -osConstants.errno.ENOENT, ENOSPC: -osConstants.errno.ENOSPC };

/** Returns the system's (negative) error number of a thrown value, or EIO if it has none. */
export function errnoOf(error: unknown): number {
  const errno = isError(error) ? (error as NodeJS.ErrnoException).errno : undefined;
  return typeof errno === 'number' && errno < 0 ? errno : ERRNO.EIO;
}

/** Returns the system's text for an error number, e.g. "no space left on device". */
export function errnoText(errno: number): string {
  return getSystemErrorMessage(errno) ?? `error ${errno}`;
}

/** Returns true if `errno`, a negative system error number, means that the disk is full or a quota is exceeded. */
export function isNoSpace(errno: number): boolean {
  return errno === ERRNO.ENOSPC || errno === -osConstants.errno.EDQUOT;
}

/** Limit on a single write. Node.js returns the byte count as an int32, and misreads 2 GiB or more as an error. */
const MAX_WRITE_BYTES = 2 ** 30;

/**
 * Returns the longest prefix of `parts` that fits into one write, truncating the first buffer if it alone is too long.
 */
function firstParts(parts: Uint8Array[]): Uint8Array[] {
  let count = 0;
  let bytes = 0;
  while (count < parts.length && (bytes += parts[count].length) <= MAX_WRITE_BYTES) count++;
  if (count === parts.length) return parts;
  return count > 0 ? parts.slice(0, count) : [parts[0].subarray(0, MAX_WRITE_BYTES)];
}

/**
 * Writes all buffers in `parts` at `position`, retrying after short writes. Throws if a write fails or makes no
 * progress. Modifies `parts`.
 */
export function writeAllParts(files: Files, fd: number, parts: Uint8Array[], position: number): void {
  while (parts.length > 0) {
    let written = files.writePartsAt(fd, firstParts(parts), position);
    if (written <= 0) throw new Error('the write system call wrote 0 bytes');
    position += written;
    let done = 0;
    while (done < parts.length && written >= parts[done].length) written -= parts[done++].length;
    parts.splice(0, done);
    if (written > 0) parts[0] = parts[0].subarray(written);
  }
}

/** Works like `writeAllParts` for the first `length` bytes of one buffer, and usually creates no view. */
export function writeFully(files: Files, fd: number, buf: Uint8Array, length: number, position: number): void {
  const written = files.writeAt(fd, buf, 0, length, position);
  if (written < length) writeAllParts(files, fd, [buf.subarray(written, length)], position + written);
}

/** Reads `length` bytes at `position`; returns their number, which is less only at the end of the file. */
export function readFully(files: Files, fd: number, buf: Uint8Array, length: number, position: number): number {
  let done = 0;
  while (done < length) {
    const got = files.readAt(fd, buf, done, length - done, position + done);
    if (got <= 0) break;
    done += got;
  }
  return done;
}

const REWRITE_BYTES = 2 ** 20;

/**
 * Writes the bytes from `start` up to `end` again, unchanged, so that the next sync makes them durable. After a failed
 * fsync, Linux keeps the pages readable but marks them clean, so no later sync writes them, not even in a new process.
 */
export function rewriteInPlace(files: Files, fd: number, start: number, end: number): void {
  const buf = newBuffer(Math.max(0, Math.min(end - start, REWRITE_BYTES)));
  for (let at = start; at < end; at += buf.length) {
    const length = Math.min(buf.length, end - at);
    if (readFully(files, fd, buf, length, at) < length) throw new Error('a file was truncated after it was verified');
    writeAllParts(files, fd, [buf.subarray(0, length)], at);
  }
}

/** Opens a file and calls `use` with its descriptor, which is closed when `use` returns or throws. */
export function withFile<Result>(files: Files, path: string, mode: OpenMode, use: (fd: number) => Result): Result {
  const fd = files.open(path, mode);
  try {
    return use(fd);
  } finally {
    files.close(fd);
  }
}

/** Reads a small file. */
export function readWhole(files: Files, path: string): Buffer {
  return withFile(files, path, OPEN.read, (fd) => {
    const bytes = Buffer.alloc(files.size(fd));
    return bytes.subarray(0, readFully(files, fd, bytes, bytes.length, 0));
  });
}

/**
 * Replaces a small file atomically and durably: after a crash, either the complete old file or the complete new file
 * exists. The new file keeps the old file's permissions. `rights` applies to the temporary file, and so to the result
 * if there was no old file.
 */
export function replaceFile(files: Files, directory: string, name: string, content: Buffer, rights?: Rights): void {
  const temporary = `${directory}/temp-${name}`;
  writeSynced(files, temporary, content, rights);
  files.rename(temporary, `${directory}/${name}`);
  files.syncDirectory(directory);
}

/** Creates or replaces a small file and syncs it. Removes it if that fails. */
export function writeSynced(files: Files, path: string, content: Buffer, rights?: Rights): void {
  files.remove(path);
  const fd = files.open(path, OPEN.create, rights);
  try {
    writeAllParts(files, fd, [content], 0);
    files.syncData(fd);
  } catch (error) {
    removeQuietly(files, path);
    throw error;
  } finally {
    closeQuietly(files, fd);
  }
}

/** Returns the real path of a directory, or null if there is none at `path`. Throws if the lookup fails. */
export function realDirectory(path: string): string | null {
  return statIfExists(path)?.isDirectory() ? fs.realpathSync(path) : null;
}
