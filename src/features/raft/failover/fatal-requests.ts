/**
 * Keeps a request that has stalled or terminated one leader from being resent to the next (README.md).
 *
 * A *connection tag* identifies the connection of a request: a positive number for a relay link, which both of its ends
 * know, or the negated session id of a node's own client. 0 means none.
 */
import type { Session } from '../../../engine/api/session/session.ts';
import type { SharedRaftState } from '../raft-memory.ts';

/** The code is not TRYAGAIN, because some clients would retry automatically. */
export const FATAL_REQUEST =
  'ERR The leader was stuck or failed in a request of this connection. The command had no effect, and was not resent';
const TAG_DIGITS = 12;

/** Returns the connection tag of a link, from the random part of the link's id. */
export function tagOfLink(link: string): number {
  return Number.parseInt(link.slice(-TAG_DIGITS), 16);
}

/** Returns the connection tag of a session on the node that executes its requests. */
export function tagOfSession({ states, id }: Session): number {
  return states.raft?.receipts?.tag ?? -id;
}

/** Returns true if a member has recently reported a fatal request of this connection. */
export function isReportedFatal(raft: SharedRaftState, tag: number): boolean {
  return raft.node.read()?.fatalTags?.includes(tag) === true;
}
