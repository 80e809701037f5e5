/**
 * Decides whether a change to the ACL users in one member's configuration applies to the group, whose users may have
 * been changed by ACL commands in the meantime.
 */
import { DEFAULT_USER } from '../../../engine/acl/users.ts';
import type { EndedAt } from './former-users.ts';
import { loginOf, needsNoPassword } from './user-lines.ts';

/** Three versions of one user's ACL rules. A version is undefined if the user does not exist in it. */
export interface ConfiguredChange {
  readonly name: string;
  /** The rules in the configuration that was last reported to the group. */
  readonly before: string | undefined;
  /** The rules in the configuration at this start. */
  readonly now: string | undefined;
  readonly inGroup: string | undefined;
}

/**
 * `pending`: the change must still be committed. `agreed`: the group already has it. `outdated`: it would undo a later
 * change. `opens`: it would remove the protection of the `default` user.
 */
export type Verdict = 'pending' | 'agreed' | 'outdated' | 'opens';

/** The rules of `default` in a server without a configuration. */
const UNCONFIGURED = 'on nopass sanitize-payload ~* &* +@all';

/**
 * Returns true if the rules `text` leave the `default` user less protected than the rules `other`: without a password,
 * or without any restriction at all.
 */
export function isLessProtected(text: string | undefined, other: string | undefined): boolean {
  return text === UNCONFIGURED ? other !== UNCONFIGURED : needsNoPassword(text) && !needsNoPassword(other);
}

/**
 * Returns the user's rules after the change. If only the permissions changed, the group's passwords and on/off flag are
 * kept, so a disabled user is not re-enabled.
 */
export function rulesAfter({ before, now, inGroup }: ConfiguredChange): string | undefined {
  if (before === undefined || now === undefined || inGroup === undefined) return now;
  return loginOf(before) === loginOf(now) ? loginOf(inGroup) + now.slice(loginOf(now).length) : now;
}

/**
 * Classifies a configuration change. Rules or users that the group removed after the revision `agreedAt` may be newer
 * than the configuration, so they stay removed.
 */
export function judge(change: ConfiguredChange, endedAt: EndedAt, agreedAt: number): Verdict {
  const { name, before, now, inGroup } = change;
  const rules = rulesAfter(change);
  // A member that is accidentally started without its configuration must not remove the authentication of the whole
  // group.
  if (name === DEFAULT_USER && isLessProtected(now, inGroup)) return 'opens';
  if (rules === inGroup) return 'agreed';
  if (now === undefined) return 'pending';
  if (inGroup === undefined && (before !== undefined || endedAt(name) > agreedAt)) return 'outdated';
  return Math.max(endedAt(name, now), endedAt(name, rules)) > agreedAt ? 'outdated' : 'pending';
}
