/**
 * Ensures that only one server or tool at a time writes the data in a directory. A *claim* is a file lock
 * (src/env/file-lock.ts) on one kind of data, such as the AOF directory or the RDB file. Servers can therefore share a
 * directory as in Redis, provided that all their file names differ.
 *
 * Invariant 1: the acceptor holds the locks, because a lock is released when its thread exits, and workers start and
 *              exit at run time.
 * Invariant 2: a lock is released before exit only when no thread writes its files any more.
 */

import { basename, dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { type FileLock, LockError } from '../../env/file-lock.ts';
import type { FileSystem } from '../../env/file-system.ts';
import type { Host } from '../../env/host.ts';
import { isSystemError } from '../../env/thrown.ts';
import { PROCESS } from '../../storage/shard/shared-memory.ts';
import type { ClaimRequest } from '../threads/thread-messages.ts';

/** The error message for an operation on the journal files when `isClaimed` is false. */
export const AOF_DIRECTORY_CHANGED =
  'the AOF is in another directory: either the dir setting was changed after the AOF was opened, or the directory was removed';

const ANSWER_BYTES = 4096;
const ANSWER_TIMEOUT_MS = 60_000;

/**
 * What a claim protects: `journal`, `snapshot`, or a name chosen by a feature. A server has at most one claim per
 * purpose.
 */
export type Purpose = string;

type Directory = { readonly files: FileSystem; readonly directory: string };

/** The locks of one server or tool. */
export class Claims {
  /** Called after a claim has been taken or released. */
  onChange = (): void => {};
  private readonly held = new Map<Purpose, { path: string; lock: FileLock }>();
  private readonly files: FileSystem;
  private beforeFirst: { readonly path: string; run(): void } | null = null;

  constructor(files: FileSystem) {
    this.files = files;
  }

  /**
   * Locks the file or directory `name` in `parent`, replacing the previous claim for this purpose. Returns null on
   * success, or an error message. `inUse` overrides the message for a lock held by another server. Throws system
   * errors, for example in a read-only directory.
   */
  take(purpose: Purpose, parent: string, name: string, inUse?: string): string | null {
    const path = join(parent, name);
    if (this.pathOf(purpose) === path && !this.isLost(purpose)) return null;
    // The previous lock is kept until the new one is acquired, unless it has been lost or covers the same file and
    // would block the new one.
    const last = this.held.get(purpose);
    if (last !== undefined && (last.lock.isLost() || isSamePlace(this.files, last.path, path))) this.release(purpose);
    try {
      const lock = this.files.lock(parent, name);
      if (lock === null)
        return (
          inUse ?? `The data in ${path} is in use by another server. Stop that server, or set dir to another directory.`
        );
      this.prepare(path, lock);
      this.release(purpose);
      this.held.set(purpose, { path, lock });
      this.onChange();
      return null;
    } catch (error) {
      if (error instanceof LockError) return error.message;
      throw error;
    }
  }

  /** Calls `run` when `path` is first locked. If it throws a system error, that claim fails. */
  beforeFirstClaim(path: string, run: () => void): void {
    this.beforeFirst = { path, run };
  }

  private prepare(path: string, lock: FileLock): void {
    if (this.beforeFirst?.path !== path) return;
    try {
      this.beforeFirst.run();
    } catch (error) {
      lock.release();
      throw error;
    }
    this.beforeFirst = null;
  }

  /** Works like `take` for an absolute path. */
  takePath(purpose: Purpose, path: string, inUse?: string): string | null {
    return this.take(purpose, dirname(path), basename(path), inUse);
  }

  /** Works like `take`, but returns the message of a system error instead of throwing it. */
  attempt(purpose: Purpose, parent: string, name: string): string | null {
    try {
      return this.take(purpose, parent, name);
    } catch (error) {
      if (isSystemError(error)) return error.message;
      throw error;
    }
  }

  /** Returns the path that is locked for this purpose, or '' if there is none. */
  pathOf(purpose: Purpose): string {
    return this.held.get(purpose)?.path ?? '';
  }

  /**
   * Returns true if this purpose has a claim whose lock file was removed or replaced, by itself or with its directory.
   * Throws system errors.
   */
  isLost(purpose: Purpose): boolean {
    return this.held.get(purpose)?.lock.isLost() === true;
  }

  release(purpose: Purpose): void {
    this.held.get(purpose)?.lock.release();
    this.held.delete(purpose);
    this.onChange();
  }

  releaseAll(): void {
    for (const purpose of [...this.held.keys()].reverse()) this.release(purpose);
  }
}

/** Returns true if two paths lead to the same name in the same directory, or to the same file. */
function isSamePlace(files: FileSystem, a: string, b: string): boolean {
  if (files.identity(a) !== '' && files.identity(a) === files.identity(b)) return true;
  return basename(a) === basename(b) && files.identity(dirname(a)) === files.identity(dirname(b));
}

const claimsByHost = new WeakMap<Host, Claims>();

/** Returns the claims of the server with this host. Call it on the acceptor only. */
export function claimsOf(host: Host): Claims {
  const known = claimsByHost.get(host);
  if (known !== undefined) return known;
  const claims = new Claims(host.files);
  claimsByHost.set(host, claims);
  host.atExit(() => {
    claims.releaseAll();
    // An application may keep a closed server, and so its host. The listener would keep the server's memory alive.
    claims.onChange = () => {};
  });
  return claims;
}

/**
 * The worker's equivalent of `Claims.attempt`: sends the request to the acceptor and blocks the thread until it
 * answers. The caller must not hold a latch.
 */
export function askForClaim(
  host: Pick<Host, 'wait'>,
  send: (request: ClaimRequest) => void,
  purpose: Purpose,
  parent: string,
  name: string,
): string | null {
  const answer = new SharedArrayBuffer(ANSWER_BYTES);
  const word = new Int32Array(answer, 0, 1);
  send({ kind: 'claim', purpose, parent, name, answer });
  if (host.wait(word, 0, 0, ANSWER_TIMEOUT_MS) === 'timed-out')
    return `timed out while locking the data files in ${parent}`;
  return word[0] === 1 ? null : Buffer.from(answer, 4, word[0] - 1).toString();
}

/**
 * Runs a worker's claim request on the acceptor, and wakes the worker. Word 0 of `answer` is set to 1 + the byte length
 * of the error message stored after it, so 1 means success.
 */
export function answerClaim(claims: Claims, { purpose, parent, name, answer }: ClaimRequest): void {
  const word = new Int32Array(answer, 0, 1);
  Atomics.store(word, 0, 1 + Buffer.from(answer, 4).write(claims.attempt(purpose, parent, name) ?? ''));
  Atomics.notify(word, 0);
}

/**
 * Records, for all threads, that the journals have been opened in `directory`. `process` is the shared PROCESS array.
 */
export function recordClaim(process: Int32Array, { files, directory }: Directory): void {
  process[PROCESS.claimedDirectory] = crc32(files.identity(directory)) | 1;
}

/**
 * Returns true if `directory` is the same directory (by file identity, not by path) in which the journals were last
 * opened, and its claim has not been lost.
 */
export function isClaimed(process: Int32Array, { files, directory }: Directory): boolean {
  const identity = files.identity(directory);
  return identity !== '' && process[PROCESS.claimedDirectory] === (crc32(identity) | 1);
}
