/**
 * Executes pipeline batches. In a *pipeline batch*, consecutive commands of one client run under one acquisition of the
 * latches of all their shards. The batch is described by `plan`.
 *
 *   begin ──► run ──► release ──► end
 *
 * The latches are acquired and the operation is set up only once, because the values that `begin` reads cannot change
 * while a latch is held (rule "decide under the latch"). The state word is the exception, since a command can exhaust
 * the snapshot memory, so it is checked after each command.
 *
 * Invariant 1: each command reserves memory in the arena and writes records as if it ran alone. All commands of a batch
 *              see the same time.
 * Invariant 2: the records are published before a latch is released. If nothing observes the single commands, that
 *              happens once for all commands under the latch.
 * Invariant 3: `run` stops after a command whose latch another thread is waiting for, or whose reply is an error or
 *              large. It also stops once its timed commands, which include all slow commands, have taken as long as
 *              other threads spin.
 */

import type { Latch } from '../../../native-free-shm/sync/latch.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { INTEREST, SHARD, SHARD_F64 } from '../../storage/shard/shared-memory.ts';
import type { Command } from '../api/command.ts';
import { NOTHING_PREPARED } from '../api/command-steps.ts';
import type { OperationContext } from '../api/operation-context.ts';
import type { Session } from '../api/session/session.ts';
import { DONE } from '../api/session/verdict.ts';
import { FIRST_ATTEMPT } from './attempt.ts';
import { BatchKeys } from './batch-keys.ts';
import { type BatchMode, BatchPlan, EXCLUSIVE, type LatchMode, SHARED, SORTED } from './batch-plan.ts';
import { BatchedCalls } from './batched-calls.ts';
import type { CallStatistics } from './call-statistics.ts';
import type { Executor } from './executor.ts';
import { HAS_JOURNAL_SPACE } from './memory/write-reservation.ts';
import type { PipelineReader } from './pipeline-reader.ts';

const WAITERS = INTEREST.waiters;
const NO_OPEN_CALL = -1;

export interface PipelineBatchRunnerDeps {
  executor: Executor;
  reply: ReplyWriter;
  calls: CallStatistics;
}

/**
 * Runs one worker's pipeline batches, one at a time. If `begin` returns true, the caller must call `release` and `end`.
 */
export class PipelineBatchRunner {
  readonly keys: BatchKeys;
  readonly plan: BatchPlan;
  readonly batchedCalls: BatchedCalls;
  /** True if the last batch held shared latches and stopped at a read that needs an exclusive latch. */
  needsExclusive = false;
  /** The offset of the last command's reply in the reply buffer. */
  lastReplyAt = 0;
  private firstReplyAt = 0;
  private lastCommand!: Command;
  private readonly executor: Executor;
  private readonly ctx: OperationContext;
  private readonly reply: ReplyWriter;
  private readonly latches: readonly Latch[];
  private readonly calls: CallStatistics;
  private isShared = false;
  /** True if the records of the commands stay staged until `release`. */
  private publishesOnce = false;
  /** HAS_JOURNAL_SPACE if the journals of the held latches have space for the batch, otherwise 0. */
  private journalBit = 0;
  private gateBits = 0;
  /** The time that timed commands may take before `run` stops, in ms. */
  private maxTimedMs = 0;
  /**
   * The result of `beginCall` if the last command's accounting is deferred until the latches are released, otherwise
   * NO_OPEN_CALL.
   */
  private openCallBegan = NO_OPEN_CALL;

  constructor({ executor, reply, calls }: PipelineBatchRunnerDeps) {
    this.executor = executor;
    this.ctx = executor.ctx;
    this.reply = reply;
    this.latches = executor.latched.latches;
    this.calls = calls;
    this.batchedCalls = new BatchedCalls(calls, executor.latched.shards);
    this.keys = new BatchKeys(executor.ctx, executor.router);
    this.plan = new BatchPlan(executor, this.keys, calls.timing.slowCalls);
  }

  /**
   * Acquires the latches of the plan, without tickets. `args` is the first command; see `CommandLatches.acquire` for
   * `gateBits`. Returns false, with no latch held, if the commands may have to wait or the state has changed.
   */
  begin(session: Session, args: Args, mode: LatchMode, gateBits: number): boolean {
    const { executor, plan } = this;
    const isShared = mode === SHARED;
    const result = isShared
      ? executor.latching.acquireShared(plan.shards, gateBits, FIRST_ATTEMPT)
      : executor.latching.acquire(plan.shards, plan.writes, gateBits, FIRST_ATTEMPT);
    if (result !== DONE) return false;
    this.ctx.commandShards.copy(plan.shards);
    if (!this.beginOperation(session, args, isShared)) {
      executor.latched.release();
      return false;
    }
    this.setUp(mode, gateBits);
    this.beginHold();
    return true;
  }

  private beginOperation({ db, noTouch }: Session, args: Args, isShared: boolean): boolean {
    const { executor, ctx, reply } = this;
    if (isShared) return executor.sharedReads.begin(args, reply, db, noTouch);
    ctx.begin(args, reply, db, executor.time.enter(), noTouch);
    return (
      !executor.time.isOperationAhead &&
      !ctx.hasSettlingOrKeyLocks &&
      (!ctx.isCrossShard || (ctx.listening & WAITERS) === 0)
    );
  }

  /** Prepares for the commands of a batch, after `ctx.begin`. */
  setUp(mode: BatchMode, gateBits: number): void {
    const { plan } = this;
    const { spinLimits } = this.executor.latching;
    const isShared = mode === SHARED;
    const isObserved = this.hasObservers || this.executor.batch.ledger !== null;
    // Records in several journals are published as one transaction, which only cross-shard commands are worth.
    this.publishesOnce = !isShared && !isObserved && (mode === SORTED || plan.isCrossShard || plan.shards.count === 1);
    this.isShared = isShared;
    this.gateBits = gateBits;
    this.maxTimedMs = isShared || mode === EXCLUSIVE ? spinLimits.holderMs : spinLimits.ticketWorkMs;
    this.needsExclusive = false;
    this.batchedCalls.beginBatch(isShared);
  }

  /** True if listeners, the change stream or durability rules need each command as an operation of its own. */
  private get hasObservers(): boolean {
    const { ctx } = this;
    return ctx.listening !== 0 || ctx.records.isStreaming || ctx.rules !== null;
  }

  /** Returns true if the plan has only writes, and the placement lets them publish their records together. */
  private joinsWrites(session: Session, commands: PipelineReader['commands']): boolean {
    const { from, end } = this.plan;
    for (let i = from; i < end; i++) if (!commands[i]!.isWrite) return false;
    return !this.hasObservers && this.ctx.placement?.joinsWrites(session) === true;
  }

  /** Must be called once the latches for the next commands are in the LatchSet. */
  beginHold(): void {
    const { executor } = this;
    const { ids, count } = executor.latched.shards;
    if (this.ctx.rules === null) for (let i = 0; i < count; i++) executor.shown.touch(ids[i]);
    const { writes, bytes } = this.plan;
    this.journalBit =
      writes && executor.reservation.reserveJournals(executor.latched.shards, bytes) ? HAS_JOURNAL_SPACE : 0;
    this.batchedCalls.beginHold();
  }

  /**
   * Runs the commands of the plan in program order. May stop early, for example once the reply buffer position exceeds
   * `stopAt`. Returns the index of the first command that did not run.
   */
  run(session: Session, { commands, args: all }: PipelineReader, stopAt: number): number {
    const { executor, ctx, reply, batchedCalls } = this;
    const { end } = this.plan;
    const { ledger } = executor.batch;
    if (ledger !== null) this.publishesOnce = this.joinsWrites(session, commands);
    this.firstReplyAt = reply.pos;
    let i = this.plan.from;
    for (let continues = true; continues && i < end; i++) {
      const command = commands[i]!;
      const args = all[i];
      const start = reply.pos;
      const began = batchedCalls.beginCall(command);
      this.enter(command, args, i);
      if (!this.isShared) {
        if (this.runExclusive(command, args, 0)) executor.batch.markWrite(command, start);
      } else if (!executor.sharedReads.run(command, args, reply, NOTHING_PREPARED)) {
        this.needsExclusive = true;
        break;
      }
      this.lastReplyAt = start;
      if (ctx.large.active || !batchedCalls.endCall(command, args, reply, start, began)) {
        this.openCallBegan = began;
        return i + 1;
      }
      const shard = ctx.commandShards.ids[0];
      ledger?.add(session, start, reply.pos, shard, args, null);
      continues =
        !this.latches[shard].isContended() &&
        ((ctx.listening & WAITERS) === 0 || this.isShared || this.isShardUnchanged(shard)) &&
        !this.mustStop &&
        reply.pos <= stopAt;
    }
    return i;
  }

  /** True once the server state has changed, or the timed commands have taken as long as other threads spin. */
  get mustStop(): boolean {
    return this.batchedCalls.timedMs > this.maxTimedMs || !this.executor.latching.isStateUnchanged(this.gateBits);
  }

  /** Makes the command at `index` of the pipeline the running command of the context. */
  enter(command: Command, args: Args, index: number): void {
    const { ctx } = this;
    if (command.oneKey) {
      ctx.commandShards.setOne(args.keyShard);
      ctx.shardOfArg[command.firstKey] = args.keyShard;
      ctx.hashes[command.firstKey] = args.keyHash;
    } else this.keys.restore(index, args);
    ctx.beginNext(args);
    if (ctx.rules !== null) this.executor.shown.touchByDurabilityRule(command, args);
  }

  /**
   * Runs the command after `enter`, under exclusive latches. Returns true if it has written records to a journal.
   * `admittedBit` is IS_ADMITTED or 0.
   */
  runExclusive(command: Command, args: Args, admittedBit: number): boolean {
    const { executor, ctx, reply } = this;
    const start = reply.pos;
    executor.runCommand(command, args, reply, NOTHING_PREPARED, admittedBit | this.journalBit);
    this.lastCommand = command;
    if (!this.publishesOnce) return executor.publishRequest(command, reply, start);
    if (ctx.dirty === 0 && !ctx.hasExplicitEffects) return false;
    const { ids, count } = ctx.commandShards;
    for (let i = 0; i < count; i++) if (ctx.records.isWanted(ids[i])) return true;
    return false;
  }

  /**
   * Returns true if a held shard's time is unchanged and no interest flag has been added since `ctx.begin`. Serving
   * blocked clients can cause either.
   */
  private isShardUnchanged(shard: number): boolean {
    const { nowMs, listening, headerWords, headerTimes } = this.ctx;
    return headerTimes[shard][SHARD_F64.newestMs] === nowMs && (headerWords[shard][SHARD.interest] & ~listening) === 0;
  }

  /** Publishes the staged records. It must be called before the latches are released. */
  endHold(): void {
    if (this.publishesOnce)
      this.executor.publishRequest(this.lastCommand, this.reply, this.lastReplyAt, this.firstReplyAt);
    this.batchedCalls.endHold();
  }

  release(): void {
    this.endHold();
    this.executor.latched.release();
  }

  /** Completes the accounting of the plan's commands before index `to`. The latches must have been released. */
  end(session: Session, { commands, args }: PipelineReader, to: number): void {
    const { from, shards } = this.plan;
    if (ASSERTS_LATCHES) this.executor.latched.assertNone('after a pipeline batch');
    if (to === from) return;
    if (this.openCallBegan !== NO_OPEN_CALL) this.endOpenCall(session, commands[to - 1]!, args[to - 1]);
    this.calls.countProcessed(session, to - from, commands[to - 1]!);
    // The time of a cross-shard command counts for all shards of its batch.
    if (this.plan.isCrossShard) this.ctx.commandShards.copy(shards);
    this.batchedCalls.flush(session);
  }

  /** Completes the last command after the latches are released. Its duration includes copying large values. */
  private endOpenCall(session: Session, command: Command, args: Args): void {
    const { executor, reply, lastReplyAt, openCallBegan } = this;
    this.openCallBegan = NO_OPEN_CALL;
    if (executor.large.active) executor.finishLarge(reply, lastReplyAt, command);
    executor.batch.ledger?.add(session, lastReplyAt, reply.pos, this.ctx.commandShards.ids[0], args, null);
    this.batchedCalls.endAnyCall(command, args, reply, lastReplyAt, reply.pos - lastReplyAt, openCallBegan);
  }
}
