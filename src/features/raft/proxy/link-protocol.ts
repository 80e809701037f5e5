/**
 * The control commands (*steps*) that a relay link carries in addition to its client's commands. Steps are not in the
 * command table: only members can use them.
 *
 *   SKEIN-RELAY challenge            +<nonce>
 *   SKEIN-RELAY adopt proof state    +OK or an error. Sent again when the session state has changed.
 *   SKEIN-RELAY has-snapshot         :0 or :1
 *   SKEIN-RELAY rejected error       +QUEUED. Replaces a queued command that the client may no longer run on its own node.
 *   SKEIN-RELAY multi | unwatch | once name number | caching yes-or-no | rights rules-or-empty
 *                                    No reply. They cannot fail, so the next command never runs without them.
 *   SKEIN-RELAY ack count            No reply. The member has received this many replies, so they need no receipt.
 *   SKEIN-RELAY script source        No reply. Caches a script for an EVALSHA that follows.
 */
import { createHmac } from 'node:crypto';
import type { Session } from '../../../engine/api/session/session.ts';
import type { TrackingOptions } from '../../../engine/pubsub/tracking-clients.ts';
import type { NodeId } from '../core/raft-types.ts';
import type { ReceiptOptions } from '../failover/receipt-writer.ts';
import { raftClient } from '../raft-client.ts';
import { READ_MODE } from '../raft-memory.ts';

export const STEP = 'skein-relay';
const LONGEST_NAME = 256;

/** The session state that the other member needs to execute a client's commands. */
export interface LinkedState {
  readonly addr: string;
  readonly isUnixSocket: boolean;
  readonly user: string;
  /** See `passwordMarks`. */
  readonly passwords: readonly string[];
  /** True if the client was authenticated as its user by its TLS certificate. */
  readonly isCertified: boolean;
  /** Asks the leader to log the link's replies. */
  readonly receipts?: ReceiptOptions | undefined;
  readonly name: string;
  readonly resp: 2 | 3;
  readonly db: number;
  readonly noTouch: boolean;
  readonly readMode: number;
  readonly tracking: TrackingOptions | null;
}

function sign(secret: string, ...words: (string | number)[]): string {
  return createHmac('sha256', secret)
    .update([STEP, ...words].join(' '))
    .digest('hex');
}

/** Returns the proof of membership for the step `adopt`. It is valid for one link to one member. */
export function proofOf(secret: string, nonce: string, to: NodeId, state: string): string {
  return sign(secret, 'adopt', nonce, to, state);
}

/** Returns signatures of password hashes, so that members can compare passwords without sending the hashes. */
export function passwordMarks(secret: string, hashes: readonly string[]): string[] {
  return hashes.map((hash) => sign(secret, 'password', hash));
}

/** Returns the state for the step `adopt`. `tracking` is null unless the client uses RESP3 without a redirect. */
export function stateOf(session: Session): LinkedState {
  const { addr, isUnixSocket, user, resp, db, noTouch, tracking } = session;
  const { readMode } = raftClient(session);
  return {
    addr,
    isUnixSocket,
    resp,
    db,
    noTouch,
    user: user.name,
    name: session.name.slice(0, LONGEST_NAME),
    passwords: passwordMarks(session.server.features.raft!.node.read()?.secret ?? '', user.passwords),
    isCertified: session.certifiedUser === user,
    readMode: readMode >= READ_MODE.stale ? READ_MODE.standard : readMode,
    tracking: resp === 3 && tracking?.redirect === 0 ? tracking : null,
  };
}

/**
 * Returns the error which signals that this command and all later commands on the link were not executed. A script
 * cannot forge it without the nonce.
 */
export function notLeaderError(nonce: string): string {
  return `NOTLEADER ${nonce}`;
}
