/** A worker thread: its components and its event loop callbacks. */

import { forgetLongViews } from '../../../native-free-shm/bytes.ts';
import { Counters } from '../../../native-free-shm/sync/counters.ts';
import { DeferredCleanup } from '../../../native-free-shm/sync/deferred-cleanup.ts';
import { SettingsStore } from '../../config/settings-store.ts';
import type { CommandTable } from '../../engine/api/command.ts';
import { CommandSettings } from '../../engine/api/command-settings.ts';
import type { FeatureSet } from '../../engine/api/feature-set.ts';
import { clientLine } from '../../engine/api/session/client-line.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { threadUsers } from '../../engine/api/session/thread-users.ts';
import { unsavedError } from '../../engine/dispatch/admit/gate.ts';
import { createWorker, type Engine, type WorkerDeps } from '../../engine/dispatch/create-worker.ts';
import type { Evictor } from '../../engine/dispatch/maintenance/evictor.ts';
import { PushHub } from '../../engine/pubsub/push-hub.ts';
import { CompiledEngine } from '../../engine/scripting/compiled-engine.ts';
import { ScriptRuntime } from '../../engine/scripting/script-runtime.ts';
import { ScriptStore } from '../../engine/scripting/script-store.ts';
import { CLIENT_FLAG, ClientRecords } from '../../engine/stats/client-records.ts';
import { LatencyEvents } from '../../engine/stats/latency-events.ts';
import { COUNTER, COUNTER_NAMES } from '../../engine/stats/server-counters.ts';
import { hidesUserData, REDACTED } from '../../engine/stats/user-data.ts';
import type { Host, Timer } from '../../env/host.ts';
import { Args } from '../../resp/args.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import { StreamLog } from '../../storage/backlog/stream-log.ts';
import { ShardAccess } from '../../storage/shard/shard-access.ts';
import { NOTIFY, PROCESS } from '../../storage/shard/shared-memory.ts';
import { ClientMemory } from '../net/client-memory.ts';
import { newConnectionLimits } from '../net/connection-limits.ts';
import type { ConnectionThread } from '../net/connection-thread.ts';
import { InputBuffers } from '../net/input-buffers.ts';
import { createTransport } from '../net/io-backend.ts';
import { LoadMeter } from '../net/load-meter.ts';
import { Outbox } from '../net/outbox.ts';
import { QuantumClock } from '../net/quantum-clock.ts';
import { SyncPacing } from '../net/sync-pacing.ts';
import { SslServer } from '../net/tls/ssl-server.ts';
import { TlsHandshakes } from '../net/tls/tls-handshakes.ts';
import { TlsStore } from '../net/tls/tls-store.ts';
import type { ReleasedSocket, Transport } from '../net/transport.ts';
import { commandsNamedBy } from '../threads/command-names.ts';
import { endIdleMode, IdleMode } from '../threads/idle-mode.ts';
import { handleMessage, type MessageHandlers } from '../threads/message-handlers.ts';
import { runPeriodically } from '../threads/periodic-tasks.ts';
import type { AcceptorLink, ThreadStart, ToWorker } from '../threads/thread-messages.ts';
import { BufferCollector } from './buffer-collector.ts';
import { LatencyMonitor } from './latency-monitor.ts';
import { ShardSteps } from './shard-steps.ts';
import { SlowScriptPoller } from './slow-script-poller.ts';
import { WorkerClients } from './worker-clients.ts';
import { workerContext } from './worker-context.ts';
import { WorkerControl } from './worker-control.ts';
import { WorkerDurability } from './worker-durability.ts';
import { workerLoader } from './worker-loading.ts';
import { type Maintenance, shardMaintenance } from './worker-maintenance.ts';
import { workerHandlers } from './worker-messages.ts';
import type { WorkerFeature, WorkerPart } from './worker-part.ts';
import { RingEnds } from './worker-rings.ts';
import { copySettings } from './worker-settings.ts';
import { workerTasks } from './worker-tasks.ts';

const LONGEST_TIMER_MS = 2 ** 30;
const BRIEF_TIMER_MS = 100;

/**
 * Creates and connects all components of one worker thread, and drives them when the thread is woken or receives a
 * message.
 */
export class WorkerThread implements ConnectionThread {
  readonly host: Host;
  readonly transport: Transport;
  readonly start: ThreadStart;
  readonly access: ShardAccess;
  readonly doorbell;
  readonly rings: RingEnds;
  readonly settings: SettingsStore;
  readonly commands: CommandTable;
  readonly allCounters;
  readonly counters: Float64Array;
  readonly latency: LatencyMonitor;
  readonly durability: WorkerDurability;
  readonly control: WorkerControl;
  readonly clientRecords: ClientRecords;
  readonly clientMemory: ClientMemory;
  readonly scripting: ScriptRuntime;
  readonly pushes: PushHub;
  readonly cleanup: DeferredCleanup;
  readonly reply = new ReplyWriter();
  readonly args = new Args();
  readonly limits = newConnectionLimits();
  readonly inputs = new InputBuffers((bytes) => this.bufferCollector.recordRequest(bytes));
  readonly bufferCollector: BufferCollector;
  readonly deps: WorkerDeps;
  readonly executor;
  readonly pipeline;
  readonly blocked;
  readonly server;
  readonly timing;
  readonly quantumClock: QuantumClock;
  readonly dispatcher;
  readonly evictor: Evictor;
  readonly localExpiries;
  readonly maintenance: Maintenance;
  readonly outbox: Outbox;
  readonly clients: WorkerClients;
  readonly handshakes: TlsHandshakes;
  readonly tls: TlsStore;
  readonly sslServer: SslServer;
  readonly loadMeter: LoadMeter;
  readonly slowScripts: SlowScriptPoller;
  readonly replication: StreamLog;
  readonly loader;
  readonly shardSteps = new ShardSteps(this);
  readonly engine: Engine;
  readonly features: readonly WorkerFeature[];
  /** The worker components of the enabled features. All are created before the worker is ready. */
  readonly featureParts: WorkerPart[] = [];
  private readonly handlers: Partial<MessageHandlers<ToWorker>>;
  private deliversSoon = false;
  /** Wakes the periodic tasks from idle mode. */
  private wakeTasks: () => void = () => {};

  /** See SlowScriptPollerDeps for `takeMessage`. */
  constructor(
    { features, commands: allCommands }: FeatureSet<WorkerFeature>,
    threadHost: Host,
    start: ThreadStart,
    port: AcceptorLink,
    takeMessage: () => ToWorker | undefined,
  ) {
    this.features = features;
    const warn = (text: string): void => port.postMessage({ kind: 'log', level: 'warning', text }, []);
    const transport = (this.transport = createTransport(threadHost, start, warn));
    const host = (this.host = yieldingTo(threadHost, transport));
    this.start = start;
    const { wallMs, uptimeMs, monotonicMs } = host.clock;
    this.cleanup = new DeferredCleanup(uptimeMs, host.soon);
    const { shared, worker, thread } = start;
    const access = (this.access = new ShardAccess(shared, thread, start.threads, host));
    this.doorbell = access.doorbells[thread];
    this.rings = new RingEnds(worker, access, start.rings);
    const settings = (this.settings = new SettingsStore(start.settings));
    const engineParts = { version: settings.text('redis-version'), uptimeMs, heapBytes: host.machine.heapBytes };
    const commands = (this.commands = commandsNamedBy(allCommands, settings.text('rename-command')));
    this.allCounters = new Counters(start.counters, COUNTER_NAMES, shared.maxWorkers + 1);
    this.counters = this.allCounters.own(worker);
    this.latency = new LatencyMonitor(new LatencyEvents(start.latencyEvents), host.clock);
    const durability = (this.durability = new WorkerDurability(start.journal, access, thread, host));
    const users = threadUsers(start.users, commands, settings, access);
    this.replication = new StreamLog(start.replication, (to) => access.wakeWorker(to));
    const control = (this.control = new WorkerControl(host, start, port, access, settings, users, this.featureParts));
    this.clientRecords = new ClientRecords(start.clients, worker);
    this.clientMemory = new ClientMemory(this.clientRecords, (record, id) => this.clients.evict(record, id));
    const store = new ScriptStore(start.scripts);
    this.scripting = new ScriptRuntime(
      store,
      () => new CompiledEngine({ ...engineParts, host: this.dispatcher.scripts, shared: store }),
      (text) => control.logAt('warning', text),
    );
    this.pushes = this.makePushHub();
    this.deps = {
      commands,
      shared,
      access,
      settings: new CommandSettings(settings, access),
      journals: durability.journals,
      counters: this.counters,
      users,
      clients: this.clientRecords,
      interests: access.interestTables(shared, this.clientRecords.watchWords),
      replication: this.replication,
      pushes: this.pushes,
      scripting: this.scripting,
      cleanup: this.cleanup,
      rings: this.rings,
      facts: {
        stateBits: () => access.stateBits() | durability.stateBits() | this.slowScripts.bits,
        diskErrorText: () => durability.control.diskErrorText(),
        stopsWritesAfterFailedSave: () => settings.flag('stop-writes-on-bgsave-error') && settings.text('save') !== '',
      },
      args: this.args,
      reply: this.reply,
      random32: host.random.uint32,
      nowMs: wallMs,
      uptimeMs,
      cpuMs: host.machine.threadCpuMs,
      monotonicMs,
      scheduleBlocked: timerAt(host, () => {
        this.readClock();
        this.blocked.expire();
      }),
      awaitJournal: (positions) =>
        positions ? durability.awaitDurable(positions) : durability.awaitCatchUp(monotonicMs()),
      awaitShardTime: () => this.maintenance.runSoon(),
      fail: (error) => control.die(error),
      hidesUserData: () => hidesUserData(settings),
      recordEviction: (ms) => this.latency.record('eviction-cycle', ms),
      makeContext: (waiting) => workerContext(this, waiting),
      running: access.heartbeats.taskWord(thread),
    };
    this.engine = createWorker(this.deps);
    const { executor, pipeline, blocked, server, timing, dispatcher, evictor, localExpiries } = this.engine;
    this.executor = executor;
    this.pipeline = pipeline;
    this.quantumClock = new QuantumClock(() => this.readClock(), uptimeMs);
    transport.listener = this.quantumClock;
    this.blocked = blocked;
    this.server = server;
    this.timing = timing;
    this.dispatcher = dispatcher;
    this.evictor = evictor;
    this.localExpiries = localExpiries;
    this.maintenance = shardMaintenance(this);
    this.outbox = new Outbox({
      scheduler: host,
      reply: this.reply,
      dependencies: executor.dependencies,
      ctx: executor.ctx,
      journals: durability.journals,
      durability,
      unsaved: () => this.unsaved(),
      transport,
      pacing: new SyncPacing({
        connections: () => this.clients.count,
        syncsAlone: () => durability.syncsAlone(),
        uptimeMs,
      }),
    });
    this.bufferCollector = new BufferCollector({
      host,
      clientBytes: () => this.clientRecords.totalBytes(),
      dropReferences: () => {
        this.inputs.dropUnneeded();
        pipeline.dropLongBuffers();
        this.args.dropLongBuffer();
        forgetLongViews();
      },
    });
    this.loadMeter = new LoadMeter(this.counters, transport, host.machine);
    this.tls = new TlsStore(start.tls);
    this.handshakes = new TlsHandshakes({
      host,
      settings,
      store: this.tls,
      log: (text) => control.logAt('warning', text),
    });
    this.sslServer = new SslServer({
      usesUring: start.usesUring,
      store: this.tls,
      census: (change) => (this.counters[COUNTER.sslConnections] += change),
      warn,
    });
    this.clients = new WorkerClients({
      canMove: start.movesConnections,
      server,
      thread: this,
      transport,
      handshakes: this.handshakes,
      sslServer: this.sslServer,
      finished: () => this.countFinished(),
      featureParts: this.featureParts,
    });
    this.slowScripts = new SlowScriptPoller({
      host,
      store,
      scripts: dispatcher.scripts,
      clients: this.clients,
      outbox: this.outbox,
      takeMessage,
      thread,
      transport,
      log: (text) => control.logAt('warning', text),
      onMessage: (message) => this.onMessage(message),
    });
    this.loader = workerLoader(this, engineParts);
    this.handlers = workerHandlers(this);
    settings.onChange(() => copySettings(this));
  }

  private readonly onMessage = (message: ToWorker): void =>
    handleMessage(this.handlers as MessageHandlers<ToWorker>, message, this.host);

  /** Initializes the features, starts serving, and sends `ready` to the acceptor. */
  async run(port: AcceptorLink): Promise<void> {
    const { host, access, start } = this;
    for (const feature of this.features) {
      if (feature.worker === undefined || !feature.isOn(this.settings)) continue;
      const part = await feature.worker(this);
      this.featureParts.push(part);
      Object.assign(this.handlers, part.messages);
    }
    port.on('message', (message: ToWorker) => {
      this.slowScripts.handleLater();
      this.onMessage(message);
    });
    this.doorbell.listen(
      host.guard(() => this.onWake(), false),
      host,
    );
    const idleMode = new IdleMode(host, access, start.thread, this.allCounters);
    this.wakeTasks = runPeriodically(
      host,
      [...workerTasks(this), ...this.featureParts.flatMap(({ tasks = [] }) => tasks)],
      () => {
        this.access.mustHoldNothing();
        return this.beat();
      },
      (uptimeMs) => idleMode.begins(uptimeMs),
    );
    this.scripting.prepareEngine();
    this.control.send({ kind: 'ready' });
  }

  /**
   * Increments this worker's shared count of closed connections, from which the acceptor derives the number of open
   * ones.
   */
  countFinished(): void {
    Atomics.add(this.access.process, PROCESS.finished + this.start.thread, 1);
  }

  private makePushHub(): PushHub {
    const { start, access, clientRecords } = this;
    return new PushHub({
      memory: start.pubsub,
      worker: start.worker,
      workers: start.shared.maxWorkers,
      hashKey: start.shared.hashKey,
      wakeWorker: (worker) => (worker === start.worker ? this.deliverSoon() : access.wakeWorker(worker)),
      isOpen: (record, id) => {
        const info = clientRecords.read(record);
        return info?.id === id && (info.flags & CLIENT_FLAG.closing) === 0;
      },
      byId: (id) => {
        const session = this.clients.find(id);
        return session?.closeAfterReply ? null : session;
      },
      markAllChanges: () => this.markAllChanges(),
    });
  }

  /**
   * Makes the commands of all workers report the keys that they change, for keyspace notifications. This is never
   * disabled again, because that would require all latches.
   */
  markAllChanges(): void {
    Atomics.or(this.access.process, PROCESS.notify, NOTIFY.keyspaceEvents);
  }

  // ---- ConnectionThread

  readClock(): number {
    // The doorbell is answered only after the quantum, which would be too late to measure a stall in the quantum.
    if (endIdleMode(this.access)) this.wakeTasks();
    return this.beat();
  }

  private beat(): number {
    const { clock } = this.host;
    const now = clock.monotonicMs();
    this.executor.time.beginQuantum(clock.wallMs(), now);
    this.access.usage.advance(now);
    this.access.heartbeats.beat(this.start.thread, now);
    this.access.followPools();
    this.settings.refresh();
    this.server.users.sync();
    this.slowScripts.beforeQuantum();
    return now;
  }

  forget(session: Session): void {
    this.clients.forget(session);
  }

  transferConnection(session: Session, socket: ReleasedSocket, input: Uint8Array, to: number): void {
    const client = this.clients.pack(session, socket, input);
    this.control.send({ kind: 'client-leaves', from: this.start.worker, to, client }, [client.handle]);
  }

  logClosing(session: Session, before: string, after: string): void {
    const info = this.clientRecords.read(session.record);
    const hidden = hidesUserData(this.settings) ? { name: REDACTED, user: REDACTED } : {};
    const line = info === null ? `id=${session.id}` : clientLine({ ...info, ...hidden }, this.commands, session.nowMs);
    this.control.logAt('warning', before + line + after);
  }

  /** Returns the error reply for a write that could not be written to disk, and counts it in the error statistics. */
  private unsaved(): Buffer {
    const line = Buffer.from(`-${unsavedError(this.durability.control.diskErrorText())}\r\n`, 'latin1');
    this.server.errorStats.count(line, 1, line.length);
    return line;
  }

  // ---- event loop

  /**
   * Schedules delivery to this worker's own subscribers. Using the doorbell would cost as much as waking another
   * thread.
   */
  private deliverSoon(): void {
    if (!this.deliversSoon) this.transport.afterTurn(this.deliverNow);
    this.deliversSoon = true;
  }

  private readonly deliverNow = (): void => {
    this.deliversSoon = false;
    if (this.pushes.deliver()) this.deliverSoon();
    this.pushes.log.wakeListeners();
  };

  /**
   * Called when another thread has rung this worker's doorbell: a latch was released, a journal position became
   * durable, a ring or the event log has new entries, or a client was marked as killed. Returns true if work remains.
   */
  onWake(): boolean {
    this.transport.yieldToLoop();
    this.beat();
    this.wakeTasks();
    this.outbox.release();
    this.clients.closeKilled();
    for (const part of this.featureParts) part.onWake?.();
    this.loader.wake();
    this.blocked.checkJournals();
    this.cleanup.work();
    this.shardSteps.continue();
    this.maintenance.reopenLatches();
    const more = this.dispatcher.poll();
    const undelivered = this.pushes.deliver();
    // Wake the listeners again, because delivery may have appended redirected invalidations to the event log.
    this.pushes.log.wakeListeners();
    return more || undelivered;
  }
}

/**
 * Returns a host whose `soon` also makes the transport yield, so that the callback is not delayed while the transport
 * waits for input.
 */
function yieldingTo(host: Host, transport: Transport): Host {
  const soon = (run: () => void): void => {
    transport.yieldToLoop();
    host.soon(run);
  };
  return transport.name === 'node' ? host : { ...host, soon };
}

/**
 * Creates a resettable timer. The returned function schedules `run` for the monotonic time `atMs`, replacing any
 * earlier schedule. `run` may be called too early, because the delay is capped.
 */
function timerAt(host: Host, run: () => void): (atMs: number) => void {
  // Cap the delay if the host lets the process exit: the timer stays armed after its client has been served, and must
  // not keep the process alive for long.
  const maxMs = host.letsProcessEnd === true ? BRIEF_TIMER_MS : LONGEST_TIMER_MS;
  let timer: Timer | undefined;
  return (atMs) => {
    timer?.close();
    timer = host.after(Math.min(Math.max(atMs - host.clock.monotonicMs(), 0), maxMs), run);
  };
}
