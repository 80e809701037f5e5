/**
 * A server without sockets or threads. Commands are looked up, checked, routed and executed as in a worker, and the
 * reply is returned as bytes. `effects()` returns what the commands journalled.
 */

import { createGrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { Counters } from '../../../native-free-shm/sync/counters.ts';
import { DeferredCleanup } from '../../../native-free-shm/sync/deferred-cleanup.ts';
import { SharedJson } from '../../../native-free-shm/sync/shared-json.ts';
import { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { loadSettings } from '../../../src/config/settings-parser.ts';
import { SettingsStore, type SettingValues } from '../../../src/config/settings-store.ts';
import { REDIS_VERSION } from '../../../src/config/version.ts';
import { AclLog, createAclLog } from '../../../src/engine/acl/acl-log.ts';
import { createUsers } from '../../../src/engine/acl/users.ts';
import { CommandSettings } from '../../../src/engine/api/command-settings.ts';
import { healthChecks, infoSections } from '../../../src/engine/api/feature-declarations.ts';
import { FROM_FILE, type Origin } from '../../../src/engine/api/origin.ts';
import { HotKeys } from '../../../src/engine/api/session/hot-keys.ts';
import type { ServerControl } from '../../../src/engine/api/session/server-control.ts';
import { type ServerContext, Session } from '../../../src/engine/api/session/session.ts';
import { SizeLogs } from '../../../src/engine/api/session/size-logs.ts';
import { threadUsers } from '../../../src/engine/api/session/thread-users.ts';
import type { CommandTiming } from '../../../src/engine/dispatch/account/command-timing.ts';
import type { Watches } from '../../../src/engine/dispatch/atomic/watches.ts';
import { createWorker, type WorkerDeps } from '../../../src/engine/dispatch/create-worker.ts';
import type { Dispatcher } from '../../../src/engine/dispatch/dispatcher.ts';
import type { Evictor } from '../../../src/engine/dispatch/maintenance/evictor.ts';
import type { Executor } from '../../../src/engine/dispatch/run/executor.ts';
import type { BlockedClients } from '../../../src/engine/dispatch/waiting/blocked-clients.ts';
import { createPubsubMemory } from '../../../src/engine/pubsub/pubsub-memory.ts';
import { PushHub } from '../../../src/engine/pubsub/push-hub.ts';
import { CompiledEngine } from '../../../src/engine/scripting/compiled-engine.ts';
import type { ScriptEngine } from '../../../src/engine/scripting/engine.ts';
import { ScriptRuntime } from '../../../src/engine/scripting/script-runtime.ts';
import { createScriptStore, ScriptStore } from '../../../src/engine/scripting/script-store.ts';
import { ClientRecords, createClientRecords } from '../../../src/engine/stats/client-records.ts';
import { CommandStats, createCommandStats } from '../../../src/engine/stats/command-stats.ts';
import { createErrorStats, ErrorStats } from '../../../src/engine/stats/error-stats.ts';
import { createHotKeys } from '../../../src/engine/stats/hot-keys-memory.ts';
import { createLatencyEvents, LatencyEvents } from '../../../src/engine/stats/latency-events.ts';
import { createLatencyHistograms, LatencyHistograms } from '../../../src/engine/stats/latency-histograms.ts';
import { createSaveState } from '../../../src/engine/stats/save-state.ts';
import { COUNTER_NAMES } from '../../../src/engine/stats/server-counters.ts';
import { createServerSamples, ServerSamples } from '../../../src/engine/stats/server-samples.ts';
import { createShardLoads, ShardLoads } from '../../../src/engine/stats/shard-loads.ts';
import { createSlotLoads, SlotLoads } from '../../../src/engine/stats/slot-loads.ts';
import { createSlowLog, SlowLog } from '../../../src/engine/stats/slow-log.ts';
import { systemClock } from '../../../src/env/clock.ts';
import { systemPlatform } from '../../../src/env/process-host.ts';
import { COMMANDS, FEATURES } from '../../../src/features/list.ts';
import { heapBytes } from '../../../src/lua/runtime/limits.ts';
import { Args } from '../../../src/resp/args.ts';
import { ReplyWriter } from '../../../src/resp/reply-writer.ts';
import { RequestReader } from '../../../src/resp/request-reader.ts';
import { loadUsers } from '../../../src/server/threads/user-settings.ts';
import { readEvictionSettings } from '../../../src/server/worker/eviction-settings.ts';
import { createReplicationMemory } from '../../../src/storage/backlog/replication-memory.ts';
import { StreamLog } from '../../../src/storage/backlog/stream-log.ts';
import { DiskWaits } from '../../../src/storage/journal/disk-waits.ts';
import type { Journal } from '../../../src/storage/journal/journal.ts';
import { createJournalMemory, GLOBAL, POLICY, type Policy } from '../../../src/storage/journal/journal-memory.ts';
import { SLOTS } from '../../../src/storage/keyspace/slot.ts';
import { lifetimeOf } from '../../../src/storage/shard/lifetimes.ts';
import { ShardAccess } from '../../../src/storage/shard/shard-access.ts';
import {
  createSharedMemory,
  FIRST_WORKER,
  NOTIFY,
  PROCESS,
  type SharedMemory,
} from '../../../src/storage/shard/shared-memory.ts';
import { frame } from '../../support/resp-client.ts';
import { UnsaidChanges } from './unsaid-changes.ts';

export interface InProcessOptions {
  shards?: number;
  databases?: number;
  /** If this exceeds `databases`, the additional databases are hidden. */
  rootCount?: number;
  arenaBytes?: number;
  hasSlotIndex?: boolean;
  /** If false, commands write no journal records. */
  journalled?: boolean;
  /** If true, commands run like journal records that are replayed at startup. */
  replays?: boolean;
  /** With `replays`: where the records come from, if not from a file. */
  origin?: Origin;
  /** If true, commands also write to the replication stream while NOTIFY.stream is set. */
  replicates?: boolean;
  settings?: Record<string, string>;
  otherSinks?: WorkerDeps['otherSinks'];
  /** Overrides parts of ServerControl, so that a test can observe the calls. */
  control?: Partial<ServerControl>;
}

/** The settings that enable the DEBUG command. */
export const WITH_DEBUG = { 'enable-debug-command': 'yes' };

/**
 * Returns `reply` if it is a valid DEBUG DIGEST reply, and throws otherwise. Without this check, two identical error
 * replies would compare as identical data.
 */
export function checkedDigest(reply: string | null): string {
  if (reply === null || !/^\+[0-9a-f]{40}\r\n$/.test(reply)) throw new Error(`no digest: ${reply}`);
  return reply;
}

/** A command in the journal of a shard. Its arguments are decoded as latin1. */
export interface JournalRecord {
  shard: number;
  db: number;
  words: string[];
}

/** Stands in for a shard's journal and keeps the records. */
class RecordingJournal {
  readonly enabled: boolean;
  /** The Int32 counters in which publishTransaction counts transactions. */
  readonly i32 = new Int32Array(GLOBAL.flush);
  readonly shard: number;
  private readonly log: JournalRecord[];
  private readonly reader = new RequestReader();
  private readonly args = new Args();
  private staged: { db: number; owed: number; words: string[] }[] = [];

  constructor(shard: number, log: JournalRecord[], enabled: boolean) {
    this.enabled = enabled;
    this.shard = shard;
    this.log = log;
  }
  get policy(): Policy {
    return this.enabled ? POLICY.no : POLICY.none;
  }
  syncs(): number {
    return 0;
  }
  syncMs(): number {
    return 0;
  }
  begin(): void {
    this.staged = [];
  }
  verbatim(db: number, buf: Buffer, start: number, end: number): void {
    const { args } = this;
    this.reader.read(buf, start, end, args);
    // Args.text rejects long arguments, but a record can hold a value of any length.
    const words = Array.from({ length: args.count }, (_, i) =>
      args.buf.toString('latin1', args.starts[i], args.ends[i]),
    );
    this.staged.push({ db, owed: 0, words });
  }
  command(db: number, argc: number): void {
    this.staged.push({ db, owed: argc, words: [] });
  }
  arg(buf: Buffer, start: number, end: number): void {
    this.argText(buf.toString('latin1', start, end));
  }
  argText(text: string): void {
    const record = this.staged[this.staged.length - 1];
    if (record.owed-- === 0) throw new Error('a journal record has more arguments than announced');
    record.words.push(text);
  }
  argNumber(n: number): void {
    this.argText(String(n));
  }
  argBig(n: bigint): void {
    this.argText(String(n));
  }
  transactionOpen(): void {
    this.staged.push({ db: 0, owed: 0, words: ['MULTI'] });
  }
  end(): number {
    return 0;
  }
  latchedHead(): number {
    return 0;
  }
  markTransaction(): void {}
  publishPart(): void {
    this.publish();
  }
  publish(): void {
    for (const { db, owed, words } of this.staged) {
      if (owed !== 0) throw new Error(`a journal record lacks ${owed} arguments`);
      if (words[0] !== 'MULTI') this.log.push({ shard: this.shard, db, words });
    }
    this.staged = [];
  }
  reserve(): boolean {
    return true;
  }
  touchPages(): void {}

  backlogFull(): boolean {
    return false;
  }
  syncLate(): boolean {
    return false;
  }
  undrained(): boolean {
    return false;
  }
  head(): number {
    return 0;
  }
  filed(): number {
    return 0;
  }
  written(): number {
    return 0;
  }
  durable(): number {
    return 0;
  }
  fileBytes(): number {
    return 0;
  }

  /** Records are complete when they are published. */
  drain(): void {}

  /** There are no blocks to release. */
  releaseFiled(): void {}
}

const NO_CONTROL: ServerControl = {
  ask() {},
  isStuck: () => false,
  setActiveExpire() {},
  skipChecksums() {},
  sleepSync() {},
  directory: () => null,
  log() {},
  logAt() {},
  rewriteConfig: () => null,
  loadUsers: () => null,
  saveUsers: () => null,
  askAfterExec: (_sessionId, _request, onReply) => onReply('+OK\r\n'),
  settingsChanged: () => null,
  afterFlushAll() {},
  crash() {},
};

/** Returns Redis's defaults, overridden by these settings. */
function settingsOf(settings: Record<string, string>): SettingValues {
  const loaded = loadSettings(['-', ...Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value])], {
    readFile: () => new Uint8Array(0),
    readStdin: () => new Uint8Array(0),
    listFiles: () => [],
    directory: (path) => path,
    cwd: '/',
  });
  return Object.fromEntries(loaded.values) as unknown as SettingValues;
}

export class InProcess {
  readonly shared: SharedMemory;
  readonly access: ShardAccess;
  readonly server: ServerContext;
  readonly session: Session;
  readonly settings: SettingsStore;
  /** The Unix time in ms that the next commands see. Tests may change it. */
  nowMs = 1_700_000_000_000;
  /** The clock that measures command durations. */
  uptimeMs: () => number = systemClock.uptimeMs;
  cpuMs = (): number => this.uptimeMs();
  readonly timing: CommandTiming;
  readonly blocked: BlockedClients;
  readonly watches: Watches;
  readonly evictor: Evictor;
  private readonly executor: Executor;
  private readonly dispatcher: Dispatcher;
  private readonly reply = new ReplyWriter();
  private readonly args = new Args();
  private readonly reader = new RequestReader();
  private readonly log: JournalRecord[] = [];
  private readonly unsaid: UnsaidChanges;

  constructor(options: InProcessOptions = {}) {
    const shards = options.shards ?? 1;
    const shared = (this.shared = createSharedMemory({
      shards,
      workers: 1,
      databases: options.databases ?? 16,
      rootCount: options.rootCount ?? options.databases ?? 16,
      arenaBytes: options.arenaBytes ?? 2 ** 31,
      // With an explicit capacity, each shard gets its own page pool, so that a test can fill one shard at a time.
      pools: options.arenaBytes === undefined ? 1 : shards,
      hasSlotIndex: options.hasSlotIndex === true,
      hashKey: [0x12345678, 0x0abcdef0],
    }));
    const access = (this.access = new ShardAccess(shared, FIRST_WORKER, FIRST_WORKER, systemPlatform));
    this.settings = new SettingsStore(SettingsStore.create(settingsOf(options.settings ?? {})));
    const counters = new Counters(Counters.createMemory(COUNTER_NAMES, 2), COUNTER_NAMES, 2);
    const journals = shared.shards.map(
      (_, i) => new RecordingJournal(i, this.log, options.journalled ?? !options.replays) as unknown as Journal,
    );
    let seed = 42;
    // The low bits of the raw sequence repeat after a few steps, so they are mixed with the high bits.
    const random = (): number => {
      seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0;
      return Math.imul(seed ^ (seed >>> 15), 0x2c1b3c6d) >>> 0;
    };
    const clients = new ClientRecords(createClientRecords(1, 16), 0);
    const users = threadUsers(createUsers(2 ** 20), COMMANDS, this.settings, access);
    const errorText = loadUsers(systemPlatform.files, this.settings, users);
    if (errorText !== null) throw new Error(errorText);
    const interests = access.interestTables(shared, clients.watchWords);
    const pushes = new PushHub({
      memory: createPubsubMemory(1, shards, 2 ** 20),
      worker: 0,
      workers: 1,
      hashKey: shared.hashKey,
      wakeWorker() {},
      isOpen: () => false,
      byId: () => null,
      markAllChanges: () => {
        access.process[PROCESS.notify] |= NOTIFY.keyspaceEvents;
      },
    });
    // The test must resume any cleanup that takes more than one event loop iteration. A time slice expires only if the
    // test has installed its own clock, because the OS may suspend this thread at any time.
    const cleanup = new DeferredCleanup(
      () => (this.uptimeMs === systemClock.uptimeMs ? 0 : this.uptimeMs()),
      () => {},
    );
    const scripting = new ScriptRuntime(
      new ScriptStore(createScriptStore(2 ** 20)),
      (): ScriptEngine => {
        const engine: ScriptEngine = new CompiledEngine({
          heapBytes,
          host: this.dispatcher.scripts,
          version: REDIS_VERSION,
          uptimeMs: () => this.uptimeMs(),
        });
        return engine;
      },
      () => {},
    );
    const replication = new StreamLog(createReplicationMemory(1, 'a'.repeat(40), 2 ** 22), () => {});
    const slowLog = new SlowLog(createSlowLog());
    const makeContext: WorkerDeps['makeContext'] = (own) => ({
      placement: null,
      features: {},
      infoSections: infoSections(FEATURES.features, this.settings),
      health: {
        checks: healthChecks(FEATURES.features, this.settings),
        stateBits: () => access.stateBits(),
        isStopping: () => false,
        isDiskFull: () => false,
        isStuck: () => false,
        stopsWritesAfterFailedSave: () => true,
      },
      ...own,
      commands: COMMANDS,
      scripting,
      uptimeMs: () => this.uptimeMs(),
      settings: this.settings,
      clients,
      cleanup,
      commandStats: new CommandStats(createCommandStats(COMMANDS.byId.length, 1), 0),
      errorStats: new ErrorStats(createErrorStats(1), 0),
      counters,
      samples: new ServerSamples(createServerSamples()),
      latencyHistograms: new LatencyHistograms(createLatencyHistograms(COMMANDS.byId.length, 1), 0),
      latencyEvents: new LatencyEvents(createLatencyEvents()),
      aclLog: new AclLog(createAclLog()),
      ownCounters: counters.own(0),
      topology: new SharedJson(createGrowingMemory(64)),
      slotLoads: new SlotLoads(createSlotLoads(SLOTS)),
      latches: access.latches,
      shardLoads: new ShardLoads(createShardLoads(shards, 1), 0),
      slowLog,
      // Only connections write to the size logs, and this server has no connections, so the slow log serves as a
      // placeholder.
      sizeLogs: new SizeLogs(slowLog, slowLog, this.settings, () => this.nowMs),
      machine: systemPlatform.machine,
      random: systemPlatform.random,
      hotKeys: new HotKeys(createHotKeys(1), 0, this.settings, new HalfSipHash(1, 2), () => this.nowMs, systemPlatform),
      spaces: access.spaces,
      shardOfSlot: access.shardOfSlot,
      journals,
      replication,
      saves: new Float64Array(createSaveState(this.nowMs)),
      snapshotMemory: access.snapshotMemory,
      shards,
      owners: access.owners,
      databases: shared.databases,
      thread: FIRST_WORKER,
      startedMs: this.nowMs,
      runId: 'f'.repeat(40),
      executablePath: '/usr/bin/skein',
      configFile: '',
      ioBackend: 'node',
      tlsBackend: () => 'none',
      certificateSeconds: () => null,
      nodeFallbacks: new Set(),
      pid: 1,
      control: { ...NO_CONTROL, ...options.control },
      pushes,
      loading: false,
      asyncLoading: false,
      loadProgress: () => ({ beganMs: 0, totalBytes: 0, loadedBytes: 0 }),
      averageTtl: (db) => lifetimeOf(db, access.spaces, access.headers),
      diskBroken: () => false,
      latchWaits: (shard) => access.latches[shard].waits(),
      syncStatistic: () => 0,
      diskWaits: new DiskWaits(createJournalMemory(1, { pools: [], chainBytes: 2 ** 18 }), { monotonicMs: () => 1 }),
      pauseState: () => access.pauseState(),
      clockMicros: () => this.nowMs * 1000,
      monotonicMs: () => this.nowMs,
      nowMs: () => this.nowMs,
      durabilityRules: () => '',
      wakeWorker() {},
      renewGeneration: () => access.renewGeneration(),
    });
    const worker = createWorker({
      commands: COMMANDS,
      shared,
      access,
      settings: new CommandSettings(this.settings, access),
      interests,
      journals,
      counters: counters.own(0),
      clients,
      users,
      pushes,
      scripting,
      cleanup,
      args: this.args,
      reply: this.reply,
      random32: random,
      makeContext,
      rings: { worker: 0, to: [null], from: [null], wakeSelf() {} },
      facts: {
        stateBits: () => access.stateBits(),
        diskErrorText: () => '',
        stopsWritesAfterFailedSave: () => true,
      },
      nowMs: () => this.nowMs,
      monotonicMs: () => this.nowMs,
      uptimeMs: () => this.uptimeMs(),
      cpuMs: () => this.cpuMs(),
      scheduleBlocked() {},
      awaitJournal() {},
      otherSinks: options.otherSinks,
      replication: options.replicates ? replication : null,
      fail: (error) => {
        throw error;
      },
    });
    const { ctx } = worker;
    if (options.replays) {
      ctx.dedicateTo(options.origin ?? FROM_FILE);
      ctx.loadedMs = this.nowMs;
      access.usage.advance(this.nowMs);
    }
    this.unsaid = new UnsaidChanges(ctx);
    this.executor = worker.executor;
    this.evictor = worker.evictor;
    this.server = worker.server;
    this.watches = worker.watches;
    this.blocked = worker.blocked;
    this.timing = worker.timing;
    this.dispatcher = worker.dispatcher;
    this.session = this.connect();
  }

  /** Connects another client to the same server. */
  connect(): Session {
    const session = new Session(this.server, 1 + this.server.clients.count());
    session.record = this.server.clients.open({
      id: session.id,
      addr: '127.0.0.1:1',
      laddr: '127.0.0.1:6379',
      fd: 8,
      nowMs: this.nowMs,
    });
    session.createdMs = this.nowMs;
    return session;
  }

  /** Returns the components that a benchmark drives directly. */
  parts() {
    const { dispatcher, executor, reply, session } = this;
    executor.time.quantumClockMs = session.nowMs = this.nowMs;
    return { dispatcher, executor, reply, session };
  }

  /** Runs one command and returns its reply, byte for byte as latin1. */
  run(...words: (string | number | Buffer)[]): string {
    return this.runAs(this.session, ...words);
  }

  runAs(session: Session, ...words: (string | number | Buffer)[]): string {
    return this.runFrame(session, frame(words)).toString('latin1');
  }

  /** Runs one command as it comes from a client; the reply's bytes are valid until the next command. */
  runFrame(session: Session, bytes: Buffer): Buffer {
    this.reader.authenticated = true;
    if (this.reader.read(bytes, 0, bytes.length, this.args) !== bytes.length)
      throw new Error('the frame was not parsed whole');
    this.executor.time.quantumClockMs = session.nowMs = this.nowMs;
    this.access.usage.advance(this.nowMs);
    this.reply.resp = session.resp;
    const start = this.reply.pos;
    this.settings.refresh();
    readEvictionSettings(this.settings, this.executor.memory, this.evictor);
    this.timing.refresh();
    this.unsaid.beforeCommand();
    // An earlier command that sent a request to the acceptor leaves the session parked.
    const wasParked = session.parked;
    this.dispatcher.dispatch(session, this.args);
    const last = COMMANDS.byId[session.lastCommand];
    if (session.parked && !wasParked && (last?.payloadArg > 0 || last?.hasSteps || last?.copiesValue))
      this.finishSteps(session);
    if (session.lastCommand >= 0) this.unsaid.afterCommand(COMMANDS.byId[session.lastCommand], this.args);
    this.executor.dependencies.clear();
    const out = this.reply.buf.subarray(start, this.reply.pos);
    this.reply.rewind(start);
    return out;
  }

  /**
   * Runs a parked command to completion. A command that runs in steps or has a long payload would normally take several
   * event loop iterations.
   */
  private finishSteps(session: Session): void {
    const { peer } = session;
    const complete = (bytes: Buffer): void => {
      this.reply.raw(bytes, 0, bytes.length);
      session.parked = false;
    };
    session.peer = { ...peer!, complete, outputCapacity: peer?.outputCapacity ?? Number.POSITIVE_INFINITY };
    while (session.parked) this.dispatcher.poll();
    session.peer = peer;
    session.server.cleanup.work();
  }

  /** Returns the digest of all data. The server needs the settings WITH_DEBUG. */
  digest(session = this.session): string {
    return checkedDigest(this.runAs(session, 'DEBUG', 'DIGEST'));
  }

  /** Returns the journal records written since the last call, each as `<shard> <db> ARG ARG …`. */
  effects(): string[] {
    return this.records().map(({ shard, db, words }) => `${shard} ${db} ${words.join(' ')}`);
  }

  /** Like effects(), but returns each record with its arguments as an array. */
  records(): JournalRecord[] {
    return this.log.splice(0);
  }
}
