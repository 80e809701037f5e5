/**
 * The users that are in force at one member: the committed ones, and on top of them the changes of its own
 * configuration that the group lacks. Only what has changed since the last start counts, so a restart does not undo ACL
 * commands.
 */
import { DEFAULT_USER, type UserLine, type Users } from '../../../engine/acl/users.ts';
import type { GroupUsers, UserLines } from '../core/raft-types.ts';
import { type ConfiguredChange, isLessProtected, judge, rulesAfter } from './configured-change.ts';
import { endsIn } from './former-users.ts';
import { linesOf, losesLogin } from './user-lines.ts';
import type { StoredUsers } from './users-file.ts';

export interface MemberUsersDeps {
  /** It has the users of the configuration when MemberUsers is created. */
  readonly users: Users;
  /** Begins to replace the file. */
  store(stored: StoredUsers): void;
  warn(text: string): void;
}

/** The rules of each user by name. In a list of changes, undefined stands for a user that is gone. */
type Texts = Map<string, string>;
type Changes = Map<string, string | undefined>;

const MAX_LOGGED_NAMES = 10;

function differences(before: Texts, after: Texts): Changes {
  const names = [...before.keys(), ...after.keys()].filter((name) => before.get(name) !== after.get(name));
  return new Map(names.map((name) => [name, after.get(name)]));
}

function setRules(texts: Texts, name: string, text: string | undefined): void {
  if (text === undefined) texts.delete(name);
  else texts.set(name, text);
}

/**
 * Changes the table `deps.users`, but closes no connection: it returns the numbers of the users whose clients must go.
 */
export class MemberUsers {
  /** The users of the configuration at this start. */
  readonly atStart: UserLines;
  /** It is undefined until the group has users. Until then those of the configuration are in force. */
  committed: GroupUsers | undefined;
  private readonly deps: MemberUsersDeps;
  /** This field and the next are those of StoredUsers. */
  private configured: Texts;
  private agreedAt = 0;
  private pending: Changes = new Map();

  /** Puts the stored users in force. */
  constructor(deps: MemberUsersDeps, stored: StoredUsers | null) {
    this.deps = deps;
    this.atStart = linesOf(deps.users.all());
    this.configured = new Map(this.atStart);
    if (stored === null) return;
    if (stored.configured === null) this.adopt(stored.users);
    else this.resume(stored.users, new Map(stored.configured), stored.agreedAt ?? 0);
  }

  /** True while the group lacks a change of this member's configuration. */
  get hasPending(): boolean {
    return this.pending.size > 0;
  }

  /** Returns the users that should be in force, as a new map from names to rules. */
  wanted(): Texts {
    const texts = new Map(this.committed?.lines ?? this.atStart);
    for (const change of this.pendingChanges(texts)) setRules(texts, change.name, rulesAfter(change));
    return texts;
  }

  /**
   * Puts committed users in force. Returns the numbers of the users whose clients must go: the deleted ones, and with
   * `isLate` those that lose a password or are switched off. Their clients may have logged in after the group had
   * revoked that.
   */
  adopt(users: GroupUsers, isLate = false): Set<number> {
    const known = this.committed?.revision ?? 0;
    if (users.revision <= known) return new Set();
    if (this.committed === undefined) this.compareFirst(new Map(users.lines));
    this.committed = users;
    this.reviewPending(users);
    // A member that lags skips revisions. The clients of a user that was deleted and made again must go all the same.
    const endedAt = endsIn(users);
    const before = isLate && known > 0 ? this.deps.users.all() : [];
    const revoked = this.enforce((name) => endedAt(name) > known);
    for (const { number, text } of before)
      if (losesLogin(text, this.deps.users.withNumber(number)?.text ?? '')) revoked.add(number);
    this.store();
    return revoked;
  }

  /**
   * Notes that a list which was made from `wanted` is committed as `revision`. Returns the numbers of the users that
   * this has deleted.
   */
  settle(revision: number): Set<number> {
    if (!this.hasPending) return new Set();
    for (const [name, text] of this.pending) setRules(this.configured, name, text);
    this.pending.clear();
    this.agreedAt = Math.max(this.agreedAt, revision);
    const deleted = this.enforce();
    this.store();
    return deleted;
  }

  /** Notes that the next start will find these users in the configuration, and that they are no news then. */
  recordConfigured(lines: UserLines): void {
    const configured = new Map(lines);
    for (const name of this.pending.keys()) setRules(configured, name, this.configured.get(name));
    this.configured = configured;
    this.store();
  }

  private resume(users: GroupUsers, configured: Texts, agreedAt: number): void {
    this.committed = users;
    this.agreedAt = agreedAt;
    this.pending = differences(configured, this.configured);
    this.configured = configured;
    if (this.hasPending) {
      this.reviewPending(users);
      this.store();
    }
    this.warnOf('The configuration has changed these users, which the group takes over', [...this.pending.keys()]);
    this.enforce();
  }

  private pendingChanges(group: Texts): ConfiguredChange[] {
    const { configured, pending } = this;
    return [...pending].map(([name, now]) => ({ name, now, before: configured.get(name), inGroup: group.get(name) }));
  }

  /** Drops the pending changes that the group has already, or must not get. */
  private reviewPending(users: GroupUsers): void {
    const { agreedAt } = this;
    const endedAt = endsIn(users);
    const outdated: string[] = [];
    for (const change of this.pendingChanges(new Map(users.lines))) {
      const verdict = judge(change, endedAt, agreedAt);
      if (verdict === 'pending') continue;
      this.pending.delete(change.name);
      if (verdict === 'opens')
        this.deps.warn('The default user keeps the password and limits of the group. Only a command removes them');
      else setRules(this.configured, change.name, change.now);
      if (verdict === 'agreed') this.agreedAt = users.revision;
      if (verdict === 'outdated') outdated.push(change.name);
    }
    this.warnOf('The configuration is ignored for these users, because the group has changed them later', outdated);
  }

  /** A new member follows its group, unless that would take away the protection of its default user. */
  private compareFirst(group: Texts): void {
    const others = differences(group, this.configured);
    if (isLessProtected(group.get(DEFAULT_USER), this.configured.get(DEFAULT_USER))) {
      this.pending.set(DEFAULT_USER, this.configured.get(DEFAULT_USER));
      this.configured.set(DEFAULT_USER, group.get(DEFAULT_USER)!);
      others.delete(DEFAULT_USER);
      this.deps.warn('This member protects the default user, but the group does not. The group is offered its rules');
    }
    this.warnOf('This member takes these users from its group, although its configuration lacks them or differs', [
      ...others.keys(),
    ]);
  }

  private warnOf(text: string, names: readonly string[]): void {
    const more = names.length > MAX_LOGGED_NAMES ? ' and more' : '';
    if (names.length > 0) this.deps.warn(`${text}: ${names.slice(0, MAX_LOGGED_NAMES).join(', ')}${more}`);
  }

  /**
   * Puts the wanted users in force. A user for which `wasDeleted` holds is made anew. Returns the numbers of the users
   * that are gone.
   */
  private enforce(wasDeleted: (name: string) => boolean = () => false): Set<number> {
    const { users } = this.deps;
    const before = users.all();
    const known = new Map(linesOf(before));
    const lines = [...this.wanted()].map(([name, text]): UserLine => {
      const line = { name, rules: text.split(' ') };
      const error = known.get(name) === text ? null : users.check(line);
      if (error === null) return line;
      this.deps.warn(`The user ${name} is switched off at this member, which cannot read its rules: ${error.message}`);
      return { name, rules: ['off'] };
    });
    const error = users.delete([...known.keys()].filter(wasDeleted)) ?? users.replaceAll(lines);
    if (error !== null) throw new Error(`The users of the group cannot be put in force: ${error.message}`);
    return new Set(before.map(({ number }) => number).filter((number) => !users.has(number)));
  }

  private store(): void {
    const { committed: users, agreedAt } = this;
    if (users !== undefined) this.deps.store({ users, configured: [...this.configured], agreedAt });
  }
}
