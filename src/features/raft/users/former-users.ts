/** What a group remembers of earlier users, so that a member can tell an outdated configuration from a new one. */
import { createHash } from 'node:crypto';
import type { GroupUsers, UserLines } from '../core/raft-types.ts';

/**
 * The group forgets the oldest records beyond this number. They take about 25 KB, and travel in one frame with the
 * users.
 */
export const MAX_FORMER = 1024;
const DIGEST_LENGTH = 12;

/**
 * Returns the last revision that has replaced these rules of a user, or without `text` the last that has deleted the
 * user. It is 0 if none is known.
 */
export type EndedAt = (name: string, text?: string) => number;

function digestOf(name: string, text = ''): string {
  return createHash('sha256').update(`${name} ${text}`).digest('base64url').slice(0, DIGEST_LENGTH);
}

/** Returns the lookup for the records of these users. It builds a map, so one result should serve many questions. */
export function endsIn({ former }: GroupUsers): EndedAt {
  const revisions = new Map(former);
  return (name, text) => revisions.get(digestOf(name, text)) ?? 0;
}

/**
 * Returns the revision after `users`, which has `lines`. `inForce` are the users at the member that makes it, which it
 * replaces, too.
 */
export function nextRevision(users: GroupUsers, lines: UserLines, inForce: UserLines = []): GroupUsers {
  const revision = users.revision + 1;
  const texts = new Map(lines);
  const former = new Map(users.former);
  for (const [name, text] of [...users.lines, ...inForce]) {
    if (texts.get(name) === text) continue;
    for (const digest of texts.has(name) ? [digestOf(name, text)] : [digestOf(name, text), digestOf(name)]) {
      // A record that is set again moves to the end.
      former.delete(digest);
      former.set(digest, revision);
    }
  }
  return { revision, lines, former: [...former].slice(-MAX_FORMER) };
}
