/**
 * What a data handler works with: it finds keys, reports changed keys and names effects. Each thread reuses its object
 * for every operation.
 *
 *   begin ─► the handler runs ─► stageEffects ─┬─► publish ─► the caller releases the latches
 *                 ▲                            │
 *                 └─── beginNextOfBatch ◄──────┘   EXEC and scripts: the next command of the same operation
 *
 * Invariant 1: while a handler runs, this thread has the latches of all shards in `held`.
 * Invariant 2: the records of an operation become visible together, after all of them are written
 *              (rule "closed records").
 */

import { newArray } from '../../../native-free-shm/system-room.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { type KeyEvent, LIFE_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import type { PayloadBuild } from '../../storage/keyspace/rdb/payload-build.ts';
import { slotOf } from '../../storage/keyspace/slot.ts';
import { ANY_RULES, DURABILITY_RULES, MEMORY_RULES, rulesTextOf } from '../../storage/shard/rules-text.ts';
import { NOTIFY, PROCESS, SHARD, STATE } from '../../storage/shard/shared-memory.ts';
import type { ReadTracking } from '../pubsub/read-tracking.ts';
import type { ScriptRuntime } from '../scripting/script-runtime.ts';
import { COUNTER } from '../stats/server-counters.ts';
import { Budget, type BudgetKind, NO_SHARD_LIMITS, type ShardLimits, WORK_PER_STEP } from './budget.ts';
import type { CommandSettings } from './command-settings.ts';
import { LargeValues } from './large-values.ts';
import { removeExpiredKey } from './records/expired-keys.ts';
import { KeyChanges } from './records/key-changes.ts';
import type { KeyVersions } from './records/key-versions.ts';
import { ModifiedKeys } from './records/modified-keys.ts';
import type { RecordSink, RecordWriter } from './records/record-sink.ts';
import { type RecordingOperation, Records } from './records/records.ts';
import type { StreamSink } from './records/stream-sink.ts';
import { recordValue } from './records/value-record.ts';
import { DurabilityRules } from './rules/durability-rules.ts';
import { MemoryRules } from './rules/memory-rules.ts';
import type { Placement } from './session/placement.ts';
import type { ReadView } from './session/read-view.ts';
import type { Session } from './session/session.ts';
import type { CommandInfo } from './spec/command-info.ts';

// The compiler turns constants of this module into immediates.
const HITS = COUNTER.keyspaceHits;
const MISSES = COUNTER.keyspaceMisses;
const DURABILITY_VERSION = PROCESS.durabilityRules;
const MEMORY_VERSION = PROCESS.memoryRules;

export interface CommandContextDeps {
  /** The keyspace of each shard. */
  spaces: readonly Keyspace[];
  shardOfSlot: Uint8Array;
  settings: CommandSettings;
  /** The sinks that get the records of changes. Without any, nothing is recorded. */
  sinks?: readonly RecordSink[];
  /** The sink that also gets the records while the stream of changes has readers. */
  stream?: StreamSink;
  /** This thread's counters. */
  counters: Float64Array;
  args: Args;
  reply: ReplyWriter;
  random32: () => number;
  /** The list of another context of this thread, whose operation then also reports the keys that this one changes. */
  modified?: ModifiedKeys;
  /** The key changes of another context of this thread, if the two share them. */
  keyChanges?: KeyChanges;
}

/**
 * Is notified of changes, under the latches of the operation. No method may wait (rule "nothing fails under a latch").
 */
export interface ChangeListeners {
  /** Reports that a database of a held shard is about to be emptied. */
  flushing(ctx: CommandContext, ks: Keyspace, db: number): void;
  /** Reports that two databases of a held shard are about to be swapped. `b` may be a hidden one. */
  swapping(ctx: CommandContext, ks: Keyspace, a: number, b: number): void;
  /** Reports that a command wanted to read key argument `arg`, which does not exist. */
  missed(ctx: CommandContext, ks: Keyspace, arg: number): void;
  /**
   * Reports that the records of the operation are published, and `ctx.modified` has keys. Keys that are added during
   * the call are handled too.
   */
  touched(ctx: CommandContext): void;
}

/**
 * Gives a data handler its keys, its time and its effects. It is valid only during an operation, while the latches of
 * `held` are taken.
 */
export class CommandContext implements RecordingOperation {
  readonly spaces: readonly Keyspace[];
  /** The shard of each hash slot. */
  readonly shardOfSlot: Uint8Array;
  /** The outcome of a record must not depend on the settings, which may differ in a replay (see `isRecord`). */
  readonly settings: CommandSettings;
  readonly records: Records;
  /** This thread's counters. */
  readonly counters: Float64Array;
  private readonly random: () => number;

  /** Unix ms. Constant during an operation, and never before the time of its shards (rule "time per shard"). */
  nowMs = 0;
  /** The monotonic ms of the batch, by which the age of unsynced records is measured. */
  monotonicMs = 0;
  db = 0;
  args: Args;
  reply: ReplyWriter;
  /** Keyspace of the last lookup. */
  ks: Keyspace;
  /** The entry that typedRead or typedWrite found, or 0 if the key does not exist. */
  entry = 0;
  /** The number of changes by the running command. If it is 0, the command itself is not recorded. */
  dirty = 0;
  /** CLIENT NO-TOUCH: reads do not update the access time. */
  noTouch = false;
  /** Records of a journal are replayed; they are not commands of clients. */
  replaysRecords = false;
  /**
   * The command has already run on another server, whose data this one follows: it is not refused, and sees keys that
   * have expired.
   */
  obeysUpstream = false;
  /**
   * The major version of the Redis that first ran the record, for commands whose result depends on it. It is 0 for
   * records of Skein and Valkey, if the version is not known, and for commands of clients.
   */
  redisVersion = 0;
  /** The start of the replay, in unix ms. It is the access time of everything that the records use. */
  loadedMs = 0;
  /** The running command may change something. */
  writes = false;
  /** The operation may have several commands (EXEC, scripts). Their records are one transaction. */
  isBatch = false;
  /**
   * A script runs the commands. Its flags decide whether they may run while memory is full
   * (src/engine/dispatch/atomic/scripts.ts).
   */
  inScript = false;
  /** Scripts and functions of this thread; null only in tests. */
  scripting: ScriptRuntime | null = null;
  /** The client, for commands that always run on the thread of their client (CommandSpec.runsOnClientThread). */
  session: Session | null = null;
  /** A blocking command may block its client; false in EXEC and scripts. */
  mayBlock = true;
  /** The command of a blocked client runs again. It may read only keys of held shards. */
  servesWaiter = false;
  /** Long values: their bytes are copied without latches. */
  large = new LargeValues();
  /** The value of the running command's payload, if it was built beforehand (CommandSpec.payloadArg). */
  build: PayloadBuild | null = null;
  /** What the running command's steps have returned, if they ran beforehand (CommandSpec.steps). */
  stepsResult: unknown = undefined;
  /** During a step under a shared latch it tells whether another thread wants to hold that latch. */
  isLatchSought: (() => boolean) | null = null;
  /** The shared words of the process, indexed by PROCESS. It is null only in tests. */
  process: Int32Array | null = null;
  /** It is null on a server that has all its data alone, and in a context that applies records. */
  placement: Placement | null = null;
  /**
   * True if `placement` admits the commands of this context. Blocked clients are served by one that may use any shard.
   */
  isAdmitted = false;
  /** The Int32 words of each shard's header. SHARD.interest tells whether clients wait for keys or watch them. */
  headerWords: readonly Int32Array[] = [];
  /** Holds the SHARD_F64 words of each header, indexed by shard. */
  headerTimes: readonly Float64Array[] = [];
  /** The listeners that are notified of changes, or null if no client can wait, watch or subscribe (replay, tests). */
  listeners: ChangeListeners | null = null;
  /**
   * Bits of INTEREST and NOTIFY, read when the operation began. If it is 0, no client needs to know which keys change,
   * so none are collected.
   */
  listening = 0;
  /** It is set when a look-up meets a key or field that has expired (src/engine/dispatch/shared-reads.ts). */
  hasMetExpiry = false;
  /** Keys that clients with CLIENT TRACKING read, or null if tracking is not possible (replay, tests). */
  reads: ReadTracking | null = null;
  /** Keys that the operation has changed, if `listening` is not 0. */
  readonly modified: ModifiedKeys;
  readonly keyChanges: KeyChanges;
  /** The same as `keyChanges` if that was on when the operation began, otherwise null. */
  changes: KeyChanges | null = null;
  /** The versions of keys. The executor sets this field. */
  versions: KeyVersions | null = null;
  /** The running command has changed keys that have a history. */
  owesHistory = false;
  /** The running command reads this instead of the present, and `nowMs` is its time. */
  readView: ReadView | null = null;
  /** The limits of the memory of the shards, for budgets. */
  shardLimits: ShardLimits = NO_SHARD_LIMITS;
  /** The budget of what runs now. It is null until that asks for it, so most commands make none. */
  openBudget: Budget | null = null;

  /** Durability rules of this operation (rule "durability by key"), or null if there are none. */
  rules: DurabilityRules | null = null;
  /** PROCESS.durabilityRules when `rules` was read. */
  private rulesVersion = 0;
  /** The memory rules of this operation, or null if there are none. */
  memoryRules: MemoryRules | null = null;
  private memoryVersion = 0;
  /** The hash and the shard of each key, by argument index. The router fills both before the command runs. */
  hashes = new Int32Array(64);
  shardOfArg = new Int32Array(64);
  /** The shards whose latches the operation holds, in ascending order. The first `heldCount` elements are valid. */
  readonly held: Int32Array;
  heldCount = 0;

  /** The running command has named its effects, so the command itself is not recorded. */
  hasExplicitEffects = false;

  constructor(deps: CommandContextDeps) {
    this.spaces = deps.spaces;
    this.shardOfSlot = deps.shardOfSlot;
    this.settings = deps.settings;
    this.records = new Records(deps.sinks ?? [], deps.stream);
    this.counters = deps.counters;
    this.args = deps.args;
    this.reply = deps.reply;
    this.random = deps.random32;
    this.modified = deps.modified ?? new ModifiedKeys();
    this.keyChanges = deps.keyChanges ?? new KeyChanges(deps.spaces.length);
    this.ks = deps.spaces[0];
    this.held = new Int32Array(deps.spaces.length);
  }

  get shards(): number {
    return this.spaces.length;
  }

  /**
   * The access time of what the command uses, in unix ms: the current time, or the start of the replay, in which
   * `nowMs` is 0.
   */
  get usedMs(): number {
    return this.nowMs === 0 ? this.loadedMs : this.nowMs;
  }

  /**
   * Expiry times up to this time have passed. It is 0 for a command from upstream, which may come late and be followed
   * by PERSIST.
   */
  get expiryMs(): number {
    return this.obeysUpstream ? 0 : this.nowMs;
  }

  /** The command has succeeded before: it comes from a journal, or from upstream. */
  get isRecord(): boolean {
    return this.replaysRecords || this.obeysUpstream;
  }

  /** The maximum length of a string. Records are exempt, because they may have been written under a higher limit. */
  get maxBulkBytes(): number {
    return this.isRecord ? Number.MAX_SAFE_INTEGER : this.settings.maxBulkBytes;
  }

  /**
   * True if the client has connected to a port that stands for one worker. It is valid only for commands with
   * `runsOnClientThread`.
   */
  get isAtNode(): boolean {
    return this.session !== null && this.session.nodePort >= 0;
  }

  /**
   * What the running command, or step of background work, may use. Code in steps keeps it, because the context serves
   * others between them.
   */
  get budget(): Budget {
    return (this.openBudget ??= this.newBudget('onePiece', this.args, this.reply));
  }

  /** True if the last command has counted so much work that a pipeline should let other clients in. */
  get hasWorkedLong(): boolean {
    return this.openBudget !== null && this.openBudget.work >= WORK_PER_STEP;
  }

  /** Returns a budget for a command whose reply will be written at the present end of `reply`. */
  newBudget(kind: BudgetKind, { starts, ends, count }: Args, reply: ReplyWriter): Budget {
    const argumentBytes = count === 0 ? 0 : ends[count - 1] - starts[0];
    return new Budget(this.isRecord ? 'record' : kind, this.shardLimits, argumentBytes, reply.max - reply.pos);
  }

  /** Starts a step of work without a client, under the latch of its shard. */
  beginBackgroundStep(): void {
    this.refreshRules();
    this.openBudget = new Budget('onePiece', this.shardLimits);
  }

  /** Returns a random unsigned 32-bit integer. */
  readonly random32 = (): number => this.random();

  // ---- an operation and its commands

  /** Starts an operation. The caller has filled `held`, `hashes` and `shardOfArg`, and has the latches. */
  begin(args: Args, reply: ReplyWriter, db: number, nowMs: number, noTouch: boolean): void {
    this.args = args;
    this.reply = reply;
    this.db = db;
    this.nowMs = nowMs;
    this.noTouch = noTouch;
    this.dirty = 0;
    this.hasExplicitEffects = false;
    this.openBudget = null;
    this.listening = this.listeners === null ? 0 : this.interest();
    this.changes = this.keyChanges.isOn ? this.keyChanges : null;
    this.refreshRules();
  }

  /** Starts the next operation under the same latch. Everything else that `begin` read is still valid. */
  beginNext(args: Args): void {
    this.args = args;
    this.dirty = 0;
    this.hasExplicitEffects = false;
    this.openBudget = null;
  }

  /** Starts the next command of the same operation. Staged records and changed keys stay. */
  beginNextOfBatch(args: Args, db: number, noTouch: boolean): void {
    this.args = args;
    this.db = db;
    this.noTouch = noTouch;
    this.dirty = 0;
    this.hasExplicitEffects = false;
    this.openBudget = null;
  }

  /**
   * Stages the command itself as a record, if it changed something and named no effects. Call it after each command.
   */
  stageEffects(command: CommandInfo | null): void {
    this.counters[COUNTER.changes] += this.dirty;
    if (this.dirty > 0 && !this.hasExplicitEffects && command !== null) this.records.takeCommand(this, command);
    if (this.rules !== null) this.records.endCommand(this);
    // History is stored now, in the order of the changes: the command may have deleted or renamed the history itself.
    if (this.owesHistory) this.versions!.storeHistory();
  }

  /**
   * Ends the operation, once, before the latches are released: publishes the staged records as one transaction, then
   * notifies the listeners. Returns true if something was journalled.
   */
  publish(): boolean {
    const isRecorded = this.records.publish(this);
    this.changes?.clear();
    if (this.modified.count !== 0) {
      this.listeners!.touched(this);
      this.modified.clear();
    }
    return isRecorded;
  }

  /** Drops staged records and changed keys, because the operation has undone its changes. */
  discardEffects(): void {
    this.records.discard();
    this.changes?.clear();
    this.dirty = 0;
    this.hasExplicitEffects = false;
    this.modified.clear();
  }

  private readRules(process: Int32Array): void {
    const version = Atomics.load(process, DURABILITY_VERSION);
    const text = rulesTextOf(process, DURABILITY_RULES, version);
    if (text === null) return;
    this.rulesVersion = version;
    this.rules = (version & ANY_RULES) !== 0 && !this.replaysRecords ? new DurabilityRules(text) : null;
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
   * Reads the rules again if they have changed. Replies of commands that other threads ran need this too: this thread
   * may have run none since.
   */
  refreshRules(): void {
    const { process } = this;
    if (process === null) return;
    if (process[DURABILITY_VERSION] !== this.rulesVersion) this.readRules(process);
    if (process[MEMORY_VERSION] !== this.memoryVersion) this.readMemoryRules(process);
  }

  /** True if DEBUG has made RESTORE accept payloads with wrong checksums. */
  get skipsChecksums(): boolean {
    return this.process !== null && this.process[PROCESS.checksumsSkipped] !== 0;
  }

  /**
   * Returns the bits for `listening`. They are read under the latches, because clients register under them
   * (rule "watches live in the shard").
   */
  private interest(): number {
    const { headerWords, held } = this;
    let bits = this.process === null ? 0 : this.process[PROCESS.notify];
    this.records.follow((bits & NOTIFY.stream) !== 0);
    bits &= ~NOTIFY.stream;
    for (let i = 0; i < this.heldCount; i++) bits |= headerWords[held[i]][SHARD.interest];
    return bits;
  }

  /**
   * Returns true if what `begin` read of the process is still valid. An operation that began without a latch asks this
   * once it has one.
   */
  isCurrent(): boolean {
    const process = this.process!;
    return (
      this.records.isStreaming === ((process[PROCESS.notify] & NOTIFY.stream) !== 0) &&
      process[DURABILITY_VERSION] === this.rulesVersion &&
      process[MEMORY_VERSION] === this.memoryVersion
    );
  }

  /**
   * Grows `hashes` and `shardOfArg` to hold `count` arguments. Their contents stay, because the command may be routed
   * already.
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
    return !this.isAdmitted || this.placement!.mayUse(shard);
  }

  /** Returns true if this node may change a latched shard by its own decision. */
  leads(shard: number): boolean {
    return this.placement === null || this.placement.leads(shard);
  }

  holds(shard: number): boolean {
    for (let i = 0; i < this.heldCount; i++) if (this.held[i] === shard) return true;
    return false;
  }

  // ---- finding keys

  /** Returns the keyspace of key argument `arg` in database `db`, which the handler uses or changes next. */
  space(arg: number, db: number = this.db): Keyspace {
    this.ks = this.spaces[this.shardOfArg[arg]];
    if (this.memoryRules !== null && this.writes) this.charge(db, arg);
    return this.ks;
  }

  /** Charges what the handler allocates and frees from now on to key argument `arg`, for the memory rules. */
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
   * Returns the entry of key argument `arg`, or 0. Removes it if it has expired, counts a hit or miss, and updates the
   * access time.
   */
  findRead(arg: number): number {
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
  findPeek(arg: number): number {
    const h = this.findWriteIn(this.db, arg);
    this.counters[h === 0 ? COUNTER.keyspaceMisses : COUNTER.keyspaceHits]++;
    if (h === 0 && this.listening !== 0) this.listeners!.missed(this, this.ks, arg);
    return h;
  }

  /** Works like findRead for commands that write, and counts no hit or miss. */
  findWrite(arg: number): number {
    const h = this.findWriteIn(this.db, arg);
    if (h !== 0 && !this.noTouch) this.ks.touchWritten(h);
    return h;
  }

  findWriteIn(db: number, arg: number): number {
    if (this.readView !== null) return this.findInView(this.readView, db, arg);
    const ks = (this.ks = this.spaces[this.shardOfArg[arg]]);
    const args = this.args;
    if (this.memoryRules !== null && this.writes) this.charge(db, arg);
    const h = ks.find(db, this.hashes[arg], args.buf, args.starts[arg], args.ends[arg]);
    if (h === 0 || !this.isExpired(ks, h)) return h;
    removeExpiredKey(this, ks, db, h);
    return 0;
  }

  private findInView(readView: ReadView, db: number, arg: number): number {
    const { buf, starts, ends } = this.args;
    return readView.find(this, this.shardOfArg[arg], db, this.hashes[arg], buf.subarray(starts[arg], ends[arg]));
  }

  isExpired(ks: Keyspace, h: number): boolean {
    const expiry = ks.expiryOf(h);
    return expiry >= 0 && expiry <= this.nowMs && !this.obeysUpstream;
  }

  /** See Placement.hides. */
  isHidden(ks: Keyspace, h: number): boolean {
    return this.placement?.hides(ks, h) === true;
  }

  // ---- reporting changes

  /** Empties a database of a held shard; its memory is freed later, in steps. Returns the number of keys it had. */
  flush(ks: Keyspace, db: number): number {
    if (this.listening !== 0) this.listeners!.flushing(this, ks, db);
    return ks.flush(db);
  }

  /**
   * Reports that the key in argument `arg` has changed. Every handler calls this once for each such key: without it,
   * nothing is journalled and no client is notified. `changes` is added to rdb_changes_since_last_save. `db` is the
   * key's database, if it is not that of the command.
   */
  signalModified(arg: number, event: KeyEvent, changes = 1, db: number = this.db): void {
    this.dirty += changes;
    if (this.listening === 0) return;
    const { args } = this;
    this.signalKeyEvent(this.spaces[this.shardOfArg[arg]], db, args.buf, args.starts[arg], args.ends[arg], event);
  }

  /**
   * Reports a key that is not an argument, or whose change is already counted. The shard must be held. `buf` may be a
   * buffer of the keyspace.
   */
  signalKeyEvent(ks: Keyspace, db: number, buf: Buffer, start: number, end: number, event: KeyEvent | null): void {
    if (this.listening !== 0) this.modified.add(ks, db, buf, start, end, event);
  }

  /** Switches events for new keys on or off (letter n of notify-keyspace-events). */
  signalNewKeys(on: boolean): void {
    const onNewKey = (ks: Keyspace, db: number, h: number): void => this.signalNewKey(ks, db, h);
    for (const ks of this.spaces) ks.onNewKey = on ? onNewKey : null;
  }

  private signalNewKey(ks: Keyspace, db: number, h: number): void {
    // Keys that are loaded are not new.
    if (db >= ks.databases) return;
    if (this.process !== null && (this.process[PROCESS.state] & STATE.loading) !== 0) return;
    // Keys from another node are created outside this context's operations, and that node has emitted the event.
    if (this.placement?.follows(ks.shard) || this.placement?.isLoading(ks.shard)) return;
    const { kBuf, kStart, kEnd } = ks;
    ks.key(h);
    this.modified.add(ks, db, ks.kBuf, ks.kStart, ks.kEnd, LIFE_EVENT.new);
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
   * Returns true if changes of key argument `arg` are recorded. If they are not, the handler can save the work of
   * building an effect.
   */
  isRecorded(arg: number): boolean {
    return this.records.isWanted(this.shardOfArg[arg]);
  }

  /**
   * Starts an effect of `argc` arguments on key argument `arg`; the handler writes exactly that many. It is recorded
   * instead of the command.
   */
  effect(arg: number, argc: number): RecordWriter {
    return this.effectIn(this.spaces[this.shardOfArg[arg]], this.db, argc);
  }

  /** Starts an effect like `effect`, for any key in a database of a held shard. */
  effectIn(ks: Keyspace, db: number, argc: number): RecordWriter {
    ks.arena.mustBeWritable();
    this.hasExplicitEffects = true;
    return this.records.start(this, ks, db, argc);
  }

  /** Starts one effect that concerns every shard, such as FLUSHALL. All shards must be held. */
  effectInAll(db: number, argc: number): RecordWriter {
    this.hasExplicitEffects = true;
    return this.records.startForAll(this, db, argc);
  }

  /** Starts a record on entry `h` that is not the effect of a command: expiry, eviction. */
  recordOnEntry(ks: Keyspace, db: number, h: number, argc: number): RecordWriter {
    this.changes?.addKey(ks.shard, ks.hashOf(h));
    this.versions?.markEntry(ks, db, h);
    return this.records.start(this, ks, db, argc);
  }

  /** Records the effect `DEL key` for key argument `arg`. */
  effectDelete(arg: number): void {
    const effect = this.effect(arg, 2);
    effect.argText('DEL');
    effect.arg(this.args.buf, this.args.starts[arg], this.args.ends[arg]);
  }

  /**
   * Records the current value of key argument `arg`: for commands that read keys of other shards, such as SUNIONSTORE
   * (rule "closed records").
   */
  effectValue(arg: number, db: number = this.db): void {
    this.hasExplicitEffects = true;
    const { buf, starts, ends } = this.args;
    const ks = this.spaces[this.shardOfArg[arg]];
    recordValue(this.records, this, ks, db, this.hashes[arg], buf, starts[arg], ends[arg]);
  }
}
