/**
 * The receiving end of a relay link, whose session acts on behalf of a client of another member. link-protocol.ts lists
 * the steps.
 */
import { timingSafeEqual } from 'node:crypto';
import { setClientName } from '../../../commands/connection/client-text.ts';
import { clearTracking, NO_CAPACITY_FOR_PREFIXES } from '../../../commands/connection/client-tracking.ts';
import { isLocal } from '../../../engine/api/session/local-client.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { Random } from '../../../env/random.ts';
import { Args } from '../../../resp/args.ts';
import { parseInteger } from '../../../resp/numbers.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { ReceiptWriter } from '../failover/receipt-writer.ts';
import { raftClient } from '../raft-client.ts';
import { LINK_STATE } from '../relayed.ts';
import { type LinkedState, passwordMarks, proofOf } from './link-protocol.ts';
import { cacheScript } from './link-scripts.ts';

const NO_MEMBER = 'NOTMEMBER Only members of the group may pass on a client';

/** Runs the step `ack`, and returns false for any other step. This step is also allowed during a slow script. */
export function runAck(session: Session, args: Args): boolean {
  const { receipts } = raftClient(session);
  if (receipts === null || args.count !== 3 || !args.equalsIgnoreCase(1, 'ack')) return false;
  receipts.acknowledge(parseInteger(args.buf, args.starts[2], args.ends[2]));
  return true;
}

/** Runs a step of the link protocol: the handshake, or a step that only an authenticated link may send. */
export function runStep(session: Session, args: Args, reply: ReplyWriter, random: Random): void {
  const step = args.count > 1 ? args.text(1) : '';
  // A client cannot send steps through a relay link, because its own node handles unknown commands itself.
  if (step === 'challenge') reply.simple((raftClient(session).linkNonce = random.hex(16)));
  else if (step === 'adopt' && args.count === 4) adopt(session, args, reply);
  else if (raftClient(session).linkState === LINK_STATE.none) reply.error(NO_MEMBER);
  else if (step === 'multi') session.beginMulti();
  else if (step === 'rejected' && args.count === 3) queueRejection(session, args.text(2), reply);
  else if (step === 'script' && args.count === 3) cacheScript(session, args, 2);
  else if (step === 'rights') takeRights(session, args.text(2));
  else if (step === 'unwatch') session.server.watches.end(session);
  else if (step === 'has-snapshot') reply.integer(+(session.readView !== null));
  else if (step === 'once') [session.onceName, session.onceNumber] = [args.text(2), Number(args.text(3))];
  else if (step === 'caching' && session.tracking !== null) session.tracking.caching = args.text(2) === 'yes';
}

/**
 * Sets the ACL rights for the link's scripts. `text` contains the client's rights on its own node, and is empty if they
 * are unrestricted.
 */
function takeRights(session: Session, text: string): void {
  const client = raftClient(session);
  if (text === '') client.linkRights = null;
  else if (text !== client.linkRights?.text) client.linkRights = { text, user: session.user.withRights(text) };
  session.scriptUser = client.linkRights?.user ?? null;
}

/** Queues a command that does nothing, and for which EXEC replies with `error`. */
function queueRejection({ multi, server }: Session, error: string, reply: ReplyWriter): void {
  if (multi === null) return reply.error(error);
  const ping = server.commands.byId.find(({ fullName }) => fullName === 'ping')!;
  (multi.rejected ??= new Map()).set(multi.count, error);
  multi.queue(ping, Args.of('ping'), ping.flagBits);
  reply.queued();
}

function adopt(session: Session, args: Args, reply: ReplyWriter): void {
  const node = session.server.features.raft!.node.read();
  if (node === null || raftClient(session).linkNonce === '') return reply.error(NO_MEMBER);
  const proof = Buffer.from(proofOf(node.secret, raftClient(session).linkNonce, node.id, args.text(3)));
  if (args.length(2) !== proof.length || !timingSafeEqual(args.bytes(2), proof)) return reply.error(NO_MEMBER);
  const state = JSON.parse(Buffer.from(args.text(3), 'base64').toString()) as LinkedState;
  const refusal = refusalOf(session, state, node.secret);
  if (refusal !== null) return reply.error(refusal);
  takeState(session, state);
  if (state.receipts !== undefined && raftClient(session).receipts === null)
    (raftClient(session).receipts = new ReceiptWriter(state.receipts)).beginQuantum(reply.pos);
  reply.resp = session.resp;
  if (takeTracking(session, state)) reply.ok();
  else reply.error(NO_CAPACITY_FOR_PREFIXES);
}

/**
 * Returns the error with which a relayed client is rejected, or null. The client gets no more access than it would by
 * connecting to this node directly.
 */
function refusalOf({ server }: Session, state: LinkedState, secret: string): string | null {
  const { users, settings } = server;
  if (settings.flag('protected-mode') && users.isOpen && !isLocal(state))
    return 'DENIED The leader runs in protected mode, and this client is not local';
  const user = users.find(state.user);
  const marks = passwordMarks(secret, user?.passwords ?? []);
  const isCertified = state.isCertified && settings.text('tls-auth-clients-user') !== 'off';
  if (user?.isOn && (user.hasNoPassword || isCertified || marks.some((mark) => state.passwords.includes(mark))))
    return null;
  return `NOPERM The leader has no enabled user '${state.user}' with the same password`;
}

function takeState(session: Session, state: LinkedState): void {
  const { users, clients } = session.server;
  const { record } = session;
  if (raftClient(session).linkState === LINK_STATE.none) raftClient(session).linkState = LINK_STATE.open;
  session.authenticated = true;
  session.user = users.find(state.user)!;
  session.addr = state.addr;
  session.resp = state.resp;
  session.db = state.db;
  session.noTouch = state.noTouch;
  raftClient(session).readMode = state.readMode;
  setClientName(session, state.name);
  clients.setUser(record, session.user.name, session.user.number);
  clients.setResp(record, state.resp);
  clients.describe(record, { libName: 'skein-relay', libVersion: state.addr });
}

/**
 * Applies the client's tracking options to the link's session. Returns false if there is no memory for its prefixes.
 */
function takeTracking(session: Session, state: LinkedState): boolean {
  if (session.tracking !== null && session.tracking.broadcast !== state.tracking?.broadcast) clearTracking(session);
  if (state.tracking === null) return true;
  const tracking = session.server.pushes.tracking.start(session, state.tracking);
  if (tracking !== null) session.tracking = tracking;
  return tracking !== null;
}
