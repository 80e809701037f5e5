/**
 * The group's history of replaced ACL rules and deleted users, which lets a member distinguish an outdated
 * configuration from a new one.
 */
import { createHash } from 'node:crypto';
import type { GroupUsers, UserLines } from '../core/raft-types.ts';

/**
 * The oldest history records beyond this number are dropped. The records take about 25 KB, and are sent in one frame
 * with the users.
 */
export const MAX_FORMER = 1024;
const DIGEST_LENGTH = 12;

/**
 * Returns the last revision that replaced the rules `text` of a user or, without `text`, the last revision that deleted
 * the user. Returns 0 if none is known.
 */
export type EndedAt = (name: string, text?: string) => number;

function digestOf(name: string, text = ''): string {
  return createHash('sha256').update(`${name} ${text}`).digest('base64url').slice(0, DIGEST_LENGTH);
}

/** Returns a lookup function for the history of these users. It builds a map, so reuse the result for many lookups. */
export function endsIn({ former }: GroupUsers): EndedAt {
  const revisions = new Map(former);
  return (name, text) => revisions.get(digestOf(name, text)) ?? 0;
}

/**
 * Returns the revision that follows `users` and contains `lines`. `inForce` are the users active on the member that
 * creates the revision; their replaced rules are also added to the history.
 */
export function nextRevision(users: GroupUsers, lines: UserLines, inForce: UserLines = []): GroupUsers {
  const revision = users.revision + 1;
  const texts = new Map(lines);
  const former = new Map(users.former);
  for (const [name, text] of [...users.lines, ...inForce]) {
    if (texts.get(name) === text) continue;
    for (const digest of texts.has(name) ? [digestOf(name, text)] : [digestOf(name, text), digestOf(name)]) {
      // Delete first, so that a record that is set again moves to the end of the map.
      former.delete(digest);
      former.set(digest, revision);
    }
  }
  return { revision, lines, former: [...former].slice(-MAX_FORMER) };
}
