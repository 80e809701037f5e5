/**
 * Ensures that one server or tool at a time writes the data in a directory. Each kind of files has its own lock
 * (src/env/file-lock.ts), so servers can share a directory as in Redis, if all their file names differ.
 *
 * Invariant 1: the acceptor holds the locks, because a lock ends with its thread, and workers come and go.
 * Invariant 2: a lock is released early only when no thread writes its files any more.
 */
import { basename, dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { type FileLock, fileIdentity, LockError, lockFile } from '../../env/file-lock.ts';
import type { Host } from '../../env/host.ts';
import { isSystemError } from '../../env/thrown.ts';
import type { DataSetLocation } from '../../storage/files/data-set.ts';
import { PROCESS } from '../../storage/shard/shared-memory.ts';
import type { ClaimRequest } from '../threads/thread-messages.ts';

/** Why the journal files cannot be used where `isClaimed` is false. */
export const ELSEWHERE =
  'the journal is in another directory, because the setting dir has changed since, or the directory was removed';

const ANSWER_BYTES = 4096;
const ANSWER_TIMEOUT_MS = 60_000;

/** What a claim is for: `journal`, `snapshot`, or a word of a feature. A server has at most one claim for each. */
export type Purpose = string;

/** The locks of one server or tool. */
export class Claims {
  private readonly held = new Map<Purpose, { path: string; lock: FileLock }>();

  /**
   * Claims the file or directory `name` in `parent`, in place of the last one for this purpose. Returns null, or why it
   * cannot. `inUse` replaces the text for a lock that another holds. Throws system errors, as where nothing can be
   * written.
   */
  take(purpose: Purpose, parent: string, name: string, inUse?: string): string | null {
    const path = join(parent, name);
    if (this.pathOf(purpose) === path && !this.isLost(purpose)) return null;
    // The last claim stays until there is a new one, unless it would be its rival.
    const last = this.held.get(purpose);
    if (last !== undefined && (last.lock.isLost() || isSamePlace(last.path, path))) this.release(purpose);
    try {
      const lock = lockFile(parent, name);
      if (lock === null)
        return inUse ?? `The data in ${path} are in use by another server. Stop it, or choose another dir.`;
      this.release(purpose);
      this.held.set(purpose, { path, lock });
      return null;
    } catch (error) {
      if (error instanceof LockError) return error.message;
      throw error;
    }
  }

  /** Works like `take` for an absolute path. */
  takePath(purpose: Purpose, path: string, inUse?: string): string | null {
    return this.take(purpose, dirname(path), basename(path), inUse);
  }

  /** Works like `take`, but returns the text of a system error, too. */
  attempt(purpose: Purpose, parent: string, name: string): string | null {
    try {
      return this.take(purpose, parent, name);
    } catch (error) {
      if (isSystemError(error)) return error.message;
      throw error;
    }
  }

  /** Returns what is claimed for a purpose, or ''. */
  pathOf(purpose: Purpose): string {
    return this.held.get(purpose)?.path ?? '';
  }

  /**
   * Returns true if there is a claim whose lock was removed or replaced, alone or with its directory. Throws system
   * errors.
   */
  isLost(purpose: Purpose): boolean {
    return this.held.get(purpose)?.lock.isLost() === true;
  }

  release(purpose: Purpose): void {
    this.held.get(purpose)?.lock.release();
    this.held.delete(purpose);
  }

  releaseAll(): void {
    for (const purpose of [...this.held.keys()].reverse()) this.release(purpose);
  }
}

/** Returns true if two paths lead to the same name in the same directory, or to the same file. */
function isSamePlace(a: string, b: string): boolean {
  if (fileIdentity(a) !== '' && fileIdentity(a) === fileIdentity(b)) return true;
  return basename(a) === basename(b) && fileIdentity(dirname(a)) === fileIdentity(dirname(b));
}

const claimsByHost = new WeakMap<Host, Claims>();

/** Returns the claims of the server with this host. Call it on the acceptor only. */
export function claimsOf(host: Host): Claims {
  const known = claimsByHost.get(host);
  if (known !== undefined) return known;
  const claims = new Claims();
  claimsByHost.set(host, claims);
  host.atExit(() => claims.releaseAll());
  return claims;
}

/**
 * Works like `Claims.attempt` on a worker, which stands still until the acceptor has answered. It must hold no latch.
 */
export function askForClaim(
  send: (request: ClaimRequest) => void,
  purpose: Purpose,
  parent: string,
  name: string,
): string | null {
  const answer = new SharedArrayBuffer(ANSWER_BYTES);
  const word = new Int32Array(answer, 0, 1);
  send({ kind: 'claim', purpose, parent, name, answer });
  if (Atomics.wait(word, 0, 0, ANSWER_TIMEOUT_MS) === 'timed-out') return `${parent} could not be locked in time`;
  return word[0] === 1 ? null : Buffer.from(answer, 4, word[0] - 1).toString();
}

/**
 * Tries a worker's claim on the acceptor, and wakes the worker. Word 0 of `answer` becomes 1 + the bytes of the error
 * text that follows it, so 1 means success.
 */
export function answerClaim(claims: Claims, { purpose, parent, name, answer }: ClaimRequest): void {
  const word = new Int32Array(answer, 0, 1);
  Atomics.store(word, 0, 1 + Buffer.from(answer, 4).write(claims.attempt(purpose, parent, name) ?? ''));
  Atomics.notify(word, 0);
}

/**
 * Notes for all threads that the journals have been opened in `directory`. `process` holds the shared PROCESS words.
 */
export function recordClaim(process: Int32Array, { directory }: Pick<DataSetLocation, 'directory'>): void {
  process[PROCESS.claimedDirectory] = crc32(fileIdentity(directory)) | 1;
}

/**
 * Returns true if this is the very directory in which the journals were opened last, and its claim has not been lost.
 */
export function isClaimed(process: Int32Array, { directory }: Pick<DataSetLocation, 'directory'>): boolean {
  const identity = fileIdentity(directory);
  return identity !== '' && process[PROCESS.claimedDirectory] === (crc32(identity) | 1);
}
