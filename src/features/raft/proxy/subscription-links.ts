/**
 * Mirrors a client's subscriptions to all other members, so that the next leader already has them before its first
 * PUBLISH.
 *
 * Invariant: as on a standalone server, a subscriber that may have missed messages from a leader is disconnected as
 *            soon as that is detected.
 */

import type { Session } from '../../../engine/api/session/session.ts';
import { MINUS } from '../../../resp/ascii.ts';
import { frameOf } from '../../../resp/request-frame.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import type { Member, NodeId } from '../core/raft-types.ts';
import { isReachable, leadsAny, membersOf, ownId } from '../group-view.ts';
import type { SharedRaftState } from '../raft-memory.ts';
import { stateOf } from './link-protocol.ts';
import { type LinkEvents, MemberLink } from './member-link.ts';

/** The prefixes of the commands and messages of each TOPIC. */
const PREFIXES = ['', 'p', 's'];
const MESSAGE_HEAD = /^>\d\r\n\$\d\r\n([ps]?)message\r\n\$(\d+)\r\n/;
const LONGEST_HEAD = 32;
const RETRY_MS = 200;
const REFUSED_RETRY_MS = 5000;
/**
 * Links stay open for this long after the last subscription. Celery subscribes for each task without waiting for the
 * reply, so its task could finish before a new link has completed its handshake. Meanwhile the connection's
 * commands do not run in pipeline batches.
 */
const LINGER_MS = 30_000;
const ARRAY = 42;

interface Mirror {
  link: MemberLink | null;
  /** The number of outstanding subscribe and unsubscribe confirmations. */
  unconfirmed: number;
  /** True if the member lacked the subscriptions for some time. */
  hasGap: boolean;
  /** The uptime in ms before which no new link is opened. */
  retryMs: number;
}

/**
 * The subscription links of one client. Opens a link to each other member on construction. A lost link is reopened only
 * by a later call of `connect`.
 */
export class SubscriptionLinks {
  private readonly worker: WorkerThread;
  private readonly raft: SharedRaftState;
  private readonly session: Session;
  private readonly onProgress: () => void;
  private readonly owesReply: () => boolean;
  private readonly user: Session['user'];
  /** The uptime in ms at which the last subscription ended, or null while there is one. */
  private idleSinceMs: number | null = null;
  private readonly mirrors = new Map<NodeId, Mirror>();

  /** `owesReply` returns true while a command other than a subscribe command waits for its reply. */
  constructor(worker: WorkerThread, session: Session, onProgress: () => void, owesReply: () => boolean) {
    this.worker = worker;
    this.raft = worker.server.features.raft!;
    this.session = session;
    this.onProgress = onProgress;
    this.owesReply = owesReply;
    this.user = session.user;
    this.connect();
  }

  /** Returns true if all reachable members, or with `byLeadersOnly` all leaders, have confirmed the subscriptions. */
  isConfirmed(byLeadersOnly: boolean): boolean {
    for (const [id, { link, unconfirmed }] of this.mirrors) {
      const counts = leadsAny(this.raft, id) || (!byLeadersOnly && isReachable(this.raft, id));
      if (link === null || !counts) continue;
      if (!link.isReady || unconfirmed > 0) return false;
    }
    return true;
  }

  /** True if the links carry no subscription and must not be used for another. */
  get isExpired(): boolean {
    if (this.idleSinceMs === null) return false;
    const isUsable =
      this.session.user === this.user &&
      this.mirrors.entries().every(([id, { link }]) => link !== null || !leadsAny(this.raft, id));
    return !isUsable || this.worker.server.uptimeMs() - this.idleSinceMs > LINGER_MS;
  }

  change(topic: number, name: string, isOn: boolean): void {
    // A client without subscriptions has missed nothing.
    if (this.idleSinceMs !== null) for (const mirror of this.mirrors.values()) mirror.hasGap &&= mirror.link === null;
    this.idleSinceMs = this.session.isSubscriber ? null : this.worker.server.uptimeMs();
    for (const mirror of this.mirrors.values()) if (mirror.link?.isReady) send(mirror, topic, [name], isOn);
  }

  /** Opens the links that are missing, and closes those of former members. */
  connect(): void {
    const { raft, mirrors } = this;
    const others = membersOf(raft).filter(({ id }) => id !== ownId(raft));
    for (const [id, { link }] of mirrors) {
      if (others.some((member) => member.id === id)) continue;
      link?.close();
      mirrors.delete(id);
    }
    for (const member of others) {
      const mirror = mirrors.get(member.id) ?? { link: null, unconfirmed: 0, hasGap: false, retryMs: 0 };
      mirrors.set(member.id, mirror);
      if (mirror.link !== null || this.worker.server.uptimeMs() < mirror.retryMs) continue;
      if (mirror.hasGap && !isReachable(raft, member.id)) continue;
      const state = { ...stateOf(this.session), resp: 3 as const, tracking: null };
      mirror.link = new MemberLink(this.worker, member, this.session, state, this.eventsOf(member, mirror));
    }
  }

  private eventsOf(member: Member, mirror: Mirror): LinkEvents {
    const { session, raft } = this;
    return {
      ready: () => {
        if (mirror.hasGap && leadsAny(raft, member.id) && session.isSubscriber) return session.peer?.close();
        mirror.hasGap = false;
        for (const [topic, names] of session.subscriptions?.byTopic.entries() ?? [])
          send(mirror, topic, [...names.keys()], true);
      },
      reply: (buf, start, end) => {
        if (buf[start] === MINUS) this.lose(member, mirror, buf.toString('latin1', start + 1, end - 2));
        else if (!this.takeMessage(buf, start, end)) mirror.unconfirmed--;
      },
      received: () => {
        session.peer?.flushPushes();
        this.onProgress();
      },
      ended: ({ refusal }) => this.lose(member, mirror, refusal),
    };
  }

  /** Passes a published message on to the client. Returns false if the push is not a message. */
  private takeMessage(buf: Buffer, start: number, end: number): boolean {
    const { session } = this;
    const head = MESSAGE_HEAD.exec(buf.toString('latin1', start, Math.min(end, start + LONGEST_HEAD)));
    if (head === null) return false;
    const nameAt = start + head[0].length;
    const name = buf.toString('latin1', nameAt, nameAt + Number(head[2]));
    // The client may have unsubscribed while the message was on its way.
    if (!session.subscriptions?.byTopic[PREFIXES.indexOf(head[1])].has(name)) return true;
    if (session.resp === 2) buf[start] = ARRAY;
    session.peer?.push(buf, start, end, -1);
    return true;
  }

  private lose(member: Member, mirror: Mirror, refusal: string | null): void {
    const { session, worker } = this;
    mirror.link?.close();
    mirror.link = null;
    mirror.unconfirmed = 0;
    mirror.hasGap = true;
    mirror.retryMs = worker.server.uptimeMs() + (refusal === null ? RETRY_MS : REFUSED_RETRY_MS);
    session.peer?.flushPushes();
    if (refusal === null || !leadsAny(this.raft, member.id) || !session.isSubscriber) return this.onProgress();
    // The client would take the error for the reply to a command that may still run.
    if (this.owesReply()) return session.peer?.close();
    const line = Buffer.from(`-${refusal}\r\n`, 'latin1');
    session.peer?.passOn(line, 0, line.length);
    session.peer?.endAfterOutput();
  }

  close(): void {
    for (const { link } of this.mirrors.values()) link?.close();
  }
}

function send(mirror: Mirror, topic: number, names: readonly string[], isOn: boolean): void {
  if (names.length === 0) return;
  mirror.unconfirmed += names.length;
  mirror.link!.send(frameOf([`${PREFIXES[topic]}${isOn ? '' : 'un'}subscribe`, ...names]));
}
