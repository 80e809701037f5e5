/**
 * Forwards one client's requests to the leader and returns the replies, across leader changes.
 *
 *                    a request has a leader             the link ends, and requests
 *                                                       sent on it may have run
 *   ┌─► unlinked ───────────────────────────► linked ───────────────────────────────► settling
 *   │                                           │ the link ends, and no                  │ the log has shown their
 *   │                                           ▼ unanswered request has run             ▼ outcome, or cannot show it
 *   └───────────────────────────────────────────┴────────────────────────────────────────┘
 *
 * On the return to `unlinked`, all remaining requests count as unsent. Closing the client leads there from any state,
 * and any output to the client can close it.
 *
 * Invariant 1: a request that may write is resent only if the leader or the log has shown that it had no effect
 *              (rule "a write is passed on once").
 *
 * Invariant 2: each request gets exactly one reply, in order. No request is resent after a later write in its
 *              region may have taken effect. Only after `endInput` or `disconnect` may requests get no reply.
 *              ResendRule decides which requests of a broken link invariants 1 and 2 allow to be resent.
 *
 * Invariant 3: the session state does not change while requests are outstanding, because local commands wait for them
 *              to complete.
 *
 * Invariant 4: after the loss of a leader, nothing is sent for a client whose input has ended. That client may have
 *              timed out and written newer values on another connection.
 */
import type { Session } from '../../../engine/api/session/session.ts';
import { afterWaiting } from '../../../engine/api/spec/blocking-timeout.ts';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import type { Timer } from '../../../env/host.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { MINUS } from '../../../resp/ascii.ts';
import { frameText } from '../../../resp/request-frame.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { type Member, NOBODY } from '../core/raft-types.ts';
import { FATAL_REQUEST, isReportedFatal, tagOfLink } from '../failover/fatal-requests.ts';
import type { LinkReceipts, ReceiptInbox } from '../failover/receipt-inbox.ts';
import { endedOutages, hasOutageSince, isReachable, leaderOf, ownId } from '../group-view.ts';
import { raftClient } from '../raft-client.ts';
import { type LinkedState, STEP, stateOf } from './link-protocol.ts';
import { LinkScripts } from './link-scripts.ts';
import { BROKEN, FIRST_ADOPT_REPLY, type LinkEnd, type LinkEvents, MemberLink } from './member-link.ts';
import { filterInvalidation } from './relayed-invalidations.ts';
import { REQUEST, type RequestExtras, RequestQueue } from './request-queue.ts';
import { UnansweredRequests } from './unanswered-requests.ts';
import { leaderWaitMs } from './wait-limits.ts';

export const NO_LEADER = 'CLUSTERDOWN The group has no leader that this node can reach';
export const SNAPSHOT_LOST =
  'SNAPSHOT The snapshot of this connection was lost with its leader. Close it with CLIENT SNAPSHOT OFF';
/**
 * The error for EXEC with CLIENT ONCE after its watch was lost. A null reply would wrongly claim that no earlier
 * attempt has executed.
 */
export const WATCH_LOST = 'TRYAGAIN The watched keys were lost with their leader';
const LOST_TWICE = 'TRYAGAIN The leader was lost twice before it replied. The command had no effect';
/** Matches the first LOSS_ERROR_BYTES of the errors that the loss of a leader causes. */
const LOSS_ERROR = /^-(UNKNOWN|TRYAGAIN) The leader/;
const LOSS_ERROR_BYTES = 20;
const INVALIDATE_ALL = '>2\r\n$10\r\ninvalidate\r\n_\r\n';

const RETRY_MS = 25;
/** A leader that has accepted no link for this long is reported in the log, because the client may get no error. */
const WARN_MS = 5000;
/** The minimum grace period in which a former leader can send its last replies. */
const MIN_GRACE_MS = 1000;
/**
 * The shorter grace period, for replies already in transit, once Raft has lost its own connection to the former leader.
 */
const UNREACHABLE_GRACE_MS = 100;
/** A blocking command whose link ends after this long is taken to have been blocked, rather than rejected. */
const MIN_BLOCKED_MS = 250;
/** The time for reading a paused connection up to a possible end of its input, before its requests are resent. */
const READ_INPUT_MS = 100;
const OUTPUT_PAUSE_BYTES = 1 << 20;
/** Replies beyond this size are acknowledged even without a further request, so that the leader frees its copies. */
const IDLE_ACK_BYTES = 32 << 10;
const NEVER = Number.POSITIVE_INFINITY;
const PUSH = 62;

/** The status of session state (a WATCH or a snapshot) that exists only on the leader. */
type Held = 'none' | 'requested' | 'open' | 'lost';

type State = typeof UNLINKED | Linked | Settling;

/** There is no link, and no request counts as sent. */
const UNLINKED = { name: 'unlinked' } as const;

/** A link is open or in its handshake. LinkEvents arrive only in this state. */
interface Linked {
  readonly name: 'linked';
  readonly link: MemberLink;
  readonly receipts: LinkReceipts;
  /** True once a request has been sent. */
  isUsed: boolean;
  /** True if the link may deliver invalidations for BCAST tracking, even if the client has since changed its mode. */
  hasBroadcast: boolean;
  /** The number of QUEUED replies that have arrived for the oldest request. */
  queuedReplies: number;
  unacknowledgedBytes: number;
  /** If the member is a former leader: the uptime in ms since which it has not responded. */
  silentMs: number;
  /** The uptime in ms since which that former leader is silent, unreachable and replaced. */
  goneMs: number;
}

/** The outcome of the requests that were sent on a broken link is being determined. Nothing is sent meanwhile. */
interface Settling {
  readonly name: 'settling';
  readonly receipts: LinkReceipts;
  readonly unanswered: UnansweredRequests;
}

/** The search for a leader that replies, which can take several links. The times are uptimes in ms. */
interface Search {
  readonly sinceMs: number;
  /** When the leader is reported, unless a link to that leader becomes ready before. */
  warnAtMs: number;
}

/** The requests that were unanswered on a broken link. Any of them may have brought down the leader. */
interface Loss {
  /** The connection tag of the link. */
  readonly tag: number;
  /** True if the oldest request was blocked, so that the leader was executing none of the requests. */
  readonly wasBlocked: boolean;
  /** The requests end at this value of `RequestQueue.removed`. */
  readonly end: number;
  /** The same for those requests that have now lost two leaders. */
  readonly twiceEnd: number;
}

/**
 * The forwarded requests of one client. Uses at most one link, opened on demand. Requests that find no leader within
 * `leaderWaitMs` fail with NO_LEADER.
 */
export class LeaderRequests implements LinkEvents {
  readonly queue: RequestQueue;
  readonly scripts = new LinkScripts();
  /** The requests go to the leader of this region. */
  region = 0;
  watch: Held = 'none';
  snapshot: Held = 'none';
  /** True if a local command has run since the session state was last sent on the link. */
  mayHaveChanged = false;
  private readonly worker: WorkerThread;
  private readonly session: Session;
  private readonly onProgress: () => void;
  private readonly inbox: ReceiptInbox;
  private state: State = UNLINKED;
  private search: Search | null = null;
  /** The member of the last link, and the uptime in ms at which the next link may be opened. */
  private lastTried = NOBODY;
  private retryMs = 0;
  /** The last link that broke with unanswered requests. */
  private loss: Loss | null = null;
  /** The `layoutVersion` in which the regions of the queued requests were determined. */
  private layoutVersion = 0;
  hasInputEnded = false;
  /** True from the loss of the leader for which requests were waiting, until the next reply of a leader. */
  hasLostLeader = false;
  /** The value of `endedOutages` when the requests last made progress. */
  private outagesBefore = 0;
  /** The uptime in ms when the requests last made progress. */
  private progressMs = 0;
  private timer: Timer | null = null;
  private isScheduled = false;
  /** If the oldest request has a timeout: the uptime in ms from which that timeout counts. */
  private timeoutSinceMs = 0;
  /** The pending output range, so that adjacent replies are passed to the client in one write. */
  private out: Buffer | null = null;
  private outStart = 0;
  private outEnd = 0;

  /** `onProgress` is called whenever requests may have completed. */
  constructor(worker: WorkerThread, session: Session, inbox: ReceiptInbox, onProgress: () => void) {
    this.inbox = inbox;
    this.worker = worker;
    this.session = session;
    this.onProgress = onProgress;
    this.queue = new RequestQueue(worker.inputs);
  }

  get hasLink(): boolean {
    return this.state.name === 'linked';
  }

  private get link(): MemberLink | null {
    return this.state.name === 'linked' ? this.state.link : null;
  }

  /** True if a request has been sent on the current or broken link, so that its leader may have state of the client. */
  private get isLinkUsed(): boolean {
    return this.state.name === 'linked' ? this.state.isUsed : this.state.name === 'settling';
  }

  /** Completes the request that has been written to the queue, and schedules it. `bits` are its REQUEST bits. */
  add(bits: number, region: number, extras: RequestExtras | null = null): void {
    if (this.queue.count === 0) {
      this.region = region;
      this.markProgress();
    }
    this.checkLayout();
    this.queue.add(bits, region, extras);
    if (this.queue.count === 1) this.startTimeout();
    this.schedule();
  }

  /** After a split, a queued request may run in another region than the one whose log would be checked. */
  private checkLayout(): void {
    const { layoutVersion } = this.worker.server.features.raft!;
    if (layoutVersion !== this.layoutVersion) this.queue.markUnlogged(this.queue.count);
    this.layoutVersion = layoutVersion;
  }

  /** Makes the next request send the session state, because a request has changed that state on the leader. */
  forgetState(): void {
    this.link?.forgetState();
    this.mayHaveChanged = true;
  }

  /** True if the oldest request is a blocking command with a timeout argument. */
  private get hasTimeout(): boolean {
    return this.queue.blocking > 0 && (this.queue.bitsOf(0) & REQUEST.hasTimeout) !== 0;
  }

  /** Starts the timeout of the oldest request. As on a single server, a timeout starts after the previous reply. */
  private startTimeout(): void {
    if (this.queue.blocking > 0) this.timeoutSinceMs = this.worker.server.uptimeMs();
  }

  /** Shortens the timeout of the oldest request by the time that it has spent waiting, here or at a former leader. */
  private keepDeadline(): void {
    const { commands, server } = this.worker;
    const waitedMs = server.uptimeMs() - this.timeoutSinceMs;
    if (waitedMs < RETRY_MS) return;
    this.queue.changeFirstCommand((args) => afterWaiting(commands.lookup(args)!, args, waitedMs));
    this.timeoutSinceMs += waitedMs;
  }

  /** Schedules the processing of the queue for after the current quantum. */
  schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.worker.host.soon(this.advance);
  }

  /**
   * Half-closes the link after the last request, so that the leader treats the requests like those of its own client
   * that has disconnected. No request may be added afterwards.
   */
  endInput(): void {
    if (this.hasInputEnded) return;
    this.hasInputEnded = true;
    this.schedule();
  }

  private readonly advance = (): void => {
    const { queue } = this;
    const raft = this.worker.server.features.raft!;
    this.isScheduled = false;
    if (this.session.peer === null) return;
    if (this.isWithoutLeader) this.cancelIfAbandoned();
    if (this.state.name === 'settling' && !this.settle(this.state)) return this.retryLater();
    // A blocking command that still waits for a leader is blocked, so the disconnect cancels the command.
    if (this.hasInputEnded && queue.sent === 0 && queue.blocking > 0 && (queue.bitsOf(0) & REQUEST.blocks) !== 0)
      this.discardAll();
    if (queue.sent === 0 && this.loss !== null) this.failFatal(this.loss);
    if (queue.sent === 0 && queue.count > 0) this.region = queue.regionOf(0);
    const leader = leaderOf(raft, this.region);
    if (this.state.name === 'linked') this.leaveIfFormer(this.state, leader);
    if (queue.hasUnsent) this.send(leader);
    // Close an idle link to this node itself, which was opened for requests that were pending when this node became
    // leader.
    else if (queue.count === 0 && this.link?.member.id === ownId(raft)) this.ended(BROKEN);
    // Requests after one with a recovered reply stay unsent, which must not keep a departed client blocked.
    if (this.hasInputEnded && (queue.sent === queue.count || queue.hasSentBlocking)) this.link?.endInput();
    this.onProgress();
  };

  private markProgress(): void {
    const { server } = this.worker;
    this.outagesBefore = endedOutages(server.features.raft!);
    this.progressMs = server.uptimeMs();
  }

  /**
   * True if no current leader is working on the requests, and they have waited during an outage or for longer than an
   * election timeout. The latter happens if a leader stalls or is paused, and then transfers the leadership.
   */
  private get isWithoutLeader(): boolean {
    const { queue, link } = this;
    const { server, settings } = this.worker;
    const raft = server.features.raft!;
    if (queue.count === 0) return false;
    const mayResend = link === null || this.hasLostLeader;
    const hasStalled = mayResend && server.uptimeMs() - this.progressMs > settings.number('raft-election-timeout');
    if (!hasStalled && !hasOutageSince(raft, this.outagesBefore)) return false;
    return (
      link === null || link.member.id !== leaderOf(raft, this.region)?.id || (this.hasLostLeader && queue.sent === 0)
    );
  }

  /** Enforces invariant 4. The client counts as blocked from now on, so that its connection detects a disconnect. */
  private cancelIfAbandoned(): void {
    const { peer, parked } = this.session;
    if (peer!.inputEnded) return this.disconnect();
    if (this.hasLostLeader) return;
    this.hasLostLeader = true;
    if (parked) this.retryMs = this.worker.server.uptimeMs() + READ_INPUT_MS;
    peer!.waits();
  }

  private retryLater(): void {
    this.timer ??= this.worker.host.after(RETRY_MS, () => {
      this.timer = null;
      // Retry only after the sockets have been polled: this process itself may have been stalled, with replies waiting.
      this.schedule();
    });
  }

  /**
   * Closes the link to a former leader after a grace period. A live former leader reports which requests it has
   * executed; a frozen or partitioned one stays silent.
   */
  private leaveIfFormer(linked: Linked, leader: Member | null): void {
    const { id } = linked.link.member;
    if (id === leader?.id) {
      linked.silentMs = NEVER;
      return;
    }
    if (this.queue.sent === 0) return this.ended(BROKEN);
    const { settings, server } = this.worker;
    const nowMs = server.uptimeMs();
    const graceMs = Math.max(
      MIN_GRACE_MS,
      settings.number('raft-election-timeout'),
      leader === null ? leaderWaitMs(this.session) : 0,
    );
    const isGone = leader !== null && !isReachable(server.features.raft!, id);
    linked.silentMs = this.isClientSlow ? nowMs : Math.min(linked.silentMs, nowMs);
    linked.goneMs = isGone ? Math.max(Math.min(linked.goneMs, nowMs), linked.silentMs) : NEVER;
    if (nowMs - linked.silentMs > graceMs || nowMs - linked.goneMs > UNREACHABLE_GRACE_MS) this.ended(BROKEN);
    else this.retryLater();
  }

  private send(leader: Member | null): void {
    const { state } = this;
    // Apply raft-wait only without a link. A handshake has its own timeout, so a short raft-wait cannot abort it.
    if (state.name === 'unlinked') this.findLeader(leader);
    if (state.name !== 'linked') return;
    state.hasBroadcast ||= this.session.tracking?.broadcast === true;
    if (state.link.isReady && state.link.member.id === leader?.id) this.sendOn(state);
  }

  /** Opens a link to the leader, waits for the next attempt, or fails the requests once they have waited too long. */
  private findLeader(leader: Member | null): void {
    const { session, worker } = this;
    const nowMs = worker.server.uptimeMs();
    const search = (this.search ??= { sinceMs: nowMs, warnAtMs: nowMs + WARN_MS });
    const isUntried = leader !== null && leader.id !== this.lastTried;
    if (!isUntried && nowMs - search.sinceMs > leaderWaitMs(session)) return this.failAll(NO_LEADER);
    if (leader === null || isUntried) search.warnAtMs = nowMs + WARN_MS;
    if (leader === null || nowMs < this.retryMs) return this.retryLater();
    if (nowMs > search.warnAtMs) {
      worker.control.logAt('warning', `A client waits: the leader accepts no link at ${leader.host}:${leader.port}`);
      search.warnAtMs = NEVER;
    }
    this.lastTried = leader.id;
    this.retryMs = nowMs + RETRY_MS;
    const receipts = this.inbox.open(FIRST_ADOPT_REPLY, () => this.queue.markUnlogged(this.queue.sent));
    this.state = {
      name: 'linked',
      link: new MemberLink(worker, leader, session, this.sessionState(receipts), this),
      receipts,
      isUsed: false,
      hasBroadcast: session.tracking?.broadcast === true,
      queuedReplies: 0,
      unacknowledgedBytes: 0,
      silentMs: NEVER,
      goneMs: NEVER,
    };
  }

  private sendOn(linked: Linked): void {
    const { queue } = this;
    const { link } = linked;
    if (this.mayHaveChanged) link.update(this.sessionState(linked.receipts));
    this.mayHaveChanged = false;
    if (!link.isReady) return;
    linked.isUsed = true;
    try {
      if (queue.sent === 0 && this.hasTimeout) this.keepDeadline();
      this.scripts.sendOn(link, this.session);
      link.send(queue.takeUnsent(this.takeAck(linked)));
    } catch (error) {
      this.closeOutOfMemory(error);
    }
  }

  /** Returns the step that acknowledges the replies so far. */
  private takeAck(linked: Linked): string {
    linked.unacknowledgedBytes = 0;
    return frameText([STEP, 'ack', linked.link.replies]);
  }

  private sessionState(receipts: LinkReceipts): LinkedState {
    return { ...stateOf(this.session), receipts: receipts.options };
  }

  // ---- LinkEvents

  ready(): void {
    if (this.search !== null) this.search.warnAtMs = NEVER;
    this.schedule();
  }

  reply(buf: Buffer, start: number, end: number): void {
    const linked = this.state as Linked;
    if (buf[start] === PUSH && linked.hasBroadcast) return this.deliverReadable(buf.subarray(start, end));
    if (buf[start] === PUSH || this.queue.sent === 0) return this.deliver(buf, start, end);
    linked.unacknowledgedBytes += end - start;
    if (linked.queuedReplies++ < (this.queue.extrasOf(0)?.queued ?? 0)) return;
    linked.queuedReplies = 0;
    this.answer(buf, start, end);
    if (this.queue.sent > 0 || this.queue.count === 0) return;
    this.answerKnown();
    this.schedule();
  }

  received(): void {
    const linked = this.state as Linked;
    const { link, receipts } = linked;
    linked.silentMs = NEVER;
    if (linked.isUsed && !this.hasLostLeader) this.markProgress();
    receipts.acknowledge(link.replies);
    if (this.queue.count === 0 && linked.unacknowledgedBytes > IDLE_ACK_BYTES && !this.hasInputEnded)
      link.send(Buffer.from(this.takeAck(linked)));
    this.flush();
    this.applyBackpressure();
    if (this.link?.member.id === ownId(this.worker.server.features.raft!)) this.schedule();
    this.onProgress();
  }

  ended({ ranNothing, refusal }: LinkEnd): void {
    const { queue, worker } = this;
    const { link, receipts, queuedReplies, silentMs } = this.state as Linked;
    const nowMs = worker.server.uptimeMs();
    // The leader closes a half-closed link when a command is blocked, so the remaining requests must not be resent.
    if (this.hasInputEnded && queue.sent > 0 && queue.blocking > 0 && !ranNothing) this.discardAll();
    // The time that a command was blocked at a leader does not count towards raft-wait.
    const wasBlocked = queue.sent > 0 && this.hasTimeout && nowMs - this.timeoutSinceMs > MIN_BLOCKED_MS;
    if (wasBlocked) this.search = null;
    this.invalidateCache();
    if (ranNothing || queue.sent === 0) this.prepareResend(refusal);
    else {
      this.recordLoss(receipts, wasBlocked);
      const times = { endedMs: nowMs, deadlineMs: Math.min(silentMs, nowMs) + leaderWaitMs(this.session) };
      const unanswered = new UnansweredRequests(worker, queue, receipts, link.replies - queuedReplies, times);
      link.close();
      this.state = { name: 'settling', receipts, unanswered };
    }
    this.flush();
    this.schedule();
  }

  private recordLoss(receipts: LinkReceipts, wasBlocked: boolean): void {
    const { queue, loss } = this;
    const end = queue.removed + queue.sent;
    const twiceEnd = loss === null || loss.wasBlocked || wasBlocked ? 0 : Math.min(loss.end, end);
    this.loss = { tag: tagOfLink(receipts.options.link), wasBlocked, end, twiceEnd };
  }

  /**
   * Fails the requests that could bring down the next leader too. Runs before each attempt to resend them, because
   * the former leader's report may arrive after the end of its link.
   */
  private failFatal({ tag, end, twiceEnd }: Loss): void {
    const { queue } = this;
    const isReported = isReportedFatal(this.worker.server.features.raft!, tag);
    for (; queue.removed < (isReported ? end : twiceEnd); this.answerKnown())
      this.fail(isReported ? FATAL_REQUEST : LOST_TWICE);
    if (queue.removed >= end) this.loss = null;
    this.flush();
  }

  /** Flushes the client-side cache, because only the link's leader knew which keys the client has read. */
  private invalidateCache(): void {
    const { tracking, resp } = this.session;
    if (this.isLinkUsed && tracking?.redirect === 0 && resp === 3)
      this.deliver(Buffer.from(INVALIDATE_ALL), 0, INVALIDATE_ALL.length);
  }

  /** Answers the requests of a broken link that must not be resent. Returns false if their outcome is not known yet. */
  private settle({ unanswered }: Settling): boolean {
    this.checkLayout();
    if (!unanswered.settle()) return false;
    // A recovered reply may contain a value for which no invalidation will arrive.
    if (this.answerKnown()) this.invalidateCache();
    this.prepareResend(null);
    this.flush();
    return true;
  }

  /** Closes the link, and fails the requests that depend on its state. Fails all requests if there is a `refusal`. */
  private prepareResend(refusal: string | null): void {
    const { queue } = this;
    if (this.isLinkUsed && this.watch === 'open') this.watch = 'lost';
    if (queue.count > 0 && (queue.bitsOf(0) & REQUEST.watched) !== 0) {
      if ((queue.bitsOf(0) & REQUEST.once) !== 0) this.fail(WATCH_LOST);
      else this.answerText(this.session.resp === 3 ? '_' : '*-1');
    }
    this.answerKnown();
    // If has-snapshot got no answer, a snapshot may have been opened.
    if (this.snapshot === 'open' || (this.snapshot === 'requested' && queue.count === 1)) {
      this.snapshot = 'lost';
      this.failAll(SNAPSHOT_LOST);
    }
    if (refusal !== null) this.failAll(refusal);
    this.worker.counters[COUNTER.resentRequests] += queue.sent;
    this.closeLink();
  }

  /**
   * Returns true if `start` begins a LOSS_ERROR for a blocking pop or a PUBLISH. Queue libraries reconnect after a
   * disconnect, but some exit after an error. No later write may have executed, because the client may resend it.
   */
  private prefersDisconnect(buf: Buffer, start: number): boolean {
    const bits = this.queue.bitsOf(0);
    const isRepeatable = (bits & REQUEST.writes) === 0 ? (bits & REQUEST.publishes) !== 0 : this.hasTimeout;
    return (
      isRepeatable &&
      LOSS_ERROR.test(buf.toString('latin1', start, start + LOSS_ERROR_BYTES)) &&
      !this.queue.hasLaterWrite
    );
  }

  /** Discards the unanswered requests, and closes the client after the replies so far. */
  private disconnect(): void {
    this.closeLink();
    this.flush();
    this.discardAll();
    raftClient(this.session).relayed?.endInput();
    this.session.peer?.endAfterOutput();
  }

  // ---- replies

  /** Answers the oldest requests, as far as their replies are known. Returns true if there were any. */
  private answerKnown(): boolean {
    const { queue } = this;
    const { count } = queue;
    for (let reply = queue.extrasOf(0)?.reply; reply !== undefined; reply = queue.extrasOf(0)?.reply)
      this.answer(reply, 0, reply.length);
    return queue.count < count;
  }

  private answer(buf: Buffer, start: number, end: number): void {
    const { queue } = this;
    const onReply = queue.extrasOf(0)?.onReply;
    if (buf[start] === MINUS && onReply === undefined && this.prefersDisconnect(buf, start)) return this.disconnect();
    if ((queue.shift() & REQUEST.silent) === 0) this.deliver(buf, start, end);
    this.startTimeout();
    this.search = null;
    this.hasLostLeader &&= queue.count > 0 && !this.hasLink;
    try {
      onReply?.(buf.subarray(start, end));
    } catch (error) {
      this.closeOutOfMemory(error);
    }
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
    for (this.answerKnown(); this.queue.count > 0; this.answerKnown()) this.fail(error);
    this.flush();
  }

  private discardAll(): void {
    while (this.queue.count > 0) this.queue.shift();
  }

  /** Passes a reply or push on to the client. The bytes must stay valid until the current event has been handled. */
  deliver(buf: Buffer, start: number, end: number): void {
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

  /** True while replies are buffered here and have not been passed to the connection yet. */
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

  /** Applies backpressure: pauses reading from the link while the client is not reading, and resumes afterwards. */
  applyBackpressure(): void {
    this.link?.setPaused(this.link.isReady && this.isClientSlow);
  }

  /**
   * Closes the client after an allocation failure, and rethrows any other error. The queue may end in a partial
   * request, which must never reach the leader.
   */
  closeOutOfMemory(error: unknown): void {
    if (!isAllocationFailure(error)) throw error;
    this.worker.control.logAt(
      'warning',
      'Closing a client: the system has no memory to pass its request to the leader',
    );
    this.session.peer?.close();
  }

  /** Returns to the state `unlinked`. */
  closeLink(): void {
    this.link?.close();
    if (this.state.name !== 'unlinked') this.state.receipts.close();
    this.state = UNLINKED;
    this.scripts.markUnsent();
    this.queue.markUnsent();
  }
}
