/**
 * Runs several workers in one thread, without sockets. Each worker has its own executor and dispatcher on the same
 * shared memory, and rings to the other workers. Nothing runs in the background: tests call `poll` in place of
 * wake-ups. Through `outside`, tests can hold latches as if they were another thread.
 */

import { createGrowingMemory } from '../../../../native-free-shm/growing-memory.ts';
import { Counters } from '../../../../native-free-shm/sync/counters.ts';
import { DeferredCleanup } from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import { createRingMemory, RingReader, RingWriter } from '../../../../native-free-shm/sync/ring.ts';
import { SharedJson } from '../../../../native-free-shm/sync/shared-json.ts';
import { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { SettingsStore } from '../../../../src/config/settings-store.ts';
import { REDIS_VERSION } from '../../../../src/config/version.ts';
import { AclLog, createAclLog } from '../../../../src/engine/acl/acl-log.ts';
import { createUsers } from '../../../../src/engine/acl/users.ts';
import { CommandSettings } from '../../../../src/engine/api/command-settings.ts';
import { HotKeys } from '../../../../src/engine/api/session/hot-keys.ts';
import { type ServerContext, Session } from '../../../../src/engine/api/session/session.ts';
import { SizeLogs } from '../../../../src/engine/api/session/size-logs.ts';
import { threadUsers } from '../../../../src/engine/api/session/thread-users.ts';
import { ANSWERED } from '../../../../src/engine/api/session/verdict.ts';
import type { Watches } from '../../../../src/engine/dispatch/atomic/watches.ts';
import { createWorker, type WorkerDeps } from '../../../../src/engine/dispatch/create-worker.ts';
import type { Dispatcher } from '../../../../src/engine/dispatch/dispatcher.ts';
import type { Executor } from '../../../../src/engine/dispatch/run/executor.ts';
import type { BlockedClients } from '../../../../src/engine/dispatch/waiting/blocked-clients.ts';
import { createPubsubMemory, type PubsubMemory } from '../../../../src/engine/pubsub/pubsub-memory.ts';
import { PushHub } from '../../../../src/engine/pubsub/push-hub.ts';
import { CompiledEngine } from '../../../../src/engine/scripting/compiled-engine.ts';
import { ScriptRuntime } from '../../../../src/engine/scripting/script-runtime.ts';
import { createScriptStore, ScriptStore } from '../../../../src/engine/scripting/script-store.ts';
import {
  ClientRecords,
  type ClientRecordsMemory,
  createClientRecords,
} from '../../../../src/engine/stats/client-records.ts';
import { CommandStats, createCommandStats } from '../../../../src/engine/stats/command-stats.ts';
import { createErrorStats, ErrorStats } from '../../../../src/engine/stats/error-stats.ts';
import { createHotKeys } from '../../../../src/engine/stats/hot-keys-memory.ts';
import { createLatencyEvents, LatencyEvents } from '../../../../src/engine/stats/latency-events.ts';
import { createLatencyHistograms, LatencyHistograms } from '../../../../src/engine/stats/latency-histograms.ts';
import { COUNTER_NAMES } from '../../../../src/engine/stats/server-counters.ts';
import { createShardLoads, ShardLoads } from '../../../../src/engine/stats/shard-loads.ts';
import { createSlowLog, SlowLog } from '../../../../src/engine/stats/slow-log.ts';
import { systemClock } from '../../../../src/env/clock.ts';
import { systemPlatform } from '../../../../src/env/process-host.ts';
import { SlotPlacement } from '../../../../src/features/cluster/redirects/slot-placement.ts';
import { createSlotTable, SlotTable } from '../../../../src/features/cluster/redirects/slot-table.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import { RaftPlacement } from '../../../../src/features/raft/data/raft-placement.ts';
import { createGatedRaftMemory, type RaftMemory, SharedRaftState } from '../../../../src/features/raft/raft-memory.ts';
import { heapBytes } from '../../../../src/lua/runtime/limits.ts';
import { Args } from '../../../../src/resp/args.ts';
import { ReplyWriter } from '../../../../src/resp/reply-writer.ts';
import { RequestReader } from '../../../../src/resp/request-reader.ts';
import { createReplicationMemory } from '../../../../src/storage/backlog/replication-memory.ts';
import { StreamLog } from '../../../../src/storage/backlog/stream-log.ts';
import type { Journal } from '../../../../src/storage/journal/journal.ts';
import { GLOBAL } from '../../../../src/storage/journal/journal-memory.ts';
import { shardOfSlot, slotOf } from '../../../../src/storage/keyspace/slot.ts';
import { ShardAccess } from '../../../../src/storage/shard/shard-access.ts';
import { createSharedMemory, FIRST_WORKER, type SharedMemory } from '../../../../src/storage/shard/shared-memory.ts';

export interface RigOptions {
  workers?: number;
  shards?: number;
  arenaBytes?: number;
  hasRaft?: boolean;
  isCluster?: boolean;
  /** Creates the journals of one worker, instead of the stubs. */
  journals?: () => Journal[];
}

const RING_BYTES = 1 << 20;
const MAX_MESSAGE_BYTES = 1 << 30;
const DATABASES = 2;
const HASH_KEY: [number, number] = [1, 2];

/** A stub of a shard's journal that supports the gate checks and counts records. */
export class StubJournal {
  readonly shard: number;
  /** The Int32 counters in which publishTransaction counts transactions. */
  readonly i32 = new Int32Array(GLOBAL.flush);
  enabled = true;
  full = false;
  records = 0;
  private staged = 0;

  constructor(shard: number) {
    this.shard = shard;
  }
  begin(): void {
    this.staged = 0;
  }
  verbatim(): void {
    this.staged++;
  }
  command(): void {
    this.staged++;
  }
  arg(): void {}
  argText(): void {}
  argNumber(): void {}
  argBig(): void {}
  transactionOpen(): void {}
  end(): number {
    return 0;
  }
  head(): number {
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
    this.records += this.staged;
    this.staged = 0;
  }
  reserve(_bytes: number): boolean {
    return true;
  }
  exceedsChain(_bytes: number): boolean {
    return false;
  }
  touchPages(): void {}

  backlogFull(): boolean {
    return this.full;
  }
  syncLate(): boolean {
    return false;
  }
  drain(): boolean {
    return !this.full;
  }

  /** There are no blocks to release. */
  releaseFiled(): void {}
}

/** A client that records its replies in order. */
export class RigClient {
  readonly session: Session;
  readonly replies: string[] = [];
  readonly pushes: string[] = [];
  /** The shards whose journal positions the last reply depends on. */
  positions: number[] = [];
  /** For each shard, the journal position that the last reply depends on, or 0 for none. */
  shown: number[] = [];
  /** Counts how often a parked command went on to block. */
  waits = 0;

  constructor(worker: RigWorker) {
    const { clients } = worker.server;
    this.session = new Session(worker.server, clients.nextId());
    const opening = { id: this.session.id, addr: '127.0.0.1:5', laddr: '127.0.0.1:6379', fd: 9, nowMs: 0 };
    this.session.record = clients.open(opening);
    this.session.addr = opening.addr;
    this.session.peer = {
      complete: (bytes) => {
        this.session.parked = false;
        this.shown = worker.shown();
        this.positions = worker.takeTouched();
        this.replies.push(bytes.toString('latin1'));
      },
      waits: () => {
        this.waits++;
      },
      push: (bytes, start, end) => this.pushes.push(bytes.toString('latin1', start, end)),
      pushShared: ({ buf }, start, end) => this.pushes.push(buf.toString('latin1', start, end)),
      flushPushes() {},
      stream: () => true,
      unsentBytes: 0,
      outputCapacity: Number.POSITIVE_INFINITY,
      closeOverOutput() {},
      endAfterOutput() {},
      passOn() {},
      onOutputSent() {},
      close() {},
    };
  }
}

export class RigWorker {
  readonly raft: RaftPlacement | null;
  readonly access: ShardAccess;
  readonly executor: Executor;
  readonly dispatcher: Dispatcher;
  readonly reply = new ReplyWriter();
  readonly server: ServerContext;
  readonly facts = {
    stateBits: () => this.access.stateBits(),
    diskErrorText: () => '',
    stopsWritesAfterFailedSave: () => false,
  };
  private readonly args = new Args();
  private readonly reader = new RequestReader();
  readonly watches: Watches;
  readonly blocked: BlockedClients;

  constructor(rig: WorkerRig, worker: number, rings: SharedArrayBuffer[][], options: Required<RigOptions>) {
    const thread = FIRST_WORKER + worker;
    const access = (this.access = new ShardAccess(rig.shared, thread, FIRST_WORKER + options.workers, systemPlatform));
    const counters = new Counters(Counters.createMemory(COUNTER_NAMES, 2), COUNTER_NAMES, 2);
    const journals = options.journals();
    const clients = new ClientRecords(rig.clients, worker);
    const interests = access.interestTables(rig.shared, clients.watchWords);
    const pushes = new PushHub({
      memory: rig.pubsub,
      worker,
      workers: options.workers,
      hashKey: HASH_KEY,
      wakeWorker() {},
      isOpen: () => true,
      byId: () => null,
      markAllChanges() {},
    });
    // The test must resume any cleanup that takes more than one event loop iteration. A time slice expires only if the
    // test has installed its own clock, because the OS may suspend this thread at any time.
    const cleanup = new DeferredCleanup(
      () => (rig.uptimeMs === systemClock.uptimeMs ? 0 : rig.uptimeMs()),
      () => {},
    );
    const store = new ScriptStore(rig.scripts);
    const scripting = new ScriptRuntime(
      store,
      () =>
        new CompiledEngine({
          heapBytes,
          host: this.dispatcher.scripts,
          shared: store,
          version: REDIS_VERSION,
          uptimeMs: () => rig.uptimeMs(),
        }),
      () => {},
    );
    const users = threadUsers(rig.users, COMMANDS, rig.settings, access);
    const slowLog = new SlowLog(rig.slowLog);
    const makeContext: WorkerDeps['makeContext'] = (own) =>
      ({
        ...own,
        placement: null,
        features: {},
        commands: COMMANDS,
        scripting,
        uptimeMs: () => rig.uptimeMs(),
        thread,
        control: { log() {}, logAt() {}, afterFlushAll() {}, isStuck: () => false },
        pushes,
        replication: new StreamLog(createReplicationMemory(1, 'a'.repeat(40), 2 ** 22), () => {}),
        cleanup,
        commandStats: new CommandStats(createCommandStats(COMMANDS.byId.length, 1), 0),
        errorStats: new ErrorStats(createErrorStats(1), 0),
        latencyHistograms: new LatencyHistograms(createLatencyHistograms(COMMANDS.byId.length, 1), 0),
        latencyEvents: new LatencyEvents(createLatencyEvents()),
        topology: new SharedJson(createGrowingMemory(64)),
        shardLoads: new ShardLoads(createShardLoads(options.shards, 1), 0),
        aclLog: new AclLog(rig.aclLog),
        ownCounters: counters.own(0),
        slowLog,
        // Only connections write to the size logs, and the rig has no connections, so the slow log serves as a
        // placeholder.
        sizeLogs: new SizeLogs(slowLog, slowLog, rig.settings, () => rig.nowMs),
        machine: systemPlatform.machine,
        random: systemPlatform.random,
        hotKeys: new HotKeys(createHotKeys(1), 0, rig.settings, new HalfSipHash(1, 2), () => rig.nowMs, systemPlatform),
        settings: rig.settings,
        databases: DATABASES,
        clients,
        spaces: access.spaces,
        shards: options.shards,
        nowMs: () => rig.nowMs,
        monotonicMs: () => rig.nowMs,
      }) as unknown as ServerContext;
    const bells = access.doorbells;
    const made = createWorker({
      commands: COMMANDS,
      shared: rig.shared,
      access,
      settings: new CommandSettings(rig.settings, access),
      interests,
      journals,
      clients,
      users,
      pushes,
      scripting,
      cleanup,
      args: this.args,
      reply: this.reply,
      counters: counters.own(0),
      makeContext,
      random32: () => rig.random32(),
      nowMs: () => rig.nowMs,
      monotonicMs: () => rig.nowMs,
      uptimeMs: () => rig.uptimeMs(),
      cpuMs: () => rig.uptimeMs(),
      scheduleBlocked() {},
      awaitJournal() {},
      fail: (error) => {
        throw error;
      },
      facts: this.facts,
      rings: {
        worker,
        to: rings[worker].map((memory, to) =>
          to === worker ? null : new RingWriter(memory, bells[FIRST_WORKER + to], MAX_MESSAGE_BYTES),
        ),
        from: rings.map((row, from) =>
          from === worker ? null : new RingReader(row[worker], bells[FIRST_WORKER + from], MAX_MESSAGE_BYTES),
        ),
        wakeSelf() {},
      },
    });
    this.raft = rig.raftMemory && new RaftPlacement(new SharedRaftState(rig.raftMemory), made);
    if (rig.slotTable !== null) new SlotPlacement(rig.slotTable, made);
    this.executor = made.executor;
    this.watches = made.watches;
    this.blocked = made.blocked;
    this.server = made.server;
    this.dispatcher = made.dispatcher;
    this.rig = rig;
  }
  private readonly rig: WorkerRig;

  connect(): RigClient {
    return new RigClient(this);
  }

  /**
   * Sends one command. Returns the reply and appends it to the client's replies, or returns null if the command is
   * parked.
   */
  send(client: RigClient, ...words: (string | number | Buffer)[]): string | null {
    const parts: Buffer[] = [Buffer.from(`*${words.length}\r\n`)];
    for (const word of words) {
      const bytes = Buffer.isBuffer(word) ? word : Buffer.from(String(word), 'latin1');
      parts.push(Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from('\r\n'));
    }
    const frame = Buffer.concat(parts);
    this.reader.authenticated = true;
    this.reader.read(frame, 0, frame.length, this.args);
    this.executor.time.quantumClockMs = this.rig.nowMs;
    this.access.usage.advance(this.rig.nowMs);
    const outcome = this.dispatcher.dispatch(client.session, this.args);
    this.dispatcher.notifyThreads();
    // Overwrite the request, as a connection does when it reuses its read buffer for the next quantum.
    frame.fill(0);
    if (outcome !== ANSWERED) {
      this.executor.dependencies.clear();
      return null;
    }
    client.shown = this.shown();
    client.positions = this.takeTouched();
    const text = this.reply.buf.toString('latin1', 0, this.reply.pos);
    this.reply.rewind(0);
    client.replies.push(text);
    return text;
  }

  shown(): number[] {
    const { shown, waits } = this.executor.dependencies;
    return Array.from(shown, (position, shard) => (waits[shard] === 0 ? 0 : position));
  }

  takeTouched(): number[] {
    const touched = [...this.executor.dependencies.touched.subarray(0, this.executor.dependencies.touchedCount)].sort();
    this.executor.dependencies.clear();
    return touched;
  }
}

export class WorkerRig {
  readonly shared: SharedMemory;
  readonly journals: StubJournal[];
  readonly workers: RigWorker[];
  readonly settings = new SettingsStore(SettingsStore.create({}));
  readonly slowLog = createSlowLog();
  readonly aclLog = createAclLog();
  readonly users = createUsers(2 ** 20);
  readonly scripts = createScriptStore(2 ** 20);
  readonly clients: ClientRecordsMemory;
  readonly pubsub: PubsubMemory;
  /** Gives access to the latches as a thread that is not a worker. */
  readonly outside: ShardAccess;
  readonly raftMemory: RaftMemory | null;
  readonly slotTable: SlotTable | null;
  nowMs = 1_700_000_000_000;
  /** The clock that measures command durations. */
  uptimeMs: () => number = systemClock.uptimeMs;
  private seed = 1;

  constructor(options: RigOptions = {}) {
    const full: Required<RigOptions> = {
      workers: options.workers ?? 1,
      shards: options.shards ?? 1,
      hasRaft: options.hasRaft ?? false,
      isCluster: options.isCluster ?? false,
      arenaBytes: options.arenaBytes ?? 2 ** 30,
      journals: options.journals ?? (() => this.journals as unknown as Journal[]),
    };
    const { workers, shards } = full;
    this.shared = createSharedMemory({
      shards,
      workers,
      databases: DATABASES,
      arenaBytes: full.arenaBytes,
      // With an explicit capacity, each shard gets its own page pool, so that a test can fill one shard at a time.
      pools: options.arenaBytes === undefined ? 1 : shards,
      hasSlotIndex: full.isCluster,
      hashKey: HASH_KEY,
    });
    this.raftMemory = full.hasRaft ? createGatedRaftMemory(this.shared) : null;
    this.slotTable = full.isCluster ? new SlotTable(createSlotTable(), this.shared) : null;
    this.journals = Array.from({ length: shards }, (_, shard) => new StubJournal(shard));
    const rings = Array.from({ length: workers }, () =>
      Array.from({ length: workers }, () => createRingMemory(RING_BYTES)),
    );
    this.clients = createClientRecords(workers, workers * 16);
    this.pubsub = createPubsubMemory(workers, shards, 2 ** 20);
    this.workers = rings.map((_, worker) => new RigWorker(this, worker, rings, full));
    this.outside = new ShardAccess(this.shared, FIRST_WORKER + workers, FIRST_WORKER + workers, systemPlatform);
  }

  random32(): number {
    return (this.seed = (Math.imul(this.seed, 1664525) + 1013904223) >>> 0);
  }

  /** Polls all workers until no messages are in flight between them. */
  poll(): void {
    for (let round = 0; round < 64; round++) for (const worker of this.workers) worker.dispatcher.poll();
  }

  /** Caches the keys that `keyOf` has found, per shard. */
  private readonly keys: string[][] = [];
  private keyCount = 0;

  /** Returns the n-th key that belongs to this shard. */
  keyOf(shard: number, n = 0): string {
    while (this.keys[shard]?.[n] === undefined) {
      const key = Buffer.from(`k${this.keyCount++}`);
      (this.keys[shardOfSlot(slotOf(key, 0, key.length), this.journals.length)] ??= []).push(key.toString());
    }
    return this.keys[shard][n];
  }
}
