/**
 * The stages that every data command passes under its latches. Each stage is written once:
 *
 *   acquire (command-latches.ts) ──► begin ──► runAndPublish … ──► release
 *                                              reserve memory, run the handler, signal keys, stage records, publish
 *
 * `execute` takes a single command through them. A pipeline batch (pipeline-batch.ts) repeats the third stage for
 * each of its commands. EXEC and scripts (compound-operation.ts) repeat only `runCommand`, and publish once.
 *
 * Invariant 1: `execute` returns with no latch held, even if the handler throws.
 * Invariant 2: if a handler throws after its first change, the shard is unusable and the process terminates
 *              (rule "half a change ends the process").
 * Invariant 3: `publish` is the only place that publishes the records of a command.
 */

import { READ_ONLY_ARENA } from '../../../../native-free-shm/memory/arena.ts';
import { heldByMe } from '../../../../native-free-shm/sync/latch-watch.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { ASSERTS_LATCHES } from '../../../env/runtime.ts';
import { FatalAllocationError, outOfMemoryLine } from '../../../env/thrown.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { enterEpoch, leaveEpoch, NO_EPOCH } from '../../../storage/journal/epochs.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import type { InterestTable } from '../../../storage/shard/interest-table.ts';
import type { LatchSet } from '../../../storage/shard/latch-set.ts';
import { type ReadonlyShardList, ShardList } from '../../../storage/shard/shard-list.ts';
import type { ShardRange } from '../../../storage/shard/shard-range.ts';
import { INTEREST, PROCESS, SHARD } from '../../../storage/shard/shared-memory.ts';
import type { Command, CommandTable } from '../../api/command.ts';
import { CommandError } from '../../api/command-error.ts';
import type { Prepared } from '../../api/command-steps.ts';
import { exceptionError } from '../../api/errors.ts';
import type { LargeValues } from '../../api/large-values.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { BUSY, DONE, type ExecutionResult, GATE, NEEDS_LATCHES, WROTE } from '../../api/session/verdict.ts';
import { FLAG } from '../../api/spec/spec.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { Attempt } from '../acquire/attempt.ts';
import { type CommandLatchDeps, CommandLatches } from '../acquire/command-latches.ts';
import { KeyLocks } from '../acquire/key-locks.ts';
import { ShardTime, type ShardTimeDeps } from '../acquire/shard-time.ts';
import { ShardRouter } from '../admit/shard-router.ts';
import { type HugeWriteDeps, LargeWrites } from '../memory/large-writes.ts';
import type { MemoryBudget } from '../memory/memory-budget.ts';
import { IS_PART, WriteReservation } from '../memory/write-reservation.ts';
import { ReplyDependencies } from '../reply/reply-dependencies.ts';
import { ShownKeys } from '../reply/shown-keys.ts';
import { VersionedCommands } from './versioned-commands.ts';

// V8 compiles a module-local constant to an immediate operand, but not a field of an imported object.
const SETTLING = INTEREST.settling;
const VERSIONING = PROCESS.versioning;
const LATCH_COMMANDS = COUNTER.latchCommands;
const HITS = COUNTER.keyspaceHits;
const MISSES = COUNTER.keyspaceMisses;

/**
 * When the records of a command are published. Under shared latches there are no records. `beforeRelease` is for the
 * commands of a pipeline batch that nothing observes one by one (`BatchPlan.decide`).
 */
export type Publication = 'never' | 'afterCommand' | 'beforeRelease';

export interface ExecutorDeps extends CommandLatchDeps, HugeWriteDeps, ShardTimeDeps {
  /** Returns true if error messages about records must omit key names. Defaults to false. */
  hidesUserData?: () => boolean;
  /** Terminates the process; never returns. */
  fail: (error: unknown) => never;
  commands: CommandTable;
  hasher: HalfSipHash;
  interests: readonly InterestTable[];
  /** Another executor's ReplyDependencies, to be shared if both executors run commands of the same quanta. */
  dependencies?: ReplyDependencies;
  /** The memory budget, which the executors of a thread share. */
  memory: MemoryBudget;
}

/** Runs routed data commands under the latches of their shards, in one OperationContext. */
export class Executor {
  readonly ctx: OperationContext;
  readonly commands: CommandTable;
  readonly router: ShardRouter;
  readonly latching: CommandLatches;
  readonly latched: LatchSet;
  readonly locks: KeyLocks;
  readonly dependencies: ReplyDependencies;
  readonly shown: ShownKeys;
  readonly large: LargeValues;
  readonly versioned: VersionedCommands;
  readonly time: ShardTime;
  readonly memory: MemoryBudget;
  readonly reservation: WriteReservation;
  private readonly largeWrites: LargeWrites;
  private readonly journals: readonly Journal[];
  private readonly fail: (error: unknown) => never;
  private readonly oneShard = new ShardList(1);
  /** The result of `mutations` when the running handler began, or -1 outside of handlers. */
  private mutationsBefore = -1;
  readonly hidesUserData: () => boolean;
  /** With `cross-shard ring`, tells the shards whose pipelined commands other workers execute. Otherwise null. */
  runSender: { isRemote(shard: number): boolean } | null = null;

  constructor(deps: ExecutorDeps) {
    this.hidesUserData = deps.hidesUserData ?? (() => false);
    const { ctx } = deps;
    this.ctx = ctx;
    this.commands = deps.commands;
    this.router = new ShardRouter(ctx, deps.hasher);
    this.latching = new CommandLatches(deps);
    this.latched = deps.latched;
    this.locks = new KeyLocks(ctx, this.router, deps.interests);
    this.dependencies = deps.dependencies ?? new ReplyDependencies(ctx.shards);
    this.shown = new ShownKeys(ctx, deps.journals, this.router, this.dependencies);
    this.versioned = new VersionedCommands(this, ctx.versions!);
    this.memory = deps.memory;
    this.large = ctx.large;
    this.time = new ShardTime(deps);
    this.reservation = new WriteReservation(ctx, deps.memory, deps.journals, this.router);
    this.largeWrites = new LargeWrites(deps, this.latching);
    this.journals = deps.journals;
    this.fail = deps.fail;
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
      let result = this.latching.acquireShared(this.ctx.commandShards, gateBits, attempt);
      if (result === DONE) result = this.runLatched(command, args, reply, db, noTouch, attempt, true);
      if (result !== NEEDS_LATCHES) return result;
    }
    const result =
      command.isWrite && this.largeWrites.hasLargeValues(command, args)
        ? this.largeWrites.acquire(command, args, db, gateBits, attempt)
        : this.latching.acquire(this.ctx.commandShards, command.isWrite, gateBits, attempt);
    return result === DONE ? this.runExclusive(command, args, reply, db, noTouch, gateBits, attempt) : result;
  }

  /** Works like `execute` for a command whose latches are already held exclusively. */
  runExclusive(
    command: Command,
    args: Args,
    reply: ReplyWriter,
    db: number,
    noTouch: boolean,
    gateBits: number,
    attempt: Attempt,
  ): ExecutionResult {
    const result = this.runLatched(command, args, reply, db, noTouch, attempt, false);
    if (result !== NEEDS_LATCHES) return result;
    this.router.route(command.wide!, args, db);
    return this.execute(command.wide!, args, reply, db, noTouch, gateBits, attempt);
  }

  /**
   * Returns true if the routed command must run as `command.wide` (rule "linked keys"). Its latches must be held, and
   * the context must have its database. The records of a journal never do, because each linked key has
   * records of its own.
   */
  needsAllShards({ wide, spec }: Command, args: Args): boolean {
    return wide !== null && !this.ctx.origin.hasClosedRecords && spec.usesLinkedKeys!(this.ctx, args);
  }

  /**
   * Runs a command whose latches are held, then releases them. Returns NEEDS_LATCHES if the command needs exclusive
   * instead of shared latches, or all latches.
   */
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
    let result = this.beginCommand(command, args, reply, db, noTouch, isShared);
    if (
      result === DONE &&
      (this.needsAllShards(command, args) || !this.runAlone(command, args, reply, attempt, isShared))
    )
      result = NEEDS_LATCHES;
    if (result === NEEDS_LATCHES && attempt.read !== null) attempt.read.needsExclusive = true;
    this.latched.release();
    if (this.large.active && result === DONE) this.finishLarge(reply, start, command);
    return result;
  }

  /** Works like `begin` for the operation of one routed command, which must also wait for locked keys. */
  beginCommand(
    command: Command,
    args: Args,
    reply: ReplyWriter,
    db: number,
    noTouch: boolean,
    isShared: boolean,
  ): ExecutionResult | typeof NEEDS_LATCHES {
    const result = this.begin(this.ctx.commandShards, isShared, command.isWrite, args, reply, db, noTouch);
    return result === DONE && this.ctx.hasSettlingOrKeyLocks && this.locks.blocksCommand(command, args) ? BUSY : result;
  }

  /** Runs the only command of an operation. Returns false, without a reply, if it needs exclusive latches. */
  runAlone(command: Command, args: Args, reply: ReplyWriter, prepared: Prepared, isShared: boolean): boolean {
    const start = reply.pos;
    this.shown.touchCommand(command, args);
    const result = this.runAndPublish(command, args, reply, prepared, isShared ? 'never' : 'afterCommand', 0);
    if (result === WROTE) this.dependencies.markWrite(command, start);
    return result !== NEEDS_LATCHES;
  }

  // ---- background work

  /** Returns a list of one shard, to be acquired by work that has no route. The next call reuses the list. */
  only(shard: number): ReadonlyShardList {
    this.oneShard.setOne(shard);
    return this.oneShard;
  }

  /**
   * Latches one shard for background work, and routes the work to it. Returns false if the latch is busy, even after
   * spinning if `spins` is set. It is not counted as a command's acquisition.
   */
  tryShard(shard: number, spins = false): boolean {
    if (ASSERTS_LATCHES) this.latched.assertNone('when background work begins');
    if (!this.latched.tryAcquire(shard, spins)) return false;
    this.router.selectShard(shard);
    return true;
  }

  /**
   * Runs `change` as one operation on the shards from `first` to `end` - 1, for work that is not a command. The caller
   * holds all latches (`underAllLatches`).
   */
  runUnderAllLatches({ first, end }: ShardRange, change: (ctx: OperationContext) => void): void {
    const { ctx } = this;
    const shards = new ShardList(ctx.shards);
    shards.select((shard) => shard >= first && shard < end);
    this.latched.borrowAll(() => {
      this.router.selectShards(shards);
      ctx.beginBackground(0, this.time.enter(), false);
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

  // ---- the stages

  /**
   * Begins an operation on the latched `shards`, and sets its time. After any result but DONE the operation must wait,
   * or acquire its latches exclusively, and the caller must release them.
   */
  begin(
    shards: ReadonlyShardList,
    isShared: boolean,
    writes: boolean,
    args: Args,
    reply: ReplyWriter,
    db: number,
    noTouch: boolean,
  ): ExecutionResult | typeof NEEDS_LATCHES {
    const { ctx, time } = this;
    const now = isShared ? time.enterShared(shards) : time.enter(shards);
    ctx.begin(args, reply, db, now, noTouch, shards);
    ctx.writes = writes && !isShared;
    if (!time.isOperationAhead && !ctx.hasSettlingOrKeyLocks) return DONE;
    if (isShared) return NEEDS_LATCHES;
    if (time.isOperationAhead && time.waitsForTime(writes, now, shards)) return BUSY;
    // Blocked clients must be served first (rule "serve before release").
    return (ctx.listening & SETTLING) !== 0 ? GATE : DONE;
  }

  /**
   * Runs a routed command, and publishes its records unless the caller does so before the release. Returns
   * NEEDS_LATCHES, without a reply, if the latches are shared and the command needs exclusive latches.
   */
  runAndPublish(
    command: Command,
    args: Args,
    reply: ReplyWriter,
    prepared: Prepared,
    publication: Publication,
    batchBits: number,
  ): typeof DONE | typeof WROTE | typeof NEEDS_LATCHES {
    if (publication === 'never') return this.runShared(command, args, reply, prepared) ? DONE : NEEDS_LATCHES;
    const { ctx } = this;
    const start = reply.pos;
    this.runCommand(command, args, reply, prepared, batchBits);
    if (publication === 'afterCommand') return this.publishRequest(command, reply, start) ? WROTE : DONE;
    if (ctx.dirty === 0 && !ctx.hasExplicitEffects) return DONE;
    const { ids, count } = ctx.commandShards;
    for (let i = 0; i < count; i++) if (ctx.records.journals.isWanted(ids[i])) return WROTE;
    return DONE;
  }

  /**
   * Runs a command whose shards are latched, after `ctx.begin`: reserves memory, runs the handler, signals the keys
   * that it has changed and read, and stages its effects. If the handler throws before its first change, the reply is
   * an error. See `WriteReservation.reserve` for `batchBits`.
   */
  runCommand(command: Command, args: Args, reply: ReplyWriter, prepared: Prepared, batchBits = 0): void {
    const { ctx, large } = this;
    if (ASSERTS_LATCHES) this.latched.assertMayRun(ctx.commandShards, true);
    const start = reply.pos;
    const signalled = ctx.modified.count;
    const pinned = large.pinned;
    const isPart = (batchBits & IS_PART) !== 0;
    this.mutationsBefore = this.mutations();
    reply.mustFinish = this.mustFinish;
    const { changes } = ctx;
    const additions = changes === null ? 0 : changes.additions;
    ctx.counters[LATCH_COMMANDS]++;
    ctx.writes = command.isWrite;
    if (this.time.isOperationAhead && command.isWrite && this.time.appliesRecords) this.time.markRecord(command, args);
    try {
      const refusal =
        command.isWrite && !isPart ? this.reservation.reserve(command, args, prepared.build !== null, batchBits) : null;
      if (refusal !== null) reply.error(refusal);
      else if (ctx.process[VERSIONING] !== 0) this.versioned.run(command, args, reply, prepared);
      else command.run!(ctx, args, reply, prepared);
      if (ctx.listening !== 0 && ctx.dirty !== 0 && ctx.modified.count === signalled) this.signalAllKeys(command, args);
      if (ctx.reads !== null && ctx.reads.readerWorker >= 0) this.trackReads(command, args);
      if (changes !== null) this.shown.record(command, args, changes, additions);
      ctx.stageEffects(command, isPart);
      this.mutationsBefore = -1;
    } catch (error) {
      if (this.hasHandlerChanged || isPart || error instanceof FatalAllocationError) this.poison(error);
      this.mutationsBefore = -1;
      // An error such as "the key does not exist" also shows the state of the keys.
      if (changes !== null && error instanceof CommandError) this.shown.record(command, args, changes, additions);
      // A key lookup may have deleted expired data, and that deletion must still be recorded.
      ctx.stageEffects(null);
      large.dropReplies(pinned);
      this.answerFailure(error, reply, start, command);
    }
    if (command.isWrite) this.payForGrowth();
  }

  /** Lets a write free garbage in its shards (rule "garbage has a bound"). */
  private payForGrowth(): void {
    const { spaces } = this.ctx;
    const { ids, count } = this.ctx.commandShards;
    for (let i = 0; i < count; i++) spaces[ids[i]].payForGrowth();
  }

  /** Signals all keys of a command that has changed data but signalled no key, so that their watchers are notified. */
  private signalAllKeys(command: Command, args: Args): void {
    const { ctx, router } = this;
    const keys = router.keysOf(command, args);
    for (let i = 0; i < keys; i++) {
      const arg = router.keyArgs[i];
      ctx.signalKeyEvent(ctx.spaces[ctx.shardOfArg[arg]], ctx.db, args.buf, args.starts[arg], args.ends[arg], null);
    }
  }

  /** Tracks the keys that a command reads, for client-side caching (rule "one order for pushes"). */
  private trackReads(command: Command, args: Args): void {
    const { ctx, router } = this;
    const keys = (command.flagBits & FLAG.readonly) === 0 ? 0 : router.keysOf(command, args);
    for (let i = 0; i < keys; i++) {
      const arg = router.keyArgs[i];
      ctx.reads!.record(ctx.shardOfArg[arg], ctx.hashes[arg], args.buf, args.starts[arg], args.ends[arg]);
    }
  }

  /**
   * Works like `runCommand` under shared latches (rule "reads share latches"). Returns false and discards the reply if
   * the command needs exclusive latches.
   *
   * There is no list of the reads that never modify a shard; this is enforced at run time. The arenas throw before any
   * change, and a key lookup only flags expired data instead of deleting it. A shared read writes only pins and the
   * LRU/LFU bits of its keys. A race between readers on those bits loses at most one recorded access.
   */
  private runShared(command: Command, args: Args, reply: ReplyWriter, prepared: Prepared): boolean {
    const { ctx } = this;
    if (ASSERTS_LATCHES) this.latched.assertMayRun(ctx.commandShards, false);
    const { counters, changes } = ctx;
    const start = reply.pos;
    const hits = counters[HITS];
    const misses = counters[MISSES];
    let isDone = true;
    ctx.hasMetExpiry = false;
    // A shared read changes nothing, so it may safely throw at any point even though it holds a latch.
    reply.mustFinish = null;
    this.setReadOnly(true);
    try {
      command.run!(ctx, args, reply, prepared);
      if (changes !== null) this.shown.record(command, args, changes, changes.additions);
    } catch (error) {
      ctx.large.dropReplies();
      isDone = error !== READ_ONLY_ARENA;
      if (changes !== null && error instanceof CommandError)
        this.shown.record(command, args, changes, changes.additions);
      if (isDone) this.answerFailure(error, reply, start, command);
    }
    this.setReadOnly(false);
    if (isDone && !ctx.hasMetExpiry) {
      counters[LATCH_COMMANDS]++;
      return true;
    }
    ctx.large.dropReplies();
    reply.rewind(start);
    counters[HITS] = hits;
    counters[MISSES] = misses;
    return false;
  }

  private setReadOnly(isReadOnly: boolean): void {
    const { spaces } = this.ctx;
    const { ids, count } = this.ctx.commandShards;
    for (let i = 0; i < count; i++) spaces[ids[i]].arena.isReadOnly = isReadOnly;
  }

  private get hasHandlerChanged(): boolean {
    return this.mutations() !== this.mutationsBefore || this.ctx.hasExplicitEffects;
  }

  /** Returns true if an exception thrown now would terminate the process (rule "half a change ends the process"). */
  readonly mustFinish = (): boolean =>
    this.mutationsBefore < 0 ? heldByMe(this.latched.latches) >= 0 : this.hasHandlerChanged;

  /**
   * Puts all publications until `leaveEpoch` into one epoch (epochs.ts), if one of the shards has a file. Call it while
   * the tickets are taken. Even a read may publish, when it deletes an expired key.
   */
  enterEpoch({ ids, count }: ReadonlyShardList): void {
    for (let i = 0; i < count; i++) {
      const journal = this.journals[ids[i]];
      if (!journal?.enabled || journal.hasDurabilityProvider) continue;
      this.ctx.epoch = enterEpoch(journal.i32);
      return;
    }
  }

  /** Marks the records of a latched shard in the entered epoch as a part of a cross-shard transaction. */
  markTransaction(shard: number): void {
    if (this.ctx.epoch !== NO_EPOCH) this.journals[shard].markTransaction(this.ctx.epoch);
  }

  leaveEpoch(): void {
    const { ctx } = this;
    if (ctx.epoch !== NO_EPOCH) leaveEpoch(this.journals[0].i32, ctx.epoch);
    ctx.epoch = NO_EPOCH;
  }

  /** Publishes the staged effects and notifies clients of changed keys. Returns false if no effects were staged. */
  publish(): boolean {
    try {
      return this.ctx.publish();
    } catch (error) {
      this.poison(error);
    }
  }

  /** Works like `publish` for a client's request. See `ReplyLedger.beforePublish` for the parameters. */
  publishRequest(command: Command, reply: ReplyWriter, start: number, firstAt = start, replyTag = ''): boolean {
    try {
      this.dependencies.ledger?.beforePublish(this.ctx, command, reply, firstAt, start, replyTag);
    } catch (error) {
      this.poison(error);
    }
    return this.publish();
  }

  /** Returns a number that changes whenever this thread changes the memory of the command's shards. */
  mutations(): number {
    const { spaces } = this.ctx;
    const { ids, count } = this.ctx.commandShards;
    let sum = spaces[ids[0]].arena.mutations;
    for (let i = 1; i < count; i++) sum += spaces[ids[i]].arena.mutations;
    return sum;
  }

  /**
   * Marks the latched shards as unusable and terminates the process, because a command failed after its first change
   * (rule "half a change ends the process").
   */
  poison(error: unknown): never {
    const ctx = this.ctx;
    // During a replay, the caller terminates the process with a message that names the record, and a lack of memory has
    // its own message too. If the shards were marked, the acceptor could terminate the process first, as for a bug.
    const isBug = !ctx.origin.replaysRecords && outOfMemoryLine('', error) === null;
    if (isBug) for (const shard of this.latched.shards) ctx.headerWords[shard][SHARD.poisoned] = 1;
    this.fail(error);
  }

  /** Discards the reply from offset `start` and writes the error that the handler threw instead. */
  private answerFailure(error: unknown, reply: ReplyWriter, start: number, command: Command): void {
    reply.rewind(start);
    if (error instanceof CommandError) error.writeTo(reply);
    else reply.error(exceptionError(command.fullName, error));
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
