/**
 * The server's ACL users, shared by all threads. They are stored in a log in shared memory
 * (native-free-shm/sync/shared-record-log.ts), and each thread keeps an index of the log's records. A thread creates a
 * User object only on demand, because the object takes ten times as much memory.
 *
 *   control   Int32: the control words of the log, then the most recently assigned user number
 *   log       a record for each change:  set: name, BODY | deleted: name | history: the pattern of a history rule
 *
 * Invariant 1: `announce` runs after each change, before the command that made the change replies. Each thread then
 *              calls `sync` before its next command.
 * Invariant 2: a thread has a single object for a user as long as that object is referenced. The object is updated on
 *              each change, and loses all permissions when the user is deleted. A session that references its user
 *              therefore always sees the current permissions.
 * Invariant 3: records are read only under the lock of the log, because another thread may rewrite the log.
 */

import { createGrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { HEAP_SHARE } from '../../../native-free-shm/heap-budget.ts';
import { type LogRecord, RECORD_LOG_WORDS, SharedRecordLog } from '../../../native-free-shm/sync/shared-record-log.ts';
import type { ScopeRules } from '../../storage/types/compression/dictionary-trainer.ts';
import type { BlindKeys } from '../../storage/types/size-limits.ts';
import { AreaTally } from './area-tally.ts';
import { blindListPolicy } from './blind-lists.ts';
import type { CommandCatalog } from './command-catalog.ts';
import { DerivedKeys } from './derived-keys.ts';
import { scopePolicy } from './dictionary-scopes.ts';
import { isOneWord } from './selector.ts';
import { type RuleError, User } from './user.ts';

const LOG_BYTES = 1 << 28;
const NEWEST_NUMBER = RECORD_LOG_WORDS;
const CONTROL_WORDS = 16;
const RECORD = { set: 1, deleted: 2, history: 3 } as const;
/**
 * Byte offsets in the body of a user record: user number (Int32), length of the rule string (Int32), estimated heap
 * size (Float64), rule string.
 */
const BODY = { number: 0, textBytes: 4, heapBytes: 8, text: 16 } as const;

export const DEFAULT_USER = 'default';
const DEFAULT_NUMBER = 0;
const SERVER_NUMBER = -1;
const MAX_NUMBER = 0x7fff_ffff;
/** Rules that allow everything without a password. The default user has them until settings or commands change it. */
export const OPEN_TO_ALL: readonly string[] = ['on', 'nopass', '~*', '&*', '+@all'];
const NO_CAPACITY: RuleError = { rule: null, message: 'The memory limit for ACL users has been reached' };
/** Limits the history patterns, which accumulate because every thread also retains the patterns of removed rules. */
const MAX_HISTORY_PATTERNS = 4096;
const TOO_MANY_PATTERNS: RuleError = {
  rule: null,
  message: `there can be at most ${MAX_HISTORY_PATTERNS} different patterns until a restart`,
};
const BAD_NAME: RuleError = { rule: null, message: "Usernames can't contain spaces or null characters" };
const EMPTY_NAME: RuleError = { rule: null, message: "Usernames can't be empty" };

/**
 * Estimated heap sizes of a User object, and of each of its rules and listed databases (excluding the string itself).
 * They are used to limit the users, because a thread may need all of them on its heap.
 */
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

/**
 * Returns the rules that make `password` (the requirepass setting) a user's only password. For '', the rules require no
 * password.
 */
export function passwordRules(password: string): string[] {
  return password === '' ? ['nopass'] : ['resetpass', `>${password}`];
}

/** The fields of a user that are needed for listing it. This is a snapshot that does not reflect later changes. */
export type ListedUser = Pick<User, 'name' | 'number' | 'text'>;

/** Allocates the shared memory for the users. `logBytes` is the capacity of the log of changes. */
export function createUsers(logBytes = LOG_BYTES): UsersMemory {
  return { control: new SharedArrayBuffer(CONTROL_WORDS * 4), log: createGrowingMemory(logBytes) };
}

export interface UsersDeps {
  memory: UsersMemory;
  catalog: CommandCatalog;
  /** The number of databases that clients can select. */
  databaseCount: number;
  /** Returns true if new users may use all channels (the setting acl-pubsub-default). */
  opensChannels: () => boolean;
  /** Notifies all threads that permissions have changed. */
  announce: () => void;
}

/**
 * A thread's view of all users. Changes are written to the shared log, and `sync` applies the changes of other threads.
 */
export class Users {
  /** The user of connections that have not authenticated as another user. It cannot be deleted. */
  readonly default: User;
  /**
   * The internal user under which the server replays records. It is unrestricted, and no client can authenticate as it.
   */
  readonly server: User;
  /** The passwords that an embedded server has generated for its ports. Only that server's one worker knows them. */
  generatedPasswords: readonly string[] = [];
  /** Called after each change that this thread makes, before the command replies. */
  afterChange: (() => void) | null = null;
  private readonly deps: UsersDeps;
  private readonly words: Int32Array;
  private readonly log: SharedRecordLog;
  private readonly derivedKeys = new DerivedKeys();
  /**
   * Maps each user name to the log offset of the body of its latest record. The default user has no record until it is
   * changed.
   */
  private readonly bodies = new Map<string, number>();
  private readonly names = new Map<number, string>();
  /** The User objects that this thread has created, by user number. */
  private readonly objects = new Map<number, WeakRef<User>>();
  /** The estimated heap size if a User object existed for every user. */
  private heapBytes = 0;
  /** The sources of `scopeRules` and `blindLists`, or null until they are needed. */
  private scopes: AreaTally<ScopeRules> | null = null;
  private blind: AreaTally<BlindKeys> | null = null;

  constructor(deps: UsersDeps) {
    this.deps = deps;
    this.words = new Int32Array(deps.memory.control);
    this.default = this.newUser(DEFAULT_USER, DEFAULT_NUMBER);
    this.default.apply(OPEN_TO_ALL, false);
    this.objects.set(DEFAULT_NUMBER, new WeakRef(this.default));
    this.server = this.newUser('', SERVER_NUMBER);
    this.server.apply(OPEN_TO_ALL, false);
    this.log = new SharedRecordLog(this.words, deps.memory.log, {
      apply: (kind, name, _body, at) => {
        this.scopes?.markChanged(name);
        this.blind?.markChanged(name);
        if (kind === RECORD.set) this.indexRecord(name, at);
        else if (kind === RECORD.history) this.derivedKeys.addHistoryPattern(name);
        else this.forget(name);
      },
      clear: () => this.clear(),
      lasting: () => [...this.listed().map(recordOf), ...this.derivedKeys.historyPatterns.keys().map(historyRecord)],
    });
    this.sync();
  }

  private get bytes(): Buffer {
    return this.log.memory.bytes;
  }

  // ---- reading

  /** Applies the changes made by other threads. If there are none, it costs one comparison. */
  sync(): void {
    this.log.sync();
  }

  find(name: string): User | null {
    if (name === DEFAULT_USER) return this.default;
    return this.bodies.has(name) ? this.log.whileUnchanged(() => this.objectOf(name)) : null;
  }

  /** Returns the user with this number, or null if it has been deleted. */
  withNumber(number: number): User | null {
    if (number === DEFAULT_NUMBER) return this.default;
    const name = this.names.get(number);
    if (name === undefined) return null;
    const user = this.objects.get(number)?.deref() ?? this.find(name);
    // Compare the number, because the name may have been reassigned to a new user since the last `sync`.
    return user?.number === number ? user : null;
  }

  /** Returns true if the user with this number has not been deleted. */
  has(number: number): boolean {
    return number === DEFAULT_NUMBER || this.names.has(number);
  }

  /** Returns all users, sorted by name. */
  all(): ListedUser[] {
    return this.log.whileUnchanged(() => this.listed()).sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** True if clients may run commands without authentication. */
  get isOpen(): boolean {
    return this.default.isOn && this.default.hasNoPassword;
  }

  /** True if the default user needs a password only because one was generated. */
  get hasOnlyGeneratedPasswords(): boolean {
    const { generatedPasswords: generated } = this;
    return generated.length > 0 && this.default.isOn && this.default.hasOnlyPasswordsOf(generated);
  }

  /** The scopes of string compression that keep the users apart. */
  get scopeRules(): ScopeRules {
    return this.scopes?.result ?? this.update(() => (this.scopes ??= new AreaTally(scopePolicy(this.deps.catalog))));
  }

  /** The keys whose lists a user can add to but not read. */
  get blindLists(): BlindKeys {
    return this.blind?.result ?? this.update(() => (this.blind ??= new AreaTally(blindListPolicy(this.deps.catalog))));
  }

  /** `tally` is called under the lock, because reading a rewritten log discards the tallies. */
  private update<Result>(tally: () => AreaTally<Result>): Result {
    return this.log.whileUnchanged(() =>
      tally().update({
        names: () => [DEFAULT_USER, ...this.bodies.keys()],
        textOf: (name) => this.read(name)?.text ?? null,
        selectorsOf: (text) => {
          const user = this.newUser('', SERVER_NUMBER);
          user.replace(text);
          return user.selectors;
        },
      }),
    );
  }

  private newUser(name: string, number: number): User {
    const { catalog, opensChannels, databaseCount } = this.deps;
    return new User(name, number, catalog, opensChannels(), this.derivedKeys, databaseCount);
  }

  // ---- the records. These methods run under the lock of the log (invariant 3).

  private listed(): ListedUser[] {
    return [...new Set([DEFAULT_USER, ...this.bodies.keys()])].map((name) => this.read(name)!);
  }

  private read(name: string): ListedUser | null {
    const at = this.bodies.get(name);
    if (at === undefined) return name === DEFAULT_USER ? this.default : null;
    const { bytes } = this;
    const text = bytes.toString('latin1', at + BODY.text, at + BODY.text + bytes.readInt32LE(at + BODY.textBytes));
    return { name, number: bytes.readInt32LE(at + BODY.number), text };
  }

  private objectOf(name: string): User | null {
    const at = this.bodies.get(name);
    if (at === undefined) return null;
    const number = this.bytes.readInt32LE(at + BODY.number);
    let user = this.objects.get(number)?.deref();
    if (user !== undefined) return user;
    user = this.newUser(name, number);
    user.replace(this.read(name)!.text);
    this.objects.set(number, new WeakRef(user));
    return user;
  }

  private sizeOf(name: string): number {
    const at = this.bodies.get(name);
    return at === undefined ? 0 : this.bytes.readDoubleLE(at + BODY.heapBytes);
  }

  /**
   * Returns true if all users still fit into their heap share after adding or updating this user. A change that does
   * not increase memory usage is always allowed.
   */
  private hasCapacityFor({ name, text }: User): boolean {
    const growth = heapBytesOf(name, text) - this.sizeOf(name);
    return growth <= 0 || this.heapBytes + growth <= HEAP_SHARE.users;
  }

  /** Indexes a new user record whose body starts at log offset `at`, and updates the User object if one exists. */
  private indexRecord(name: string, at: number): void {
    const number = this.bytes.readInt32LE(at + BODY.number);
    this.heapBytes -= this.sizeOf(name);
    this.bodies.set(name, at);
    this.heapBytes += this.sizeOf(name);
    this.names.set(number, name);
    this.objects.get(number)?.deref()?.replace(this.read(name)!.text);
  }

  private forget(name: string): void {
    const at = this.bodies.get(name);
    if (at === undefined) return;
    const number = this.bytes.readInt32LE(at + BODY.number);
    this.objects.get(number)?.deref()?.revokeAll();
    this.objects.delete(number);
    this.heapBytes -= this.sizeOf(name);
    this.bodies.delete(name);
    this.names.delete(number);
  }

  /**
   * Clears the index and revokes all permissions before a rewritten log is replayed. Users that do not appear in the
   * new log have been deleted.
   */
  private clear(): void {
    this.scopes = this.blind = null;
    for (const [number, object] of this.objects) {
      object.deref()?.revokeAll();
      if (!this.has(number)) this.objects.delete(number);
    }
    this.bodies.clear();
    this.names.clear();
    this.heapBytes = 0;
  }

  // ---- checks

  /** Returns the error that this name or these rules would cause for a new user, or null. */
  check({ name, rules }: UserLine): RuleError | null {
    return nameError(name) ?? this.newUser(name, -1).apply(rules, this.deps.opensChannels());
  }

  /**
   * Dry run of ACL SETUSER: applies the rules to a user with the rule string `before` (a new user if undefined), and
   * returns the resulting rule string or the error.
   */
  textAfter(before: string | undefined, { name, rules }: UserLine): string | RuleError {
    const user = this.newUser(name, -1);
    const error = nameError(name) ?? (before === undefined ? null : user.apply(before.split(' '), false));
    return error ?? user.apply(rules, this.deps.opensChannels()) ?? user.text;
  }

  // ---- changes. Each returns null, or an error, in which case nothing has changed.

  /**
   * Creates or changes a user (ACL SETUSER). If `isSetting` is true, the rules come from the configuration and are
   * exempt from the heap limit for users.
   */
  set(name: string, rules: readonly string[], isSetting = false): RuleError | null {
    return this.change(() => {
      const known = this.read(name);
      const user = this.newUser(name, known?.number ?? this.newNumber());
      if (known !== null) user.replace(known.text);
      const error = nameError(name) ?? user.apply(rules, this.deps.opensChannels());
      return error ?? (isSetting || this.hasCapacityFor(user) ? [recordOf(user)] : NO_CAPACITY);
    });
  }

  /** Deletes the named users. Unknown names are ignored. */
  delete(names: readonly string[]): RuleError | null {
    return this.change(() => names.filter((name) => this.bodies.has(name)).map(deletion));
  }

  /** Replaces all users (ACL LOAD). Users that exist both before and after keep their connections. */
  replaceAll(lines: readonly UserLine[]): RuleError | null {
    return this.change(() => {
      const names = new Set(lines.map(({ name }) => name));
      const records = [...this.bodies.keys()].filter((name) => !names.has(name) && name !== DEFAULT_USER).map(deletion);
      const all = names.has(DEFAULT_USER) ? lines : [{ name: DEFAULT_USER, rules: OPEN_TO_ALL }, ...lines];
      for (const { name, rules } of all) {
        const user = this.newUser(name, this.read(name)?.number ?? this.newNumber());
        const errorText = user.apply(rules, this.deps.opensChannels());
        if (errorText !== null) return errorText;
        records.push(recordOf(user));
      }
      return records;
    });
  }

  /**
   * Registers the patterns of history rules in all threads, so that history keys require the permissions of their
   * source keys. Call it with the value of the history-rule setting before those rules take effect.
   */
  protectHistories(rules: string): RuleError | null {
    const patterns = rules.split(' ').filter((word, i) => i % 2 === 0 && word !== '');
    return this.change(() => {
      const known = this.derivedKeys.historyPatterns;
      const added = [...new Set(patterns)].filter((one) => !known.has(one));
      return known.size + added.length > MAX_HISTORY_PATTERNS ? TOO_MANY_PATTERNS : added.map(historyRecord);
    });
  }

  /** Returns a positive 32-bit number that no user has. After MAX_NUMBER, the numbers of deleted users are reused. */
  private newNumber(): number {
    const { words } = this;
    do words[NEWEST_NUMBER] = (words[NEWEST_NUMBER] + 1) & MAX_NUMBER;
    while (this.has(words[NEWEST_NUMBER]));
    return words[NEWEST_NUMBER];
  }

  private change(decide: () => LogRecord[] | RuleError): RuleError | null {
    let errorText: RuleError | null = null;
    const hasCapacity = this.log.change(() => {
      const decided = decide();
      if (Array.isArray(decided)) return decided;
      errorText = decided;
      return [];
    });
    this.deps.announce();
    this.afterChange?.();
    return hasCapacity ? errorText : NO_CAPACITY;
  }
}

/** Returns an error unless the name can be read back as the second word of a line in an ACL file. */
function nameError(name: string): RuleError | null {
  if (name === '') return EMPTY_NAME;
  // With a non-breaking space, `user default off` would define another user, and leave the default user open.
  if (name.startsWith(`${DEFAULT_USER}\xc2\xa0`)) return BAD_NAME;
  return isOneWord(name) ? null : BAD_NAME;
}

function heapBytesOf(name: string, text: string): number {
  return text
    .split(/[ ,]/)
    .reduce((sum, rule) => sum + RULE_HEAP_BYTES + 2 * rule.length, USER_HEAP_BYTES + name.length);
}

function recordOf({ name, number, text }: ListedUser): LogRecord {
  const body = Buffer.allocUnsafe(BODY.text + text.length);
  body.writeInt32LE(number, BODY.number);
  body.writeInt32LE(text.length, BODY.textBytes);
  body.writeDoubleLE(heapBytesOf(name, text), BODY.heapBytes);
  body.write(text, BODY.text, 'latin1');
  return { kind: RECORD.set, name, body };
}

function historyRecord(pattern: string): LogRecord {
  return { kind: RECORD.history, name: pattern, body: null };
}

function deletion(name: string): LogRecord {
  return { kind: RECORD.deleted, name, body: null };
}
