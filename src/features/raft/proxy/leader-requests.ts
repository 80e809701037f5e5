/**
 * Brings the requests of one client to the leader, and the replies back, over changes of leader.
 *
 * Invariant 1: a request that may write is sent again only if the member has said that it did not run it
 *              (rule "a write is passed on once").
 * Invariant 2: each request gets exactly one reply, in order. No request is sent again after a later write may have
 *              run.
 * Invariant 3: the state of the session does not change while there are requests, because local commands wait for their
 *              end.
 */
import type { Session } from '../../../engine/api/session/session.ts';
import type { Timer } from '../../../env/host.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { type Member, NOBODY } from '../core/raft-types.ts';
import { isReachable, leaderOf, ownId } from '../group-view.ts';
import { stateOf } from './link-protocol.ts';
import { BROKEN, type LinkEnd, type LinkEvents, MemberLink } from './member-link.ts';
import { filterInvalidation } from './relayed-invalidations.ts';
import { REQUEST, RequestQueue } from './request-queue.ts';

export const NO_LEADER = 'CLUSTERDOWN The group has no leader that this node can reach';
export const SNAPSHOT_LOST =
  'SNAPSHOT The snapshot of this connection was lost with its leader. End it by CLIENT SNAPSHOT OFF';
/** The error for EXEC with CLIENT ONCE. A null reply would deny that an earlier attempt has run. */
export const WATCH_LOST = 'TRYAGAIN The watched keys were lost with their leader';
const UNKNOWN = 'UNKNOWN The leader was lost before it replied. The command may or may not have taken effect';
const TRY_AGAIN = 'TRYAGAIN The leader was lost before it replied. The command had no effect';
const INVALIDATE_ALL = '>2\r\n$10\r\ninvalidate\r\n_\r\n';

const RETRY_MS = 25;
/** A former leader has at least this time for its last replies. */
const MIN_GRACE_MS = 1000;
/**
 * What remains of that time once Raft has lost its own connection to that member: for replies that are on their way.
 */
const UNREACHABLE_GRACE_MS = 100;
const OUTPUT_PAUSE_BYTES = 1 << 20;
const NEVER = Number.POSITIVE_INFINITY;
const PUSH = 62;

/** State that only the leader has. */
type Held = 'none' | 'open' | 'lost';

/** Has at most one link, opened on demand. Requests that find no leader within raft-wait fail with NO_LEADER. */
export class LeaderRequests implements LinkEvents {
  readonly queue: RequestQueue;
  /** The requests go to the leader of this region. */
  region = 0;
  watch: Held = 'none';
  snapshot: Held = 'none';
  /** True if a local command has run since the link got the state. */
  mayHaveChanged = false;
  /**
   * Describes the first request if it is a transaction: how many commands the client has seen QUEUED already, and the
   * database that it selects.
   */
  transaction: { readonly commands: number; readonly db: number } | null = null;
  /** True if the last request is the step has-snapshot. */
  asksForSnapshot = false;
  private readonly worker: WorkerThread;
  private readonly session: Session;
  private readonly onProgress: () => void;
  private link: MemberLink | null = null;
  private lastTried = NOBODY;
  private isLinkUsed = false;
  /** The link may bring invalidations of BCAST tracking, even if the client has changed its mode since. */
  private hasBroadcast = false;
  private queuedReplies = 0;
  private timer: Timer | null = null;
  private isScheduled = false;
  /**
   * Three uptimes in ms: since when requests find no leader, since when a former leader is silent, and when the next
   * link may open.
   */
  private stalledMs = NEVER;
  private silentMs = NEVER;
  private retryMs = 0;
  /** The uptime in ms since which a former leader is silent, unreachable and replaced. */
  private goneMs = NEVER;
  /** Neighbouring replies go to the client together. */
  private out: Buffer | null = null;
  private outStart = 0;
  private outEnd = 0;

  /** `onProgress` is called after requests may have ended. */
  constructor(worker: WorkerThread, session: Session, onProgress: () => void) {
    this.worker = worker;
    this.session = session;
    this.onProgress = onProgress;
    this.queue = new RequestQueue(worker.inputs);
  }

  get hasLink(): boolean {
    return this.link !== null;
  }

  /** True if the next command depends on a reply. */
  get awaitsState(): boolean {
    return this.asksForSnapshot || (this.transaction !== null && this.transaction.db >= 0);
  }

  /** Continues after the running batch. */
  schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.worker.host.soon(this.advance);
  }

  private readonly advance = (): void => {
    const { queue } = this;
    const raft = this.worker.server.features.raft!;
    this.isScheduled = false;
    if (this.session.peer === null) return;
    const leader = leaderOf(raft, this.region);
    if (this.link !== null && this.link.member.id !== leader?.id) this.leaveFormer(leader);
    else this.silentMs = NEVER;
    if (queue.count > queue.sent) this.send(leader);
    // Requests that were under way when this node became the leader have used a link to itself.
    else if (queue.count === 0 && this.link?.member.id === ownId(raft)) this.ended(BROKEN);
    this.onProgress();
  };

  private retryLater(): void {
    this.timer ??= this.worker.host.after(RETRY_MS, () => {
      this.timer = null;
      // The retry runs after the sockets were read: this process may have been the one that stood still.
      this.schedule();
    });
  }

  /**
   * Ends the link to a former leader after a grace period. One that is alive says what it has run; one that is frozen
   * or cut off stays silent.
   */
  private leaveFormer(leader: Member | null): void {
    if (this.queue.sent === 0) return this.ended(BROKEN);
    const { settings, server } = this.worker;
    const nowMs = server.uptimeMs();
    const graceMs = Math.max(
      MIN_GRACE_MS,
      settings.number('raft-election-timeout'),
      leader === null ? settings.number('raft-wait') : 0,
    );
    const isGone = leader !== null && !isReachable(server.features.raft!, this.link!.member.id);
    this.silentMs = this.isClientSlow ? nowMs : Math.min(this.silentMs, nowMs);
    this.goneMs = isGone ? Math.max(Math.min(this.goneMs, nowMs), this.silentMs) : NEVER;
    if (nowMs - this.silentMs > graceMs || nowMs - this.goneMs > UNREACHABLE_GRACE_MS) this.ended(BROKEN);
    else this.retryLater();
  }

  private send(leader: Member | null): void {
    const { queue, link, session, worker } = this;
    this.hasBroadcast ||= session.tracking?.broadcast === true;
    if (link?.isReady && link.member.id === leader?.id) {
      if (this.mayHaveChanged) link.update(stateOf(session));
      this.mayHaveChanged = false;
      if (!link.isReady) return;
      this.isLinkUsed = true;
      try {
        return link.send(queue.takeUnsent());
      } catch (error) {
        return this.closeOutOfMemory(error);
      }
    }
    if (queue.sent > 0) return;
    const nowMs = worker.server.uptimeMs();
    // A handshake has its own timeout, so that a short raft-wait does not end it.
    if (link !== null) return;
    const isUntried = leader !== null && leader.id !== this.lastTried;
    if (!isUntried && nowMs - this.stalledMs > worker.settings.number('raft-wait')) return this.failAll(NO_LEADER);
    this.stalledMs = Math.min(this.stalledMs, nowMs);
    if (leader === null || nowMs < this.retryMs) return this.retryLater();
    this.lastTried = leader.id;
    this.retryMs = nowMs + RETRY_MS;
    this.link = new MemberLink(worker, leader, session, stateOf(session), this);
  }

  // ---- LinkEvents

  ready(): void {
    this.schedule();
  }

  reply(buf: Buffer, start: number, end: number): void {
    if (buf[start] === PUSH && this.hasBroadcast) return this.deliverReadable(buf.subarray(start, end));
    if (buf[start] === PUSH || this.queue.sent === 0) return this.deliver(buf, start, end);
    if (this.transaction !== null && this.queuedReplies++ < this.transaction.commands) return;
    this.answer(buf, start, end);
  }

  received(): void {
    this.silentMs = NEVER;
    this.flush();
    this.regulate();
    if (this.link?.member.id === ownId(this.worker.server.features.raft!)) this.schedule();
    this.onProgress();
  }

  ended({ ranNothing, refusal }: LinkEnd): void {
    const { queue, session, isLinkUsed } = this;
    // Reads before a write that may have run cannot be repeated: they could show it.
    let lost = ranNothing ? 0 : queue.sent;
    while (lost > 0 && (queue.bitsOf(lost - 1) & REQUEST.writes) === 0) lost--;
    this.closeLink();
    if (isLinkUsed && session.tracking?.redirect === 0 && session.resp === 3)
      this.deliver(Buffer.from(INVALIDATE_ALL), 0, INVALIDATE_ALL.length);
    for (; lost > 0; lost--) this.fail((queue.bitsOf(0) & REQUEST.writes) === 0 ? TRY_AGAIN : UNKNOWN);
    if (queue.count > 0 && (queue.bitsOf(0) & REQUEST.watched) !== 0) {
      if ((queue.bitsOf(0) & REQUEST.once) !== 0) this.fail(WATCH_LOST);
      else this.answerText(session.resp === 3 ? '_' : '*-1');
    }
    if (isLinkUsed && this.watch === 'open') this.watch = 'lost';
    // If has-snapshot got no answer, a snapshot may have been opened.
    if (this.snapshot === 'open' || (this.asksForSnapshot && queue.count === 1)) {
      this.snapshot = 'lost';
      this.failAll(SNAPSHOT_LOST);
    }
    if (refusal !== null) this.failAll(refusal);
    this.flush();
    this.schedule();
  }

  // ---- replies

  private answer(buf: Buffer, start: number, end: number): void {
    const { queue, transaction } = this;
    if ((queue.shift() & REQUEST.silent) === 0) this.deliver(buf, start, end);
    this.stalledMs = NEVER;
    this.transaction = null;
    this.queuedReplies = 0;
    if (transaction !== null && transaction.db >= 0) {
      if (/^\*\d/.test(buf.toString('latin1', start, start + 2))) this.session.db = transaction.db;
      this.link?.forgetState();
      this.mayHaveChanged = true;
    }
    if (!this.asksForSnapshot || queue.count > 0) return;
    const answer = buf.toString('latin1', start, start + 2);
    this.asksForSnapshot = false;
    if (answer === ':1') this.snapshot = 'open';
    else if (answer === ':0' && this.snapshot === 'open') this.snapshot = 'none';
  }

  private answerText(line: string): Buffer {
    const bytes = Buffer.from(`${line}\r\n`, 'latin1');
    this.answer(bytes, 0, bytes.length);
    return bytes;
  }

  private fail(error: string): void {
    const line = this.answerText(`-${error}`);
    this.worker.server.errorStats.count(line, 1, line.length);
  }

  private failAll(error: string): void {
    if (this.watch === 'open') this.watch = 'lost';
    while (this.queue.count > 0) this.fail(error);
    this.flush();
  }

  private deliver(buf: Buffer, start: number, end: number): void {
    if (buf !== this.out || start !== this.outEnd) {
      this.flush();
      this.out = buf;
      this.outStart = start;
    }
    this.outEnd = end;
  }

  private deliverReadable(push: Buffer): void {
    const { session } = this;
    session.server.users.sync();
    const readable = session.user.isUnrestricted ? push : filterInvalidation(session, push);
    if (readable !== null) this.deliver(readable, 0, readable.length);
  }

  /** True while replies are on their way from here to the connection. */
  get isDelivering(): boolean {
    return this.out !== null;
  }

  private flush(): void {
    if (this.out !== null) this.session.peer?.passOn(this.out, this.outStart, this.outEnd);
    this.out = null;
  }

  private get isClientSlow(): boolean {
    return (this.session.peer?.unsentBytes ?? 0) > OUTPUT_PAUSE_BYTES;
  }

  /** Pauses reading from the link while the client does not read, and resumes it afterwards. */
  regulate(): void {
    this.link?.setPaused(this.link.isReady && this.isClientSlow);
  }

  /**
   * Closes the client after an allocation failure, and throws any other error. The queue may end in a partial request,
   * which must never reach the leader.
   */
  closeOutOfMemory(error: unknown): void {
    if (!isAllocationFailure(error)) throw error;
    this.worker.control.logAt(
      'warning',
      'Closing a client: the system has no memory to pass its request to the leader',
    );
    this.session.peer?.close();
  }

  closeLink(): void {
    this.link?.close();
    this.link = null;
    this.isLinkUsed = this.hasBroadcast = false;
    this.queuedReplies = 0;
    this.silentMs = NEVER;
    this.queue.markUnsent();
  }
}
