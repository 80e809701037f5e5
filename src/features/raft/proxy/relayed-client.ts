/** A worker's state for a client that is waiting for a leader or has relay links to other members. */
import type { Session } from '../../../engine/api/session/session.ts';
import { PARKED } from '../../../engine/api/session/verdict.ts';
import { resumedAfter } from '../../../engine/api/spec/blocking-timeout.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { isPostponed } from '../../../engine/dispatch/admit/gate.ts';
import type { Timer } from '../../../env/host.ts';
import type { Args } from '../../../resp/args.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { ReceiptInbox } from '../failover/receipt-inbox.ts';
import { hasOutageSince } from '../group-view.ts';
import { raftClient } from '../raft-client.ts';
import type { Relayed } from '../relayed.ts';
import { LeaderRequests } from './leader-requests.ts';
import type { OutputRecovery } from './output-recovery.ts';
import { RequestWriter } from './request-writer.ts';
import { SubscriptionLinks } from './subscription-links.ts';

/** The maximum time that SUBSCRIBE waits for confirmation from members that are not leaders. */
const FOLLOWERS_MS = 250;

/**
 * Installed as RaftClient.relayed of the session from construction until `end`, which the object calls itself once it
 * is idle.
 */
export class RelayedClient implements Relayed {
  readonly requests: LeaderRequests;
  readonly writer: RequestWriter;
  /** Set while replies that this node held as leader wait for their outcome. */
  recovery: OutputRecovery | null = null;
  subscriptions: SubscriptionLinks | null = null;
  /** The uptime in ms at which the current command started waiting for the group, or 0 if it is not waiting. */
  waitsSinceMs = 0;
  /** The value of `endedOutages` at `waitsSinceMs`. */
  outagesBeforeWait = 0;
  /**
   * Until this uptime, commands fail immediately instead of waiting for a leader, because they were pipelined after a
   * command whose wait has timed out.
   */
  failsUntilMs = 0;
  /** The journal positions for which CLIENT TOKEN waits. */
  positions: number[] | null = null;
  private readonly worker: WorkerThread;
  private readonly session: Session;
  private readonly all: Map<Session, RelayedClient>;
  /** The command that waits, or is being tried again. */
  private parked: Args | null = null;
  private isParked = false;
  /** If the parked command waits for a leader: the command, and the uptime in ms at which it was parked. */
  private leaderWait: { readonly command: CommandInfo; readonly sinceMs: number } | null = null;
  /** The reply of SUBSCRIBE, withheld until the other members have confirmed the subscription. */
  private held: Buffer | null = null;
  private finalErrorReply: Buffer | null = null;
  private timer: Timer | null = null;

  /** The new object adds itself to `all`, and `end` removes it. */
  constructor(worker: WorkerThread, session: Session, all: Map<Session, RelayedClient>, inbox: ReceiptInbox) {
    this.worker = worker;
    this.session = session;
    this.all = all.set(session, this);
    this.requests = new LeaderRequests(worker, session, inbox, this.continue);
    this.writer = new RequestWriter(session, this.requests);
    raftClient(session).relayed = this;
  }

  // ---- Relayed

  get isBusy(): boolean {
    const { requests } = this;
    return requests.queue.count > 0 || requests.isDelivering || this.finalErrorReply !== null || this.recovery !== null;
  }

  get isBlocked(): boolean {
    return this.requests.queue.blocking > 0 || this.requests.hasLostLeader || this.recovery?.hasLostLeader === true;
  }

  get isNeutral(): boolean {
    return !this.isBusy && this.requests.watch === 'none' && this.requests.snapshot === 'none';
  }

  endWatch(): void {
    if (this.requests.watch !== 'none') this.writer.owesUnwatch = true;
    this.requests.watch = 'none';
  }

  failLast(error: string): void {
    this.finalErrorReply = Buffer.from(`-${error.replace(/[\r\n]/g, ' ')}\r\n`, 'latin1');
  }

  endInput(): void {
    this.isParked = false;
    this.requests.endInput();
  }

  onOutputSent(): void {
    this.requests.applyBackpressure();
  }

  end(): void {
    this.requests.closeLink();
    this.subscriptions?.close();
    this.timer?.close();
    this.parked = this.held = raftClient(this.session).relayed = null;
    this.all.delete(this.session);
  }

  // ---- waiting

  /**
   * Parks a command. It is dispatched again when outstanding requests complete, when the group changes, or after
   * `retryMs`. `postpones` is the argument of Session.park.
   */
  park(args: Args, retryMs = 0, postpones = false): typeof PARKED {
    this.session.park(postpones);
    // A command that is being retried has already been copied.
    if (args !== this.parked) this.parked = args.copyOwned();
    this.isParked = true;
    if (retryMs > 0) this.timer = this.worker.host.after(retryMs, this.continue);
    return PARKED;
  }

  /**
   * Works like `park` for a command that waits for a leader. The wait counts towards the command's timeout. After the
   * loss of a leader, a disconnect cancels the command.
   */
  parkForLeader(command: CommandInfo, args: Args, retryMs: number): typeof PARKED {
    this.leaderWait = { command, sinceMs: this.worker.server.uptimeMs() };
    const hasLostLeader =
      this.waitsSinceMs > 0 && hasOutageSince(this.worker.server.features.raft!, this.outagesBeforeWait);
    return this.park(args, retryMs, hasLostLeader || isPostponed(command.flagBits, 0));
  }

  holdUntilSubscribed(reply: Buffer): typeof PARKED {
    this.session.park();
    this.held = reply;
    this.timer = this.worker.host.after(FOLLOWERS_MS, () => {
      this.timer = null;
      this.continue();
    });
    return PARKED;
  }

  /**
   * Resumes a parked command or withheld reply, and calls `end` if this object is no longer needed. Must not be called
   * during a quantum.
   */
  readonly continue = (): void => {
    const { session, requests, finalErrorReply } = this;
    if (raftClient(session).relayed !== this) return;
    if (this.recovery?.advance() === false) return;
    this.recovery = null;
    if (this.held !== null) this.releaseHeld(this.held);
    else if (this.isParked) this.dispatchParked();
    if (requests.queue.count > 0) return;
    if (finalErrorReply !== null) {
      session.peer?.passOn(finalErrorReply, 0, finalErrorReply.length);
      this.finalErrorReply = null;
    }
    // Notify the connection: if it is closing or moving to another worker, it has been waiting for the last reply.
    session.peer?.onOutputSent();
    const isUsed = this.isParked || this.held !== null || requests.hasLink || this.subscriptions !== null;
    if (
      !isUsed &&
      this.isNeutral &&
      raftClient(session).relayed === this &&
      this.worker.server.uptimeMs() >= this.failsUntilMs
    )
      this.end();
  };

  private dispatchParked(): void {
    const { dispatcher, server } = this.worker;
    const { leaderWait } = this;
    this.timer?.close();
    this.leaderWait = null;
    if (leaderWait !== null)
      this.parked = resumedAfter(leaderWait.command, this.parked!, server.uptimeMs() - leaderWait.sinceMs);
    this.isParked = this.session.parked = false;
    dispatcher.dispatchAgain(this.session, this.parked!);
    if (!this.isParked) this.parked = null;
    dispatcher.notifyThreads();
  }

  private releaseHeld(reply: Buffer): void {
    if (this.subscriptions?.isConfirmed(this.timer === null) === false) return;
    this.timer?.close();
    this.held = null;
    this.session.peer?.complete(reply);
  }

  recordSubscription(topic: number, name: string, isOn: boolean): void {
    this.closeExpiredLinks();
    if (this.session.isSubscriber)
      this.subscriptions ??= new SubscriptionLinks(this.worker, this.session, this.continue, this.owesReply);
    this.subscriptions?.change(topic, name, isOn);
  }

  private readonly owesReply = (): boolean => this.held === null && (this.session.parked || this.isBusy);

  closeExpiredLinks(): void {
    if (this.subscriptions?.isExpired !== true) return;
    this.subscriptions.close();
    this.subscriptions = null;
  }

  /** True if another request may be pipelined after the outstanding requests. */
  get hasCapacity(): boolean {
    const { bytes, callbacks } = this.requests.queue;
    return bytes < FEATURE_THRESHOLDS.relayWindowBytes && callbacks === 0 && this.recovery === null;
  }
}
