/**
 * Decides what a change in the configuration of one member means for the group, whose users commands may have changed
 * meanwhile.
 */
import { DEFAULT_USER } from '../../../engine/acl/users.ts';
import type { EndedAt } from './former-users.ts';
import { loginOf, needsNoPassword } from './user-lines.ts';

/** The rules of one user at three places. They are undefined where there is no such user. */
export interface ConfiguredChange {
  readonly name: string;
  /** The configuration of which the group has been told. */
  readonly before: string | undefined;
  /** The configuration of this start. */
  readonly now: string | undefined;
  readonly inGroup: string | undefined;
}

/**
 * `agreed`: the group has the change. `outdated`: it would undo a later change. `opens`: it would remove the protection
 * of `default`.
 */
export type Verdict = 'pending' | 'agreed' | 'outdated' | 'opens';

/** The rules of `default` in a server without a configuration. */
const UNCONFIGURED = 'on nopass sanitize-payload ~* &* +@all';

/**
 * Returns true if `default` with the rules `text` lacks a protection that it has with `other`: a password, or any limit
 * at all.
 */
export function isLessProtected(text: string | undefined, other: string | undefined): boolean {
  return text === UNCONFIGURED ? other !== UNCONFIGURED : needsNoPassword(text) && !needsNoPassword(other);
}

/**
 * Returns the rules that the user gets. A change of the rights alone keeps the group's passwords, and switches nobody
 * on again.
 */
export function rulesAfter({ before, now, inGroup }: ConfiguredChange): string | undefined {
  if (before === undefined || now === undefined || inGroup === undefined) return now;
  return loginOf(before) === loginOf(now) ? loginOf(inGroup) + now.slice(loginOf(now).length) : now;
}

/**
 * Judges a change. What the group has ended after the revision `agreedAt` is later than the configuration may be, so it
 * stays ended.
 */
export function judge(change: ConfiguredChange, endedAt: EndedAt, agreedAt: number): Verdict {
  const { name, before, now, inGroup } = change;
  const rules = rulesAfter(change);
  // A member that is started without its configuration by mistake must not open the whole group.
  if (name === DEFAULT_USER && isLessProtected(now, inGroup)) return 'opens';
  if (rules === inGroup) return 'agreed';
  if (now === undefined) return 'pending';
  if (inGroup === undefined && (before !== undefined || endedAt(name) > agreedAt)) return 'outdated';
  return Math.max(endedAt(name, now), endedAt(name, rules)) > agreedAt ? 'outdated' : 'pending';
}
