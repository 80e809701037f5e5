/**
 * The files by which the openers of a directory find each other: the lock that makes one of them the owner, and the
 * owner's door. The door is a Unix socket in the directory. Where it cannot be (Windows, a long path without /proc), a
 * file of that name has its address, and a secret: once the owner is dead, any user can listen at that address.
 *
 * Invariant 1: only the holder of the lock puts a door there, so it may replace what it finds.
 */
import { once } from 'node:events';
import fs from 'node:fs';
import type net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { type FileLock, fileIdentity, hasCode, lockFile, socketAddress } from '../../env/file-lock.ts';
import { changeRights, removeQuietly, systemFiles } from '../../env/files.ts';
import { randomHex } from '../../env/random.ts';
import { addExitHook } from '../exit-hooks.ts';

const IS_WINDOWS = process.platform === 'win32';
const [GROUP_WRITES, ALL_WRITE, STICKY] = [0o020, 0o002, 0o1000];

/** A journal: `name` is its `appenddirname`. Servers whose files have other names share `dir` without meeting. */
export interface Place {
  readonly dir: string;
  readonly name: string;
}

/**
 * Makes this thread the owner, or returns null if there is one. The data has locks of its own, which the program
 * `skein` and the tools take, too. Only the library takes this one, so its holder always has a door, or soon will.
 */
export function lockOwnership({ dir, name }: Place): FileLock | null {
  const lock = lockFile(dir, `${name}.owner`);
  if (lock === null) return null;
  // A door that stays means that the data is still locked, so a process that won this lock could not start.
  const removeHook = addExitHook(() => fs.existsSync(join(dir, doorFile(name))) || lock.release());
  return {
    isLost: () => lock.isLost(),
    release() {
      removeHook();
      lock.release();
    },
  };
}

/** Returns the file that a joiner creates to prove that it may write the directory. */
export function proofPath({ dir }: Place, nonce: string): string {
  return join(dir, `.skein-${Buffer.from(nonce, 'hex').toString('hex')}.proof`);
}

/** Returns the place whose door is the socket of the gateway (gateway-thread.ts). */
export function gatewayPlace({ dir, name }: Place): Place {
  return { dir, name: `${name}.gateway` };
}

/** Removes the door of a place, whoever has put it there. The lock of `lockOwnership` must be held. */
export function removeDoor({ dir, name }: Place): void {
  removeQuietly(systemFiles, join(dir, doorFile(name)));
}

function doorFile(name: string): string {
  return `.skein-${crc32(name).toString(16)}.door`;
}

export interface FoundDoor {
  readonly address: string;
  readonly secret: string | null;
}

/** The door of one place. Its addresses are valid until `close`. The methods throw system errors. */
export class DoorPath {
  /** The listener of `listen` sends this secret to show that it is the owner. */
  readonly secret = randomHex(16);
  private readonly dir: string;
  private readonly file: string;
  private readonly path: string;
  /** The open directory, or -1 on Windows. */
  private readonly fd: number;
  /** The identity of the door that `listen` has put there, or ''. */
  private identity = '';
  private temporary = '';

  constructor({ dir, name }: Place) {
    this.dir = dir;
    this.file = doorFile(name);
    this.path = join(dir, this.file);
    this.fd = IS_WINDOWS ? -1 : fs.openSync(dir, 'r');
  }

  /** Returns where the last owner has listened, or null. A socket in the directory needs no secret. */
  find(): FoundDoor | null {
    try {
      if (fs.lstatSync(this.path).isSocket()) {
        const address = this.addressOf(this.file);
        return address === null ? null : { address, secret: null };
      }
      // A file that is still being written lacks its last line.
      const [address, secret, end] = fs.readFileSync(this.path, 'utf8').split('\n');
      return end === undefined ? null : { address, secret };
    } catch (error) {
      // Windows has the last two for a file that is being removed or written.
      if (hasCode(error, 'ENOENT', 'EPERM', 'EBUSY')) return null;
      throw error;
    }
  }

  /** Lets `listener` listen, as the door. */
  async listen(listener: net.Server): Promise<void> {
    // Closing a listener removes the path that it has bound. That must not be the door, which may be a successor's.
    const draft = `${this.file}.new`;
    fs.rmSync(join(this.dir, draft), { force: true });
    const inside = this.addressOf(draft);
    const address = inside ?? this.addressElsewhere();
    // Without `exclusive`, a worker of node:cluster would ask its primary to listen.
    await once(listener.listen({ path: address, exclusive: true }), 'listening');
    if (inside === null) {
      if (!IS_WINDOWS) fs.rmSync(this.path, { force: true });
      fs.writeFileSync(this.path, `${address}\n${this.secret}\n`);
    } else {
      changeRights(inside, (socket) => this.setRights(socket));
      fs.renameSync(join(this.dir, draft), this.path);
    }
    this.identity = fileIdentity(this.path);
  }

  /** True if the door is still that of `listen`. */
  get isOwn(): boolean {
    return this.identity !== '' && fs.existsSync(this.path) && fileIdentity(this.path) === this.identity;
  }

  /** Removes the door if it is still that of `listen`. */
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
    return join(this.temporary, 'door');
  }

  /** Lets those connect who may replace the files of the directory. In a sticky one, as /tmp is, others may not. */
  private setRights(socket: string): void {
    const { mode, uid, gid } = fs.fstatSync(this.fd);
    // A script of root that takes over must not lock the application out.
    if (process.geteuid?.() === 0 && uid !== 0) fs.chownSync(socket, uid, gid);
    const isGroup = (mode & GROUP_WRITES) !== 0 && fs.statSync(socket).gid === gid;
    const others = (mode & ALL_WRITE) !== 0 ? 0o066 : isGroup ? 0o060 : 0;
    fs.chmodSync(socket, 0o600 | ((mode & STICKY) === 0 ? others : 0));
  }
}
