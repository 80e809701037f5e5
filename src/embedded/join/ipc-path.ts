/**
 * The files through which the processes that open a directory find each other: the ownership lock, and the owner's IPC
 * file (`.skein-….ipc`). The IPC file is normally a Unix socket in the directory. Where that is impossible (on
 * Windows, on a file system without sockets, or with a long path and no /proc), it is a regular file that contains the
 * socket's address and a secret. The secret is needed because any user can listen at that address once the owner has
 * exited.
 *
 * Invariant 1: only the holder of the ownership lock creates the IPC file, so it may replace an existing file.
 */
import { once } from 'node:events';
import fs from 'node:fs';
import type net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { type FileLock, fileIdentity, lacksSockets, lockFile, socketAddress } from '../../env/file-lock.ts';
import { changeRights, type Files, hasCode, removeQuietly, systemFiles } from '../../env/files.ts';
import { randomHex } from '../../env/random.ts';
import { isSystemError } from '../../env/thrown.ts';
import { addExitHook } from '../exit-hooks.ts';

const IS_WINDOWS = process.platform === 'win32';
const [GROUP_WRITES, ALL_WRITE, STICKY] = [0o020, 0o002, 0o1000];

/**
 * Identifies a journal by its `dir` and its `appenddirname` (`name`). Servers with different names can share `dir` and
 * remain independent.
 */
export interface JournalLocation {
  readonly dir: string;
  readonly name: string;
}

/** Ends the name of a location that only the tools join, because the library needs a master with an AOF. */
export const TOOLS_ONLY = '.tools';

/**
 * Tries to acquire the ownership lock. Returns null if another owner holds it. The data files have separate locks,
 * which the offline tools also acquire. The holder of this lock always runs an IPC server, or is about to start one.
 */
export function lockOwnership({ dir, name }: JournalLocation): FileLock | null {
  const lock = lockFile(dir, `${name}.owner`);
  if (lock === null) return null;
  // On exit, release the lock only if the IPC file was removed. A remaining IPC file means that the data is still
  // locked, so a process that acquired this lock could not start.
  const removeHook = addExitHook(() => identityIfKnown(join(dir, ipcFileName(name))) !== '' || lock.release());
  return {
    isLost: () => lock.isLost(),
    release() {
      removeHook();
      lock.release();
    },
  };
}

/** Returns the file that a joiner creates to prove that it may write the directory. */
export function proofPath({ dir }: Pick<JournalLocation, 'dir'>, nonce: string): string {
  return join(dir, `.skein-${Buffer.from(nonce, 'hex').toString('hex')}.proof`);
}

/**
 * Returns why this process could not load the journal as the next owner, because another OS user has its files.
 * Otherwise returns null.
 */
export function missingPermission({ dir, name }: JournalLocation): string | null {
  const journal = join(dir, name);
  try {
    for (const file of ['', ...fs.readdirSync(journal)])
      fs.accessSync(join(journal, file), fs.constants.R_OK | fs.constants.W_OK);
  } catch (error) {
    if (!isSystemError(error)) throw error;
    // The start reports any other error. A file may also have gone with a rewrite.
    if (hasCode(error, 'EACCES')) return `this OS user may not write the files in ${journal}`;
  }
  return null;
}

/** Returns the location whose IPC file is the gateway's socket (gateway-thread.ts). */
export function gatewayLocation({ dir, name }: JournalLocation): JournalLocation {
  return { dir, name: `${name}.gateway` };
}

/** Removes the IPC file of a location, whichever process created it. The caller must hold the ownership lock. */
export function removeIpcFile(files: Files, { dir, name }: JournalLocation): void {
  removeQuietly(files, join(dir, ipcFileName(name)));
}

/** Works like `fileIdentity`, but returns null if the lookup fails. A cleanup must then leave the file alone. */
function identityIfKnown(path: string): string | null {
  try {
    return fileIdentity(path);
  } catch (error) {
    if (isSystemError(error)) return null;
    throw error;
  }
}

function ipcFileName(name: string): string {
  return `.skein-${crc32(name).toString(16)}.ipc`;
}

/** Returns the IPC files in `dir`, including those of gateways and of dead owners. Throws system errors. */
export function ipcFilesIn(dir: string): string[] {
  return fs.readdirSync(dir).filter((file) => /^\.skein-[0-9a-f]+\.ipc$/.test(file));
}

async function listenAt(listener: net.Server, path: string): Promise<void> {
  // Without `exclusive`, a worker of node:cluster would ask its primary to listen.
  await once(listener.listen({ path, exclusive: true }), 'listening');
}

export interface IpcAddress {
  readonly address: string;
  readonly secret: string | null;
}

/**
 * Creates and resolves the IPC file of one journal location. Addresses are valid until `close`. The methods throw
 * system errors.
 */
export class IpcPath {
  /** The secret that the owner sends to a joiner, to prove that it is the process that wrote the IPC file. */
  readonly secret = randomHex(16);
  private readonly dir: string;
  private readonly file: string;
  private readonly path: string;
  /** The file descriptor of the directory, or -1 on Windows. */
  private readonly fd: number;
  /** The file identity of the IPC file that `listen` created, or ''. */
  private identity = '';
  private temporary = '';

  constructor({ dir, name }: JournalLocation, file = ipcFileName(name)) {
    this.dir = dir;
    this.file = file;
    this.path = join(dir, this.file);
    this.fd = IS_WINDOWS ? -1 : fs.openSync(dir, 'r');
  }

  /**
   * Returns the address published by the most recent owner, or null if there is none. `secret` is null for a socket
   * inside the directory, which needs no secret.
   */
  find(): IpcAddress | null {
    try {
      if (fs.lstatSync(this.path).isSocket()) {
        const address = this.addressOf(this.file);
        return address === null ? null : { address, secret: null };
      }
      // A file that is still being written lacks its final newline.
      const [address, secret, end] = fs.readFileSync(this.path, 'utf8').split('\n');
      return end === undefined ? null : { address, secret };
    } catch (error) {
      // Windows reports EPERM and EBUSY for a file that is being removed or written.
      if (hasCode(error, 'ENOENT', 'EPERM', 'EBUSY')) return null;
      throw error;
    }
  }

  /** Starts `listener`, and publishes its address as the IPC file. */
  async listen(listener: net.Server): Promise<void> {
    if (!(await this.listenInside(listener))) {
      const address = this.addressElsewhere();
      await listenAt(listener, address);
      if (!IS_WINDOWS) fs.rmSync(this.path, { force: true });
      fs.writeFileSync(this.path, `${address}\n${this.secret}\n`, { flag: IS_WINDOWS ? 'w' : 'wx' });
    }
    this.identity = fileIdentity(this.path);
  }

  /** Makes the IPC file a socket. Returns false if the directory cannot have one. */
  private async listenInside(listener: net.Server): Promise<boolean> {
    // Bind a temporary name and rename it. Closing a listener unlinks the path that it bound, and by then the final
    // path may belong to the next owner.
    const draft = join(this.dir, `${this.file}.new`);
    fs.rmSync(draft, { force: true });
    const address = this.addressOf(`${this.file}.new`);
    if (address === null) return false;
    try {
      await listenAt(listener, address);
      changeRights(address, (socket) => this.setPermissions(socket));
      fs.renameSync(draft, this.path);
      return true;
    } catch (error) {
      // File systems refuse to bind with all kinds of codes. Any other cause makes the regular IPC file fail too.
      if (listener.listening && !lacksSockets(error)) throw error;
      if (listener.listening) listener.close();
      fs.rmSync(draft, { force: true });
      return false;
    }
  }

  /** True if the IPC file is still the file that `listen` created. */
  get isOwn(): boolean {
    return this.identity !== '' && identityIfKnown(this.path) === this.identity;
  }

  /** Releases all resources, and removes the IPC file unless another owner has replaced it. */
  close(): void {
    if (this.isOwn) removeQuietly(systemFiles, this.path);
    if (this.temporary !== '') fs.rmSync(this.temporary, { recursive: true, force: true });
    if (this.fd >= 0) fs.closeSync(this.fd);
  }

  private addressOf(file: string): string | null {
    return IS_WINDOWS ? null : socketAddress(this.dir, this.fd, file);
  }

  private addressElsewhere(): string {
    if (IS_WINDOWS) return `\\\\?\\pipe\\skein-${randomHex(16)}`;
    this.temporary = fs.mkdtempSync(join(tmpdir(), 'skein-'));
    return join(this.temporary, 'ipc');
  }

  /**
   * Sets the socket's permissions so that the users who may replace files in the directory can connect. In a directory
   * with the sticky bit, such as /tmp, only the socket's owner can.
   */
  private setPermissions(socket: string): void {
    const { mode, uid, gid } = fs.fstatSync(this.fd);
    // If a process that runs as root takes over, give the socket to the directory's owner, so that the application can
    // still connect.
    if (process.geteuid?.() === 0 && uid !== 0) fs.chownSync(socket, uid, gid);
    const isGroup = (mode & GROUP_WRITES) !== 0 && fs.statSync(socket).gid === gid;
    const others = (mode & ALL_WRITE) !== 0 ? 0o066 : isGroup ? 0o060 : 0;
    fs.chmodSync(socket, 0o600 | ((mode & STICKY) === 0 ? others : 0));
  }
}
