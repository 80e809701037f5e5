/** The copy of the users that each member keeps in `raft/users`. */
import { type Files, OWNER_ONLY, replaceFile, replaceFileInPool } from '../../../env/files.ts';
import type { GroupUsers, UserLines } from '../core/raft-types.ts';
import { checkedJson, readCheckedJson } from '../store/checked-json.ts';
import { lacksSpace } from '../store/store-disk.ts';

const USERS_FILE = 'users';

export interface StoredUsers {
  readonly users: GroupUsers;
  /**
   * The users of this member's configuration, as far as the group has been told. It is null before the member's first
   * start.
   */
  readonly configured: UserLines | null;
  /** The revision at which the group last agreed with a change of that configuration. */
  readonly agreedAt?: number;
}

/** Returns what the directory of a node has, or null. Throws DamageError. */
export function readUsers(files: Files, directory: string): StoredUsers | null {
  return readCheckedJson<StoredUsers>(files, `${directory}/${USERS_FILE}`);
}

/**
 * Stores the users that a new node has got from its group, or removes those that an interrupted first start has left.
 * Call it before the identity is stored.
 */
export function storeFirstUsers(files: Files, directory: string, users: GroupUsers | undefined): void {
  if (users === undefined) return files.remove(`${directory}/${USERS_FILE}`);
  replaceFile(files, directory, USERS_FILE, checkedJson({ users, configured: null } satisfies StoredUsers), OWNER_ONLY);
}

export interface UsersFileDeps {
  readonly directory: string;
  /** Takes this many bytes out of the reserve of the disk. */
  makeRoom(bytes: number): Promise<unknown>;
  warn(text: string): void;
}

/**
 * Writes the file of a running member. The thread pool does the work, so a hanging disk keeps no client from connecting
 * or from being closed.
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
   * Resolves when the file has the newest users, or when a write has failed. A failure is logged, and the next call
   * tries again.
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
        this.deps.warn(`The users are in force, but a restart would begin with older ones: ${message}`);
      this.lastError = message;
    }
    this.writing = null;
  }

  private async write(content: Buffer): Promise<void> {
    const replace = () => replaceFileInPool(`${this.deps.directory}/${USERS_FILE}`, content, OWNER_ONLY);
    try {
      await replace();
    } catch (error) {
      if (!lacksSpace(error as Error)) throw error;
      await this.deps.makeRoom(content.length);
      await replace();
    }
  }
}
