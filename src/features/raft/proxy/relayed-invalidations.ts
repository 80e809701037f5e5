/**
 * Filters the invalidations of BCAST tracking by the client's ACL rights on its own node. The leader filters them only
 * by its own users.
 */

import type { Session } from '../../../engine/api/session/session.ts';
import { LF } from '../../../resp/ascii.ts';
import { frameOf } from '../../../resp/request-frame.ts';

const INVALIDATE = '>2\r\n$10\r\ninvalidate\r\n';

/** Returns the whole RESP3 push `push` without the keys that the client may not read, or null if no key is left. */
export function filterInvalidation(session: Session, push: Buffer): Buffer | null {
  if (push.toString('latin1', 0, INVALIDATE.length + 1) !== `${INVALIDATE}*`) return push;
  const readable: string[] = [];
  for (let offset = push.indexOf(LF, INVALIDATE.length) + 1; offset < push.length;) {
    const start = push.indexOf(LF, offset) + 1;
    const key = push.subarray(start, start + Number(push.toString('latin1', offset + 1, start - 2)));
    // Skip the database check (-1): a push does not name the database, so only the leader's rights can decide on it.
    if (session.mayReadKey(key, -1)) readable.push(key.toString('latin1'));
    offset = start + key.length + 2;
  }
  return readable.length === 0 ? null : Buffer.concat([Buffer.from(INVALIDATE), frameOf(readable)]);
}
