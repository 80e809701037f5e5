/**
 * Intercepts each command before the dispatcher, and decides whether it runs locally, waits, is forwarded to the
 * leader, or gets a MOVED reply. See README.md.
 */

import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { withHandlers } from '../../../engine/api/command.ts';
import { areSynced, endPositions } from '../../../engine/api/records/journal-positions.ts';
import type { StreamTunnel } from '../../../engine/api/session/placement.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { ANSWERED, type DispatchResult, LATER, PARKED, RUN } from '../../../engine/api/session/verdict.ts';
import { timeoutIndex } from '../../../engine/api/spec/blocking-timeout.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { isPaused, isPostponed, isWellFormed } from '../../../engine/dispatch/admit/gate.ts';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import type { Args } from '../../../resp/args.ts';
import { type HeldOutput, type OutputSink, replaceHeld } from '../../../server/net/outbox.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { PROCESS, STATE } from '../../../storage/shard/shared-memory.ts';
import { NOBODY } from '../core/raft-types.ts';
import type { QuorumWaits } from '../data/quorum-waits.ts';
import type { Relay } from '../data/raft-placement.ts';
import { HERE, type RegionGate } from '../data/region-gate.ts';
import { ReceiptInbox } from '../failover/receipt-inbox.ts';
import type { ReceiptWriter } from '../failover/receipt-writer.ts';
import {
  dataAgeMs,
  endedOutages,
  hasOutageSince,
  incarnationOf,
  isReachable,
  leaderOf,
  membersOf,
  openRegions,
  ownId,
} from '../group-view.ts';
import { raftClient } from '../raft-client.ts';
import { MODE, READ_MODE, type SharedRaftState, STATUS } from '../raft-memory.ts';
import { deposedError, LINK_STATE } from '../relayed.ts';
import { CommandRegions } from './command-regions.ts';
import { mayChange, mayForwardInTransaction, ROUTE, routeOf } from './command-routes.ts';
import { GroupChanges } from './group-changes.ts';
import { NO_LEADER, SNAPSHOT_LOST, WATCH_LOST } from './leader-requests.ts';
import { LeaderTunnel } from './leader-tunnel.ts';
import { notLeaderError, STEP } from './link-protocol.ts';
import { runAck, runStep } from './link-steps.ts';
import { OutputRecovery } from './output-recovery.ts';
import { RelayedClient } from './relayed-client.ts';
import { boundedWaitMs, leaderWaitMs } from './wait-limits.ts';

const ONLY_AT_LEADER = 'ERR This command needs the leader and cannot be forwarded: connect to the leader';
const NO_REDIRECT = 'ERR CLIENT TRACKING with REDIRECT needs BCAST, or a connection to the leader';
const RETRY_MS = 50;
/** The polling interval. Polling is needed because the worker is not woken when a log entry is applied or committed. */
const POLL_MS = 1;
const PIPELINE_FAILS_MS = 20;

/**
 * The Relay of one worker. It keeps a RelayedClient for each client that waits for a leader or has links to other
 * members.
 */
export class CommandRelay implements Relay {
  readonly inbox: ReceiptInbox;
  private readonly worker: WorkerThread;
  private readonly raft: SharedRaftState;
  /** The ROUTE of each command, indexed by Command.id. */
  private readonly routes: Uint8Array;
  private readonly regions: CommandRegions;
  private readonly changes: GroupChanges;
  private readonly clients = new Map<Session, RelayedClient>();
  private isSubscribing = false;

  constructor(worker: WorkerThread, gate: RegionGate) {
    this.worker = worker;
    this.raft = worker.server.features.raft!;
    this.inbox = new ReceiptInbox(this.raft, worker.host.random);
    this.routes = Uint8Array.from(worker.commands.byId, routeOf);
    this.regions = new CommandRegions(worker, gate);
    this.changes = new GroupChanges(worker);
    worker.pushes.onSubscription = (listener, topic, name, isOn) => {
      const session = worker.clients.find(listener.id);
      if (session !== null && raftClient(session).linkState === LINK_STATE.none)
        this.clientOf(session).recordSubscription(topic, name, isOn);
    };
    worker.host.atExit(() => {
      for (const client of this.clients.values()) client.end();
    });
  }

  /** Resumes waiting clients if a leader, mode or membership has changed. Called whenever the worker is woken. */
  markChanges(): void {
    if (this.changes.take()) this.sweep(true);
  }

  /** Reconnects subscribers to members that are reachable again, and releases the relay state of idle clients. */
  sweep(hasChanged = false): void {
    // Check without a change too: a link may have been moving between workers, or a removed member may have opened one.
    this.refuseAbsentMembers();
    if (this.clients.size > 0) this.closeWaitersIfRemoved();
    for (const client of this.clients.values()) {
      client.closeExpiredLinks();
      client.subscriptions?.connect();
      if (hasChanged || (client.subscriptions === null && !client.requests.hasLink)) client.requests.schedule();
    }
  }

  /** Closes the clients that would wait for a leader forever, so that they can reconnect to another member. */
  private closeWaitersIfRemoved(): void {
    const { raft } = this;
    const isMember = membersOf(raft).some(({ id }) => id === ownId(raft));
    // A new member is also missing from the membership at first, but hears from a leader.
    if (isMember || !hasOutageSince(raft, endedOutages(raft))) return;
    for (const session of this.clients.keys())
      if (session.isBlocked && !Number.isFinite(leaderWaitMs(session))) session.peer?.close();
  }

  /**
   * Refuses the links of unreachable and removed members, and of a member's earlier process, which cannot close its
   * links if it loses power. Their clients may have reconnected elsewhere: an element popped for them would be lost,
   * and a delayed write could overwrite a newer write. The links stay open, so that a member that returns learns which
   * requests it may resend.
   */
  private refuseAbsentMembers(): void {
    const { raft, worker } = this;
    const present = membersOf(raft).flatMap(({ id }) => (isReachable(raft, id) ? [id] : []));
    const isPresent = ({ member, incarnation }: ReceiptWriter): boolean =>
      present.includes(member) && (incarnationOf(raft, member) ?? incarnation) === incarnation;
    let hasAny = false;
    for (const { states } of worker.clients.sessions()) {
      if (!states.raft?.receipts || isPresent(states.raft.receipts)) continue;
      states.raft.linkState = LINK_STATE.refused;
      hasAny = true;
    }
    if (hasAny) worker.blocked.retry(({ session }) => session.states.raft?.linkState === LINK_STATE.refused);
  }

  private clientOf(session: Session): RelayedClient {
    return this.clients.get(session) ?? new RelayedClient(this.worker, session, this.clients, this.inbox);
  }

  /** See QuorumWaits.recover. */
  recover(sink: OutputSink, output: HeldOutput, waits: QuorumWaits): boolean {
    const { session } = sink;
    if (session === undefined || session.peer === null) return false;
    const state = raftClient(session);
    if (state.linkState === LINK_STATE.none) {
      const client = this.clientOf(session);
      client.recovery ??= new OutputRecovery({ worker: this.worker, session, sink, waits, client });
      client.recovery.add(output);
      return true;
    }
    if (state.receipts === null) return false;
    state.linkState = LINK_STATE.refused;
    replaceHeld(sink, output, Buffer.from(`-${deposedError(state.linkNonce)}\r\n`));
    return true;
  }

  take(session: Session, command: CommandInfo | null, args: Args, bits: number): typeof RUN | DispatchResult {
    const { relayed, linkState, receipts } = raftClient(session);
    if (receipts?.isOutdated(this.raft)) return this.refuseLink(session);
    const isUsual = (bits & STATE.asksPlacement) === 0 && relayed === null && linkState !== LINK_STATE.refused;
    if (isUsual && command !== null && this.routes[command.id] < ROUTE.subscribe) return RUN;
    // Never forward a replica's commands: the dispatcher rejects all of them except REPLCONF.
    if (this.isSubscribing || session.readsStream) return RUN;
    const client = this.clients.get(session);
    const outcome = this.decide(session, client, command, args, bits);
    if (client === undefined || session.parked) return outcome;
    client.waitsSinceMs = 0;
    client.positions = null;
    if (outcome === RUN) client.requests.mayHaveChanged = true;
    return outcome;
  }

  /**
   * Handles a command that the gate has not admitted: either the region's state has changed since `take`, or the
   * command must not be forwarded.
   */
  retry(session: Session, command: CommandInfo, args: Args): typeof RUN | DispatchResult {
    if (this.routes[command.id] === ROUTE.local) return this.refuse(session, command, ONLY_AT_LEADER);
    return this.clientOf(session).park(args, POLL_MS);
  }

  openTunnel(session: Session, commands: readonly (readonly string[])[]): StreamTunnel | null {
    const leader = leaderOf(this.raft);
    // A relay link is never forwarded again, so there are no chains or loops.
    const isLink = raftClient(session).linkState !== LINK_STATE.none;
    if (leader === null || leader.id === ownId(this.raft) || isLink) return null;
    return new LeaderTunnel(this.worker, session, leader, commands);
  }

  private decide(
    session: Session,
    client: RelayedClient | undefined,
    command: CommandInfo | null,
    args: Args,
    bits: number,
  ): typeof RUN | DispatchResult {
    const { reply, executor } = this.worker;
    if (raftClient(session).linkState === LINK_STATE.refused) return this.refuseLink(session);
    if (command === null && !client?.isBusy && args.equalsIgnoreCase(0, STEP)) {
      if (runAck(session, args)) return ANSWERED;
      if (executor.ctx.inScript) return LATER;
      runStep(session, args, reply, this.worker.host.random);
      return ANSWERED;
    }
    if (
      command === null ||
      executor.ctx.inScript ||
      (bits & STATE.loading) !== 0 ||
      !isWellFormed(session, command, args)
    )
      return client?.isBusy ? client.park(args) : RUN;
    const route = this.routes[command.id];
    const region = this.regions.find(session, client?.requests, command, route, args, bits);
    if (client?.isBusy && !this.mayFollow(client, region)) return client.park(args);
    if (
      route !== ROUTE.local &&
      isPaused(command.flagBits, bits & ~(STATE.snapshotFull | STATE.shuttingDown)) &&
      (region !== HERE || route === ROUTE.subscribe)
    )
      return this.clientOf(session).park(args, RETRY_MS, isPostponed(command.flagBits, bits));
    const outcome = this.checkHeldState(session, client, command, args, region === HERE);
    if (outcome !== RUN) return outcome;
    return region === HERE
      ? this.runHere(session, command, route, args)
      : this.forwardOrRedirect(session, command, args, region);
  }

  private mayFollow({ hasCapacity, requests }: RelayedClient, region: number): boolean {
    if (region === HERE || !hasCapacity || this.regions.redirects) return false;
    const leader = this.leaderId(region);
    return leader !== NOBODY && leader !== ownId(this.raft) && leader === this.leaderId(requests.region);
  }

  private leaderId(region: number): number {
    return this.raft.regions[region].status[STATUS.leader];
  }

  /**
   * Prevents a command from ignoring a WATCH or snapshot that is held on another node or was lost. Returns RUN if the
   * command may proceed.
   */
  private checkHeldState(
    session: Session,
    client: RelayedClient | undefined,
    command: CommandInfo,
    args: Args,
    isHere: boolean,
  ): typeof RUN | DispatchResult {
    const route = this.routes[command.id];
    const watch = client?.requests.watch ?? 'none';
    const snapshot = client?.requests.snapshot ?? 'none';
    const isOwn = raftClient(session).linkState === LINK_STATE.none;
    const lostSnapshot = snapshot === 'lost' || (isHere ? snapshot === 'open' : isOwn && session.readView !== null);
    if (lostSnapshot && route >= ROUTE.data && route <= ROUTE.snapshot) {
      if (client?.isBusy) return client.park(args);
      if (route !== ROUTE.snapshot) return this.refuse(session, command, SNAPSHOT_LOST);
      if (client !== undefined) client.requests.snapshot = 'none';
      session.closeView();
    }
    const lostWatch = watch === 'lost' || (isHere ? watch === 'open' : isOwn && session.watched.length > 0);
    if (!command.runsTransaction || !lostWatch) return RUN;
    const { reply, dispatcher } = this.worker;
    const start = reply.pos;
    if (session.onceNumber !== 0) return this.refuse(session, command, WATCH_LOST);
    session.endMulti();
    session.server.watches.end(session);
    reply.nullArray();
    return dispatcher.replies.countAndFinish(session, command, start);
  }

  // ---- commands that run here

  private runHere(session: Session, command: CommandInfo, route: number, args: Args): typeof RUN | DispatchResult {
    if (route === ROUTE.subscribe && raftClient(session).linkState === LINK_STATE.none)
      return this.subscribe(session, command, args);
    if (route === ROUTE.token) {
      const { journals } = session.server;
      const client = this.clientOf(session);
      client.positions ??= endPositions(journals);
      if (!areSynced(journals, client.positions)) return client.park(args, POLL_MS);
      if (!this.knowsCommits(session, client)) return this.awaitLeader(session, command, args);
      client.positions = null;
    }
    const waits = route === ROUTE.discovery && this.lacksLeader(command);
    return waits && this.mayWait(session, boundedWaitMs(this.worker.settings))
      ? this.clientOf(session).park(args, RETRY_MS)
      : RUN;
  }

  /**
   * Returns true during an election. SYNC and PSYNC also wait while this node is gaining or giving up leadership,
   * because they need its data.
   */
  private lacksLeader({ fullName }: CommandInfo): boolean {
    const { raft } = this;
    const isChanging = this.leaderId(0) === ownId(raft) && raft.regions[0].mode !== MODE.leading;
    return (isChanging && fullName.endsWith('sync')) || openRegions(raft).some(({ number }) => !this.hasLeader(number));
  }

  /**
   * Returns true if this node's commit indexes cover the connection's writes. A follower's commit index lags, and a new
   * region's commit index starts at 0.
   */
  private knowsCommits(session: Session, client: RelayedClient): boolean {
    const wroteOnlyHere = !raftClient(session).hasUsedOtherNode && raftClient(session).linkState === LINK_STATE.none;
    const sinceMs = wroteOnlyHere ? -Infinity : client.waitsSinceMs || Infinity;
    return openRegions(this.raft).every(
      ({ mode, status }) => mode === MODE.leading || status[STATUS.freshAtMs] > sinceMs,
    );
  }

  /**
   * Runs a subscribe command. The client must receive every message published after the reply, so the reply is delayed
   * until the other members have confirmed the subscription.
   */
  private subscribe(session: Session, command: CommandInfo, args: Args): typeof RUN | DispatchResult {
    const { reply, dispatcher } = this.worker;
    const start = reply.pos;
    this.isSubscribing = true;
    const outcome = dispatcher.dispatchCommand(session, withHandlers(command), args);
    this.isSubscribing = false;
    const client = this.clients.get(session);
    if (outcome !== ANSWERED || reply.isTruncated || client?.subscriptions?.isConfirmed(false) !== false)
      return outcome;
    const bytes = copyOf(reply.buf, start, reply.pos);
    reply.rewind(start);
    return client.holdUntilSubscribed(bytes);
  }

  // ---- commands that cannot run here

  private forwardOrRedirect(
    session: Session,
    command: CommandInfo,
    args: Args,
    region: number,
  ): typeof RUN | DispatchResult {
    const leader = leaderOf(this.raft, region);
    const leadsSoon = leader?.id === ownId(this.raft);
    if (raftClient(session).linkState !== LINK_STATE.none && !leadsSoon) return this.refuseLink(session);
    const client = this.clientOf(session);
    if (!leadsSoon && this.catchesUp(session, client, command, region)) return client.park(args, POLL_MS);
    const slot = this.regions.redirects ? this.regions.slotOf(session, command, args) : -1;
    // Until this node has stepped down, it may hold earlier requests of this client that must be resent first.
    const isSteppingDown = this.raft.regions[region].mode >= MODE.deposed;
    if (leader === null || leadsSoon || isSteppingDown || (slot >= 0 && !this.hasLeader(region)))
      return this.awaitLeader(session, command, args);
    if (slot >= 0) return this.refuse(session, command, `MOVED ${slot} ${leader.host}:${leader.port}`);
    const refusal = this.forwardingError(session, command);
    if (refusal !== null) return client.isBusy ? client.park(args) : this.refuse(session, command, refusal);
    // A shutdown is about to close this client, so an element that the leader would pop for the client could be lost.
    if (timeoutIndex(command, args) !== 0 && Atomics.load(this.worker.access.process, PROCESS.stopping) !== 0)
      return client.parkForLeader(command, args, RETRY_MS);
    return this.forward(session, command, args, region);
  }

  private forward(session: Session, command: CommandInfo, args: Args, region: number): DispatchResult {
    const { reply, counters } = this.worker;
    const client = this.clientOf(session);
    const route = this.routes[command.id];
    if (route === ROUTE.both) {
      const start = reply.pos;
      withHandlers(command).session!(session, args, reply);
      reply.rewind(start);
    }
    counters[COUNTER.relayedCommands]++;
    session.lastCommand = command.id;
    raftClient(session).hasUsedOtherNode ||= route === ROUTE.data || command.isWrite;
    if (route === ROUTE.data && mayChange(session, command)) raftClient(session).recordWrite(this.raft.regions[region]);
    try {
      client.writer.send(command, route, args, region);
      return ANSWERED;
    } catch (error) {
      client.requests.closeOutOfMemory(error);
      return PARKED;
    }
  }

  /**
   * Returns true if a read with CLIENT CONSISTENCY AFTER should wait for this follower to catch up, because the
   * follower's data is recent.
   */
  private catchesUp(session: Session, client: RelayedClient, command: CommandInfo, region: number): boolean {
    if (raftClient(session).readMode !== READ_MODE.after || this.routes[command.id] !== ROUTE.data || !client.isNeutral)
      return false;
    if (mayChange(session, command)) return false;
    const ageMs = dataAgeMs(this.raft.regions[region], session.server.uptimeMs());
    const maxAgeMs = this.worker.settings.number('raft-max-staleness');
    return ageMs >= 0 && ageMs <= maxAgeMs && this.mayWait(session, maxAgeMs);
  }

  private forwardingError({ multi, tracking }: Session, command: CommandInfo): string | null {
    if (tracking !== null && tracking.redirect !== 0 && !tracking.broadcast && !command.isWrite) return NO_REDIRECT;
    const local = multi?.commands.find((one) => !mayForwardInTransaction(one, this.routes[one.id]));
    return local === undefined
      ? null
      : `ERR '${local.shownName}' acts on this node only, but the transaction needs the leader`;
  }

  private hasLeader(region: number): boolean {
    return this.leaderId(region) !== NOBODY && isReachable(this.raft, this.leaderId(region));
  }

  private awaitLeader(session: Session, command: CommandInfo, args: Args): typeof RUN | DispatchResult {
    const client = this.clientOf(session);
    const nowMs = session.server.uptimeMs();
    if (client.isBusy) return client.park(args);
    if (nowMs >= client.failsUntilMs) {
      if (this.mayWait(session, leaderWaitMs(session))) return client.parkForLeader(command, args, RETRY_MS);
      client.failsUntilMs = nowMs + PIPELINE_FAILS_MS;
    }
    return this.refuse(session, command, NO_LEADER);
  }

  private mayWait(session: Session, limitMs: number): boolean {
    const client = this.clientOf(session);
    const nowMs = session.server.uptimeMs();
    if (client.waitsSinceMs === 0) client.outagesBeforeWait = endedOutages(this.raft);
    client.waitsSinceMs ||= nowMs;
    return nowMs - client.waitsSinceMs < limitMs;
  }

  private refuse(session: Session, command: CommandInfo, error: string): typeof RUN | DispatchResult {
    const { dispatcher, reply } = this.worker;
    // Send these errors unwrapped for EXEC, because cluster clients must see their codes instead of EXECABORT.
    const isBare = command.runsTransaction && /^(MOVED|CLUSTERDOWN|TRYAGAIN) /.test(error);
    if (isBare) session.leave();
    return dispatcher.replies.refuse(session, isBare ? null : command, error, reply.pos);
  }

  /**
   * Replies NOTLEADER on a relay link. A link is never forwarded again, so there are no chains or loops; the client's
   * own node finds the leader.
   */
  private refuseLink(session: Session): typeof RUN | DispatchResult {
    raftClient(session).linkState = LINK_STATE.refused;
    this.worker.reply.error(notLeaderError(raftClient(session).linkNonce));
    return ANSWERED;
  }
}
