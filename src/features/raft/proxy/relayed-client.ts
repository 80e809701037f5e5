/** What a worker keeps for a client that waits for a leader, or has links to other members. */
import type { Selector } from '../../../engine/acl/selector.ts';
import { databaseAfter } from '../../../engine/api/session/permission.ts';
import { REPLY_MODE } from '../../../engine/api/session/reply-mode.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { PARKED } from '../../../engine/api/session/verdict.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { FLAG } from '../../../engine/api/spec/spec.ts';
import { refuseInExec } from '../../../engine/dispatch/rights.ts';
import type { Timer } from '../../../env/host.ts';
import { Args } from '../../../resp/args.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { raftClient } from '../raft-client.ts';
import type { Relayed } from '../relayed.ts';
import { ROUTE } from './command-routes.ts';
import { LeaderRequests } from './leader-requests.ts';
import { STEP } from './link-protocol.ts';
import { REQUEST } from './request-queue.ts';
import { SubscriptionLinks } from './subscription-links.ts';

/** With more bytes of requests under way, the next command waits. */
const WINDOW_BYTES = 1 << 20;
/** The max time that SUBSCRIBE waits for members that do not lead. */
const FOLLOWERS_MS = 250;
export const CHANGES = FLAG.write | FLAG.may_replicate;

/** Is the `relayed` of the session's RaftClient from its construction until `end`, which it calls itself when idle. */
export class RelayedClient implements Relayed {
  readonly requests: LeaderRequests;
  subscriptions: SubscriptionLinks | null = null;
  /** The uptime in ms at which the present command began to wait for the group, or 0 if it has not. */
  waitsSinceMs = 0;
  /** The uptime until which commands do not wait: they were in the pipeline behind one that has waited in vain. */
  failsUntilMs = 0;
  /** The journal positions for which CLIENT TOKEN waits. */
  positions: number[] | null = null;
  private readonly worker: WorkerThread;
  private readonly session: Session;
  private readonly all: Map<Session, RelayedClient>;
  /** The command that waits, or is being tried again. */
  private parked: Args | null = null;
  private isParked = false;
  /** The reply of SUBSCRIBE, until other members have confirmed it. */
  private held: Buffer | null = null;
  private lastWords: Buffer | null = null;
  private timer: Timer | null = null;
  private owesUnwatch = false;
  /** The rights that went with the last script, or null if the user was unrestricted for all scripts so far. */
  private rights: { readonly selectors: readonly Selector[]; readonly text: string } | null = null;

  /** The client adds itself to `all`, and stays there until it ends. */
  constructor(worker: WorkerThread, session: Session, all: Map<Session, RelayedClient>) {
    this.worker = worker;
    this.session = session;
    this.all = all.set(session, this);
    this.requests = new LeaderRequests(worker, session, this.continue);
    raftClient(session).relayed = this;
  }

  // ---- Relayed

  get isBusy(): boolean {
    return this.requests.queue.count > 0 || this.requests.isDelivering || this.lastWords !== null;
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
    this.lastWords = Buffer.from(`-${error.replace(/[\r\n]/g, ' ')}\r\n`, 'latin1');
  }

  onOutputSent(): void {
    this.requests.regulate();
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
   * Parks a command. It is dispatched again when requests have ended, when the group has changed, or after `retryMs`.
   */
  park(args: Args, retryMs = 0): typeof PARKED {
    this.session.park();
    // A command that is tried again has its own bytes already.
    if (args !== this.parked) this.parked = args.copyOwned();
    this.isParked = true;
    if (retryMs > 0) this.timer = this.worker.host.after(retryMs, this.continue);
    return PARKED;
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
   * Goes on with what waits, and ends this object if nothing needs it any more. It must not be called during a batch.
   */
  readonly continue = (): void => {
    const { session, requests, lastWords } = this;
    if (raftClient(session).relayed !== this) return;
    if (this.held !== null) this.releaseHeld(this.held);
    else if (this.isParked) this.dispatchParked();
    if (requests.queue.count > 0) return;
    if (lastWords !== null) {
      session.peer?.passOn(lastWords, 0, lastWords.length);
      this.lastWords = null;
    }
    // A connection that ends or moves has waited for this.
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
    const { dispatcher } = this.worker;
    this.timer?.close();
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

  /** True if another request may follow those that are under way. */
  get hasCapacity(): boolean {
    return this.requests.queue.bytes < WINDOW_BYTES && !this.requests.awaitsState;
  }

  /** Passes a command on to the leader of a region. */
  send(command: CommandInfo, route: number, args: Args, region: number): void {
    const { session, requests } = this;
    const { queue } = requests;
    if (queue.count === 0) requests.region = region;
    let bits = session.onceNumber === 0 ? 0 : REQUEST.once;
    this.writeSteps(command);
    bits |= command.runsTransaction ? this.writeTransaction() : bitsOf(command);
    queue.writeCommand(args);
    if (session.replyMode !== REPLY_MODE.on) bits |= REQUEST.silent;
    if (session.replyMode === REPLY_MODE.skipping) session.replyMode = REPLY_MODE.on;
    queue.add(bits);
    if (route === ROUTE.watch && requests.watch === 'none') requests.watch = 'open';
    if (route === ROUTE.snapshot || (command.runsTransaction && requests.snapshot === 'open')) {
      queue.writeWords([STEP, 'has-snapshot']);
      queue.add(REQUEST.silent);
      requests.asksForSnapshot = true;
    }
    requests.schedule();
  }

  /**
   * Writes the steps before a command. They are part of the request, so they reach each leader that gets the command.
   */
  private writeSteps(command: CommandInfo): void {
    const { session } = this;
    const { queue } = this.requests;
    const { tracking } = session;
    if (this.owesUnwatch) queue.writeWords([STEP, 'unwatch']);
    this.owesUnwatch = false;
    if (command.runsTransaction ? session.multi!.runsScripts : command.isScript) this.writeRights();
    if (session.onceNumber !== 0 && command.fullName !== 'watch') {
      queue.writeWords([STEP, 'once', session.onceName, String(session.onceNumber)]);
      session.onceNumber = 0;
    }
    if (tracking === null || tracking.caching === null) return;
    queue.writeWords([STEP, 'caching', tracking.caching ? 'yes' : 'no']);
    tracking.caching = null;
  }

  /** Writes the client's rights at this node. The leader must know them, because only it sees what a script calls. */
  private writeRights(): void {
    const { user } = this.session;
    const { selectors, isUnrestricted } = user;
    if (isUnrestricted && this.rights === null) return;
    // Every change of a user replaces its selectors.
    if (this.rights?.selectors !== selectors) this.rights = { selectors, text: isUnrestricted ? '' : user.rightsText };
    this.requests.queue.writeWords([STEP, 'rights', this.rights.text]);
  }

  /**
   * Writes all before EXEC, and returns the bits of the request. It is the first one, because MULTI has waited for the
   * others.
   */
  private writeTransaction(): number {
    const { session, requests } = this;
    const multi = session.multi!;
    const args = new Args();
    let bits = requests.watch === 'open' ? REQUEST.watched : 0;
    let at = 0;
    let db = -1;
    requests.queue.writeWords([STEP, 'multi']);
    for (const command of multi.commands) {
      at = multi.load(at, args);
      // The rights at this node may have changed since the command was queued, and the leader knows only its own.
      const rejection = session.user.isUnrestricted
        ? null
        : refuseInExec(session, command, args, db < 0 ? session.db : db);
      if (rejection !== null) {
        requests.queue.writeWords([STEP, 'rejected', rejection]);
        continue;
      }
      requests.queue.writeCommand(args);
      bits |= bitsOf(command) & REQUEST.writes;
      db = databaseAfter(session, command, args, db);
    }
    requests.transaction = { commands: multi.count, db };
    requests.watch = 'none';
    session.endMulti();
    return bits;
  }
}

/**
 * Returns a command's REQUEST bits. A blocking read is not repeated either: XREAD would take `$` for a later entry, and
 * skip those between.
 */
function bitsOf({ flagBits, spec }: CommandInfo): number {
  if ((flagBits & FLAG.blocking) !== 0) return REQUEST.writes | REQUEST.blocks;
  return (flagBits & CHANGES) !== 0 || spec.name === 'kill' ? REQUEST.writes : 0;
}
