/**
 * A lock on a name in a directory. It holds between threads, processes and containers of one machine, and ends with its
 * holder.
 *
 *   macOS, BSD, Windows   the file `.skein-<name>.lock`, opened with the system's flag for exclusive use. The file
 *                         stays
 *   Linux                 Node.js has no call for file locks there, so the holder listens on a socket
 *                         `.skein-<hash>-<random>.claim`
 *
 * A contender shows its claim first, and then looks for others. So of two contenders the later one sees the earlier
 * one, and withdraws. Nobody listens on the claim of a dead process. Whoever finds such a claim removes it, which is
 * safe because no name is used twice.
 *
 * A claim that was made under another kernel, as on NFS, looks dead. Its holder then finds its lock lost.
 */
import fs from 'node:fs';
import net from 'node:net';
import { basename, dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { changeRights, removeQuietly, systemFiles } from './files.ts';
import { newThread } from './new-thread.ts';
import { sleep } from './pauses.ts';
import { random32, randomHex } from './random.ts';
import { isSystemError } from './thrown.ts';

export interface FileLock {
  /** Returns true if the lock's file, or its directory, was removed or replaced. Others can take the lock then. */
  isLost(): boolean;
  release(): void;
}

/** Thrown if a directory takes files, but no lock. */
export class LockError extends Error {}

/**
 * What workers/claim-probe.ts gets. It sets `dead[i]` to 1 if nobody listens on `paths[i]`, and then the last word to
 * 1.
 */
export interface ClaimProbe {
  readonly paths: readonly string[];
  readonly dead: Int32Array;
}

const IS_WINDOWS = process.platform === 'win32';
/** UV_FS_O_EXLOCK on Windows, O_EXLOCK elsewhere. Node.js passes them on, but has no names for them. */
const EXCLUSIVE = IS_WINDOWS ? 0x10000000 : 0x20 | fs.constants.O_NONBLOCK;
const CLAIM = /^\.skein-[0-9a-f]+-[0-9a-f]+\.(claim|new)$/;
/** The address of a socket has room for 104 bytes on some systems, and for 108 on Linux. */
const MAX_ADDRESS_BYTES = 100;
const MOUNTS = '/proc/self/mountinfo';
const MAX_ATTEMPTS = 20;
const MAX_BACKOFF_MS = 50;
const PROBE_TIMEOUT_MS = 30_000;

/**
 * Locks `givenName`, which need not exist, in `parent`. Returns null if another holds the lock. Throws LockError and
 * system errors.
 */
export function lockFile(parent: string, givenName: string): FileLock | null {
  const [directory, name] = placeOfLock(parent, givenName);
  const lock = process.platform === 'linux' ? 'no effect' : lockByFlag(join(directory, `.skein-${name}.lock`));
  return lock === 'no effect' ? lockByClaim(directory, name) : lock;
}

/**
 * A directory that is a link or a mount has other parents, too. So its lock lies beside the real one, or for a mount
 * inside it.
 */
function placeOfLock(parent: string, name: string): [directory: string, name: string] {
  const path = join(parent, name);
  if (fs.statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return [parent, name];
  const real = fs.realpathSync(path);
  return isMount(real) ? [real, 'directory'] : [dirname(real), basename(real)];
}

function isMount(path: string): boolean {
  if (fs.statSync(path).dev !== fs.statSync(dirname(path)).dev) return true;
  // A directory can also be mounted within its own file system, which only the list of Linux shows.
  const listed = path.replace(/[ \t\n\\]/g, (one) => `\\${one.charCodeAt(0).toString(8).padStart(3, '0')}`);
  return listOfMounts()
    .split('\n')
    .some((line) => line.split(' ')[4] === listed);
}

/** Returns '' on a system without that list. */
function listOfMounts(): string {
  try {
    return fs.readFileSync(MOUNTS, 'utf8');
  } catch (error) {
    if (hasCode(error, 'ENOENT', 'EACCES')) return '';
    throw error;
  }
}

/**
 * Returns a text that differs for any two files that exist at the same time, or '' if nothing is at `path`. Throws
 * other system errors.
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

/** Returns true for the failure of a system call with one of these codes. */
export function hasCode(error: unknown, ...codes: string[]): boolean {
  return isSystemError(error) && codes.includes(error.code ?? '');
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
  // A system or a runtime that does not know the flag ignores it.
  const second = open();
  if (second !== null) {
    for (const one of [fd, second]) fs.closeSync(one);
    removeQuietly(systemFiles, path);
    return 'no effect';
  }
  const identity = fileIdentity(path);
  return { isLost: () => fileIdentity(path) !== identity, release: () => fs.closeSync(fd) };
}

function lockByClaim(directory: string, name: string): FileLock | null {
  const claims = new Claims(directory, name);
  let lock: FileLock | null = null;
  try {
    // Only a contender that shows no claim gives up. So if several withdraw at once, the last of them goes on.
    for (let attempt = 0; attempt < MAX_ATTEMPTS && !claims.hasRival(); attempt++) {
      if (claims.show() && !claims.hasRival()) return (lock = claims);
      claims.withdraw();
      sleep(random32() % MAX_BACKOFF_MS);
    }
    return null;
  } finally {
    if (lock === null) claims.release();
  }
}

/** The claims on one name, as one contender sees them. */
class Claims implements FileLock {
  private readonly directory: string;
  private readonly prefix: string;
  /** The open directory, which gives short addresses to the sockets in a deep one. */
  private readonly fd: number;
  private server: net.Server | null = null;
  /** The file name of the claim that is shown, or ''. */
  private own = '';
  private identity = '';

  constructor(directory: string, name: string) {
    this.directory = directory;
    this.prefix = `.skein-${crc32(name).toString(16)}-`;
    this.fd = fs.openSync(directory, 'r');
  }

  /**
   * Returns true if another claim on the name is alive. Removes the dead claims on all names, so that one probe serves
   * a whole start.
   */
  hasRival(): boolean {
    const others = fs.readdirSync(this.directory).filter((file) => CLAIM.test(file) && file !== this.own);
    const isRival = (file: string): boolean => file.startsWith(this.prefix) && file.endsWith('.claim');
    if (!others.some(isRival)) return false;
    const dead = probe(others.map((file) => this.addressOf(file)));
    for (const file of others.filter((_, i) => dead[i] === 1)) removeQuietly(systemFiles, join(this.directory, file));
    return others.some((file, i) => dead[i] === 0 && isRival(file));
  }

  /** Returns false if another contender has taken the socket for a dead one. */
  show(): boolean {
    const stem = this.prefix + randomHex(8);
    // Between bind and listen a socket looks dead, so it gets its final name afterwards.
    const [draft, path] = [join(this.directory, `${stem}.new`), join(this.directory, `${stem}.claim`)];
    if (!this.listen(this.addressOf(`${stem}.new`))) {
      // The reason comes only with a later event. A plain file meets the same one, unless it concerns sockets.
      fs.writeFileSync(draft, '');
      fs.rmSync(draft, { force: true });
      throw new LockError(`${this.directory} cannot be locked, because no Unix socket can be made there`);
    }
    try {
      // The next owner may be another user, who must be able to see that this claim is dead.
      changeRights(draft, (socket) => fs.chmodSync(socket, 0o666));
      this.identity = fileIdentity(draft);
      fs.renameSync(draft, path);
    } catch (error) {
      if (hasCode(error, 'ENOENT')) return false;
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

  private listen(path: string): boolean {
    const server = net.createServer((socket) => socket.destroy()).unref();
    // `listening` tells at once whether the call has failed. A later error is a failed accept, which does not weaken
    // the claim.
    server.on('error', () => {});
    // Without `exclusive`, a worker of node:cluster would ask its primary to listen.
    server.listen({ path, exclusive: true });
    if (server.listening) this.server = server;
    return server.listening;
  }

  private addressOf(file: string): string {
    const address = socketAddress(this.directory, this.fd, file);
    if (address !== null) return address;
    throw new LockError(`${this.directory} cannot be locked, because its path is too long for a system without /proc`);
  }
}

/**
 * Returns an address for the socket `file` in a directory, or null if its path is too long. `fd` is that directory, and
 * must stay open while the address is used.
 */
export function socketAddress(directory: string, fd: number, file: string): string | null {
  const path = join(directory, file);
  if (Buffer.byteLength(path) <= MAX_ADDRESS_BYTES) return path;
  return fs.existsSync(`/proc/self/fd/${fd}`) ? `/proc/self/fd/${fd}/${file}` : null;
}

/**
 * Returns 1 for each socket on which nobody listens. Node.js connects only asynchronously, and callers cannot wait, so
 * a thread does it.
 */
function probe(paths: string[]): Int32Array {
  const dead = new Int32Array(new SharedArrayBuffer(4 * (paths.length + 1)));
  const thread = newThread('claim-probe', {
    workerData: { paths, dead } satisfies ClaimProbe,
    resourceLimits: { codeRangeSizeMb: 32 },
  });
  // A thread that fails gives no answer, which is reported below.
  thread.on('error', () => {}).unref();
  if (Atomics.wait(dead, paths.length, 0, PROBE_TIMEOUT_MS) !== 'timed-out') return dead;
  void thread.terminate();
  throw new LockError(`The thread that tests the lock ${paths[0]} does not answer`);
}
