/** The copy of the users that each member keeps in `raft/users`. */

import { type FileSystem, replaceFileInPool } from '../../../env/file-system.ts';
import { type Files, OWNER_ONLY, replaceFile } from '../../../env/files.ts';
import type { GroupUsers, UserLines } from '../core/raft-types.ts';
import { checkedJson, readCheckedJson } from '../store/checked-json.ts';
import { lacksSpace } from '../store/store-disk.ts';

const USERS_FILE = 'users';

export interface StoredUsers {
  readonly users: GroupUsers;
  /** The users in this member's configuration, as last reported to the group. Null before the member's first start. */
  readonly configured: UserLines | null;
  /** The revision at which the group last accepted a change from this member's configuration. */
  readonly agreedAt?: number;
}

/** Returns the users stored in a node's directory, or null if there are none. Throws DamageError. */
export function readUsers(files: Files, directory: string): StoredUsers | null {
  return readCheckedJson<StoredUsers>(files, `${directory}/${USERS_FILE}`);
}

/**
 * Stores the users that a new node has received from its group or, if `users` is undefined, removes a file left by an
 * interrupted first start. Call it before the identity is stored.
 */
export function storeFirstUsers(files: Files, directory: string, users: GroupUsers | undefined): void {
  if (users === undefined) return files.remove(`${directory}/${USERS_FILE}`);
  replaceFile(files, directory, USERS_FILE, checkedJson({ users, configured: null } satisfies StoredUsers), OWNER_ONLY);
}

export interface UsersFileDeps {
  readonly files: FileSystem;
  readonly directory: string;
  /** Releases this many bytes from the disk reserve. */
  releaseReserve(bytes: number): Promise<unknown>;
  warn(text: string): void;
}

/**
 * Writes the users file of a running member. The I/O runs in the thread pool, so a hanging disk does not prevent
 * clients from connecting or being closed.
 */
export class UsersFile {
  private readonly deps: UsersFileDeps;
  private unsaved: StoredUsers | null = null;
  private writing: Promise<void> | null = null;
  private lastError = '';

  constructor(deps: UsersFileDeps) {
    this.deps = deps;
  }

  store(stored: StoredUsers): void {
    this.unsaved = stored;
    void this.flush();
  }

  /**
   * Resolves when the file contains the newest users, or when a write has failed. A failure is logged, and the next
   * call retries.
   */
  flush(): Promise<void> {
    if (this.unsaved === null) return Promise.resolve();
    return (this.writing ??= this.writeNewest());
  }

  private async writeNewest(): Promise<void> {
    try {
      for (let stored = this.unsaved; stored !== null; stored = this.unsaved) {
        await this.write(checkedJson(stored));
        if (this.unsaved === stored) this.unsaved = null;
      }
      this.lastError = '';
    } catch (error) {
      const { message } = error as Error;
      if (message !== this.lastError)
        this.deps.warn(
          `The users file could not be written. The new users are active, but a restart would begin with older ones: ${message}`,
        );
      this.lastError = message;
    }
    this.writing = null;
  }

  private async write(content: Buffer): Promise<void> {
    const replace = () =>
      replaceFileInPool(this.deps.files, `${this.deps.directory}/${USERS_FILE}`, content, OWNER_ONLY);
    try {
      await replace();
    } catch (error) {
      if (!lacksSpace(error as Error)) throw error;
      await this.deps.releaseReserve(content.length);
      await replace();
    }
  }
}
