/** Creates the components that execute commands on one thread. Used by the server's workers, tests and benchmarks. */

import type { DeferredCleanup } from '../../../native-free-shm/sync/deferred-cleanup.ts';
import { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { pageDiscarder } from '../../env/page-advice.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { StreamLog } from '../../storage/backlog/stream-log.ts';
import type { Journal } from '../../storage/journal/journal.ts';
import type { InterestTable } from '../../storage/shard/interest-table.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { FIRST_WORKER, type SharedMemory } from '../../storage/shard/shared-memory.ts';
import { WaiterQueues } from '../../storage/shard/waiter-queues.ts';
import type { Users } from '../acl/users.ts';
import type { CommandTable } from '../api/command.ts';
import type { CommandSettings } from '../api/command-settings.ts';
import { OperationContext } from '../api/operation-context.ts';
import { JournalSink } from '../api/records/journal-sink.ts';
import type { RecordSink } from '../api/records/record-sink.ts';
import { StreamSink } from '../api/records/stream-sink.ts';
import type { Placement } from '../api/session/placement.ts';
import type { Propagator, ServerContext, Session } from '../api/session/session.ts';
import type { PushHub } from '../pubsub/push-hub.ts';
import type { ScriptRuntime } from '../scripting/script-runtime.ts';
import type { ClientRecords } from '../stats/client-records.ts';
import { CallStatistics } from './account/call-statistics.ts';
import { CommandTiming } from './account/command-timing.ts';
import { DeferredReports } from './account/deferred-reports.ts';
import type { ThreadFacts } from './admit/gate.ts';
import { Watches } from './atomic/watches.ts';
import { Dispatcher } from './dispatcher.ts';
import { Evictor } from './maintenance/evictor.ts';
import { LocalExpiries } from './maintenance/local-expiries.ts';
import { MemoryBudget } from './memory/memory-budget.ts';
import { ClientViews } from './modes/client-views.ts';
import { ModificationNotifier } from './modification-notifier.ts';
import { PipelineReader } from './pipeline/pipeline-reader.ts';
import type { ReplyLedger } from './reply/reply-ledger.ts';
import type { WorkerRings } from './rings/ring-transport.ts';
import { Executor, type ExecutorDeps } from './run/executor.ts';
import { BlockedClients } from './waiting/blocked-clients.ts';
import { ReadyKeys } from './waiting/ready-keys.ts';
import { SteppedCopies } from './waiting/stepped-copy.ts';

export interface WorkerDeps {
  commands: CommandTable;
  shared: SharedMemory;
  access: ShardAccess;
  settings: CommandSettings;
  /** Each shard's interest table, which lists the clients that watch its keys or are blocked on them. */
  interests: readonly InterestTable[];
  journals: readonly Journal[];
  /** This thread's counters. */
  counters: Float64Array;
  clients: ClientRecords;
  users: Users;
  pushes: PushHub;
  scripting: ScriptRuntime;
  cleanup: DeferredCleanup;
  rings: WorkerRings;
  facts: ThreadFacts;
  /** The thread's parsed arguments and its reply buffer. */
  args: Args;
  reply: ReplyWriter;
  random32: () => number;
  /** Returns the time in unix ms. */
  nowMs: () => number;
  /** See Clock.monotonicMs. */
  monotonicMs: () => number;
  /** See ExecutorDeps. */
  awaitShardTime?: () => void;
  uptimeMs: () => number;
  /** Returns the CPU time of this thread in ms. */
  cpuMs: () => number;
  /** Schedules a call of `blocked.expire` at this monotonic ms or somewhat later; replaces the previous schedule. */
  scheduleBlocked: (atMs: number) => void;
  awaitJournal: ExecutorDeps['awaitJournal'];
  fail: ExecutorDeps['fail'];
  hidesUserData?: ExecutorDeps['hidesUserData'];
  /** Creates the ServerContext, through which session commands access this thread. */
  makeContext: (
    own: Pick<ServerContext, 'watches' | 'readViews' | 'blocked' | 'users' | 'propagator' | 'usedBytes'>,
  ) => ServerContext;
  /** Called with the duration of each eviction cycle, in ms. */
  recordEviction?: (ms: number) => void;
  /** Creates record sinks in addition to the journals. Called once for each OperationContext. */
  otherSinks?: () => RecordSink[];
  /** The replication stream, or null if there can be no replicas (tests). */
  replication?: StreamLog | null;
  /** A single Int32 in which CommandTiming publishes the timed command that is currently running. */
  running?: Int32Array;
}

/** The components that execute commands on one thread. */
export interface Engine {
  readonly ctx: OperationContext;
  readonly executor: Executor;
  readonly pipeline: PipelineReader;
  readonly watches: Watches;
  readonly blocked: BlockedClients;
  readonly server: ServerContext;
  readonly timing: CommandTiming;
  readonly dispatcher: Dispatcher;
  readonly evictor: Evictor;
  readonly localExpiries: LocalExpiries;
  /**
   * Installs `placement`, which then decides whether this node may run each command. Call it before the first command.
   */
  usePlacement(placement: Placement): void;
  /**
   * Records all replies in `ledger`, and defers a transaction's pub/sub messages until the transaction commits. Call it
   * before the first command.
   */
  useLedger(ledger: ReplyLedger): void;
}

/** Creates the dependencies that all executors of a thread share. */
export function executorDeps(deps: WorkerDeps): Omit<ExecutorDeps, 'ctx'> {
  const { access, shared, rings } = deps;
  return {
    ...deps,
    latched: access.latched,
    snapshots: access.snapshots,
    pageDiscarder,
    latchPriority: access.latchPriority,
    latchQueue: access.latchQueue,
    spinLimits: access.spinLimits,
    doorbell: access.doorbells[FIRST_WORKER + rings.worker],
    hasher: new HalfSipHash(shared.hashKey[0], shared.hashKey[1]),
    memory: new MemoryBudget(
      access.spaces,
      access.snapshots,
      () => deps.scripting.store.storedBytes,
      () => deps.clients.dynamicBytes(),
    ),
  };
}

/** Creates the sinks of records, for one OperationContext. To add a sink, add it here. */
function recordSinks({ journals, commands, otherSinks }: WorkerDeps): RecordSink[] {
  return [new JournalSink(journals, commands), ...(otherSinks?.() ?? [])];
}

function streamSink({ replication }: WorkerDeps): StreamSink | undefined {
  return replication ? new StreamSink(replication) : undefined;
}

function propagator(ctx: OperationContext): Propagator {
  const { stream } = ctx.records;
  const isRecorded = ({ server, isExecuting }: Session): boolean =>
    (isExecuting ? ctx.records.isStreaming : server.replication.isOpen) && stream?.wants() === true;
  return {
    reserve: (session, args) => !isRecorded(session) || stream!.reserveKeyless(args),
    send(session, name, args, first) {
      if (!isRecorded(session)) return;
      stream!.takeKeyless(session.db, name, args, first);
      if (!session.isExecuting) stream!.publish(ctx);
    },
  };
}

/** Creates and connects the engine of one thread: its contexts, executor, dispatcher and evictor. */
export function createWorker(deps: WorkerDeps): Engine {
  const { access, interests, clients, pushes, rings, cleanup } = deps;
  const newContext = (servesFor?: OperationContext): OperationContext =>
    new OperationContext({
      ...deps,
      sinks: recordSinks(deps),
      stream: streamSink(deps),
      reads: pushes.reads,
      servesFor,
    });
  const ctx = newContext();
  access.latched.fail = deps.fail;
  const shared = executorDeps(deps);
  const executor = new Executor({ ...shared, ctx });
  const watches = new Watches(interests, access.latches, clients, cleanup);
  const queues = interests.map((table) => new WaiterQueues(table));
  const blocked = new BlockedClients({
    queues,
    latches: access.latches,
    clients,
    cleanup,
    worker: rings.worker,
    nowMs: deps.monotonicMs,
    schedule: deps.scheduleBlocked,
  });
  // Blocked clients need a context of their own, because they are served while another command runs.
  const serving = newContext(ctx);
  const readyKeys = new ReadyKeys({
    queues,
    clients,
    users: deps.users,
    outgoing: blocked.outgoing,
    uptimeMs: deps.uptimeMs,
    nowMs: deps.nowMs,
    executor: new Executor({ ...shared, ctx: serving, dependencies: executor.dependencies, memory: executor.memory }),
  });
  const localExpiries = new LocalExpiries(executor, deps.uptimeMs);
  const reports = new DeferredReports();
  ctx.listeners = serving.listeners = new ModificationNotifier(interests, pushes, readyKeys, localExpiries, reports);
  const readViews = new ClientViews(access, executor, cleanup, () => rings.wakeSelf());
  const server = deps.makeContext({
    readViews,
    watches,
    blocked,
    users: deps.users,
    propagator: propagator(ctx),
    usedBytes: () => executor.memory.usedBytes(),
  });
  ctx.afterFlushAll = () => server.control.afterFlushAll();
  const timing = new CommandTiming(
    deps.commands.byId,
    server,
    deps,
    ctx.commandShards,
    reports,
    executor.latching,
    deps.running,
  );
  const evictor = new Evictor(executor, deps.uptimeMs, deps.recordEviction ?? (() => {}));
  ctx.shardLimits = serving.shardLimits = evictor;
  const facts = {
    ...deps.facts,
    // A node that leads no shard cannot evict. It must still queue commands after MULTI, because the leader makes the
    // out-of-memory decision.
    overMemory: () => executor.memory.isRefusing() && ctx.placement?.leadsAny !== false,
    refuseGrowth: () => ctx.placement?.refuseGrowth() ?? null,
  };
  const dispatcher = new Dispatcher({
    readViews,
    stream: server.replication,
    server,
    watches,
    blocked,
    executor,
    newExecutor: () => {
      const other = newContext();
      other.listeners = ctx.listeners;
      other.afterFlushAll = ctx.afterFlushAll;
      other.shardLimits = evictor;
      other.placement = ctx.placement;
      return new Executor({ ...shared, ctx: other });
    },
    copies: new SteppedCopies({ ...deps, executor }, cleanup),
    calls: new CallStatistics(server, timing, deps.counters, reports),
    readyKeys,
    rings,
    facts,
    evictor,
    reply: deps.reply,
    latchPriority: access.latchPriority,
    counters: deps.counters,
    owners: access.owners,
  });
  return {
    ctx,
    executor,
    pipeline: new PipelineReader(executor),
    watches,
    blocked,
    server,
    timing,
    dispatcher,
    evictor,
    localExpiries,
    usePlacement(placement) {
      ctx.placement = serving.placement = server.placement = dispatcher.placement = placement;
    },
    useLedger(ledger) {
      executor.dependencies.ledger = ledger;
      ctx.keyChanges.isOn = true;
      dispatcher.compound.messages = pushes.transactionMessages;
      pushes.defersMessages = true;
    },
  };
}
