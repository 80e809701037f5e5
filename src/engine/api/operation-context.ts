/**
 * The state of the operation that one executor is running. Handlers see only a part of it (command-context.ts), and
 * only the engine assigns its fields. Each executor reuses its instance for every operation.
 *
 *   enter ─► one operation or several, of the same client ─► exit
 *
 *   begin ─► the handler runs ─► stageEffects ─┬─► publish ─► the caller releases the latches
 *                 ▲                            │
 *                 └─── beginNextCommand ◄──────┘   EXEC and scripts: the next command of the same operation
 *
 * Invariant 1: while a handler runs, this thread holds the latches of all shards in `commandShards`.
 * Invariant 2: the records of an operation become visible together, after all of them are written
 *              (rule "closed records").
 * Invariant 3: outside `enter` and `exit` there is no session, so no operation runs with another client's rights.
 */

import { newArray } from '../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import { mustAllocate } from '../../env/thrown.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EPOCH } from '../../storage/journal/epochs.ts';
import { type KeyEvent, LIFECYCLE_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { slotOf } from '../../storage/keyspace/slot.ts';
import type { LatchSet } from '../../storage/shard/latch-set.ts';
import { ANY_RULES, DURABILITY_RULES, MEMORY_RULES, rulesTextOf } from '../../storage/shard/rules-text.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { type ReadonlyShardList, ShardList } from '../../storage/shard/shard-list.ts';
import { INTEREST, NOTIFY, PROCESS, SHARD, STATE } from '../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import type { ReadTracking } from '../pubsub/read-tracking.ts';
import type { ScriptRuntime } from '../scripting/script-runtime.ts';
import { COUNTER } from '../stats/server-counters.ts';
import { Budget, type BudgetKind, NO_SHARD_LIMITS, type ShardLimits } from './budget.ts';
import type { CommandSettings } from './command-settings.ts';
import { LargeValues } from './large-values.ts';
import { FROM_CLIENT, type Origin } from './origin.ts';
import { removeExpiredKey } from './records/expired-keys.ts';
import { KeyChanges } from './records/key-changes.ts';
import { KeyVersions } from './records/key-versions.ts';
import { ModifiedKeys } from './records/modified-keys.ts';
import type { RecordSink } from './records/record-sink.ts';
import { type RecordWriter, STARTED_WRITE } from './records/record-writer.ts';
import { type RecordingOperation, Records } from './records/records.ts';
import type { StreamSink } from './records/stream-sink.ts';
import { recordDeletion } from './records/value-record.ts';
import { DurabilityRules } from './rules/durability-rules.ts';
import { MemoryRules } from './rules/memory-rules.ts';
import type { Placement } from './session/placement.ts';
import type { ReadView } from './session/read-view.ts';
import type { Session } from './session/session.ts';
import type { CommandInfo } from './spec/command-info.ts';

// Copied to module-local constants, which V8 compiles to immediate operands.
const HITS = COUNTER.keyspaceHits;
const MISSES = COUNTER.keyspaceMisses;
const DURABILITY_VERSION = PROCESS.durabilityRules;
const SETTLING_OR_KEY_LOCKS = INTEREST.settling | INTEREST.locks;
const MEMORY_VERSION = PROCESS.memoryRules;

export interface OperationContextDeps {
  /** The thread's view of the shards. An attached thread has no `versions`. */
  access: Pick<ShardAccess, 'spaces' | 'shardOfSlot' | 'headers' | 'process'> &
    Partial<Pick<ShardAccess, 'versions' | 'latched'>>;
  settings: CommandSettings;
  /** The sinks that receive the records of changes. If there are none, nothing is recorded. */
  sinks?: readonly RecordSink[];
  /** An additional sink that receives the records only while the change stream has readers. */
  stream?: StreamSink;
  /** This thread's counters. */
  counters: Float64Array;
  args: Args;
  reply: ReplyWriter;
  random32: () => number;
  scripting?: ScriptRuntime;
  reads?: ReadTracking;
  listeners?: ChangeListeners | null;
  /** See OperationContext.loadedMs. */
  loadedMs?: number;
  /**
   * Set for the context that serves blocked clients during the operations of this other context. The other context's
   * operation then also reports the keys that the blocked clients change.
   */
  servesFor?: OperationContext;
}

/**
 * Receives notifications of changes while the operation's latches are held. No method may block
 * (rule "nothing fails under a latch").
 */
export interface ChangeListeners {
  /** Called before a database of a latched shard is flushed. */
  flushing(ctx: OperationContext, ks: Keyspace, db: number): void;
  /**
   * Called before two databases of a latched shard are swapped. `b` may be a hidden database that clients cannot
   * select.
   */
  swapping(ctx: OperationContext, ks: Keyspace, a: number, b: number): void;
  /** Called when a command reads key argument `arg` and the key does not exist. */
  missed(ctx: OperationContext, ks: Keyspace, arg: number): void;
  /**
   * Called after the operation's records are published, if `ctx.modified` is not empty. The listener must also process
   * keys that are added to that list during the call.
   */
  touched(ctx: OperationContext): void;
}

/** Implements CommandContext, and the life cycle of an operation. */
export class OperationContext implements RecordingOperation {
  readonly spaces: readonly Keyspace[];
  /** The shard of each hash slot. */
  readonly shardOfSlot: Uint8Array;
  /**
   * The current settings. The outcome of a record must not depend on them, because they may differ during a replay (see
   * `isRecord`).
   */
  readonly settings: CommandSettings;
  readonly records: Records;
  /** This thread's counters. */
  readonly counters: Float64Array;
  private readonly random: () => number;
  private readonly ownArgs: Args;
  private readonly ownReply: ReplyWriter;

  /**
   * The operation's time in Unix ms. It is constant during the operation, and never earlier than the time of its shards
   * (rule "time per shard").
   */
  nowMs = 0;
  /** The monotonic time of the current quantum in ms, used to measure the age of unsynced records. */
  monotonicMs = 0;
  /** The epoch that a batch has entered with its tickets (epochs.ts). With NO_EPOCH, each publication enters one. */
  epoch = NO_EPOCH;
  db = 0;
  args: Args;
  reply: ReplyWriter;
  /** Keyspace of the last lookup. */
  ks: Keyspace;
  /** The entry that typedRead or typedWrite found, or 0 if the key does not exist. */
  entry: Handle = 0;
  /** The number of changes made by the running command. If it is 0, the command itself is not recorded. */
  dirty = 0;
  /** CLIENT NO-TOUCH: reads do not update the access time. */
  noTouch = false;
  /** Only `enter`, `exit` and `dedicateTo` assign the origin and the session. */
  origin = FROM_CLIENT;
  /**
   * The session of the client whose command runs. It is null for a run from another worker, a blocked client and
   * background work, so use it only in commands that always run on their client's thread
   * (CommandSpec.runsOnClientThread).
   */
  session: Session | null = null;
  private baseOrigin = FROM_CLIENT;
  private isEntered = false;
  private readonly latched: LatchSet | undefined;
  /**
   * The time at which the replay started, in Unix ms. It becomes the access time of all keys that the replayed records
   * use.
   */
  loadedMs: number;
  /** True if the running command may modify data. */
  writes = false;
  /** True if the operation may consist of several commands (EXEC, scripts). Their records form one transaction. */
  isCompound = false;
  /**
   * True if the commands are called by a script. The script's flags then decide whether they may run when the memory
   * limit is reached (src/engine/dispatch/atomic/scripts.ts).
   */
  inScript = false;
  /** Scripts and functions of this thread. Null on an attached thread. */
  readonly scripting: ScriptRuntime | null;
  /** True if a blocking command may block its client. False in EXEC and scripts. */
  mayBlock: boolean;
  /** True if this context runs the commands of blocked clients. They may read only keys in latched shards. */
  readonly servesWaiter: boolean;
  /** Tracks the running command's large string values, whose bytes are copied while no latch is held. */
  readonly large = new LargeValues();
  /** The process-wide shared state, indexed by PROCESS. */
  readonly process: Int32Array;
  /**
   * Decides which commands and shards this node may serve. Null on a standalone server and in a context that applies
   * records.
   */
  placement: Placement | null = null;
  /**
   * An Int32 view of each shard's header. SHARD.interest indicates whether clients are blocked on keys or watch keys in
   * that shard.
   */
  readonly headerWords: readonly Int32Array[];
  /** A Float64 view of each shard's header (fields: SHARD_F64), indexed by shard. */
  readonly headerTimes: readonly Float64Array[];
  /** The listeners that are notified of changes, or null if no client can wait, watch or subscribe (replay, tests). */
  listeners: ChangeListeners | null;
  /** Called under all latches when an operation with FLUSHALL has been published. Null during a replay. */
  afterFlushAll: (() => void) | null = null;
  private hasFlushedAll = false;
  /**
   * INTEREST and NOTIFY bits, read when the operation began. If 0, no client needs to be notified of changes, so
   * modified keys are not collected.
   */
  listening = 0;
  /** Set when a lookup encounters an expired key or hash field (see `Executor.runShared`). */
  hasMetExpiry = false;
  /** The table of keys read by clients with CLIENT TRACKING, or null if tracking is not possible (replay, tests). */
  readonly reads: ReadTracking | null;
  /** Keys that the operation has changed, if `listening` is not 0. */
  readonly modified: ModifiedKeys;
  readonly keyChanges: KeyChanges;
  /** `keyChanges` if it was enabled when the operation began, otherwise null. */
  changes: KeyChanges | null = null;
  /** Tracks key versions and histories. Null on an attached thread. */
  readonly versions: KeyVersions | null;
  /**
   * If set, the running command reads from this snapshot view instead of the current data, and `nowMs` is the time of
   * the view.
   */
  readView: ReadView | null = null;
  /** The shards' memory limits, passed to new budgets. */
  shardLimits: ShardLimits = NO_SHARD_LIMITS;
  /**
   * The budget of the running command or step. It is created on first access to `budget`, so it stays null for most
   * commands.
   */
  openBudget: Budget | null = null;

  /** Durability rules of this operation (rule "durability by key"), or null if there are none. */
  rules: DurabilityRules | null = null;
  /** The value of PROCESS.durabilityRules when `rules` was last read. */
  private rulesVersion = 0;
  /** The memory rules of this operation, or null if there are none. */
  memoryRules: MemoryRules | null = null;
  private memoryVersion = 0;
  /** The hash and the shard of each key, by argument index. The router fills both before the command runs. */
  hashes = new Int32Array(64);
  shardOfArg = new Int32Array(64);
  /**
   * The route of the running command or background step: the shards that it uses. Only ShardRouter changes the route.
   * An operation of several commands may have latched more shards, which its LatchSet lists.
   */
  readonly commandShards: ReadonlyShardList;

  /** True if the running command has emitted explicit effects, in which case the command itself is not recorded. */
  hasExplicitEffects = false;

  constructor(deps: OperationContextDeps) {
    const { spaces, headers, process, versions } = deps.access;
    this.spaces = spaces;
    this.shardOfSlot = deps.access.shardOfSlot;
    this.latched = deps.access.latched;
    this.process = process;
    this.headerWords = headers.map(({ i32 }) => i32);
    this.headerTimes = headers.map(({ f64 }) => f64);
    this.versions = versions === undefined ? null : new KeyVersions(this, versions, process);
    this.scripting = deps.scripting ?? null;
    this.reads = deps.reads ?? null;
    this.listeners = deps.listeners ?? null;
    this.loadedMs = deps.loadedMs ?? 0;
    this.servesWaiter = deps.servesFor !== undefined;
    this.mayBlock = !this.servesWaiter;
    this.settings = deps.settings;
    this.records = new Records(deps.sinks ?? [], deps.stream);
    this.counters = deps.counters;
    this.args = this.ownArgs = deps.args;
    this.reply = this.ownReply = deps.reply;
    this.random = deps.random32;
    this.modified = deps.servesFor?.modified ?? new ModifiedKeys();
    this.keyChanges = deps.servesFor?.keyChanges ?? new KeyChanges(spaces.length);
    this.ks = spaces[0];
    this.commandShards = new ShardList(spaces.length);
  }

  get shards(): number {
    return this.spaces.length;
  }

  /** True if the running command uses several shards. */
  get isCrossShard(): boolean {
    return this.commandShards.count > 1;
  }

  /**
   * The access time to store for the keys that the command uses, in Unix ms: `nowMs`, or `loadedMs` during a replay
   * (where `nowMs` is 0).
   */
  get usedMs(): number {
    return this.nowMs === 0 ? this.loadedMs : this.nowMs;
  }

  /**
   * The cutoff for expiry checks: expiry times at or before it have passed. It is 0 for a record, because the
   * record may be applied late and be followed by a PERSIST.
   */
  get expiryMs(): number {
    return this.isRecord ? 0 : this.nowMs;
  }

  /** True if the command has already succeeded once, because it comes from a journal or from upstream. */
  get isRecord(): boolean {
    return this.origin.replaysRecords || this.origin.obeysUpstream;
  }

  /** The maximum length of a string. Records are exempt, because they may have been written under a higher limit. */
  get maxBulkBytes(): number {
    return this.isRecord ? Number.MAX_SAFE_INTEGER : this.settings.maxBulkBytes;
  }

  /**
   * True if the client connected through a port that is dedicated to one worker. Valid only for commands with
   * `runsOnClientThread`.
   */
  get isAtNode(): boolean {
    return this.session !== null && this.session.nodePort >= 0;
  }

  /**
   * The resource budget of the running command or background step, created on first access. Stepped code must keep its
   * own reference, because the context runs other commands between steps.
   */
  get budget(): Budget {
    return (this.openBudget ??= this.newBudget('onePiece', this.args, this.reply));
  }

  /** True if a latched shard has unserved blocked clients or locked keys, which can delay commands. */
  get hasSettlingOrKeyLocks(): boolean {
    return (this.listening & SETTLING_OR_KEY_LOCKS) !== 0;
  }

  /** True if the running command has changed keys that have a history, and their entries have not been stored yet. */
  get owesHistory(): boolean {
    return this.versions?.hasPending === true;
  }

  /** Returns true, once, if the last command was charged so much work that a pipeline should yield to other clients. */
  takeLongWork(): boolean {
    if (this.openBudget === null || this.openBudget.work < THRESHOLDS.workPerStep) return false;
    this.openBudget = null;
    return true;
  }

  /** Creates a budget for a command whose reply will be written at the current end of `reply`. */
  newBudget(kind: BudgetKind, { starts, ends, count }: Args, reply: ReplyWriter): Budget {
    const argumentBytes = count === 0 ? 0 : ends[count - 1] - starts[0];
    return new Budget(this.isRecord ? 'record' : kind, this.shardLimits, argumentBytes, reply.max - reply.pos);
  }

  /** Starts a step of background work with a new budget. The caller holds the latch of the step's shard. */
  beginBackgroundStep(): void {
    this.refreshRules();
    this.openBudget = new Budget('onePiece', this.shardLimits);
  }

  /** Returns a random unsigned 32-bit integer. */
  readonly random32 = (): number => this.random();

  // ---- the client

  /**
   * Sets the client and the origin of the following operations, until `exit`. `session` is null if the client is on
   * another worker, or if there is none. `tracks` is true if the keys that the client reads must be tracked.
   */
  enter(session: Session | null, tracks = false, origin = this.baseOrigin): void {
    if (ASSERTS_LATCHES) this.assertExited('when the next client enters');
    this.isEntered = true;
    this.session = session;
    this.origin = origin;
    if (session !== null) this.reads?.begin(session, tracks);
  }

  exit(): void {
    this.isEntered = false;
    this.session = null;
    this.origin = this.baseOrigin;
    this.reads?.end();
  }

  /** Makes `origin` apply outside `enter` and `exit` as well, for a context that only replays records. */
  dedicateTo(origin: Origin): void {
    this.origin = this.baseOrigin = origin;
  }

  /** Asserts invariant 3. `moment` is appended to the error message, as in "after a command". */
  assertExited(moment: string): void {
    if (this.isEntered || this.session !== null) this.latched?.violate(`a client's session is still set ${moment}`);
  }

  // ---- an operation and its commands

  /**
   * Starts an operation on `shards`, whose latches the caller holds or has tickets for. Each command must be routed
   * before it runs.
   */
  begin(
    args: Args,
    reply: ReplyWriter,
    db: number,
    nowMs: number,
    noTouch: boolean,
    shards = this.commandShards,
  ): void {
    this.beginNextCommand(args, db, noTouch);
    this.reply = reply;
    this.nowMs = nowMs;
    this.listening = this.listeners === null ? 0 : this.interest(shards);
    this.changes = this.keyChanges.isOn ? this.keyChanges : null;
    this.refreshRules();
  }

  /**
   * Starts an operation that runs no command, such as expiry, on the latched `commandShards`. `writes` is true if the
   * operation has waited for the journal like a write command.
   */
  beginBackground(db: number, nowMs: number, writes: boolean): void {
    this.begin(this.ownArgs, this.ownReply, db, nowMs, true);
    this.writes = writes;
  }

  /** Starts the next operation within the same latch acquisition, reusing the rest of the state that `begin` set up. */
  beginNext(args: Args): void {
    this.args = args;
    this.dirty = 0;
    this.hasExplicitEffects = false;
    this.openBudget = null;
  }

  /** Starts the next command of the same operation. Staged records and modified keys are retained. */
  beginNextCommand(args: Args, db: number, noTouch: boolean): void {
    this.beginNext(args);
    this.db = db;
    this.noTouch = noTouch;
  }

  /**
   * Stages the command itself as a record if it changed data and emitted no explicit effects. Call it after each
   * command. The record of a part (command-parts.ts) goes only to the journals.
   */
  stageEffects(command: CommandInfo | null, isPart = false): void {
    this.counters[COUNTER.changes] += this.dirty;
    if (this.dirty > 0 && !this.hasExplicitEffects && command !== null)
      (isPart ? this.records.journals : this.records).takeCommand(this, command);
    if (this.rules !== null) this.records.endCommand(this);
    // Store the history entries after each command to keep them in the order of the changes: the command may have
    // deleted or renamed the history key itself.
    if (this.owesHistory) this.versions!.storeHistory();
  }

  /**
   * Completes the operation: publishes the staged records as one transaction, then notifies the listeners. Call it
   * exactly once, before the latches are released. Returns true if anything was journalled.
   */
  publish(): boolean {
    const isRecorded = this.records.publish(this);
    this.changes?.clear();
    this.notifyListeners();
    if (this.hasFlushedAll) {
      this.hasFlushedAll = false;
      this.afterFlushAll?.();
    }
    return isRecorded;
  }

  /** Notifies the listeners of the modified keys. Before `publish`, this is allowed only while pushes are deferred. */
  notifyListeners(): void {
    if (this.modified.count === 0) return;
    this.listeners!.touched(this);
    this.modified.clear();
  }

  /** Discards the staged records and modified keys after the operation has rolled back its changes. */
  discardEffects(): void {
    this.records.discard();
    this.changes?.clear();
    this.dirty = 0;
    this.hasExplicitEffects = this.hasFlushedAll = false;
    this.modified.clear();
  }

  private readRules(process: Int32Array): void {
    const version = Atomics.load(process, DURABILITY_VERSION);
    const text = rulesTextOf(process, DURABILITY_RULES, version);
    if (text === null) return;
    this.rulesVersion = version;
    this.rules = (version & ANY_RULES) !== 0 && !this.origin.replaysRecords ? new DurabilityRules(text) : null;
  }

  private readMemoryRules(process: Int32Array): void {
    const version = Atomics.load(process, MEMORY_VERSION);
    const text = rulesTextOf(process, MEMORY_RULES, version);
    if (text === null) return;
    this.memoryVersion = version;
    this.memoryRules = (version & ANY_RULES) !== 0 ? new MemoryRules(text) : null;
    for (const ks of this.spaces) ks.accounts.follow(this.memoryRules);
  }

  /**
   * Reloads the durability and memory rules if they have changed. This is also needed before handling the reply of a
   * command that another thread ran, because this thread may not have run a command since the change.
   */
  refreshRules(): void {
    const { process } = this;
    if (process[DURABILITY_VERSION] !== this.rulesVersion) this.readRules(process);
    if (process[MEMORY_VERSION] !== this.memoryVersion) this.readMemoryRules(process);
  }

  /** True if DEBUG has disabled the checksum validation of RESTORE payloads. */
  get skipsChecksums(): boolean {
    return this.process[PROCESS.checksumsSkipped] !== 0;
  }

  /**
   * Computes the bits for `listening`. They must be read under the latches, because clients register their interest
   * under the same latches (rule "watches live in the shard").
   */
  private interest({ ids, count }: ReadonlyShardList): number {
    let bits = this.process[PROCESS.notify];
    this.records.follow((bits & NOTIFY.stream) !== 0);
    bits &= ~NOTIFY.stream;
    for (let i = 0; i < count; i++) bits |= this.headerWords[ids[i]][SHARD.interest];
    return bits;
  }

  /**
   * Returns true if the process-wide state that `begin` read (rules, and whether the change stream is active) is
   * unchanged. An operation that began without a latch checks this after acquiring one.
   */
  isCurrent(): boolean {
    const { process } = this;
    return (
      this.records.isStreaming === ((process[PROCESS.notify] & NOTIFY.stream) !== 0) &&
      process[DURABILITY_VERSION] === this.rulesVersion &&
      process[MEMORY_VERSION] === this.memoryVersion
    );
  }

  /**
   * Grows `hashes` and `shardOfArg` to at least `count` elements. Their contents are preserved, because the command may
   * already have been routed.
   */
  reserveForArgs(count: number): void {
    if (this.hashes.length >= count) return;
    const size = 1 << (32 - Math.clz32(count - 1));
    const { hashes, shardOfArg } = this;
    [this.hashes, this.shardOfArg] = [newArray(Int32Array, size), newArray(Int32Array, size)];
    this.hashes.set(hashes);
    this.shardOfArg.set(shardOfArg);
  }

  /** Returns the shard of the key bytes[start, end). */
  shardOfKey(bytes: Buffer, start: number, end: number): number {
    return this.shardOfSlot[slotOf(bytes, start, end)];
  }

  /** See Placement. */
  get hasRegions(): boolean {
    return this.placement?.hasRegions === true;
  }

  /** See Placement. */
  get splitsBySlot(): boolean {
    return this.placement?.splitsBySlot === true;
  }

  /** Returns true if the running command may use this shard, and false if the shard belongs to another region. */
  mayUse(shard: number): boolean {
    return this.placement === null || this.servesWaiter || this.placement.mayUse(shard);
  }

  /** Returns true if this node may initiate changes, such as expiry, in the latched shard `shard`. */
  leads(shard: number): boolean {
    return this.placement === null || this.placement.leads(shard);
  }

  /**
   * Returns true if blocked clients must be served before another operation uses the shard (rule "serve before
   * release").
   */
  isSettling(shard: number): boolean {
    return (this.headerWords[shard][SHARD.interest] & INTEREST.settling) !== 0;
  }

  // ---- finding keys

  /**
   * Returns the keyspace of key argument `arg` and makes it the current `ks`. For a write, subsequent allocations are
   * charged to the memory rule of that key in database `db`.
   */
  space(arg: number, db: number = this.db): Keyspace {
    this.ks = this.spaces[this.shardOfArg[arg]];
    if (this.memoryRules !== null && this.writes) this.charge(db, arg);
    return this.ks;
  }

  /** Attributes the handler's subsequent allocations and frees to the memory rule of key argument `arg`. */
  private charge(db: number, arg: number): void {
    this.ks.accounts.charge(db, this.args.buf, this.args.starts[arg], this.args.ends[arg]);
  }

  spaceOf(shard: number): Keyspace {
    return this.spaces[shard];
  }

  hashOf(arg: number): number {
    return this.hashes[arg];
  }

  /**
   * Reserves memory in the shard of the last lookup, before the first change (rule "nothing fails under a latch").
   * Returns false if the shard is full.
   */
  reserve(bytes: number): boolean {
    return this.ks.reserve(bytes);
  }

  /**
   * Looks up key argument `arg` for reading. Returns its entry, or 0 if the key does not exist or has expired. Removes
   * an expired key, counts a keyspace hit or miss, and updates the access time.
   */
  findRead(arg: number): Handle {
    const h = this.findWriteIn(this.db, arg);
    if (h === 0) {
      this.counters[MISSES]++;
      if (this.listening !== 0) this.listeners!.missed(this, this.ks, arg);
      return 0;
    }
    this.counters[HITS]++;
    if (!this.noTouch) this.ks.touch(h);
    return h;
  }

  /** Works like findRead, but does not update the access time. */
  findPeek(arg: number): Handle {
    const h = this.findWriteIn(this.db, arg);
    this.counters[h === 0 ? COUNTER.keyspaceMisses : COUNTER.keyspaceHits]++;
    if (h === 0 && this.listening !== 0) this.listeners!.missed(this, this.ks, arg);
    return h;
  }

  /** Like findRead, but for commands that write. Does not count a keyspace hit or miss. */
  findWrite(arg: number): Handle {
    const h = this.findWriteIn(this.db, arg);
    if (h !== 0 && !this.noTouch) this.ks.touchWritten(h);
    return h;
  }

  findWriteIn(db: number, arg: number): Handle {
    if (this.readView !== null) return this.findInView(this.readView, db, arg);
    const ks = (this.ks = this.spaces[this.shardOfArg[arg]]);
    const args = this.args;
    if (this.memoryRules !== null && this.writes) this.charge(db, arg);
    const h = ks.find(db, this.hashes[arg], args.buf, args.starts[arg], args.ends[arg]);
    if (h === 0 || !this.isExpired(ks, h)) return h;
    removeExpiredKey(this, ks, db, h);
    return 0;
  }

  private findInView(readView: ReadView, db: number, arg: number): Handle {
    const { buf, starts, ends } = this.args;
    return readView.find(this, this.shardOfArg[arg], db, this.hashes[arg], buf.subarray(starts[arg], ends[arg]));
  }

  isExpired(ks: Keyspace, h: Handle): boolean {
    const expiry = ks.expiryOf(h);
    return expiry >= 0 && expiry <= this.nowMs && !this.isRecord;
  }

  /** Records that a lookup has found an expired key or hash field. */
  signalExpired(): void {
    this.hasMetExpiry = true;
  }

  /** See Placement.hides. */
  isHidden(ks: Keyspace, h: Handle): boolean {
    return this.placement?.hides(ks, h) === true;
  }

  // ---- reporting changes

  /**
   * Empties a database of a latched shard and returns the number of keys removed. The memory is freed later,
   * incrementally.
   */
  flush(ks: Keyspace, db: number): number {
    if (this.listening !== 0) this.listeners!.flushing(this, ks, db);
    this.versions?.shards[ks.shard].gaps.markReplaced(db, this.usedMs);
    return ks.flush(db);
  }

  /** Reports that all databases of the command's shards have been flushed. */
  signalFlushAll(): void {
    this.hasFlushedAll ||= this.commandShards.count === this.shards;
  }

  /**
   * Reports that the key in argument `arg` was modified. Every handler must call this once per modified key; otherwise
   * nothing is journalled and no client is notified. `changes` is added to rdb_changes_since_last_save. Pass `db` if
   * the key is not in the command's database.
   */
  signalModified(arg: number, event: KeyEvent, changes = 1, db: number = this.db): void {
    this.dirty += changes;
    if (this.listening === 0) return;
    const { buf, starts, ends } = this.args;
    this.modified.add(this.spaces[this.shardOfArg[arg]], db, this.hashes[arg], buf, starts[arg], ends[arg], event);
  }

  /** Counts changes that modify no key argument, or whose keys are signalled separately. */
  countChanges(changes = 1): void {
    this.dirty += changes;
  }

  /** Reports that the command has locked keys, so that the remaining commands of an EXEC check the key locks. */
  signalKeyLocks(): void {
    this.listening |= INTEREST.locks;
  }

  /**
   * Like `signalModified`, but does not count a change. Use it for a key that is not an argument, or whose change is
   * already counted. The key's shard must be latched. `buf` may be a buffer of the keyspace.
   */
  signalKeyEvent(ks: Keyspace, db: number, buf: Buffer, start: number, end: number, event: KeyEvent | null): void {
    if (this.listening !== 0) this.modified.add(ks, db, ks.hasher.hash(buf, start, end), buf, start, end, event);
  }

  /** Enables or disables the `new` keyspace event (flag n of notify-keyspace-events). */
  signalNewKeys(on: boolean): void {
    const onNewKey = (ks: Keyspace, db: number, h: Handle): void => this.signalNewKey(ks, db, h);
    for (const ks of this.spaces) ks.onNewKey = on ? onNewKey : null;
  }

  private signalNewKey(ks: Keyspace, db: number, h: Handle): void {
    // Do not emit the event for keys that are being loaded.
    if (db >= ks.databases) return;
    if ((this.process[PROCESS.state] & STATE.loading) !== 0) return;
    // Keys from another node are created outside this context's operations, and that node has emitted the event.
    if (this.placement?.follows(ks.shard) || this.placement?.isLoading(ks.shard)) return;
    const { kBuf, kStart, kEnd } = ks;
    ks.key(h);
    this.modified.add(ks, db, ks.hashOf(h), ks.kBuf, ks.kStart, ks.kEnd, LIFECYCLE_EVENT.new);
    ks.kBuf = kBuf;
    ks.kStart = kStart;
    ks.kEnd = kEnd;
  }

  /** Reports that SWAPDB is about to swap two databases of a held shard. */
  signalSwap(ks: Keyspace, a: number, b: number): void {
    if (this.listening !== 0) this.listeners!.swapping(this, ks, a, b);
  }

  // ---- effects: records that replace the command

  /**
   * Returns true if any sink records changes to key argument `arg`. If not, the handler can skip building an effect.
   */
  isRecorded(arg: number): boolean {
    return this.records.isWanted(this.shardOfArg[arg]);
  }

  /**
   * Starts an effect on key argument `arg`, which is recorded instead of the command. The handler must write exactly
   * `argc` arguments to the returned writer.
   */
  effect(arg: number, argc: number): RecordWriter {
    return this.effectIn(this.spaces[this.shardOfArg[arg]], this.db, argc);
  }

  /** Like `effect`, but for any key in database `db` of a latched shard. */
  effectIn(ks: Keyspace, db: number, argc: number): RecordWriter {
    ks.arena.mustBeWritable();
    this.hasExplicitEffects = true;
    return this.records.start(this, ks, db, argc);
  }

  /** Prevents the command itself from being recorded, because the effects that it has emitted so far replace it. */
  replaceRecord(): void {
    this.hasExplicitEffects = true;
  }

  /** Starts one effect that applies to every shard, such as FLUSHALL. All shards must be latched. */
  effectInAll(db: number, argc: number): RecordWriter {
    this.hasExplicitEffects = true;
    return this.records.startForAll(this, db, argc);
  }

  /** Starts a record for a change to entry `h` that is not the effect of a command, such as expiry or eviction. */
  recordOnEntry(ks: Keyspace, db: number, h: Handle, argc: number): RecordWriter {
    this.changes?.addKey(ks.shard, ks.hashOf(h));
    this.versions?.markEntry(ks, db, h);
    return this.records.start(this, ks, db, argc);
  }

  /** Records the effect `DEL key` for key argument `arg`. */
  effectDelete(arg: number): void {
    recordDeletion(this.effect(arg, 2), this.args.buf, this.args.starts[arg], this.args.ends[arg]);
  }

  /**
   * Records the current value of key argument `arg`, or its absence, as the command's effect. With `isDeterministic`,
   * only the journals need the value, because the command has read other shards (`Records.journalInstead`).
   */
  effectValue(arg: number, isDeterministic = false, db: number = this.db): void {
    const records = isDeterministic ? this.records.journalInstead() : this.records;
    this.hasExplicitEffects ||= !isDeterministic;
    const { buf, starts, ends } = this.args;
    const ks = this.spaces[this.shardOfArg[arg]];
    const h = ks.find(db, this.hashes[arg], buf, starts[arg], ends[arg]);
    if (h === 0) recordDeletion(records.start(this, ks, db, 2), buf, starts[arg], ends[arg]);
    else mustAllocate(STARTED_WRITE, () => records.takeValue(this, ks, db, h));
  }
}
