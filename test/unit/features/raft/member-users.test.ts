import { expect, test } from 'vitest';
import { createUsers, Users } from '../../../../src/engine/acl/users.ts';
import { aclCatalog } from '../../../../src/engine/api/session/permission.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import type { GroupUsers } from '../../../../src/features/raft/core/raft-types.ts';
import { MAX_FORMER, nextRevision } from '../../../../src/features/raft/users/former-users.ts';
import { MemberUsers } from '../../../../src/features/raft/users/member-users.ts';
import { linesOf } from '../../../../src/features/raft/users/user-lines.ts';
import type { StoredUsers } from '../../../../src/features/raft/users/users-file.ts';

const catalog = aclCatalog(COMMANDS);
type Rules = Record<string, string>;

function usersOf(rules: Rules): Users {
  const memory = createUsers(1 << 20);
  const users = new Users({ memory, catalog, databaseCount: 16, opensChannels: () => false, announce() {} });
  for (const [name, text] of Object.entries(rules)) users.set(name, text.split(' '));
  return users;
}

const listOf = (revision: number, rules: Rules) => ({ revision, lines: linesOf(usersOf(rules).all()) });

const after = (users: GroupUsers, ...lists: Rules[]): GroupUsers =>
  lists.reduce((last, rules) => nextRevision(last, listOf(0, rules).lines), users);

/** Simulates a member's data directory. Each `start` simulates a new process with the given configuration. */
class Directory {
  file: StoredUsers | null = null;
  readonly warnings: string[] = [];

  start(configuration: Rules) {
    const users = usersOf(configuration);
    const store = (stored: StoredUsers): void => {
      this.file = structuredClone(stored);
    };
    const member = new MemberUsers({ users, store, warn: (text) => this.warnings.push(text) }, this.file);
    return {
      member,
      users,
      names: () => users.all().map(({ name }) => name),
      accepts: (password: string) => users.default.acceptsPassword(Buffer.from(password)),
      /** Commits the user changes that the member proposes, as its Raft group would. */
      commit() {
        member.adopt(nextRevision(member.committed!, [...member.wanted()]));
        member.settle(member.committed!.revision);
      },
      /** Advances the group through these user lists. The member receives only the last list. */
      skipTo: (...lists: Rules[]) => member.adopt(after(member.committed!, ...lists)),
    };
  }
}

const CONFIGURED = { default: '>one', ann: 'on >a +get' };

/** Returns the directory of a member whose group has deleted the configured user `ann`, and added `bob`. */
function usedDirectory(): Directory {
  const directory = new Directory();
  const { member, users } = directory.start(CONFIGURED);
  member.adopt(listOf(1, CONFIGURED));
  const { number } = users.find('ann')!;
  expect(member.adopt(listOf(2, { default: '>one', bob: 'on >b' }))).toEqual(new Set([number]));
  return directory;
}

test('a restart with the same configuration keeps ACL changes by commands, and an older revision is ignored', () => {
  const { member, names } = usedDirectory().start(CONFIGURED);
  member.adopt(listOf(1, CONFIGURED));
  expect([names(), member.hasPending]).toEqual([['bob', 'default'], false]);
});

test('a password changed in the configuration applies at once, survives restarts, and is proposed only once', () => {
  const directory = usedDirectory();
  const rotated = { ...CONFIGURED, default: '>two' };
  const cutOff = directory.start(rotated);
  cutOff.member.adopt(listOf(3, { default: '>one', eve: 'on' }));
  expect([cutOff.accepts('one'), cutOff.accepts('two'), cutOff.names()]).toEqual([false, true, ['default', 'eve']]);
  const next = directory.start(rotated);
  expect(next.member.hasPending).toBe(true);
  next.commit();
  next.member.adopt(listOf(5, { default: '>three' }));
  const last = directory.start(rotated);
  expect([last.accepts('two'), last.accepts('three'), last.member.hasPending]).toEqual([false, true, false]);
});

test('a user that leaves the configuration is deleted', () => {
  const directory = new Directory();
  directory.start(CONFIGURED).member.adopt(listOf(1, CONFIGURED));
  const { member, names } = directory.start({ default: '>one' });
  expect([names(), [...member.wanted().keys()]]).toEqual([['default'], ['default']]);
});

test('users that were saved and deleted later do not come back with a restart', () => {
  const directory = usedDirectory();
  const { member, users } = directory.start(CONFIGURED);
  member.recordConfigured(linesOf(users.all()));
  member.adopt(listOf(3, { default: '>one' }));
  expect(directory.start({ default: '>one', bob: 'on >b' }).names()).toEqual(['default']);
});

test('a member without a configured password keeps the group password, and a new member keeps its own', () => {
  const bare = usedDirectory().start({});
  expect([bare.users.isOpen, bare.accepts('one')]).toEqual([false, true]);
  const directory = new Directory();
  directory.file = { users: listOf(7, { bob: 'on' }), configured: null };
  for (let starts = 0; starts < 2; starts++) {
    const joiner = directory.start(CONFIGURED);
    expect([joiner.users.isOpen, joiner.member.hasPending, joiner.names()]).toEqual([false, true, ['bob', 'default']]);
  }
});

test('a user with rules that this member cannot read is switched off', () => {
  const directory = usedDirectory();
  const { member, users } = directory.start(CONFIGURED);
  const { lines } = listOf(3, { default: '>one' });
  member.adopt({ revision: 3, lines: [...lines, ['bob', 'on nopass ~* +@all -nosuchcommand']] });
  expect(users.find('bob')).toMatchObject({ isOn: false, isUnrestricted: false });
  expect(directory.warnings.at(-1)).toContain('bob is disabled');
});

/** Returns the directory of a member whose group began with `configuration`, and then went through `lists`. */
function directoryAfter(configuration: Rules, ...lists: Rules[]): Directory {
  const directory = new Directory();
  directory.start(configuration).member.adopt(after(listOf(1, configuration), ...lists));
  return directory;
}

const ONE = { default: '>one' };
const TWO = { default: '>two' };

test('restarting with a configuration that the group has since replaced restores no user and no password', () => {
  const edited = { ...TWO, ann: 'on >a' };
  const current = directoryAfter(ONE, edited, { default: '>three' }).start(edited);
  const lagging = directoryAfter(ONE).start(edited);
  lagging.skipTo(edited, { default: '>three' });
  for (const { accepts, names, member } of [current, lagging])
    expect([accepts('two'), accepts('three'), names(), member.hasPending]).toEqual([false, true, ['default'], false]);
  const otherRules = directoryAfter(ONE, CONFIGURED, ONE).start({ ...ONE, ann: 'on >a +set' });
  expect(otherRules.names()).toEqual(['default']);
});

test('a change that was committed without an acknowledgement is not proposed again', () => {
  const { member, skipTo, accepts } = directoryAfter(ONE).start(TWO);
  skipTo(TWO);
  expect(member.hasPending).toBe(false);
  skipTo({ default: '>three' });
  expect([accepts('two'), accepts('three')]).toEqual([false, true]);
});

test('a member can revert its own configuration change, and a new password re-enables a disabled default user', () => {
  const directory = directoryAfter(CONFIGURED);
  directory.start(TWO).commit();
  const back = directory.start(CONFIGURED);
  expect([back.accepts('one'), back.names(), back.member.hasPending]).toEqual([true, ['ann', 'default'], true]);
  const { users, accepts } = directoryAfter(ONE, { default: 'off -@all' }).start(TWO);
  expect([accepts('two'), users.default.isOn, users.default.isUnrestricted]).toEqual([true, true, true]);
});

test('new permissions in the configuration do not undo a deletion, a password change or a disabled user', () => {
  const edited = { ...ONE, ann: 'on >a +get +set' };
  expect(usedDirectory().start(edited).names()).toEqual(['bob', 'default']);
  const { users } = directoryAfter(CONFIGURED, { ...ONE, ann: 'off >b +get' }).start(edited);
  expect(users.find('ann')!.text).toBe(usersOf({ ann: 'off >b +get +set' }).find('ann')!.text);
});

test('the restrictions of a default user without a password survive a restart and an upgrade', () => {
  const limited = { default: '-@all +ping' };
  expect(directoryAfter(limited).start({}).users.default.isUnrestricted).toBe(false);
  const upgraded = new Directory().start(limited);
  upgraded.member.adopt(listOf(1, {}));
  expect([upgraded.users.default.isUnrestricted, upgraded.member.hasPending]).toEqual([false, true]);
});

test('a wiped member that starts with the original configuration restores no deleted user or password', () => {
  const directory = new Directory();
  directory.file = { users: after(listOf(1, CONFIGURED), { default: '-@all +ping' }), configured: null };
  for (let starts = 0; starts < 2; starts++) {
    const { member, names, users } = directory.start(CONFIGURED);
    expect([names(), users.default.passwords, member.hasPending]).toEqual([['default'], [], false]);
  }
});

test('a user deleted and recreated in skipped revisions is reported as deleted exactly once', () => {
  const { users, skipTo } = directoryAfter(CONFIGURED).start(CONFIGURED);
  const { number } = users.find('ann')!;
  expect(skipTo(ONE, { ...ONE, ann: 'on >b +get' })).toEqual(new Set([number]));
  expect(skipTo({ ...ONE, ann: 'on >c +get' })).toEqual(new Set());
  expect(users.find('ann')!.isOn).toBe(true);
});

test('at most MAX_FORMER former users are remembered', () => {
  const lines = Array.from({ length: MAX_FORMER }, (_, i) => [`user${i}`, 'on'] as const);
  expect(nextRevision({ revision: 1, lines }, []).former).toHaveLength(MAX_FORMER);
});

test.each([
  ['on >a', 'on >b', true],
  ['on >a', 'off >a', true],
  ['on nopass', 'on >a', true],
  ['on >a', 'on >a >b +get', false],
  ['on >a', 'on nopass', false],
])('when a user changes from "%s" to "%s", a lagging member disconnects its clients: %s', (before, now, closes) => {
  for (const isLate of [false, true]) {
    const { member } = directoryAfter({ ann: before }).start({ ann: before });
    expect(member.adopt(listOf(2, { ann: now }), isLate).size).toBe(isLate && closes ? 1 : 0);
  }
});
