/**
 * The way of a client's command. Each stage is written once, for a single command and for a pipeline batch:
 *
 *                     admit           acquire               run            … and publish           account
 *                     gate.ts         command-latches.ts    executor.ts                            call-statistics.ts
 *   dispatchCommand   all checks      latches               the handler    after the command       the command
 *   dispatchBatch     the fast path   latches or tickets    each handler   as batch-plan.ts says   each command
 *
 * Between run and account, the reply stage (reply/) finds the changes that the reply must wait for.
 *
 * A command that is paused or finds its latches busy is parked, and passes the stages again later. EXEC and scripts run
 * their commands in the third stage, and publish them as one transaction (compound-operation.ts).
 *
 * Invariant 1: a parked session runs no further command until its reply has arrived, so each client's commands run in
 *              order. Exactly one component is responsible for a parked session: PausedCommands, WaitingCommands,
 *              BlockedClients, a feature, or the acceptor.
 */

import type { LatchPriority } from '../../../native-free-shm/sync/latch-priority.ts';
import { heldByMe } from '../../../native-free-shm/sync/latch-watch.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { StreamLog } from '../../storage/backlog/stream-log.ts';
import type { ShardOwners } from '../../storage/shard/shard-owners.ts';
import { GATE_BITS, GENERATION_BITS } from '../../storage/shard/shared-memory.ts';
import type { Command } from '../api/command.ts';
import type { Placement } from '../api/session/placement.ts';
import { REPLY_MODE } from '../api/session/reply-mode.ts';
import type { ServerContext, Session } from '../api/session/session.ts';
import { QUEUED_HEAP_BYTES } from '../api/session/transaction.ts';
import {
  ANSWERED,
  BUSY,
  CONFIRM,
  type DispatchResult,
  ERROR_COUNTED,
  GATE,
  LATER,
  PARKED,
  type Redirect,
  RUN,
} from '../api/session/verdict.ts';
import type { CommandInfo } from '../api/spec/command-info.ts';
import { FLAG } from '../api/spec/spec.ts';
import { COUNTER } from '../stats/server-counters.ts';
import type { CallStatistics } from './account/call-statistics.ts';
import { CALLER } from './account/command-timing.ts';
import { FIRST_ATTEMPT } from './acquire/attempt.ts';
import {
  checkState,
  type GateFacts,
  gateFlags,
  isPlainSession,
  isQueued,
  passesGate,
  refuseToStreamReader,
  refuseToSubscriber,
  validateRequest,
  withoutRoleBits,
} from './admit/gate.ts';
import { Scripts } from './atomic/scripts.ts';
import { Transactions } from './atomic/transactions.ts';
import type { Watches } from './atomic/watches.ts';
import type { Evictor } from './maintenance/evictor.ts';
import type { ClientViews } from './modes/client-views.ts';
import { refuseByMode, SessionModes } from './modes/session-modes.ts';
import { PipelineBatch } from './pipeline/pipeline-batch.ts';
import type { PipelineReader } from './pipeline/pipeline-reader.ts';
import { CommandReplies } from './reply/command-replies.ts';
import { encodeServed, MESSAGE, RingTransport, type WorkerRings } from './rings/ring-transport.ts';
import { RunSender } from './rings/run-sender.ts';
import { RingInbox } from './rings/run-server.ts';
import { reportFailure } from './run/command-failures.ts';
import { CompoundOperation } from './run/compound-operation.ts';
import type { Executor } from './run/executor.ts';
import type { BlockedClients } from './waiting/blocked-clients.ts';
import { CommandStrategies, isCompoundStrategy, SESSION, TRANSACTION } from './waiting/command-strategies.ts';
import type { ReadyKeys } from './waiting/ready-keys.ts';
import type { SteppedCopies } from './waiting/stepped-copy.ts';
import { PausedCommands, WaitingCommands } from './waiting/waiting-commands.ts';

const CHANGES = COUNTER.changes;
const CLIENT = CALLER.client;
const QUEUE_FULL = 'OOM not enough memory to queue another command in this transaction';
const SINGLE_SHARD_COMMANDS = COUNTER.singleShardCommands;
const OWNER_COMMANDS = COUNTER.ownerCommands;
/** With maxmemory, a pipeline batch starts only if this many bytes are available beyond the size of its input. */
const BATCH_HEADROOM_BYTES = 64 * 1024;
/** After a batch has failed to start, this many commands run individually. */
const COMMANDS_AFTER_FAILURE = 32;
/** Once the timed commands have taken this long, `dispatchBatch` returns, so that the connection reads the clock. */
const MAX_TIMED_MS = 0.5;
/** A result of `stateBits` that no state has, because it would set all bits. */
const KILLED = -1;

export interface DispatcherDeps {
  server: ServerContext;
  watches: Watches;
  readViews: ClientViews;
  blocked: BlockedClients;
  executor: Executor;
  /** Creates another executor for this thread, with its own context. */
  newExecutor: () => Executor;
  copies: SteppedCopies;
  facts: GateFacts;
  evictor: Evictor;
  rings: WorkerRings;
  latchPriority: LatchPriority;
  reply: ReplyWriter;
  /** This thread's counters. */
  counters: Float64Array;
  calls: CallStatistics;
  readyKeys: ReadyKeys;
  /** The change stream. The dispatcher wakes its readers after each quantum. */
  stream: Pick<StreamLog, 'wakeFeeders'>;
  /** The worker that owns each shard. Ownership changes at run time. */
  owners: Pick<ShardOwners, 'ofShard'>;
}

/** Checks, routes and runs the commands of one worker's clients, and parks those that cannot run yet. */
export class Dispatcher {
  /** Decides which commands this node may serve. Null on a server that serves all of its data by itself. */
  placement: Placement | null = null;
  readonly compound: CompoundOperation;
  readonly scripts: Scripts;
  readonly copies: SteppedCopies;
  readonly strategies: CommandStrategies;
  readonly pipelineBatch: PipelineBatch;
  readonly calls: CallStatistics;
  readonly transactions: Transactions;
  readonly replies: CommandReplies;
  readonly transport: RingTransport;
  /** The generation bits of PROCESS.state at the time this thread last loaded the ACL users. */
  generation = 0;
  /** Runs the maintenance that the commands of a quantum owe (rule "deferred work has a bound"). */
  repayDebts: (() => void) | null = null;
  private readonly deps: DispatcherDeps;
  private readonly executor: Executor;
  private readonly reply: ReplyWriter;
  private readonly paused: PausedCommands;
  private readonly inbox: RingInbox;
  private readonly sender: RunSender;
  private readonly waiting: WaitingCommands;
  /** The number of commands of a batch that use each shard. All are 0 between calls. */
  private readonly uses: Int32Array;
  private isNotifying = false;

  constructor(deps: DispatcherDeps) {
    const { server, executor } = deps;
    const { cleanup, uptimeMs } = server;
    this.deps = deps;
    this.executor = executor;
    this.copies = deps.copies;
    this.reply = deps.reply;
    this.calls = deps.calls;
    this.uses = new Int32Array(executor.ctx.shards);
    const compound = (this.compound = new CompoundOperation(executor));
    const modes = new SessionModes({ ...deps, compound });
    const scripts = (this.scripts = new Scripts({ ...deps, compound, modes, runtime: server.scripting }));
    const transactions = (this.transactions = new Transactions({ ...deps, compound, modes, scripts }));
    const replies = (this.replies = new CommandReplies(deps));
    const transport = (this.transport = new RingTransport(deps.rings));
    const parts = { ...deps, modes, scripts, transactions, replies, transport, cleanup, uptimeMs };
    const strategies = (this.strategies = new CommandStrategies(parts));
    const batch = (this.pipelineBatch = new PipelineBatch(parts));
    this.inbox = new RingInbox({ ...parts, onResult: (ring, start) => this.sender.onResult(ring, start) });
    this.sender = new RunSender({ ...parts, batch, ownerOf: deps.owners.ofShard, receiveRuns: this.inbox.receive });
    this.paused = new PausedCommands(deps.counters);
    this.waiting = new WaitingCommands({ ...parts, strategies, dispatchAgain: this.dispatchAgain });
    deps.blocked.attach({
      ...parts,
      runAgain: (session, command, args) => this.waiting.addOwned(session, command, args, session.tracks),
    });
  }

  // ---- a single command

  /** Runs a command. Returns ANSWERED if its reply is in the reply buffer, or PARKED if the reply follows later. */
  dispatch(session: Session, args: Args): DispatchResult {
    return this.dispatchCommand(session, this.executor.commands.lookup(args), args);
  }

  /** Works like `dispatch` for a command that has been looked up. `command` is null if it is unknown. */
  dispatchCommand(session: Session, command: Command | null, args: Args): DispatchResult {
    const start = this.reply.pos;
    const changes = this.deps.counters[CHANGES];
    try {
      const result = this.admitAndRun(session, command, args);
      if (ASSERTS_LATCHES) this.executor.assertIdle('after a command');
      return result;
    } catch (error) {
      // Rethrow if data changed or a latch is held: an error reply would wrongly claim that nothing changed
      // (rule "half a change ends the process").
      if (this.deps.counters[CHANGES] !== changes || heldByMe(this.executor.latched.latches) >= 0) throw error;
      this.executor.ctx.exit();
      return this.answerFailure(session, command, error, start);
    }
  }

  /** Replaces the partial reply at `start` with an error, for a command that threw `error` without changing data. */
  private answerFailure(session: Session, command: Command | null, error: unknown, start: number): DispatchResult {
    const text = reportFailure(session, command, error);
    this.executor.dependencies.written.takeBack(this.reply, start);
    if (!session.parked && session.busyState === undefined) return this.replies.refuse(session, command, text, start);
    // Close the connection: another thread or node may still reply, and the client could not match replies to commands.
    session.peer?.close();
    return PARKED;
  }

  private admitAndRun(session: Session, command: Command | null, args: Args): DispatchResult {
    const bits = this.stateBits(session);
    if (bits === KILLED) return this.closeKilled(session);
    const placed = this.placement === null ? RUN : this.placement.arrive(session, command, args, bits);
    if (typeof placed === 'string') return this.redirect(session, command!, args, placed);
    const waitsForPlacement = placed === BUSY || placed === CONFIRM;
    if (!waitsForPlacement && placed !== RUN) return placed;
    const isPlain =
      command !== null &&
      (command.fitsPipelineBatch || command.joinsPipelineBatch) &&
      !this.executor.memory.isLimited &&
      isPlainSession(session);
    if (isPlain && passesGate(session, command, args, bits))
      return this.run(session, command, args, bits, waitsForPlacement);
    const verdict =
      validateRequest(session, command, args) ?? this.admit(session, command!, args, bits, waitsForPlacement);
    if (typeof verdict === 'string') return this.refuse(session, command, verdict);
    if (verdict !== RUN) return verdict;
    if (isQueued(session, command!)) return this.queue(session, command!, args);
    return this.run(session, command!, args, bits, waitsForPlacement);
  }

  /**
   * Returns the server's state, or KILLED if another worker has killed the client since its last command. Reloads the
   * ACL users if they have changed, which must precede the next command.
   */
  private stateBits(session: Session): number {
    const bits = this.deps.facts.stateBits();
    if ((bits & GENERATION_BITS) === this.generation) return bits;
    if (session.isKilled) return KILLED;
    this.deps.server.users.sync();
    this.generation = bits & GENERATION_BITS;
    return bits;
  }

  /** Closes a killed client instead of running its command. */
  private closeKilled(session: Session): typeof PARKED {
    session.peer?.close();
    return PARKED;
  }

  /**
   * Checks a well-formed command against the state of the server and of its client. Returns RUN, an error, or the
   * result.
   */
  private admit(
    session: Session,
    command: Command,
    args: Args,
    bits: number,
    waitsForPlacement: boolean,
  ): typeof RUN | string | DispatchResult {
    const queues = isQueued(session, command);
    if (session.readsStream) {
      // Acknowledgements from a reader of the change stream are accepted in every state, including CLIENT PAUSE.
      session.lastCommand = command.id;
      const refusal = refuseToStreamReader(command);
      if (refusal !== null) return refusal;
    } else if ((bits & GATE_BITS) !== 0 || this.executor.memory.isLimited) {
      const placed = queues ? RUN : (this.placement?.admit(session, command, args, bits) ?? RUN);
      if (placed !== RUN) return placed;
      this.deps.evictor.ensureCapacityFor(command, args, session.db);
      const verdict = checkState(
        session,
        command,
        args,
        this.deps.facts,
        waitsForPlacement ? withoutRoleBits(bits) : bits,
      );
      if (typeof verdict === 'string') return verdict;
      if (verdict === BUSY) {
        this.paused.add(session, args, gateFlags(session, command, args), bits);
        return PARKED;
      }
    }
    if (queues || !(session.isSubscriber || session.hasMode)) return RUN;
    return (
      (session.isSubscriber ? refuseToSubscriber(session, command) : null) ?? refuseByMode(session, command) ?? RUN
    );
  }

  /** Runs the first attempt of a command that has passed the gate, and parks the session if the command must wait. */
  private run(
    session: Session,
    command: Command,
    args: Args,
    bits: number,
    waitsForPlacement: boolean,
  ): DispatchResult {
    const { reply, strategies } = this;
    const start = reply.pos;
    const began = this.calls.beginCall(session, command, args);
    // WaitingCommands runs a request that the placement delays or must confirm, which keeps that off the hot path.
    if (waitsForPlacement) return this.wait(session, command, args, this.consumeTrackingChoice(session));
    const strategy = strategies.choose(session, command, args);
    if (strategy === SESSION) return this.runSessionHandler(session, command, args, began);
    // The choice of CLIENT CACHING applies to all commands of a transaction, so EXEC resets it afterwards.
    const tracks = strategy === TRANSACTION ? session.tracks : this.consumeTrackingChoice(session);
    if (typeof strategy === 'string') return this.replies.refuse(session, command, strategy, start);
    const isCompound = isCompoundStrategy(strategy);
    if (!isCompound) this.countSingleShard(session);
    const { ctx } = this.executor;
    ctx.enter(session, tracks);
    const outcome = strategies.run(strategy, session, command, args, bits, FIRST_ATTEMPT, null);
    ctx.exit();
    if (outcome === BUSY || outcome === GATE) return this.wait(session, command, args, tracks);
    if (isCompound) return this.endCompound(session, command, args, start, began, outcome === ERROR_COUNTED);
    if (command.runsOnClientThread && (session.blocked !== null || session.isDeferred)) return PARKED;
    this.calls.endCall(session, command, args, reply, start, began);
    return this.replies.finish(session, command, start);
  }

  private runSessionHandler(session: Session, command: Command, args: Args, began: number): DispatchResult {
    const { reply } = this;
    const start = reply.pos;
    command.session!(session, args, reply);
    if (session.tracking !== null && session.multi === null && !command.keepsCachingChoice)
      session.tracking.caching = null;
    if (session.blocked !== null) return PARKED;
    this.calls.endCall(session, command, args, reply, start, began);
    return session.parked ? PARKED : this.replies.finish(session, command, start);
  }

  private endCompound(
    session: Session,
    command: Command,
    args: Args,
    start: number,
    began: number,
    isErrorCounted: boolean,
  ): DispatchResult {
    this.countSingleShard(session);
    this.calls.endCall(session, command, args, this.reply, start, began, CLIENT, isErrorCounted);
    this.consumeTrackingChoice(session);
    const outcome = this.replies.finish(session, command, start);
    // The rest of a spliced reply comes from other threads.
    if (session.spliced === null) return outcome;
    session.park();
    return PARKED;
  }

  /** Rejects a command that has not started, with `error` as its reply. */
  refuse(session: Session, command: CommandInfo | null, error: string): DispatchResult {
    return this.replies.refuse(session, command, error, this.reply.pos);
  }

  /**
   * Replies with a redirect to another node. Validation and ACL errors take precedence, so that an unauthorized client
   * cannot learn the addresses of the nodes.
   */
  private redirect(session: Session, command: Command, args: Args, redirect: Redirect): DispatchResult {
    const refusal = validateRequest(session, command, args);
    if (refusal !== null) return this.refuse(session, command, refusal);
    session.lastCommand = command.id;
    return this.replies.redirect(session, command, redirect, this.reply.pos);
  }

  /** Handles a command between MULTI and EXEC. */
  private queue(session: Session, command: Command, args: Args): DispatchResult {
    const { reply } = this;
    const start = reply.pos;
    session.lastCommand = command.id;
    if (command.spec.duringMulti === 'refused') {
      const began = this.calls.beginCall(session, command, args);
      reply.error(`ERR ${command.fullName.toUpperCase()} inside MULTI is not allowed`);
      this.calls.endCall(session, command, args, reply, start, began);
      return this.replies.finish(session, command, start);
    }
    if (!session.heap.reserve(QUEUED_HEAP_BYTES)) return this.refuse(session, command, QUEUE_FULL);
    session.multi!.reservedBytes += QUEUED_HEAP_BYTES;
    this.transactions.queue(session, session.multi!, command, args, gateFlags(session, command, args));
    if (session.replyMode !== REPLY_MODE.on) this.replies.applyReplyMode(session, start);
    return ANSWERED;
  }

  private wait(session: Session, command: Command, args: Args, tracks: boolean): typeof PARKED {
    this.waiting.add(session, command, args, tracks);
    return PARKED;
  }

  /** Returns true if the keys that the command reads must be tracked, and resets the client's CLIENT CACHING choice. */
  private consumeTrackingChoice(session: Session): boolean {
    if (session.tracking === null) return false;
    const { tracks } = session;
    session.tracking.caching = null;
    return tracks;
  }

  /**
   * Dispatches a command while a slow script is running on this thread. Only a few commands may run. The others get a
   * BUSY error, or the result LATER, which defers them until the script has finished.
   */
  dispatchInScript(session: Session, args: Args): DispatchResult {
    const command = this.executor.commands.lookup(args);
    const mayRun = command !== null && (command.runsTransaction || (command.flagBits & FLAG.allow_busy) !== 0);
    // EXEC and DISCARD need latches to remove the client's watches, so they must wait for the script.
    if (mayRun && (command.spec.duringScript !== true || session.watched.length > 0)) return LATER;
    const start = this.reply.pos;
    try {
      return this.admitAndRun(session, command, args);
    } catch (error) {
      // Any latches that this thread holds belong to the script, and no command that is allowed here changes data.
      return this.answerFailure(session, command, error, start);
    }
  }

  // ---- a pipeline batch

  /**
   * Runs the command at index `from` and as many following commands as possible in pipeline batches, until the reply
   * buffer position exceeds `stopAt`. Returns the number of commands executed. If that is 0, the caller must pass the
   * command to `dispatchCommand`.
   */
  dispatchBatch(session: Session, pipeline: PipelineReader, from: number, stopAt: number): number {
    const batch = this.pipelineBatch;
    const { plan } = batch;
    const { ctx } = this.executor;
    if (from < pipeline.nextBatchAt || !plan.isWorthBatch(pipeline, from) || !isPlainSession(session)) return 0;
    const bits = this.stateBits(session);
    if (bits === KILLED) return 0;
    const end =
      this.placement?.beginBatch(session, bits) === false ? from : plan.qualify(session, pipeline, from, bits);
    if (end === from) return 0;
    let mayShare = !ctx.settings.signalsMisses && batch.sender === null;
    let next = from;
    ctx.enter(session);
    for (let timedMs = 0; next < end && timedMs < MAX_TIMED_MS; timedMs += batch.timedMs) {
      if (!plan.select(pipeline, next, end, mayShare) || !this.admitsBatch(plan.writes ? plan.bytes : 0)) break;
      next = batch.run(session, pipeline, stopAt, bits);
      if (batch.needsExclusive) mayShare = false;
      else if (next === plan.from || plan.hasTransactions || this.reply.pos > stopAt) break;
    }
    ctx.exit();
    if (next === from) pipeline.nextBatchAt = from + COMMANDS_AFTER_FAILURE;
    this.countUses(session, pipeline, from, next);
    return next - from;
  }

  /**
   * Returns true if a batch that writes `bytes` may start: no client uses MONITOR, and no memory limit is near. May
   * evict.
   */
  private admitsBatch(bytes: number): boolean {
    if (this.calls.allowsBatches && this.deps.evictor.hasCapacity(BATCH_HEADROOM_BYTES + bytes)) return true;
    this.deps.counters[COUNTER.declinedBatches]++;
    return false;
  }

  /** Applies the setting `cross-shard`: with `ring`, the owner of a shard executes its runs of pipeline batches. */
  useRings(isOn: boolean): void {
    this.pipelineBatch.sender = this.executor.runSender = isOn ? this.sender : null;
    this.executor.latching.queue.whileSpinning = isOn ? this.inbox.receive : null;
  }

  // ---- the traffic of each shard, for INFO and for assigning connections to workers

  /** Counts the command that was routed or has run last, if it uses a single shard. */
  private countSingleShard(session: Session): void {
    const { ids, count } = this.executor.ctx.commandShards;
    if (count === 1) this.countUse(session, ids[0], 1);
  }

  /** Counts the single-shard commands from index `from` to `end` - 1. */
  private countUses(session: Session, { args }: PipelineReader, from: number, end: number): void {
    const { uses } = this;
    let left = 0;
    for (let i = from; i < end; i++) if (args[i].keyShard >= 0 && uses[args[i].keyShard]++ === 0) left++;
    for (let i = from; left > 0; i++) {
      const shard = args[i].keyShard;
      if (shard < 0 || uses[shard] === 0) continue;
      this.countUse(session, shard, uses[shard]);
      uses[shard] = 0;
      left--;
    }
  }

  private countUse(session: Session, shard: number, commands: number): void {
    const { counters, owners } = this.deps;
    counters[SINGLE_SHARD_COMMANDS] += commands;
    counters[OWNER_COMMANDS] += commands * +(owners.ofShard[shard] === this.transport.worker);
    session.traffic.record(shard, commands);
  }

  /** See WaitingCommands.slices. */
  get slices(): number {
    return this.waiting.slices;
  }

  // ---- other workers

  /**
   * True if this worker has no waiting or blocked commands and no pending messages from or to other workers.
   */
  get isIdle(): boolean {
    const { waiting, inbox, transport } = this;
    const { blocked, readyKeys } = this.deps;
    if (inbox.served.length > 0) return false;
    return waiting.isEmpty && blocked.isEmpty && !readyKeys.isUnsettled && transport.isIdle;
  }

  /** Runs the maintenance that is owed, sends messages and wakes other threads. Call it at the end of a quantum. */
  notifyThreads(): void {
    this.repayDebts?.();
    this.notifyServed();
    if (this.deps.readyKeys.isUnsettled) this.transport.pollAgain();
    this.deps.server.pushes.log.wakeListeners();
    this.deps.server.pushes.remoteLog?.wakeListeners();
    this.deps.stream.wakeFeeders();
    this.transport.publish();
  }

  /**
   * Delivers the replies of blocked clients that were served. This worker's clients run their next commands
   * immediately, which can serve further blocked clients.
   */
  private notifyServed(): void {
    const { outgoing } = this.deps.blocked;
    if (outgoing.length === 0 || this.isNotifying) return;
    this.isNotifying = true;
    for (let i = 0; i < outgoing.length; i++) {
      const served = outgoing[i];
      if (served.worker === this.transport.worker) this.deps.blocked.deliver(served);
      else this.transport.send(served.worker, MESSAGE.served, encodeServed(served));
    }
    outgoing.length = 0;
    this.isNotifying = false;
  }

  /**
   * Handles messages from other workers and retries waiting commands. Call it when this thread is woken. Returns true
   * if more messages are pending.
   */
  poll(): boolean {
    this.inbox.receive();
    if (this.inbox.served.length > 0) this.deliverServed();
    if (!this.executor.ctx.inScript) this.placement?.poll();
    this.waiting.retry();
    this.paused.resume(this.deps.facts.stateBits(), this.dispatchAgain);
    this.notifyThreads();
    // A client that has resumed meanwhile may have read further SERVED messages during a quantum.
    return this.transport.hasMore() || this.inbox.served.length > 0;
  }

  /** Unblocks the clients that other workers have served. */
  private deliverServed(): void {
    // The sender may have changed settings or ACL users since this thread woke up. The clients must see those changes.
    this.deps.server.settings.refresh();
    this.deps.server.users.sync();
    for (const served of this.inbox.served.splice(0)) this.deps.blocked.deliver(served);
  }

  /** Runs a command that has waited, as if it had just arrived. The caller has cleared `session.parked`. */
  readonly dispatchAgain = (session: Session, args: Args): void => {
    if (session.isKilled) return session.peer?.close();
    const { reply } = this;
    this.executor.time.quantumClockMs = this.deps.server.nowMs();
    session.nowMs = this.deps.server.monotonicMs();
    const start = reply.mark();
    const { resp, max } = reply;
    reply.resp = session.resp;
    reply.max = start + (session.peer?.outputCapacity ?? 0);
    this.placement?.repeat(session);
    this.calls.timing.tick(this.deps.server.uptimeMs());
    const outcome = this.dispatch(session, args);
    reply.resp = resp;
    reply.max = max;
    if (outcome === ANSWERED) this.replies.complete(session, start);
    else if (session.isBlocked) session.peer?.waits();
  };
}
