/**
 * Executes data commands: acquires the latches, sets the time, runs the handler, and publishes the records.
 *
 *   execute ──► latches ──► is the state still the one that the gate saw? ──► runCommand ──► publish ──► release
 *                                                      reserve memory, run the handler, signal keys, stage effects
 *
 * A read first tries shared latches (shared-reads.ts). Every other data command goes through `runCommand`, including
 * those of pipeline batches, EXEC and scripts (atomic-batch.ts), and blocked clients (ready-keys.ts).
 *
 * Invariant 1: `execute` returns with no latch held, even if the handler throws.
 * Invariant 2: if a handler throws after its first change, the shard is unusable and the process terminates
 *              (rule "half a change ends the process").
 */

import { heldByMe } from '../../../native-free-shm/sync/latch-watch.ts';
import type { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import type { Args } from '../../resp/args.ts';
import { bulkBytes, type ReplyWriter } from '../../resp/reply-writer.ts';
import type { Journal } from '../../storage/journal/journal.ts';
import { MAX_LATCHED_COPY_BYTES } from '../../storage/keyspace/entry.ts';
import type { KeyUsage } from '../../storage/keyspace/key-usage.ts';
import type { InterestTable } from '../../storage/shard/interest-table.ts';
import type { LatchSet } from '../../storage/shard/latch-set.ts';
import type { ReadonlyShardList } from '../../storage/shard/shard-list.ts';
import type { ShardRange } from '../../storage/shard/shard-range.ts';
import { INTEREST, PROCESS, PROCESS_BITS, SHARD, SHARD_F64 } from '../../storage/shard/shared-memory.ts';
import { MIN_REFUSED_VALUE_BYTES, NEVER_FITS } from '../api/budget.ts';
import type { Command, CommandTable } from '../api/command.ts';
import { CommandError } from '../api/command-error.ts';
import type { Prepared } from '../api/command-steps.ts';
import { ERR, exceptionError } from '../api/errors.ts';
import type { LargeValues } from '../api/large-values.ts';
import type { OperationContext } from '../api/operation-context.ts';
import { BUSY, DONE, type ExecutionResult, GATE, NEEDS_LATCHES } from '../api/session/verdict.ts';
import { FLAG } from '../api/spec/spec.ts';
import type { Listener } from '../pubsub/push-listener.ts';
import type { ReadTracking } from '../pubsub/read-tracking.ts';
import { COUNTER } from '../stats/server-counters.ts';
import type { Attempt } from './attempt.ts';
import { type CommandLatchDeps, CommandLatches } from './command-latches.ts';
import { type HugeWriteDeps, HugeWrites, MIN_HUGE_VALUE_BYTES } from './memory/huge-writes.ts';
import type { MemoryBudget } from './memory/memory-budget.ts';
import { VersionedCommands } from './modes/versioned-commands.ts';
import { BatchEffects } from './replies/batch-effects.ts';
import { recordWaits } from './replies/durability-waits.ts';
import { ShownKeys } from './replies/shown-keys.ts';
import { ShardRouter } from './shard-router.ts';
import { ShardTime } from './shard-time.ts';
import { SharedReads } from './shared-reads.ts';
import { KeyLocks } from './waiting/key-locks.ts';

// V8 compiles a module-local constant to an immediate operand, but not a field of an imported object.
const NEWEST_MS = SHARD_F64.newestMs;
const MAX_LATCHED_BYTES = MAX_LATCHED_COPY_BYTES;
const MIN_REFUSED_BYTES = MIN_REFUSED_VALUE_BYTES;
const DENY_OOM = FLAG.denyoom;
const READONLY = FLAG.readonly;
const SETTLING = INTEREST.settling;
const SETTLING_OR_KEY_LOCKS = INTEREST.settling | INTEREST.locks;
const STATE_WORD = PROCESS.state;
const STORED_STATE_BITS = PROCESS_BITS;
const VERSIONING = PROCESS.versioning;
const LATCH_COMMANDS = COUNTER.latchCommands;

/** Memory reserved for a write in addition to its arguments: for table growth, a heap page, and small results. */
const SLACK_BYTES = 1 << 20;
/** The largest single block allocated from SLACK_BYTES: a table page with its header. */
const LARGEST_OWN_BLOCK_BYTES = 128 * 1024;
/** Memory that `denyoom` commands must leave free for other writes (EXPIRE, RENAME, LTRIM …). */
const EMERGENCY_BYTES = 1 << 20;

export interface ExecutorDeps extends CommandLatchDeps, HugeWriteDeps {
  /** Returns true if error messages about records must omit key names. Defaults to false. */
  hidesUserData?: () => boolean;
  /** Terminates the process; never returns. */
  fail: (error: unknown) => never;
  commands: CommandTable;
  journals: readonly Journal[];
  hasher: HalfSipHash;
  interests: readonly InterestTable[];
  /** Another executor's BatchEffects, to be shared if both executors run commands of the same batches. */
  batch?: BatchEffects;
  /** The memory budget, which the executors of a thread share. */
  memory: MemoryBudget;
  /** Wakes this thread when the journal has caught up. `positions` lists (shard, position) pairs to sync soon. */
  awaitJournal: (positions?: readonly number[]) => void;
  /** Reads the system clock, in unix ms. */
  nowMs: () => number;
  /** Schedules maintenance of the shards whose time is ahead of the system clock, and wakes this thread afterwards. */
  awaitShardTime?: () => void;
}

/** Runs routed data commands under the latches of their shards, in one OperationContext. */
export class Executor {
  readonly ctx: OperationContext;
  readonly commands: CommandTable;
  readonly router: ShardRouter;
  readonly latching: CommandLatches;
  readonly latched: LatchSet;
  readonly locks: KeyLocks;
  readonly batch: BatchEffects;
  readonly shown: ShownKeys;
  readonly sharedReads: SharedReads;
  readonly large: LargeValues;
  readonly versioned: VersionedCommands;
  readonly awaitJournal: (positions?: readonly number[]) => void;
  readonly f64s: readonly Float64Array[];
  /** The system clock reading for the current batch, in unix ms. */
  clockMs = 0;
  readonly time: ShardTime;
  /** True if a shard of the operation is ahead of the clock (shard-time.ts). `enterShards` sets it. */
  isAhead = false;
  readonly memory: MemoryBudget;
  private readonly awaitShardTime: (() => void) | undefined;
  private readonly journals: readonly Journal[];
  private readonly huge: HugeWrites;
  private readonly stateWords: Int32Array;
  private readonly fail: (error: unknown) => never;
  /** The error reply to send after `reserve` has returned false. */
  private capacityError: string = ERR.OOM;
  /** The result of `mutations` when the running handler began, or -1 outside of handlers. */
  private mutationsBefore = -1;
  private readonly usage: KeyUsage;
  readonly hidesUserData: () => boolean;

  constructor(deps: ExecutorDeps) {
    this.hidesUserData = deps.hidesUserData ?? (() => false);
    const { ctx } = deps;
    this.ctx = ctx;
    this.commands = deps.commands;
    this.router = new ShardRouter(ctx, deps.hasher);
    this.latching = new CommandLatches(deps);
    this.latched = deps.latched;
    this.locks = new KeyLocks(ctx, this.router, deps.interests);
    this.batch = deps.batch ?? new BatchEffects(ctx.shards);
    this.shown = new ShownKeys(ctx, deps.journals, this.router, this.batch);
    this.versioned = new VersionedCommands(this, ctx.versions!);
    this.sharedReads = new SharedReads(this);
    this.memory = deps.memory;
    this.usage = ctx.ks.usage;
    this.large = ctx.large;
    this.huge = new HugeWrites(deps);
    this.awaitJournal = deps.awaitJournal;
    this.fail = deps.fail;
    this.journals = deps.journals;
    this.f64s = ctx.headerTimes;
    this.time = new ShardTime(deps, this.f64s);
    this.awaitShardTime = deps.awaitShardTime;
    this.stateWords = ctx.process;
  }

  // ---- a single command

  /**
   * Runs a routed data command. `gateBits` is the state in which the caller has admitted the command. A read first
   * tries shared latches, and falls back to exclusive latches if it has to change the shard.
   */
  execute(
    command: Command,
    args: Args,
    reply: ReplyWriter,
    db: number,
    noTouch: boolean,
    gateBits: number,
    attempt: Attempt,
  ): ExecutionResult {
    if (command.readsOnlyKeys || (command.hasSteps && command.spec.sharesSteps === true)) {
      let result = this.acquireShared(this.ctx.commandShards, gateBits, attempt);
      if (result === DONE) result = this.runLatched(command, args, reply, db, noTouch, attempt, true);
      if (result !== NEEDS_LATCHES) return result;
    }
    let result: ExecutionResult =
      command.isWrite && this.hasLargeValues(command, args)
        ? this.acquireWithLargeValues(command, args, db, gateBits, attempt)
        : this.acquire(this.ctx.commandShards, command.isWrite, gateBits, attempt);
    if (result === DONE) result = this.runLatched(command, args, reply, db, noTouch, attempt, false) as ExecutionResult;
    return result;
  }

  /** Runs a command whose latches are held, then releases them. Can return NEEDS_LATCHES only if `isShared`. */
  runLatched(
    command: Command,
    args: Args,
    reply: ReplyWriter,
    db: number,
    noTouch: boolean,
    attempt: Attempt,
    isShared: boolean,
  ): ExecutionResult | typeof NEEDS_LATCHES {
    const start = reply.pos;
    let result: ExecutionResult | typeof NEEDS_LATCHES;
    if (isShared) result = this.sharedReads.begin(args, reply, db, noTouch) ? DONE : NEEDS_LATCHES;
    else result = this.beginExclusive(command, args, reply, db, noTouch);
    if (result === DONE) {
      this.touchHeld(command, args);
      if (!this.runAndPublish(command, args, reply, isShared, attempt)) result = NEEDS_LATCHES;
    }
    this.latched.release();
    if (this.large.active && result === DONE) this.finishLarge(reply, start, command);
    return result;
  }

  /** Runs a write after `beginExclusive`, with what its steps have prepared. The latches stay held. */
  runPrepared(command: Command, args: Args, reply: ReplyWriter, prepared: Prepared): void {
    this.touchHeld(command, args);
    this.runAndPublish(command, args, reply, false, prepared);
  }

  /** Begins a single-command operation under exclusive latches. Any result but DONE means the command must wait. */
  beginExclusive(command: Command, args: Args, reply: ReplyWriter, db: number, noTouch: boolean): ExecutionResult {
    const now = this.enterShards();
    if (this.isAhead && this.waitsForTime(command.isWrite, now)) return BUSY;
    this.ctx.begin(args, reply, db, now, noTouch);
    if (!this.hasSettlingOrKeyLocks) return DONE;
    // Blocked clients must be served first (rule "serve before release").
    if ((this.ctx.listening & SETTLING) !== 0) return GATE;
    return this.locks.blocksCommand(command, args) ? BUSY : DONE;
  }

  /**
   * Runs a command as an operation of its own, under latches that the caller holds. Returns false, without a reply, if
   * the latches are shared and the command needs exclusive latches.
   */
  runAndPublish(command: Command, args: Args, reply: ReplyWriter, isShared: boolean, prepared: Prepared): boolean {
    if (isShared) return this.sharedReads.run(command, args, reply, prepared);
    const start = reply.pos;
    this.runCommand(command, args, reply, prepared);
    if (this.publish()) this.batch.markWrite(command, start);
    return true;
  }

  /**
   * Runs `change` as one operation on the shards from `first` to `end` - 1, for work that is not a command. The caller
   * holds all latches (`underAllLatches`).
   */
  runUnderAllLatches({ first, end }: ShardRange, change: (ctx: OperationContext) => void): void {
    const { ctx } = this;
    this.latched.borrowAll(() => {
      ctx.commandShards.select((shard) => shard >= first && shard < end);
      ctx.beginBackground(0, this.enterShards(), false);
      change(ctx);
      this.publishBackground();
    });
  }

  /** Publishes the effects of an operation that has run no command. */
  publishBackground(): void {
    this.ctx.stageEffects(null);
    this.publish();
  }

  /** Asserts that no operation is running. `moment` is appended to the error message, as in "after a command". */
  assertIdle(moment: string): void {
    this.latched.assertNone(moment);
    this.ctx.assertExited(moment);
  }

  // ---- latches

  /**
   * Acquires the `wanted` latches exclusively, and checks that the server state still equals `gateBits`. If
   * `writes` is true and a journal lags, returns BUSY. The latches are held only if the result is DONE.
   */
  acquire(wanted: ReadonlyShardList, writes: boolean, gateBits: number, attempt: Attempt): ExecutionResult {
    const { latching } = this;
    if (writes && this.journalLags(wanted)) {
      if (attempt.priority) latching.leavePriority();
      if (attempt.waits) this.awaitSinks();
      return BUSY;
    }
    const isHeld = attempt.waits ? latching.acquireWaiting(wanted, attempt.priority) : latching.acquire(wanted);
    return isHeld ? this.checkState(gateBits, attempt) : BUSY;
  }

  /**
   * Works like `acquire` with shared latches. Returns NEEDS_LATCHES if the caller must use `acquire` instead: the read
   * has side effects, or it must queue for a busy latch.
   */
  acquireShared(wanted: ReadonlyShardList, gateBits: number, attempt: Attempt): ExecutionResult | typeof NEEDS_LATCHES {
    if (!this.sharedReads.isAllowed) return NEEDS_LATCHES;
    if (!attempt.waits) return this.latching.acquire(wanted, true) ? this.checkState(gateBits, attempt) : BUSY;
    // `confirm` writes the time to the shards, so it needs exclusive latches.
    if (attempt.priority || attempt.confirm !== null || !this.latching.shareIfFree(wanted)) return NEEDS_LATCHES;
    return this.checkState(gateBits, attempt);
  }

  // ---- the common path of all commands

  /** Records that the operation uses `shard`, so replies may have to wait for its journal. Call after `ctx.begin`. */
  touch(shard: number): void {
    this.batch.touch(shard, this.shown.atStart(shard));
  }

  /** Works like `touch` for all shards of a command. */
  private touchHeld(command: Command, args: Args): void {
    const { ctx } = this;
    if (ctx.rules !== null) this.touchByDurabilityRule(command, args);
    else for (let i = 0; i < ctx.commandShards.count; i++) this.touch(ctx.commandShards.ids[i]);
  }

  /**
   * Runs a command whose shards are latched, after `ctx.begin`: reserves memory, runs the handler, signals the keys
   * that it has changed and read, and stages its effects. If the handler throws before its first change, the reply is
   * an error.
   */
  runCommand(command: Command, args: Args, reply: ReplyWriter, prepared: Prepared): void {
    const { ctx, large } = this;
    if (ASSERTS_LATCHES) this.latched.assertMayRun(ctx.commandShards, true);
    const start = reply.pos;
    const signalled = ctx.modified.count;
    const pinned = large.pinned;
    this.mutationsBefore = this.mutations();
    reply.mustFinish = this.mustFinish;
    const { changes } = ctx;
    const additions = changes === null ? 0 : changes.additions;
    ctx.counters[LATCH_COMMANDS]++;
    if (this.isAhead && command.isWrite && this.time.appliesRecords) this.time.markRecord(command, args);
    try {
      if ((ctx.writes = command.isWrite) && !this.reserve(command, args, prepared.build !== null))
        reply.error(this.capacityError);
      else if (this.stateWords[VERSIONING] !== 0) this.versioned.run(command, args, reply, prepared);
      else command.run!(ctx, args, reply, prepared);
      if (ctx.listening !== 0) this.signalUnsignalled(command, args, signalled);
      if (ctx.reads !== null && ctx.reads.readerWorker >= 0) this.recordReads(command, args, ctx.reads);
      if (changes !== null) this.shown.record(command, args, changes, additions);
      ctx.stageEffects(command);
      this.mutationsBefore = -1;
    } catch (error) {
      if (this.hasHandlerChanged) this.poison(error);
      this.mutationsBefore = -1;
      // A key lookup may have deleted expired data, and that deletion must still be recorded.
      ctx.stageEffects(null);
      large.dropReplies(pinned);
      this.answerFailure(error, reply, start, command);
    }
  }

  private get hasHandlerChanged(): boolean {
    return this.mutations() !== this.mutationsBefore || this.ctx.hasExplicitEffects;
  }

  /** Returns true if an exception thrown now would terminate the process (rule "half a change ends the process"). */
  readonly mustFinish = (): boolean =>
    this.mutationsBefore < 0 ? heldByMe(this.latching.latches) >= 0 : this.hasHandlerChanged;

  /** Publishes the staged effects and notifies clients of changed keys. Returns false if no effects were staged. */
  publish(): boolean {
    try {
      return this.ctx.publish();
    } catch (error) {
      this.poison(error);
    }
  }

  /** Returns a number that changes whenever this thread changes the memory of a held shard. */
  mutations(): number {
    const { spaces } = this.ctx;
    const { ids, count } = this.ctx.commandShards;
    let sum = spaces[ids[0]].arena.mutations;
    for (let i = 1; i < count; i++) sum += spaces[ids[i]].arena.mutations;
    return sum;
  }

  /**
   * Reserves memory for all arguments in each held shard, and space in the journal. `denyoom` commands must also leave
   * EMERGENCY_BYTES free. A command that only frees memory runs even if the shard has none. On failure, returns false
   * and stores the error in `capacityError`.
   */
  private reserve(command: Command, args: Args, isBuilt: boolean): boolean {
    const ctx = this.ctx;
    const frame = args.ends[args.count - 1] - args.starts[0];
    const deniable = (command.flagBits & DENY_OOM) !== 0;
    // This command's large values that are already copied or built count as used memory, so exclude them here.
    if (
      deniable &&
      this.memory.maxBytes !== 0 &&
      !ctx.inScript &&
      !ctx.origin.obeysUpstream &&
      !isBuilt &&
      (this.isInQueuedExec
        ? this.memory.isContainerFull(-this.large.privateBytes)
        : this.memory.isRefusing(-this.large.privateBytes))
    ) {
      return this.refuse(ERR.OVER_MAXMEMORY);
    }
    if (deniable && ctx.memoryRules !== null && !ctx.inScript && !ctx.origin.obeysUpstream && !this.isInQueuedExec) {
      const refusal = this.memory.rules.refusal(command, args, ctx.db);
      if (refusal !== null) return this.refuse(refusal);
    }
    if (frame >= MIN_REFUSED_BYTES && deniable && this.isLargerThanMemoryLimit(command, args, frame))
      return this.refuse(NEVER_FITS);
    // The RDB reader reserves memory element by element, because a DUMP payload can be larger than the largest block.
    const isDecoded = isBuilt || (command.payloadArg !== 0 && command.spec.payloadSource === undefined);
    const own = frame - (isDecoded ? args.length(command.payloadArg) : this.large.privateBytes);
    const bytes = own + SLACK_BYTES + (deniable ? EMERGENCY_BYTES : 0);
    const largest = own + LARGEST_OWN_BLOCK_BYTES;
    for (let i = 0; i < ctx.commandShards.count; i++) {
      const shard = ctx.commandShards.ids[i];
      if (!ctx.spaces[shard].reserve(bytes, largest) && command.spec.freesOnly !== true) return this.refuse(ERR.OOM);
      const recordBytes = frame > SLACK_BYTES ? this.recordBytesIn(shard, command, args, frame) : frame;
      if (!ctx.records.hasCapacity(shard, recordBytes + SLACK_BYTES, ctx.isBatch))
        return this.refuse(this.journals[shard]?.isChainFull === false ? ERR.OOM : ERR.JOURNAL_FULL);
    }
    return true;
  }

  /** True while EXEC runs queued commands, whose memory limits were checked before (rule "admitted as a whole"). */
  private get isInQueuedExec(): boolean {
    const { session } = this.ctx;
    return session?.isExecuting === true && session.transactionBody === null;
  }

  /** Returns the bytes of a large command that go to one shard's journal, so that not every shard reserves all. */
  private recordBytesIn(shard: number, command: Command, args: Args, frameBytes: number): number {
    const { isCrossShard, shardOfArg } = this.ctx;
    const step = command.spec.argumentsPerKey;
    if (!isCrossShard || step === undefined) return frameBytes;
    let bytes = 0;
    for (let key = 1; key + step <= args.count; key += step) {
      if (shardOfArg[key] !== shard) continue;
      for (let arg = key; arg < key + step; arg++) bytes += bulkBytes(args.length(arg));
    }
    return bytes;
  }

  /**
   * Returns true if a client's arguments exceed maxmemory, or an argument exceeds the memory rule of the preceding key.
   * Storing such a value would evict all other keys, and then the new key itself.
   */
  private isLargerThanMemoryLimit(command: Command, args: Args, frameBytes: number): boolean {
    const { ctx, router } = this;
    const { memoryRules, shardLimits } = ctx;
    if (ctx.isRecord || command.spec.keys.length === 0) return false;
    if (frameBytes > shardLimits.maxBytesOf(-1)) return true;
    const keys = memoryRules === null ? 0 : router.keysOf(command, args);
    for (let i = 0; i < keys; i++) {
      const key = router.keyArgs[i];
      const maxBytes = shardLimits.maxBytesOf(memoryRules!.ruleOf(ctx.db, args.buf, args.starts[key], args.ends[key]));
      for (let arg = key; arg < (i + 1 < keys ? router.keyArgs[i + 1] : args.count); arg++)
        if (args.length(arg) > Math.max(maxBytes, MIN_REFUSED_BYTES)) return true;
    }
    return false;
  }

  private refuse(why: string): false {
    this.capacityError = why;
    return false;
  }

  /**
   * Marks the held shards as unusable and terminates the process, because a command failed after its first change
   * (rule "half a change ends the process").
   */
  poison(error: unknown): never {
    const ctx = this.ctx;
    // During a replay, the caller terminates the process with a message that names the record. If the shards were
    // marked, the acceptor could terminate it first, without that message.
    if (!ctx.origin.replaysRecords)
      for (let i = 0; i < ctx.commandShards.count; i++) ctx.headerWords[ctx.commandShards.ids[i]][SHARD.poisoned] = 1;
    this.fail(error);
  }

  /** Discards the reply from offset `start` and writes the error that the handler threw instead. */
  answerFailure(error: unknown, reply: ReplyWriter, start: number, command: Command): void {
    reply.rewind(start);
    if (error instanceof CommandError) error.writeTo(reply);
    else reply.error(exceptionError(command.fullName, error));
  }

  // ---- notification of changed and read keys

  /**
   * If the command has changed data but signalled no key, signals all of its keys: clients that watch one of them must
   * be notified. `before` is the number of signalled keys before the command.
   */
  private signalUnsignalled(command: Command, args: Args, before: number): void {
    const { ctx, router } = this;
    if (ctx.dirty === 0 || ctx.modified.count !== before) return;
    const keys = router.keysOf(command, args);
    for (let i = 0; i < keys; i++) {
      const arg = router.keyArgs[i];
      ctx.signalKeyEvent(ctx.spaces[ctx.shardOfArg[arg]], ctx.db, args.buf, args.starts[arg], args.ends[arg], null);
    }
  }

  /**
   * Tracks the keys that the command has read, for client-side caching (rule "one order for pushes",
   * rule "durable before visible").
   */
  private recordReads(command: Command, args: Args, reads: ReadTracking): void {
    if ((command.flagBits & READONLY) === 0) return;
    const { ctx, router } = this;
    const keys = router.keysOf(command, args);
    for (let i = 0; i < keys; i++) {
      const arg = router.keyArgs[i];
      reads.record(ctx.shardOfArg[arg], ctx.hashes[arg], args.buf, args.starts[arg], args.ends[arg]);
    }
  }

  /** Like `recordReads`, for a command that this thread forwards to another worker. */
  rememberReads(command: Command, args: Args, reads: ReadTracking, listener: Listener): void {
    if ((command.flagBits & READONLY) === 0) return;
    const { ctx, router } = this;
    const keys = router.keysOf(command, args);
    for (let i = 0; i < keys; i++) {
      const arg = router.keyArgs[i];
      reads.remember(listener, ctx.hashes[arg], args.buf, args.starts[arg], args.ends[arg]);
    }
  }

  /**
   * Like `touch`, but each key's durability rule decides whether the reply waits for an fsync
   * (rule "durable before visible", rule "durability by key").
   */
  touchByDurabilityRule(command: Command, args: Args): void {
    const { ctx, router, batch } = this;
    for (let i = 0; i < ctx.commandShards.count; i++)
      batch.mark(ctx.commandShards.ids[i], this.shown.atStart(ctx.commandShards.ids[i]));
    const keys = router.keysOf(command, args);
    recordWaits(ctx, this.journals, command, args, router.keyArgs, keys, batch.waits);
  }

  // ---- time

  /**
   * Sets and returns the operation's time in unix ms: the clock or the latest time of the held shards, whichever is
   * later (rule "time per shard"). The latches must be held.
   */
  enterShards(): number {
    const { f64s } = this;
    const { ids, count } = this.ctx.commandShards;
    const { clockMs } = this;
    let now = clockMs;
    this.isAhead = false;
    for (let i = 0; i < count; i++) {
      const newestMs = f64s[ids[i]][NEWEST_MS];
      if (Math.abs(newestMs - clockMs) > this.time.toleranceMs && !this.isReplay) return this.enterByClock();
      now = Math.max(now, newestMs);
    }
    this.enterAt(now);
    return now;
  }

  /** True while a journal is being replayed. A replay runs at time 0, regardless of the system clock. */
  private get isReplay(): boolean {
    return this.ctx.origin.replaysRecords && !this.ctx.origin.obeysUpstream;
  }

  /**
   * The slow path of `enterShards`, for a shard whose time is far from the batch's clock reading: the shard was idle,
   * the reading is old, or the system clock was changed.
   */
  private enterByClock(): number {
    const { ctx, time } = this;
    const now = time.advanceHeld();
    this.clockMs = time.clockMs;
    for (let i = 0; i < ctx.commandShards.count; i++) this.isAhead ||= time.isAhead(ctx.commandShards.ids[i]);
    if (!this.isAhead) {
      this.enterAt(now);
      return now;
    }
    for (let i = 0; i < ctx.commandShards.count; i++) {
      const shard = ctx.commandShards.ids[i];
      // Do not propagate the time from before the clock change to shards that already follow the new clock.
      if (time.isAhead(shard) && !time.appliesRecords) this.f64s[shard][NEWEST_MS] = now;
      ctx.spaces[shard].clock = this.usageBits();
    }
    return time.appliesRecords ? this.clockMs : now;
  }

  /**
   * Returns true if an operation at unix time `now` must wait because its shards are ahead of the clock. Writes must
   * wait, because their expiry times would be based on the old time. If true, the caller must release the latches, and
   * this thread is woken later.
   */
  waitsForTime(writes: boolean, now: number): boolean {
    if (this.time.appliesRecords || !(writes || this.time.hidesLiveKeys(now))) return false;
    this.awaitShardTime?.();
    return true;
  }

  /** Sets the time of the held shards. */
  private enterAt(now: number): void {
    const { ctx, f64s } = this;
    const clock = this.usageBits();
    for (let i = 0; i < ctx.commandShards.count; i++) {
      const shard = ctx.commandShards.ids[i];
      // The time changes only once per millisecond. Storing it for every command would invalidate the cache line for
      // the other workers.
      if (f64s[shard][NEWEST_MS] !== now) f64s[shard][NEWEST_MS] = now;
      ctx.spaces[shard].clock = clock;
    }
  }

  /** Returns the LRU/LFU clock value to store in keys that are accessed now. */
  usageBits(): number {
    const { usage } = this;
    return usage.clockAt(usage.seconds);
  }

  // ---- what may have changed since the gate

  /**
   * Returns true if writes must wait because a journal has too much unwritten data (rule "nothing fails under a latch")
   * or its fsync is overdue (rule "written before the reply"). First tries to write the pending data.
   */
  journalLags({ ids, count }: ReadonlyShardList): boolean {
    const { records, monotonicMs } = this.ctx;
    // A script without keys has no shard yet.
    if (count === 0) return records.stream?.isBehind() === true;
    for (let i = 0; i < count; i++) {
      if (!records.isBehind(ids[i], monotonicMs)) continue;
      records.catchUp(ids[i]);
      if (records.isBehind(ids[i], monotonicMs)) return true;
    }
    return false;
  }

  /**
   * After `journalLags` returned true, arranges for this thread to be woken when writes can resume. If the change
   * stream lags, no request is needed: its reader wakes all workers when it has caught up.
   */
  private awaitSinks(): void {
    if (this.ctx.records.stream?.isBehind() !== true) this.awaitJournal();
  }

  /** Rechecks admission under the latches (rule "decide under the latch"). On failure, releases them: GATE. */
  private checkState(gateBits: number, { confirm }: Attempt): ExecutionResult {
    if (this.isStateUnchanged(gateBits) && (confirm === null || confirm())) return DONE;
    this.latched.release();
    return GATE;
  }

  /** Returns true if the server's state is still `gateBits`, an earlier result of `stateBits()`. */
  isStateUnchanged(gateBits: number): boolean {
    return this.stateWords[STATE_WORD] === (gateBits & STORED_STATE_BITS);
  }

  /** True if a held shard has unserved blocked clients or locked keys, which can delay commands. Set by `ctx.begin`. */
  get hasSettlingOrKeyLocks(): boolean {
    return (this.ctx.listening & SETTLING_OR_KEY_LOCKS) !== 0;
  }

  /**
   * Returns true if a held shard's time is unchanged and no interest flag has been added since `ctx.begin`. Serving
   * blocked clients can cause either.
   */
  isShardUnchanged(shard: number): boolean {
    const { nowMs, listening, headerWords } = this.ctx;
    return this.f64s[shard][NEWEST_MS] === nowMs && (headerWords[shard][SHARD.interest] & ~listening) === 0;
  }

  /** Releases the latches so that a held shard's blocked clients are served first (rule "serve before release"). */
  yieldToBlockedClients(): ExecutionResult {
    this.latched.release();
    return GATE;
  }

  // ---- values that are too long to copy under a latch

  private hasLargeValues(command: Command, args: Args): boolean {
    if (command.firstValue === 0) return false;
    const frame = args.ends[args.count - 1] - args.starts[0];
    if (frame <= MAX_LATCHED_BYTES || this.large.active) return false;
    // Do not copy a value that `reserve` will reject: other threads would evict keys while the copy exists.
    return frame < MIN_REFUSED_BYTES || this.ctx.isRecord || frame <= this.ctx.shardLimits.maxBytesOf(-1);
  }

  /**
   * Like `acquire`, for a command with large values: allocates private blocks under the latches, copies the values
   * without latches, and reacquires the latches. If memory runs out, the command replies with an error later.
   */
  private acquireWithLargeValues(
    command: Command,
    args: Args,
    db: number,
    gateBits: number,
    attempt: Attempt,
  ): ExecutionResult {
    const result = this.acquire(this.ctx.commandShards, true, gateBits, attempt);
    if (result !== DONE) return result;
    const { ctx, huge } = this;
    const valueArgs = longValueArgs(command, args);
    const keyArgOf = (arg: number): number => (command.oneKey ? 1 : arg - 1);
    const shardOf = (arg: number): number => (command.oneKey ? ctx.commandShards.ids[0] : ctx.shardOfArg[arg - 1]);
    const hugeArgs = valueArgs.filter((arg) => args.length(arg) >= MIN_HUGE_VALUE_BYTES);
    if (command.spec.storedValues!.replaces?.(args) === true)
      for (const arg of hugeArgs) huge.announce(args, keyArgOf(arg), shardOf(arg), db);
    // `huge.announce` can exhaust the snapshot memory, which changes the server state.
    if (this.checkState(gateBits, attempt) !== DONE) return GATE;
    for (const arg of hugeArgs) huge.prepare(shardOf(arg), args.length(arg));
    for (const arg of valueArgs) if (!this.large.prepare(ctx.spaces[shardOf(arg)].arena, args, arg)) break;
    this.latched.release();
    huge.finish();
    this.large.fill(args);
    return this.acquire(this.ctx.commandShards, false, gateBits, attempt);
  }

  /**
   * Copies large values into the reply and frees unused private blocks. Call it after releasing the latches. On
   * failure, a reply is truncated if `hasChanged`, because an error would wrongly claim that nothing changed.
   */
  finishLarge(reply: ReplyWriter, start: number, command: Command, hasChanged = command.isWrite): void {
    try {
      this.large.finish(reply);
    } catch (error) {
      if (hasChanged) reply.truncate(1);
      else this.answerFailure(error, reply, start, command);
    }
  }
}

/** Returns the indices of the arguments that the command stores, and that are too long to copy under a latch. */
function longValueArgs(command: Command, args: Args): number[] {
  const { first, step } = command.spec.storedValues!;
  const found: number[] = [];
  for (let arg = first; arg < args.count; arg += step || args.count)
    if (args.length(arg) > MAX_LATCHED_BYTES) found.push(arg);
  return found;
}
