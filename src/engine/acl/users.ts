/**
 * The users of the server, known to all threads: a log in shared memory (native-free-shm/shared-record-log.ts), and in each thread a User for
 * each user.
 *
 *   control   Int32: the words of the log, then the newest number of a user
 *   log       a record for each change:  set: name, "number rules" | deleted: name | history: the pattern of a history rule
 *
 * Invariant 1: `announce` runs after each change and before the command that made it is answered. Each thread then calls `sync` before its
 *              next command.
 * Invariant 2: a thread keeps the object of a user until the user is deleted, and a deleted user has no rights. So a session that refers to
 *              its user always has the present rights.
 */
import { HEAP_SHARE } from '../../../native-free-shm/heap-budget.ts';
import { sparseBytes } from '../../../native-free-shm/shared-bytes.ts';
import { type LogRecord, RECORD_LOG_WORDS, SharedRecordLog } from '../../../native-free-shm/shared-record-log.ts';
import type { CommandCatalog } from './command-catalog.ts';
import { DerivedKeys } from './derived-keys.ts';
import { isOneWord } from './selector.ts';
import { type RuleError, User } from './user.ts';

const LOG_BYTES = 1 << 28;
const NEWEST_NUMBER = RECORD_LOG_WORDS;
const CONTROL_WORDS = 16;
const RECORD = { set: 1, deleted: 2, history: 3 } as const;

export const DEFAULT_USER = 'default';
const DEFAULT_NUMBER = 0;
const SERVER_NUMBER = -1;
/** Everything is allowed without a password, until settings or commands say otherwise. */
const OPEN_TO_ALL = ['on', 'nopass', '~*', '&*', '+@all'];
const NO_CAPACITY: RuleError = { rule: null, message: 'There is no room for more users' };
/** Every thread keeps the patterns of removed history rules, too. */
const MAX_HISTORY_PATTERNS = 4096;
const TOO_MANY_PATTERNS: RuleError = {
  rule: null,
  message: `there can be ${MAX_HISTORY_PATTERNS} different patterns until a restart`,
};
const BAD_NAME: RuleError = { rule: null, message: "Usernames can't contain spaces or null characters" };
const EMPTY_NAME: RuleError = { rule: null, message: "Usernames can't be empty" };

/** Every thread has all users on its heap. These are estimates for a user, and for each of its rules besides the text. */
const USER_HEAP_BYTES = 2048;
const RULE_HEAP_BYTES = 512;

export interface UsersMemory {
  control: SharedArrayBuffer;
  log: SharedArrayBuffer;
}

/** A user with its rules, as in a line of an ACL file. */
export interface UserLine {
  readonly name: string;
  readonly rules: readonly string[];
}

/** Allocates the shared memory for the users. `logBytes` is the capacity of the log of changes. */
export function createUsers(logBytes = LOG_BYTES): UsersMemory {
  return { control: new SharedArrayBuffer(CONTROL_WORDS * 4), log: sparseBytes(logBytes) };
}

export interface UsersParts {
  memory: UsersMemory;
  catalog: CommandCatalog;
  /** Returns true if new users may use all channels (the setting acl-pubsub-default). */
  opensChannels: () => boolean;
  /** Tells all threads that rights have changed. */
  announce: () => void;
}

/** A thread's copy of all users. Changes go through the shared log, and `sync` reads those of other threads. */
export class Users {
  /** The user of connections that have not authenticated as another one. It cannot be deleted. */
  readonly default: User;
  /** The server itself, when it runs recorded commands. It may do everything, and no client can be this user. */
  readonly server: User;
  private readonly parts: UsersParts;
  private readonly words: Int32Array;
  private readonly log: SharedRecordLog;
  private readonly derivedKeys = new DerivedKeys();
  private readonly byName = new Map<string, User>();
  private readonly byNumber = new Map<number, User>();
  /** The heap memory of each user by name, and of all. */
  private readonly sizes = new Map<string, number>();
  private heapBytes = 0;

  constructor(parts: UsersParts) {
    this.parts = parts;
    this.words = new Int32Array(parts.memory.control);
    this.default = this.newUser(DEFAULT_USER, DEFAULT_NUMBER);
    this.default.apply(OPEN_TO_ALL, false);
    this.enter(this.default);
    this.server = this.newUser('', SERVER_NUMBER);
    this.server.apply(OPEN_TO_ALL, false);
    this.log = new SharedRecordLog(this.words, parts.memory.log, {
      apply: (kind, name, body) => {
        if (kind === RECORD.set) this.readUser(name, body.toString('latin1'));
        else if (kind === RECORD.history) this.derivedKeys.addHistoryPattern(name);
        else this.forget(name);
      },
      clear: () => this.clear(),
      lasting: () => [...this.all().map(recordOf), ...this.derivedKeys.historyPatterns.keys().map(historyRecord)],
    });
    this.sync();
  }

  // ---- reading

  /** Reads the changes of other threads. Without one it costs a comparison. */
  sync(): void {
    this.log.sync();
  }

  find(name: string): User | null {
    return this.byName.get(name) ?? null;
  }

  /** Returns the user with this number, or null if it has been deleted. */
  withNumber(number: number): User | null {
    return this.byNumber.get(number) ?? null;
  }

  /** Returns all users, sorted by name. */
  all(): User[] {
    return [...this.byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** True if clients may run commands without authentication. */
  get isOpen(): boolean {
    return this.default.isOn && this.default.hasNoPassword;
  }

  private newUser(name: string, number: number): User {
    return new User(name, number, this.parts.catalog, this.parts.opensChannels(), this.derivedKeys);
  }

  private enter(user: User): void {
    this.byName.set(user.name, user);
    this.byNumber.set(user.number, user);
    this.setSize(user.name, heapBytesOf(user.name, user.text.split(' ')));
  }

  private setSize(name: string, bytes: number): void {
    this.heapBytes += bytes - (this.sizes.get(name) ?? 0);
    if (bytes === 0) this.sizes.delete(name);
    else this.sizes.set(name, bytes);
  }

  /** Returns true if the users still fit into their share of the heap with this one. A change that frees memory is always possible. */
  private hasCapacityFor(user: User): boolean {
    const bytes = heapBytesOf(user.name, user.text.split(' '));
    const growth = bytes - (this.sizes.get(user.name) ?? 0);
    return growth <= 0 || this.heapBytes + growth <= HEAP_SHARE.users;
  }

  private readUser(name: string, text: string): void {
    const blank = text.indexOf(' ');
    const number = Number(text.slice(0, blank));
    const user = this.byNumber.get(number) ?? this.newUser(name, number);
    user.replace(text.slice(blank + 1));
    this.enter(user);
  }

  private forget(name: string): void {
    const user = this.byName.get(name);
    if (user === undefined) return;
    user.revokeAll();
    this.byName.delete(name);
    this.setSize(name, 0);
    this.byNumber.delete(user.number);
  }

  /** Forgets all users when the log begins anew. Users that it does not name again have been deleted. */
  private clear(): void {
    for (const user of this.byNumber.values()) {
      user.revokeAll();
      if (this.byName.get(user.name) !== user) this.byNumber.delete(user.number);
    }
    this.byName.clear();
    this.sizes.clear();
    this.heapBytes = 0;
  }

  /** Returns the error that this name or these rules would cause for a new user, or null. */
  check({ name, rules }: UserLine): RuleError | null {
    return nameError(name) ?? this.newUser(name, -1).apply(rules, this.parts.opensChannels());
  }

  // ---- changes. Each returns null, or an error, in which case nothing has changed.

  /**
   * Creates or changes a user (ACL SETUSER). If `isSetting` is set, the rules come from the configuration and the heap's share does not limit them.
   */
  set(name: string, rules: readonly string[], isSetting = false): RuleError | null {
    return this.change(() => {
      const known = this.byName.get(name);
      const user = this.newUser(name, known?.number ?? this.newNumber());
      if (known !== undefined) user.replace(known.text);
      const error = nameError(name) ?? user.apply(rules, this.parts.opensChannels());
      return error ?? (isSetting || this.hasCapacityFor(user) ? [recordOf(user)] : NO_CAPACITY);
    });
  }

  /** Deletes those of the names that exist. */
  delete(names: readonly string[]): RuleError | null {
    return this.change(() => names.filter((name) => this.byName.has(name)).map(deletion));
  }

  /** Replaces all users (ACL LOAD). Those that exist already keep their connections. */
  replaceAll(lines: readonly UserLine[]): RuleError | null {
    return this.change(() => {
      const names = new Set(lines.map(({ name }) => name));
      const records = [...this.byName.keys()].filter((name) => !names.has(name) && name !== DEFAULT_USER).map(deletion);
      const all = names.has(DEFAULT_USER) ? lines : [{ name: DEFAULT_USER, rules: OPEN_TO_ALL }, ...lines];
      for (const { name, rules } of all) {
        const user = this.newUser(name, this.byName.get(name)?.number ?? this.newNumber());
        const errorText = user.apply(rules, this.parts.opensChannels());
        if (errorText !== null) return errorText;
        records.push(recordOf(user));
      }
      return records;
    });
  }

  /** Gives histories the rights of their keys. Call it with the text of the setting history-rule, before the rules take effect. */
  protectHistories(rules: string): RuleError | null {
    const patterns = rules.split(' ').filter((word, i) => i % 2 === 0 && word !== '');
    return this.change(() => {
      const known = this.derivedKeys.historyPatterns;
      const added = [...new Set(patterns)].filter((one) => !known.has(one));
      return known.size + added.length > MAX_HISTORY_PATTERNS ? TOO_MANY_PATTERNS : added.map(historyRecord);
    });
  }

  private newNumber(): number {
    return ++this.words[NEWEST_NUMBER];
  }

  private change(decide: () => LogRecord[] | RuleError): RuleError | null {
    let errorText: RuleError | null = null;
    const hasCapacity = this.log.change(() => {
      const decided = decide();
      if (Array.isArray(decided)) return decided;
      errorText = decided;
      return [];
    });
    this.parts.announce();
    return hasCapacity ? errorText : NO_CAPACITY;
  }
}

/** Returns an error unless the name can be read back as the second word of a line in an ACL file. */
function nameError(name: string): RuleError | null {
  if (name === '') return EMPTY_NAME;
  return isOneWord(name) ? null : BAD_NAME;
}

function heapBytesOf(name: string, rules: readonly string[]): number {
  return rules.reduce((sum, rule) => sum + RULE_HEAP_BYTES + 2 * rule.length, USER_HEAP_BYTES + name.length);
}

function recordOf(user: User): LogRecord {
  return { kind: RECORD.set, name: user.name, body: Buffer.from(`${user.number} ${user.text}`, 'latin1') };
}

function historyRecord(pattern: string): LogRecord {
  return { kind: RECORD.history, name: pattern, body: null };
}

function deletion(name: string): LogRecord {
  return { kind: RECORD.deleted, name, body: null };
}
