/**
 * Checks each command from this worker's clients at the gate, routes it to its shards, and executes it.
 *
 *   dispatch ──► gate (gate.ts) ──► choose a strategy, route ──► run one attempt (command-strategies.ts) ──► reply
 *                  │                                               │ latches busy
 *                  ▼ paused                                        ▼
 *             PausedCommands                         WaitingCommands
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
import { GATE_BITS, GENERATION_BITS, STATE } from '../../storage/shard/shared-memory.ts';
import type { Command, CommandTable } from '../api/command.ts';
import type { Placement } from '../api/session/placement.ts';
import { REPLY_MODE } from '../api/session/reply-mode.ts';
import type { ServerContext, Session } from '../api/session/session.ts';
import { QUEUED_HEAP_BYTES, type Transaction } from '../api/session/transaction.ts';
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
import type { PushHub } from '../pubsub/push-hub.ts';
import { COUNTER } from '../stats/server-counters.ts';
import { flagsWithScript } from './atomic/script-flags.ts';
import { Scripts } from './atomic/scripts.ts';
import { Transactions } from './atomic/transactions.ts';
import type { Watches } from './atomic/watches.ts';
import { FIRST_ATTEMPT } from './attempt.ts';
import type { CallStatistics } from './call-statistics.ts';
import { reportFailure } from './command-failures.ts';
import { CommandStrategies, isAtomicBatch, SESSION, TRANSACTION } from './command-strategies.ts';
import { CALLER } from './command-timing.ts';
import type { Executor } from './executor.ts';
import {
  type GateFacts,
  isPaused,
  refuseByFlags,
  refuseByState,
  refuseToStreamReader,
  refuseToSubscriber,
  skipsValidation,
  validateRequest,
  withoutRoleBits,
} from './gate.ts';
import type { Evictor } from './memory/evictor.ts';
import type { MemoryBudget } from './memory/memory-budget.ts';
import type { ClientViews } from './modes/client-views.ts';
import { refuseByMode } from './modes/session-modes.ts';
import { PipelineBatch } from './pipeline-batch.ts';
import { CommandReplies } from './replies/command-replies.ts';
import { RingInbox } from './rings/ring-inbox.ts';
import { encodeServed, MESSAGE } from './rings/ring-messages.ts';
import { RingTransport, type WorkerRings } from './rings/ring-transport.ts';
import type { BlockedClients } from './waiting/blocked-clients.ts';
import { PausedCommands } from './waiting/paused-commands.ts';
import type { ReadyKeys } from './waiting/ready-keys.ts';
import type { SteppedCopies } from './waiting/stepped-copies.ts';
import { WaitingCommands } from './waiting/waiting-commands.ts';

const CHANGES = COUNTER.changes;
const CLIENT = CALLER.client;
const QUEUE_FULL = 'OOM not enough memory to queue another command in this transaction';
const SINGLE_SHARD_COMMANDS = COUNTER.singleShardCommands;
const OWNER_COMMANDS = COUNTER.ownerCommands;
/** With maxmemory, a pipeline batch starts only if this many bytes are available beyond the size of its input. */
const BATCH_HEADROOM_BYTES = 64 * 1024;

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
  /** The change stream. The dispatcher wakes its readers after each batch. */
  stream: Pick<StreamLog, 'wakeFeeders'>;
  /** The worker that owns each shard. Ownership changes at run time. */
  owners: Pick<ShardOwners, 'ofShard'>;
}

/** Checks, routes and runs the commands of one worker's clients, and parks those that cannot run yet. */
export class Dispatcher {
  /** Decides which commands this node may serve. Null on a server that serves all of its data by itself. */
  placement: Placement | null = null;
  readonly scripts: Scripts;
  readonly copies: SteppedCopies;
  readonly strategies: CommandStrategies;
  readonly pipelineBatch: PipelineBatch;
  private readonly server: ServerContext;
  private readonly commands: CommandTable;
  private readonly executor: Executor;
  private readonly facts: GateFacts;
  private readonly memory: MemoryBudget;
  private readonly evictor: Evictor;
  private readonly reply: ReplyWriter;
  private readonly pushes: PushHub;
  private readonly counters: Float64Array;
  readonly calls: CallStatistics;
  readonly transactions: Transactions;
  private readonly blocked: BlockedClients;
  private readonly readyKeys: ReadyKeys;
  private readonly stream: DispatcherDeps['stream'];
  readonly replies: CommandReplies;
  readonly transport: RingTransport;
  private readonly paused: PausedCommands;
  private readonly inbox: RingInbox;
  private readonly waiting: WaitingCommands;
  /** The worker that owns each shard. */
  private readonly ownerOf: Int32Array;
  private isNotifying = false;
  /** The generation bits of PROCESS.state at the time this thread last loaded the ACL users. */
  generation = 0;

  constructor(deps: DispatcherDeps) {
    const { server, executor, reply, counters, calls } = deps;
    this.server = server;
    this.commands = executor.commands;
    this.executor = executor;
    this.copies = deps.copies;
    this.facts = deps.facts;
    this.memory = executor.memory;
    this.evictor = deps.evictor;
    this.reply = reply;
    this.pushes = server.pushes;
    this.counters = counters;
    this.calls = calls;
    this.blocked = deps.blocked;
    this.readyKeys = deps.readyKeys;
    this.stream = deps.stream;
    this.ownerOf = deps.owners.ofShard;
    const transactions = (this.transactions = new Transactions(deps));
    const { atomicBatch, modes } = transactions;
    const scripts = (this.scripts = new Scripts({ ...deps, atomicBatch, modes, runtime: server.scripting }));
    transactions.scripts = scripts;
    const { cleanup, uptimeMs } = server;
    const strategies = (this.strategies = new CommandStrategies({ ...deps, transactions, scripts, cleanup, uptimeMs }));
    const replies = (this.replies = new CommandReplies(deps));
    const runAgain = (session: Session, command: Command, args: Args): void =>
      this.waiting.addOwned(session, command, args, session.tracks);
    this.blocked.attach({ ...deps, replies, runAgain });
    const transport = (this.transport = new RingTransport(deps.rings));
    const onResult = (ring: Buffer, start: number): void => this.pipelineBatch.queued.sender.onResult(ring, start);
    this.inbox = new RingInbox({ ...deps, transport, onResult });
    const { ownerOf } = this;
    const batchDeps = { transport, ownerOf, receiveRuns: this.inbox.receive, changes: server.pushes.changes };
    this.pipelineBatch = new PipelineBatch({ ...deps, ...batchDeps, host: this });
    this.paused = new PausedCommands(counters);
    const { dispatchAgain } = this;
    this.waiting = new WaitingCommands({ ...deps, transport, replies, strategies, dispatchAgain });
  }

  /** Runs a command. Returns ANSWERED if its reply is in the reply buffer, or PARKED if the reply follows later. */
  dispatch(session: Session, args: Args): DispatchResult {
    return this.dispatchCommand(session, this.commands.lookup(args), args);
  }

  /** Works like `dispatch` for a command that has been looked up. `command` is null if it is unknown. */
  dispatchCommand(session: Session, command: Command | null, args: Args): DispatchResult {
    const start = this.reply.pos;
    const changes = this.counters[CHANGES];
    try {
      const result = this.checkAndRun(session, command, args);
      if (ASSERTS_LATCHES) this.executor.assertIdle('after a command');
      return result;
    } catch (error) {
      // Rethrow if data changed or a latch is held: an error reply would wrongly claim that nothing changed
      // (rule "half a change ends the process").
      if (this.counters[CHANGES] !== changes || heldByMe(this.executor.latched.latches) >= 0) throw error;
      this.executor.ctx.exit();
      return this.answerFailure(session, command, error, start);
    }
  }

  /** Replaces the partial reply at `start` with an error, for a command that threw `error` without changing data. */
  private answerFailure(session: Session, command: Command | null, error: unknown, start: number): DispatchResult {
    const text = reportFailure(session, command, error);
    this.executor.batch.written.takeBack(this.reply, start);
    if (!session.parked && session.busyState === undefined) return this.replies.refuse(session, command, text, start);
    // Close the connection: another thread or node may still reply, and the client could not match replies to commands.
    session.peer?.close();
    return PARKED;
  }

  private checkAndRun(session: Session, command: Command | null, args: Args): DispatchResult {
    const start = this.reply.pos;
    const bits = this.facts.stateBits();
    if ((bits & GENERATION_BITS) !== this.generation) this.renew(bits);
    let waitsForPlacement = false;
    if (this.placement !== null) {
      const verdict = this.placement.arrive(session, command, args, bits);
      if (typeof verdict === 'string') return this.redirect(session, command!, args, verdict);
      if (verdict === BUSY || verdict === CONFIRM) waitsForPlacement = true;
      else if (verdict !== RUN) return verdict;
    }
    if (command === null || !skipsValidation(session, command, args)) {
      const refusal = validateRequest(session, command, args);
      if (refusal !== null || command === null) return this.replies.refuse(session, command, refusal!, start);
      if (session.multi !== null) {
        const outcome = this.inMulti(session, command, args, bits, waitsForPlacement);
        if (outcome !== RUN) return outcome;
      }
    }
    if (session.readsStream) {
      // Acknowledgements from a reader of the change stream are accepted in every state, including CLIENT PAUSE.
      session.lastCommand = command.id;
      const refusal = refuseToStreamReader(command);
      if (refusal !== null) return this.replies.refuse(session, command, refusal, start);
    } else if ((bits & GATE_BITS) !== 0 || this.memory.isLimited) {
      const verdict = this.placement?.admit(session, command, args, bits) ?? RUN;
      if (verdict !== RUN) return verdict;
      this.evictor.ensureCapacityFor(command, args, session.db);
      const refusal = refuseByState(command, this.facts, waitsForPlacement ? withoutRoleBits(bits) : bits);
      if (refusal !== null) return this.replies.refuse(session, command, refusal, start);
      if (isPaused(command.flagBits, bits) && isPaused(this.flagsOf(command, args), bits)) {
        this.paused.add(session, args, this.flagsOf(command, args), bits);
        return PARKED;
      }
    }
    if (session.isSubscriber || session.hasMode) {
      const refusal =
        (session.isSubscriber ? refuseToSubscriber(session, command) : null) ?? refuseByMode(session, command);
      if (refusal !== null) return this.replies.refuse(session, command, refusal, start);
    }
    return this.run(session, command, args, bits, waitsForPlacement);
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
    const isBatch = isAtomicBatch(strategy);
    if (!isBatch) this.countSingleShard(session);
    const { ctx } = this.executor;
    ctx.enter(session, tracks);
    const outcome = strategies.run(strategy, session, command, args, bits, FIRST_ATTEMPT, null);
    ctx.exit();
    if (outcome === BUSY || outcome === GATE) return this.wait(session, command, args, tracks);
    if (isBatch) return this.endAtomicBatch(session, command, args, start, began, outcome === ERROR_COUNTED);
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

  private endAtomicBatch(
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
  refuse(session: Session, command: CommandInfo, error: string): DispatchResult {
    return this.replies.refuse(session, command, error, this.reply.pos);
  }

  /**
   * Replies with a redirect to another node. Validation and ACL errors take precedence, so that an unauthorized client
   * cannot learn the addresses of the nodes.
   */
  private redirect(session: Session, command: Command, args: Args, redirect: Redirect): DispatchResult {
    const start = this.reply.pos;
    const refusal = validateRequest(session, command, args);
    if (refusal !== null) return this.replies.refuse(session, command, refusal, start);
    session.lastCommand = command.id;
    return this.replies.redirect(session, command, redirect, start);
  }

  /** Reloads the ACL users after they have changed. Must run before this thread's next command. */
  renew(bits: number): void {
    this.server.users.sync();
    this.generation = bits & GENERATION_BITS;
  }

  /** See PipelineHost. */
  admitsPipelineBatch(bytes: number): boolean {
    if (this.calls.allowsBatches && this.evictor.hasCapacity(BATCH_HEADROOM_BYTES + bytes)) return true;
    this.counters[COUNTER.declinedBatches]++;
    return false;
  }

  /** Counts `commands` single-shard commands on `shard`, for INFO and for assigning connections to workers. */
  countUse(session: Session, shard: number, commands: number): void {
    const owner = this.ownerOf[shard];
    this.counters[SINGLE_SHARD_COMMANDS] += commands;
    this.counters[OWNER_COMMANDS] += commands * +(owner === this.transport.worker);
    session.traffic.record(shard, commands);
  }

  /** Counts the command that was routed or has run last, if it uses a single shard. */
  private countSingleShard(session: Session): void {
    const { ids, count } = this.executor.ctx.commandShards;
    if (count === 1) this.countUse(session, ids[0], 1);
  }

  /** Applies the setting `cross-shard`: with `ring`, the owner of a shard executes its runs of pipeline batches. */
  useRings(isOn: boolean): void {
    const { sender } = this.pipelineBatch.queued;
    sender.isOn = isOn;
    this.executor.runSender = isOn ? sender : null;
    this.executor.latching.queue.whileSpinning = isOn ? this.inbox.receive : null;
  }

  /**
   * Dispatches a command while a slow script is running on this thread. Only a few commands may run. The others get a
   * BUSY error, or the result LATER, which defers them until the script has finished.
   */
  dispatchInScript(session: Session, args: Args): DispatchResult {
    const command = this.commands.lookup(args);
    const mayRun = command !== null && (command.runsTransaction || (command.flagBits & FLAG.allow_busy) !== 0);
    // EXEC and DISCARD need latches to remove the client's watches, so they must wait for the script.
    if (mayRun && (command.spec.duringScript !== true || session.watched.length > 0)) return LATER;
    const start = this.reply.pos;
    try {
      return this.checkAndRun(session, command, args);
    } catch (error) {
      // Any latches that this thread holds belong to the script, and no command that is allowed here changes data.
      return this.answerFailure(session, command, error, start);
    }
  }

  /** Returns a command's flags. For a script, they depend on its shebang line. */
  private flagsOf(command: Command, args: Args): number {
    return flagsWithScript(this.server.scripting, command, args);
  }

  /** Returns true if the keys that the command reads must be tracked, and resets the client's CLIENT CACHING choice. */
  private consumeTrackingChoice(session: Session): boolean {
    if (session.tracking === null) return false;
    const { tracks } = session;
    session.tracking.caching = null;
    return tracks;
  }

  /** Handles a command received after MULTI, including EXEC. Returns RUN if the command is not queued but runs now. */
  private inMulti(
    session: Session,
    command: Command,
    args: Args,
    bits: number,
    waitsForPlacement: boolean,
  ): DispatchResult | typeof RUN {
    const transaction = session.multi!;
    const start = this.reply.pos;
    if ((bits & GATE_BITS) === 0 && !this.memory.isLimited && command.isPlain && command.run !== null) {
      return this.queue(session, transaction, command, args, command.flagBits, start);
    }
    const verdict = command.runsTransaction ? (this.placement?.admit(session, command, args, bits) ?? RUN) : RUN;
    if (verdict !== RUN) return verdict;
    this.evictor.ensureCapacityFor(command, args, session.db);
    const { duringMulti } = command.spec;
    const flags = command.runsTransaction ? transaction.gateFlags(command) : this.flagsOf(command, args);
    // During a shutdown, only EXEC waits and queuing continues, because another node may still run the transaction.
    let state = command.runsTransaction ? bits : bits & ~STATE.shuttingDown;
    if (waitsForPlacement) state = withoutRoleBits(state);
    const refusal = refuseByFlags(flags, this.facts, state);
    if (refusal !== null) return this.replies.refuse(session, command, refusal, start);
    if (isPaused(flags, state)) {
      this.paused.add(session, args, flags, bits);
      return PARKED;
    }
    if (command.runsTransaction) return this.run(session, command, args, bits, waitsForPlacement);
    if (duringMulti === 'runs' || duringMulti === 'ends') return RUN;
    session.lastCommand = command.id;
    if (duringMulti === 'refused') {
      const began = this.calls.beginCall(session, command, args);
      this.reply.error(`ERR ${command.fullName.toUpperCase()} inside MULTI is not allowed`);
      this.calls.endCall(session, command, args, this.reply, start, began);
      return this.replies.finish(session, command, start);
    }
    return this.queue(session, transaction, command, args, flags, start);
  }

  private queue(
    session: Session,
    multi: Transaction,
    command: Command,
    args: Args,
    flags: number,
    start: number,
  ): DispatchResult {
    if (!session.heap.reserve(QUEUED_HEAP_BYTES)) return this.replies.refuse(session, command, QUEUE_FULL, start);
    multi.reservedBytes += QUEUED_HEAP_BYTES;
    session.lastCommand = command.id;
    this.transactions.queue(session, multi, command, args, flags);
    if (session.replyMode !== REPLY_MODE.on) this.replies.applyReplyMode(session, start);
    return ANSWERED;
  }

  private wait(session: Session, command: Command, args: Args, tracks: boolean): typeof PARKED {
    this.waiting.add(session, command, args, tracks);
    return PARKED;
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
    const { waiting, inbox, blocked, readyKeys, transport } = this;
    if (inbox.served.length > 0) return false;
    return waiting.isEmpty && blocked.isEmpty && !readyKeys.isUnsettled && transport.isIdle;
  }

  /** Sends messages and wakes other threads. Call it at the end of a batch. */
  publish(): void {
    this.notifyServed();
    if (this.readyKeys.isUnsettled) this.transport.pollAgain();
    this.pushes.log.wakeListeners();
    this.pushes.remoteLog?.wakeListeners();
    this.stream.wakeFeeders();
    this.transport.publish();
  }

  /**
   * Delivers the replies of blocked clients that were served. This worker's clients run their next commands
   * immediately, which can serve further blocked clients.
   */
  private notifyServed(): void {
    const { outgoing } = this.blocked;
    if (outgoing.length === 0 || this.isNotifying) return;
    this.isNotifying = true;
    for (let i = 0; i < outgoing.length; i++) {
      const served = outgoing[i];
      if (served.worker === this.transport.worker) this.blocked.deliver(served);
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
    this.paused.resume(this.facts.stateBits(), this.dispatchAgain);
    this.publish();
    // A client that has resumed meanwhile may have read further SERVED messages during a batch.
    return this.transport.hasMore() || this.inbox.served.length > 0;
  }

  /** Unblocks the clients that other workers have served. */
  private deliverServed(): void {
    // The sender may have changed settings or ACL users since this thread woke up. The clients must see those changes.
    this.server.settings.refresh();
    this.server.users.sync();
    for (const served of this.inbox.served.splice(0)) this.blocked.deliver(served);
  }

  /** Runs a command that has waited, as if it had just arrived. The caller has cleared `session.parked`. */
  readonly dispatchAgain = (session: Session, args: Args): void => {
    const { reply } = this;
    this.executor.time.batchClockMs = this.server.nowMs();
    session.nowMs = this.server.monotonicMs();
    const start = reply.mark();
    const { resp, max } = reply;
    reply.resp = session.resp;
    reply.max = start + (session.peer?.outputCapacity ?? 0);
    this.placement?.repeat(session);
    this.calls.timing.tick(this.server.uptimeMs());
    const outcome = this.dispatch(session, args);
    reply.resp = resp;
    reply.max = max;
    if (outcome === ANSWERED) this.replies.complete(session, start);
    else if (session.isBlocked) session.peer?.waits();
  };
}
