/**
 * The ACL users that are active on one member: the committed users, overlaid with the changes in the member's own
 * configuration that the group has not committed yet. Only configuration changes since the last start are applied, so a
 * restart does not undo ACL commands.
 */
import { DEFAULT_USER, type UserLine, type Users } from '../../../engine/acl/users.ts';
import type { GroupUsers, UserLines } from '../core/raft-types.ts';
import { type ConfiguredChange, isLessProtected, judge, rulesAfter } from './configured-change.ts';
import { endsIn } from './former-users.ts';
import { linesOf, losesLogin } from './user-lines.ts';
import type { StoredUsers } from './users-file.ts';

export interface MemberUsersDeps {
  /** The ACL user table. It must contain the configured users when MemberUsers is created. */
  readonly users: Users;
  /** Starts replacing the users file in the background. */
  store(stored: StoredUsers): void;
  warn(text: string): void;
}

/** Maps each user name to its rules. In `Changes`, undefined means that the user was deleted. */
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
 * Updates the table `deps.users`, but closes no connections: the methods return the numbers of the users whose clients
 * must be disconnected.
 */
export class MemberUsers {
  /** The users of the configuration at this start. */
  readonly atStart: UserLines;
  /** Undefined until the group has committed users. Until then the configured users are active. */
  committed: GroupUsers | undefined;
  private readonly deps: MemberUsersDeps;
  /** `configured` and `agreedAt` are documented in StoredUsers. */
  private configured: Texts;
  private agreedAt = 0;
  private pending: Changes = new Map();

  /** Activates the stored users. */
  constructor(deps: MemberUsersDeps, stored: StoredUsers | null) {
    this.deps = deps;
    this.atStart = linesOf(deps.users.all());
    this.configured = new Map(this.atStart);
    if (stored === null) return;
    if (stored.configured === null) this.adopt(stored.users);
    else this.resume(stored.users, new Map(stored.configured), stored.agreedAt ?? 0);
  }

  /** True while a change in this member's configuration has not been committed by the group. */
  get hasPending(): boolean {
    return this.pending.size > 0;
  }

  /** Returns the users that should be active, as a new map from names to rules. */
  wanted(): Texts {
    const texts = new Map(this.committed?.lines ?? this.atStart);
    for (const change of this.pendingChanges(texts)) setRules(texts, change.name, rulesAfter(change));
    return texts;
  }

  /**
   * Activates committed users. Returns the numbers of the users whose clients must be disconnected: deleted users and,
   * with `isLate`, users that lose a password or are disabled, because their clients may have logged in after the group
   * revoked that access.
   */
  adopt(users: GroupUsers, isLate = false): Set<number> {
    const known = this.committed?.revision ?? 0;
    if (users.revision <= known) return new Set();
    if (this.committed === undefined) this.compareFirst(new Map(users.lines));
    this.committed = users;
    this.reviewPending(users);
    // A lagging member skips revisions. Use the history, so that the clients of a user that was deleted and recreated
    // are still disconnected.
    const endedAt = endsIn(users);
    const before = isLate && known > 0 ? this.deps.users.all() : [];
    const revoked = this.enforce((name) => endedAt(name) > known);
    for (const { number, text } of before)
      if (losesLogin(text, this.deps.users.withNumber(number)?.text ?? '')) revoked.add(number);
    this.store();
    return revoked;
  }

  /**
   * Records that a list built from `wanted` has been committed as `revision`. Returns the numbers of the users that
   * this deletes.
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

  /** Records that the configuration now contains these users, so that the next start does not treat them as changes. */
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
    this.warnOf('The configuration has changed these users, and the changes will be applied to the whole group', [
      ...this.pending.keys(),
    ]);
    this.enforce();
  }

  private pendingChanges(group: Texts): ConfiguredChange[] {
    const { configured, pending } = this;
    return [...pending].map(([name, now]) => ({ name, now, before: configured.get(name), inGroup: group.get(name) }));
  }

  /** Drops the pending changes that the group already has, or that must not be applied to it. */
  private reviewPending(users: GroupUsers): void {
    const { agreedAt } = this;
    const endedAt = endsIn(users);
    const outdated: string[] = [];
    for (const change of this.pendingChanges(new Map(users.lines))) {
      const verdict = judge(change, endedAt, agreedAt);
      if (verdict === 'pending') continue;
      this.pending.delete(change.name);
      if (verdict === 'opens')
        this.deps.warn(
          'The default user keeps the password and restrictions that it has in the group. Use an ACL command to remove them',
        );
      else setRules(this.configured, change.name, change.now);
      if (verdict === 'agreed') this.agreedAt = users.revision;
      if (verdict === 'outdated') outdated.push(change.name);
    }
    this.warnOf('The configuration is ignored for these users, because the group has changed them later', outdated);
  }

  /**
   * Compares the configuration with the first users received from the group. A new member adopts the group's users,
   * unless that would remove the protection of its default user.
   */
  private compareFirst(group: Texts): void {
    const others = differences(group, this.configured);
    if (isLessProtected(group.get(DEFAULT_USER), this.configured.get(DEFAULT_USER))) {
      this.pending.set(DEFAULT_USER, this.configured.get(DEFAULT_USER));
      this.configured.set(DEFAULT_USER, group.get(DEFAULT_USER)!);
      others.delete(DEFAULT_USER);
      this.deps.warn(
        'This member protects the default user, but the group does not. Its rules will be proposed to the group',
      );
    }
    this.warnOf(
      'This member takes these users from its group, although they are missing or different in its configuration',
      [...others.keys()],
    );
  }

  private warnOf(text: string, names: readonly string[]): void {
    const more = names.length > MAX_LOGGED_NAMES ? ' and more' : '';
    if (names.length > 0) this.deps.warn(`${text}: ${names.slice(0, MAX_LOGGED_NAMES).join(', ')}${more}`);
  }

  /**
   * Activates the users returned by `wanted`. A user for which `wasDeleted` returns true is deleted and recreated.
   * Returns the numbers of the users that no longer exist.
   */
  private enforce(wasDeleted: (name: string) => boolean = () => false): Set<number> {
    const { users } = this.deps;
    const before = users.all();
    const known = new Map(linesOf(before));
    const lines = [...this.wanted()].map(([name, text]): UserLine => {
      const line = { name, rules: text.split(' ') };
      const error = known.get(name) === text ? null : users.check(line);
      if (error === null) return line;
      this.deps.warn(`The user ${name} is disabled on this member, which cannot parse its rules: ${error.message}`);
      return { name, rules: ['off'] };
    });
    const error = users.delete([...known.keys()].filter(wasDeleted)) ?? users.replaceAll(lines);
    if (error !== null) throw new Error(`The users of the group cannot be activated: ${error.message}`);
    return new Set(before.map(({ number }) => number).filter((number) => !users.has(number)));
  }

  private store(): void {
    const { committed: users, agreedAt } = this;
    if (users !== undefined) this.deps.store({ users, configured: [...this.configured], agreedAt });
  }
}
