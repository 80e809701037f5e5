/** A worker's state for a client that is waiting for a leader or has relay links to other members. */
import type { Selector } from '../../../engine/acl/selector.ts';
import { databaseAfter } from '../../../engine/api/session/permission.ts';
import { REPLY_MODE } from '../../../engine/api/session/reply-mode.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { PARKED } from '../../../engine/api/session/verdict.ts';
import { afterWaiting, timeoutIndex } from '../../../engine/api/spec/blocking-timeout.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { FLAG } from '../../../engine/api/spec/spec.ts';
import { isPostponed } from '../../../engine/dispatch/gate.ts';
import { refuseInExec } from '../../../engine/dispatch/rights.ts';
import type { Timer } from '../../../env/host.ts';
import { Args } from '../../../resp/args.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { raftClient } from '../raft-client.ts';
import type { Relayed } from '../relayed.ts';
import { ROUTE } from './command-routes.ts';
import { LastIdQuery } from './last-id-query.ts';
import { LeaderRequests } from './leader-requests.ts';
import { STEP } from './link-protocol.ts';
import { REQUEST } from './request-queue.ts';
import { SubscriptionLinks } from './subscription-links.ts';

/** The next command waits while this many request bytes or more are outstanding. */
const WINDOW_BYTES = 1 << 20;
/** The maximum time that SUBSCRIBE waits for confirmation from members that are not leaders. */
const FOLLOWERS_MS = 250;
export const CHANGES = FLAG.write | FLAG.may_replicate;

/**
 * Installed as RaftClient.relayed of the session from construction until `end`, which the object calls itself once it
 * is idle.
 */
export class RelayedClient implements Relayed {
  readonly requests: LeaderRequests;
  subscriptions: SubscriptionLinks | null = null;
  /** The uptime in ms at which the current command started waiting for the group, or 0 if it is not waiting. */
  waitsSinceMs = 0;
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
  private owesUnwatch = false;
  /** The ACL rights sent with the last script, or null if the user was unrestricted for all scripts so far. */
  private rights: { readonly selectors: readonly Selector[]; readonly text: string } | null = null;

  /** The new object adds itself to `all`, and `end` removes it. */
  constructor(worker: WorkerThread, session: Session, all: Map<Session, RelayedClient>) {
    this.worker = worker;
    this.session = session;
    this.all = all.set(session, this);
    this.requests = new LeaderRequests(worker, session, this.continue);
    raftClient(session).relayed = this;
  }

  // ---- Relayed

  get isBusy(): boolean {
    return this.requests.queue.count > 0 || this.requests.isDelivering || this.finalErrorReply !== null;
  }

  get isBlocked(): boolean {
    return this.requests.queue.blocking > 0;
  }

  get isNeutral(): boolean {
    return !this.isBusy && this.requests.watch === 'none' && this.requests.snapshot === 'none';
  }

  endWatch(): void {
    if (this.requests.watch !== 'none') this.owesUnwatch = true;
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

  /** Works like `park` for a command that waits for a leader. The wait counts towards the command's timeout. */
  parkForLeader(command: CommandInfo, args: Args, retryMs: number): typeof PARKED {
    this.leaderWait = { command, sinceMs: this.worker.server.uptimeMs() };
    return this.park(args, retryMs, isPostponed(command.flagBits, 0));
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
   * during a batch.
   */
  readonly continue = (): void => {
    const { session, requests, finalErrorReply } = this;
    if (raftClient(session).relayed !== this) return;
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
      this.parked = afterWaiting(leaderWait.command, this.parked!, server.uptimeMs() - leaderWait.sinceMs);
    this.isParked = this.session.parked = false;
    dispatcher.dispatchAgain(this.session, this.parked!);
    if (!this.isParked) this.parked = null;
    dispatcher.publish();
  }

  private releaseHeld(reply: Buffer): void {
    if (this.subscriptions?.isConfirmed(this.timer === null) === false) return;
    this.timer?.close();
    this.held = null;
    this.session.peer?.complete(reply);
  }

  recordSubscription(topic: number, name: string, isOn: boolean): void {
    if (this.session.isSubscriber) {
      this.subscriptions ??= new SubscriptionLinks(this.worker, this.session, this.continue);
      return this.subscriptions.change(topic, name, isOn);
    }
    this.subscriptions?.close();
    this.subscriptions = null;
  }

  // ---- requests

  /** True if another request may be pipelined after the outstanding requests. */
  get hasCapacity(): boolean {
    return this.requests.queue.bytes < WINDOW_BYTES && !this.requests.awaitsState;
  }

  /** Forwards a command to the leader of a region. */
  send(command: CommandInfo, route: number, args: Args, region: number): void {
    const { session, requests } = this;
    const { queue } = requests;
    const query = LastIdQuery.before(command, args);
    const caching = session.tracking?.caching ?? null;
    if (queue.count === 0) requests.region = region;
    let bits = session.onceNumber === 0 ? 0 : REQUEST.once;
    this.writeSteps(command);
    bits |= command.runsTransaction ? this.writeTransaction() : bitsOf(command, args);
    queue.writeCommand(query?.args ?? args);
    if (session.replyMode !== REPLY_MODE.on) bits |= REQUEST.silent;
    if (session.replyMode === REPLY_MODE.skipping) session.replyMode = REPLY_MODE.on;
    requests.add(query === null ? bits : bits & ~REQUEST.hasTimeout);
    if (query !== null) requests.takeQueryReply = (reply) => this.sendResolved(query.resolve(reply), bits, caching);
    if (route === ROUTE.watch && requests.watch === 'none') requests.watch = 'open';
    if (route === ROUTE.snapshot || (command.runsTransaction && requests.snapshot === 'open')) {
      queue.writeStrings([STEP, 'has-snapshot']);
      requests.add(REQUEST.silent);
      requests.asksForSnapshot = true;
    }
  }

  /** Forwards the command for which a LastIdQuery has been answered. `caching` is its CLIENT CACHING choice. */
  private sendResolved(args: Args, bits: number, caching: boolean | null): void {
    this.writeCaching(caching);
    this.requests.queue.writeCommand(args);
    this.requests.add(bits);
  }

  /**
   * Writes the relay steps that precede a command. They are part of the request, so they are resent with the command to
   * each leader.
   */
  private writeSteps(command: CommandInfo): void {
    const { session } = this;
    const { queue } = this.requests;
    const { tracking } = session;
    if (this.owesUnwatch) queue.writeStrings([STEP, 'unwatch']);
    this.owesUnwatch = false;
    if (command.runsTransaction ? session.multi!.runsScripts : command.isScript) this.writeRights();
    if (session.onceNumber !== 0 && command.fullName !== 'watch') {
      queue.writeStrings([STEP, 'once', session.onceName, String(session.onceNumber)]);
      session.onceNumber = 0;
    }
    if (tracking === null) return;
    this.writeCaching(tracking.caching);
    tracking.caching = null;
  }

  private writeCaching(caching: boolean | null): void {
    if (caching !== null) this.requests.queue.writeStrings([STEP, 'caching', caching ? 'yes' : 'no']);
  }

  /**
   * Writes the client's ACL rights on this node. The leader must enforce them, because only the leader sees which
   * commands a script calls.
   */
  private writeRights(): void {
    const { user } = this.session;
    const { selectors, isUnrestricted } = user;
    if (isUnrestricted && this.rights === null) return;
    // Every change of a user replaces its `selectors` array, so comparing identity detects changes.
    if (this.rights?.selectors !== selectors) this.rights = { selectors, text: isUnrestricted ? '' : user.rightsText };
    this.requests.queue.writeStrings([STEP, 'rights', this.rights.text]);
  }

  /**
   * Writes MULTI and the queued commands, but not EXEC, and returns the REQUEST bits. The transaction is the first
   * request in the queue, because MULTI has waited for earlier requests.
   */
  private writeTransaction(): number {
    const { session, requests } = this;
    const multi = session.multi!;
    const args = new Args();
    let bits = requests.watch === 'open' ? REQUEST.watched : 0;
    let at = 0;
    let db = -1;
    requests.queue.writeStrings([STEP, 'multi']);
    for (const command of multi.commands) {
      at = multi.load(at, args);
      // Check the ACL again: the rights on this node may have changed since the command was queued, and the leader
      // checks only its own.
      const rejection = session.user.isUnrestricted
        ? null
        : refuseInExec(session, command, args, db < 0 ? session.db : db);
      if (rejection !== null) {
        requests.queue.writeStrings([STEP, 'rejected', rejection]);
        continue;
      }
      requests.queue.writeCommand(args);
      bits |= bitsOf(command, args) & REQUEST.writes;
      db = databaseAfter(session, command, args, db);
    }
    requests.transaction = { commands: multi.count, db };
    requests.watch = 'none';
    session.endMulti();
    return bits;
  }
}

/**
 * Returns a command's REQUEST bits. WAIT, WAITAOF and FEED READ are marked like writes so that they are not resent,
 * because they refer to the state of one leader.
 */
function bitsOf(command: CommandInfo, args: Args): number {
  const { flagBits, spec } = command;
  const writes = (flagBits & CHANGES) !== 0 || spec.name === 'kill' ? REQUEST.writes : 0;
  if ((flagBits & FLAG.blocking) === 0) return writes;
  if (spec.timeout === undefined) return REQUEST.writes | REQUEST.blocks;
  return writes | REQUEST.blocks | (timeoutIndex(command, args) === 0 ? 0 : REQUEST.hasTimeout);
}
