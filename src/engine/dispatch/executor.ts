/**
 * Runs the handler of a data command under its latches, and publishes the records. The other steps have their own
 * files: command-latches.ts, shard-time.ts, memory/write-reservation.ts and memory/large-writes.ts.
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
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { InterestTable } from '../../storage/shard/interest-table.ts';
import type { LatchSet } from '../../storage/shard/latch-set.ts';
import type { ShardRange } from '../../storage/shard/shard-range.ts';
import { INTEREST, PROCESS, SHARD } from '../../storage/shard/shared-memory.ts';
import type { Command, CommandTable } from '../api/command.ts';
import { CommandError } from '../api/command-error.ts';
import type { Prepared } from '../api/command-steps.ts';
import { exceptionError } from '../api/errors.ts';
import type { LargeValues } from '../api/large-values.ts';
import type { OperationContext } from '../api/operation-context.ts';
import { BUSY, DONE, type ExecutionResult, GATE, NEEDS_LATCHES } from '../api/session/verdict.ts';
import { COUNTER } from '../stats/server-counters.ts';
import type { Attempt } from './attempt.ts';
import { type CommandLatchDeps, CommandLatches } from './command-latches.ts';
import { signalAllKeys, trackReads } from './key-signals.ts';
import type { HugeWriteDeps } from './memory/huge-writes.ts';
import { LargeWrites } from './memory/large-writes.ts';
import type { MemoryBudget } from './memory/memory-budget.ts';
import { WriteReservation } from './memory/write-reservation.ts';
import { VersionedCommands } from './modes/versioned-commands.ts';
import { BatchEffects } from './replies/batch-effects.ts';
import { ShownKeys } from './replies/shown-keys.ts';
import { ShardRouter } from './shard-router.ts';
import { ShardTime, type ShardTimeDeps } from './shard-time.ts';
import { SharedReads } from './shared-reads.ts';
import { KeyLocks } from './waiting/key-locks.ts';

// V8 compiles a module-local constant to an immediate operand, but not a field of an imported object.
const SETTLING = INTEREST.settling;
const VERSIONING = PROCESS.versioning;
const LATCH_COMMANDS = COUNTER.latchCommands;

export interface ExecutorDeps extends CommandLatchDeps, HugeWriteDeps, ShardTimeDeps {
  /** Returns true if error messages about records must omit key names. Defaults to false. */
  hidesUserData?: () => boolean;
  /** Terminates the process; never returns. */
  fail: (error: unknown) => never;
  commands: CommandTable;
  hasher: HalfSipHash;
  interests: readonly InterestTable[];
  /** Another executor's BatchEffects, to be shared if both executors run commands of the same batches. */
  batch?: BatchEffects;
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
  readonly batch: BatchEffects;
  readonly shown: ShownKeys;
  readonly sharedReads: SharedReads;
  readonly large: LargeValues;
  readonly versioned: VersionedCommands;
  readonly time: ShardTime;
  readonly memory: MemoryBudget;
  readonly reservation: WriteReservation;
  private readonly largeWrites: LargeWrites;
  private readonly fail: (error: unknown) => never;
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
    this.batch = deps.batch ?? new BatchEffects(ctx.shards);
    this.shown = new ShownKeys(ctx, deps.journals, this.router, this.batch);
    this.versioned = new VersionedCommands(this, ctx.versions!);
    this.sharedReads = new SharedReads(this);
    this.memory = deps.memory;
    this.large = ctx.large;
    this.time = new ShardTime(deps);
    this.reservation = new WriteReservation(ctx, deps.memory, deps.journals, this.router);
    this.largeWrites = new LargeWrites(deps, this.latching);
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
    let result: ExecutionResult =
      command.isWrite && this.largeWrites.hasLargeValues(command, args)
        ? this.largeWrites.acquire(command, args, db, gateBits, attempt)
        : this.latching.acquire(this.ctx.commandShards, command.isWrite, gateBits, attempt);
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
      this.shown.touchCommand(command, args);
      if (!this.runAndPublish(command, args, reply, isShared, attempt)) result = NEEDS_LATCHES;
    }
    if (result === NEEDS_LATCHES && attempt.read !== null) attempt.read.needsExclusive = true;
    this.latched.release();
    if (this.large.active && result === DONE) this.finishLarge(reply, start, command);
    return result;
  }

  /** Begins a single-command operation under exclusive latches. Any result but DONE means the command must wait. */
  beginExclusive(command: Command, args: Args, reply: ReplyWriter, db: number, noTouch: boolean): ExecutionResult {
    const now = this.time.enter();
    if (this.time.isOperationAhead && this.time.waitsForTime(command.isWrite, now)) return BUSY;
    this.ctx.begin(args, reply, db, now, noTouch);
    if (!this.ctx.hasSettlingOrKeyLocks) return DONE;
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
    if (this.publishRequest(command, reply, start)) this.batch.markWrite(command, start);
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

  // ---- the common path of all commands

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
    this.mutationsBefore = this.mutations();
    reply.mustFinish = this.mustFinish;
    const { changes } = ctx;
    const additions = changes === null ? 0 : changes.additions;
    ctx.counters[LATCH_COMMANDS]++;
    ctx.writes = command.isWrite;
    if (this.time.isOperationAhead && command.isWrite && this.time.appliesRecords) this.time.markRecord(command, args);
    try {
      const refusal = command.isWrite
        ? this.reservation.reserve(command, args, prepared.build !== null, batchBits)
        : null;
      if (refusal !== null) reply.error(refusal);
      else if (ctx.process[VERSIONING] !== 0) this.versioned.run(command, args, reply, prepared);
      else command.run!(ctx, args, reply, prepared);
      if (ctx.listening !== 0 && ctx.dirty !== 0 && ctx.modified.count === signalled)
        signalAllKeys(ctx, this.router, command, args);
      if (ctx.reads !== null && ctx.reads.readerWorker >= 0) trackReads(ctx, this.router, command, args);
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
    this.mutationsBefore < 0 ? heldByMe(this.latched.latches) >= 0 : this.hasHandlerChanged;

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
      this.batch.ledger?.beforePublish(this.ctx, command, reply, firstAt, start, replyTag);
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
   * Marks the command's shards as unusable and terminates the process, because a command failed after its first change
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
