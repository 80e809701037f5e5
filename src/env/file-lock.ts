/**
 * An exclusive lock on a name in a directory. It works across the threads, processes and containers of one machine, and
 * is released automatically when its holder exits.
 *
 *   macOS, BSD, Windows   the file `.skein-<name>.lock`, opened with the OS's exclusive-lock flag. The file is not
 *                         removed on release
 *   Linux                 Node.js offers no file locking there, so the holder listens on a Unix socket, its *claim*:
 *                         `.skein-<hash>-<random>.claim`
 *
 * A contender first publishes its own claim and then checks for other claims. So of two contenders, the later one sees
 * the earlier one and withdraws. The claim of a dead process is stale: it has no listener. Any contender that finds a
 * stale claim removes it, which is safe because claim names are never reused.
 *
 * A claim from another kernel, as on NFS, appears stale and is removed. Its holder then detects that through `isLost`.
 *
 * Some file systems have no sockets, such as SMB and the shared folders of virtual machines. There Linux uses the lock
 * file too, and locks it in two ways:
 *
 *   an abstract socket    is named after the file's identity, and excludes the processes of one network namespace
 *   flock(2)              also excludes other containers, and other machines if the file system passes it on. The
 *                         program flock, where it is installed, calls it on an inherited descriptor
 */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import net from 'node:net';
import { basename, dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { changeRights, hasCode, isMount, realDirectory, removeQuietly, systemFiles } from './files.ts';
import { newThread } from './new-thread.ts';
import { sleep } from './pauses.ts';
import { random32, randomHex } from './random.ts';

export interface FileLock {
  /**
   * Returns true if the lock file or its directory was removed or replaced, in which case another process can acquire
   * the lock.
   */
  isLost(): boolean;
  release(): void;
}

/** Thrown if a directory is writable but cannot be locked. */
export class LockError extends Error {}

/**
 * The workerData of workers/claim-probe.ts. That thread sets `dead[i]` to 1 if the socket `paths[i]` has no listener,
 * and finally sets the last word of `dead` to 1.
 */
export interface ClaimProbe {
  readonly paths: readonly string[];
  readonly dead: Int32Array;
}

const IS_WINDOWS = process.platform === 'win32';
/**
 * UV_FS_O_EXLOCK on Windows, O_EXLOCK elsewhere. Node.js passes these flags to the OS but defines no constants for
 * them.
 */
const EXCLUSIVE = IS_WINDOWS ? 0x10000000 : 0x20 | fs.constants.O_NONBLOCK;
const CLAIM = /^\.skein-[0-9a-f]+-[0-9a-f]+\.(claim|new)$/;
/** Conservative limit on the length of a Unix socket path: sun_path has 104 bytes on some systems and 108 on Linux. */
const MAX_ADDRESS_BYTES = 100;
/** The name under which a directory is locked inside itself. */
const ITSELF = 'directory';
/** The path in util-linux and in BusyBox. */
const FLOCK = '/usr/bin/flock';
const MAX_ATTEMPTS = 20;
const MAX_BACKOFF_MS = 50;
const PROBE_TIMEOUT_MS = 30_000;

/**
 * Locks the entry `givenName`, which need not exist, in the directory `parent`. Returns null if the lock is already
 * held. Throws LockError or a system error.
 */
export function lockFile(parent: string, givenName: string): FileLock | null {
  const path = join(parent, givenName);
  const real = realDirectory(path);
  if (real === null) return lockName(parent, givenName);
  // A directory that is a symbolic link or a mount point is reachable through several parents, so its lock is placed
  // next to the real directory, or inside it for a mount point.
  if (isMount(real)) return lockName(real, ITSELF);
  const [home, name] = [dirname(real), basename(real)];
  try {
    return unless(lockName(home, name), () => hasLiveClaim(real, ITSELF));
  } catch (error) {
    // The parent of a link's target often belongs to root. The lock then goes inside, where the others look for it too.
    if (process.platform !== 'linux' || !hasCode(error, 'EACCES') || !fs.lstatSync(path).isSymbolicLink()) throw error;
    return unless(lockName(real, ITSELF), () => hasLiveClaim(home, name));
  }
}

function lockName(directory: string, name: string): FileLock | null {
  const path = join(directory, `.skein-${name}.lock`);
  const flagged = process.platform === 'linux' ? 'no effect' : lockByFlag(path);
  if (flagged !== 'no effect') return flagged;
  const claimed = lockByClaim(directory, name);
  if (claimed === 'no sockets') return unless(lockByFile(path), () => hasLiveClaim(directory, name));
  // Another contender may have been unable to create a socket.
  return unless(claimed, () => systemFiles.exists(path) && isFileLocked(path));
}

/** Returns `lock`, or releases it and returns null if another contender holds the same name in another way. */
function unless(lock: FileLock | null, hasRival: () => boolean): FileLock | null {
  let isWon = false;
  try {
    isWon = lock !== null && !hasRival();
    return isWon ? lock : null;
  } finally {
    if (!isWon) lock?.release();
  }
}

function hasLiveClaim(directory: string, name: string): boolean {
  if (IS_WINDOWS) return false;
  const claims = new Claims(directory, name);
  try {
    return claims.hasRival();
  } finally {
    claims.release();
  }
}

function lockByFile(path: string): FileLock | null {
  const release = lockWithoutSocketFile(path);
  if (release === 'held') return null;
  if (release === 'unsupported')
    throw new LockError(`${dirname(path)} cannot be locked, because neither Unix sockets nor flock work there`);
  const identity = fileIdentity(path);
  return { isLost: () => fileIdentity(path) !== identity, release };
}

function isFileLocked(path: string): boolean {
  const release = lockWithoutSocketFile(path);
  if (typeof release === 'function') release();
  return release === 'held';
}

/** Returns true if the error says that the file system can bind a socket, but cannot change its mode or rename it. */
export function lacksSockets(error: unknown): boolean {
  return hasCode(error, 'EINVAL', 'ENOTSUP', 'EPERM', 'ENXIO');
}

/**
 * Returns a string that uniquely identifies the file at `path` among existing files (device and inode number), or '' if
 * the path does not exist. Throws other system errors.
 */
export function fileIdentity(path: string): string {
  try {
    const { dev, ino } = fs.statSync(path, { bigint: true });
    return `${dev}:${ino}`;
  } catch (error) {
    if (hasCode(error, 'ENOENT', 'ENOTDIR', 'ESTALE')) return '';
    throw error;
  }
}

function lockByFlag(path: string): FileLock | null | 'no effect' {
  const open = (): number | null => {
    try {
      return fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_CREAT | EXCLUSIVE);
    } catch (error) {
      if (hasCode(error, 'EAGAIN', 'EBUSY')) return null;
      throw error;
    }
  };
  const fd = open();
  if (fd === null) return null;
  // Open the file a second time to verify that it is locked, because an OS or runtime that does not support the flag
  // ignores it.
  const second = open();
  if (second !== null) {
    for (const one of [fd, second]) fs.closeSync(one);
    removeQuietly(systemFiles, path);
    return 'no effect';
  }
  const identity = fileIdentity(path);
  return { isLost: () => fileIdentity(path) !== identity, release: () => fs.closeSync(fd) };
}

function lockByClaim(directory: string, name: string): FileLock | null | 'no sockets' {
  const claims = new Claims(directory, name);
  let lock: FileLock | null = null;
  try {
    // A contender gives up only while it has no published claim. So if several withdraw at the same time, the last of
    // them tries again.
    for (let attempt = 0; attempt < MAX_ATTEMPTS && !claims.hasRival(); attempt++) {
      const isPublished = claims.publish();
      if (isPublished === 'no sockets') return isPublished;
      if (isPublished && !claims.hasRival()) return (lock = claims);
      claims.withdraw();
      sleep(random32() % MAX_BACKOFF_MS);
    }
    return null;
  } finally {
    if (lock === null) claims.release();
  }
}

/** One contender's view of the claims on one name. Once its own claim has won, this object is the lock. */
class Claims implements FileLock {
  private readonly directory: string;
  private readonly prefix: string;
  /**
   * A descriptor of the directory. If the directory's path is too long for a socket address, sockets are addressed
   * through /proc/self/fd.
   */
  private readonly fd: number;
  private server: net.Server | null = null;
  /** The file name of this contender's published claim, or ''. */
  private own = '';
  private identity = '';

  constructor(directory: string, name: string) {
    this.directory = directory;
    this.prefix = `.skein-${crc32(name).toString(16)}-`;
    this.fd = fs.openSync(directory, 'r');
  }

  /**
   * Returns true if another contender has a live claim on this name. When it has to probe, it removes the stale claims
   * on all names, so that one probe suffices for all locks of a server's startup.
   */
  hasRival(): boolean {
    const others = fs.readdirSync(this.directory).filter((file) => CLAIM.test(file) && file !== this.own);
    const isRival = (file: string): boolean => file.startsWith(this.prefix) && file.endsWith('.claim');
    if (!others.some(isRival)) return false;
    const dead = probe(others.map((file) => this.addressOf(file)));
    for (const file of others.filter((_, i) => dead[i] === 1)) removeQuietly(systemFiles, join(this.directory, file));
    return others.some((file, i) => dead[i] === 0 && isRival(file));
  }

  /**
   * Publishes a new claim. Returns false if another contender has removed the socket as stale before it was listening.
   */
  publish(): boolean | 'no sockets' {
    const stem = this.prefix + randomHex(8);
    // Between bind and listen a socket appears stale, so it is created under a temporary name and renamed afterwards.
    const [draft, path] = [join(this.directory, `${stem}.new`), join(this.directory, `${stem}.claim`)];
    this.server = listenAsProof(this.addressOf(`${stem}.new`));
    if (this.server === null) {
      // The listen error is delivered only asynchronously. Create a regular file to throw the same error synchronously;
      // if that succeeds, the problem is specific to sockets.
      fs.writeFileSync(draft, '');
      fs.rmSync(draft, { force: true });
      return 'no sockets';
    }
    try {
      // Let all users connect: the next owner may be another user, who must be able to detect that this claim is stale.
      changeRights(draft, (socket) => fs.chmodSync(socket, 0o666));
      this.identity = fileIdentity(draft);
      fs.renameSync(draft, path);
    } catch (error) {
      if (hasCode(error, 'ENOENT')) return false;
      if (lacksSockets(error)) return 'no sockets';
      throw error;
    }
    this.own = `${stem}.claim`;
    return true;
  }

  withdraw(): void {
    this.server?.close();
    this.server = null;
    if (this.own !== '') removeQuietly(systemFiles, join(this.directory, this.own));
    this.own = '';
  }

  isLost(): boolean {
    return fileIdentity(join(this.directory, this.own)) !== this.identity;
  }

  release(): void {
    this.withdraw();
    fs.closeSync(this.fd);
  }

  private addressOf(file: string): string {
    const address = socketAddress(this.directory, this.fd, file);
    if (address !== null) return address;
    throw new LockError(`${this.directory} cannot be locked, because its path is too long for a system without /proc`);
  }
}

/** Listens on a Unix socket that only shows that this thread is alive. Returns null if that fails. */
function listenAsProof(path: string): net.Server | null {
  const server = net.createServer((socket) => socket.destroy()).unref();
  // Ignore errors: `listening` shows synchronously whether listen failed, and any later error is a failed accept, which
  // does not invalidate the proof.
  server.on('error', () => {});
  // Without `exclusive`, a worker of node:cluster would ask its primary to listen.
  server.listen({ path, exclusive: true });
  return server.listening ? server : null;
}

/**
 * Locks the file at `path`, and creates it if necessary. Returns the function that releases the lock. Throws system
 * errors.
 */
function lockWithoutSocketFile(path: string): (() => void) | 'held' | 'unsupported' {
  const fd = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_CREAT | fs.constants.O_NOFOLLOW);
  const { dev, ino } = fs.fstatSync(fd, { bigint: true });
  const server = listenAsProof(`\0skein-lock-${dev}-${ino}`);
  const release = (): void => {
    server?.close();
    fs.closeSync(fd);
  };
  const outcome = server === null && hasAbstractSockets() ? 'held' : flock(fd);
  if (outcome === 'locked' || (outcome === 'unsupported' && server !== null)) return release;
  release();
  return outcome;
}

/** The error of `listen` arrives only asynchronously, so a name that cannot be in use shows why another one failed. */
function hasAbstractSockets(): boolean {
  return listenAsProof(`\0skein-${randomHex(16)}`)?.close() !== undefined;
}

function flock(fd: number): 'locked' | 'held' | 'unsupported' {
  if (process.permission?.has('child') === false) return 'unsupported';
  // The lock belongs to the open file, so it outlives the program.
  const { status, stderr } = spawnSync(FLOCK, ['-n', '3'], { stdio: ['ignore', 'ignore', 'pipe', fd], env: {} });
  if (status === 0) return 'locked';
  return status === 1 && stderr.length === 0 ? 'held' : 'unsupported';
}

/**
 * Returns a Unix socket address for `file` in `directory`, using /proc/self/fd if the path is too long. Returns null if
 * the path is too long and /proc is unavailable. `fd` is a descriptor of the directory, and must stay open while the
 * address is in use.
 */
export function socketAddress(directory: string, fd: number, file: string): string | null {
  const path = join(directory, file);
  if (Buffer.byteLength(path) <= MAX_ADDRESS_BYTES) return path;
  return fs.existsSync(`/proc/self/fd/${fd}`) ? `/proc/self/fd/${fd}/${file}` : null;
}

/**
 * Returns an array with 1 for each socket path that has no listener. Node.js can only connect asynchronously and the
 * callers are synchronous, so a helper thread connects while this thread blocks.
 */
function probe(paths: string[]): Int32Array {
  const dead = new Int32Array(new SharedArrayBuffer(4 * (paths.length + 1)));
  const thread = newThread('claim-probe', {
    workerData: { paths, dead } satisfies ClaimProbe,
    resourceLimits: { codeRangeSizeMb: 32 },
  });
  // Ignore thread errors: a failed thread never answers, which is reported as a timeout below.
  thread.on('error', () => {}).unref();
  if (Atomics.wait(dead, paths.length, 0, PROBE_TIMEOUT_MS) !== 'timed-out') return dead;
  void thread.terminate();
  throw new LockError(`Timed out while checking whether the lock ${paths[0]} is still held`);
}
