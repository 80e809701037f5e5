/** The users of a group as plain data. */
import type { Members, UserLines } from '../core/raft-types.ts';

/** The users must fit into one frame between members, together with the nodes and the records of former users. */
const MAX_USERS_BYTES = 192 * 1024;
export const TOO_MANY_USERS = `The users of a Raft group can have ${MAX_USERS_BYTES / 1024} KiB of names and rules`;

/** Returns true if the lines, as JSON in UTF-8, take at most MAX_USERS_BYTES. */
export function fitsGroup(lines: UserLines): boolean {
  return Buffer.byteLength(JSON.stringify(lines)) <= MAX_USERS_BYTES;
}

/** Returns a pair of name and rules for each user, in the same order. */
export function linesOf(users: readonly { name: string; text: string }[]): UserLines {
  return users.map(({ name, text }) => [name, text]);
}

/** Returns the prefix of a user's rules (`User.text`) that contains the flags and password hashes. */
export function loginOf(text: string): string {
  return /^(on|off)( nopass)? \S+( #\w+)*/.exec(text)?.[0] ?? '';
}

/** Returns true if the rules, in the format of `User.text`, describe an enabled user with `nopass`. */
export function needsNoPassword(text = ''): boolean {
  return text.startsWith('on nopass ');
}

/** Returns true if the rules `before` accept a login that the rules `after` refuse. */
export function losesLogin(before: string, after: string): boolean {
  if (!before.startsWith('on ') || needsNoPassword(after)) return false;
  const kept = loginOf(after).split(' ');
  return loginOf(before)
    .split(' ')
    .some((word) => !word.endsWith('-payload') && !kept.includes(word));
}

/** Returns the membership without its users, for uses that do not need them and have limited space. */
export function withoutUsers({ users: _, ...members }: Members): Members {
  return members;
}
