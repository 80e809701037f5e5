/**
 * Executes pipeline batches. In a *pipeline batch*, consecutive single-key commands run under one acquisition of the
 * latches of all their shards. For clients, PipelineBatch selects the commands of each batch.
 *
 *   collect ──► begin ──► run ──► end
 *
 * The latches are acquired and the operation is set up only once, because the values that `begin` reads cannot change
 * while a latch is held (rule "decide under the latch"). The state word is the exception, since a command can exhaust
 * the snapshot memory, so it is checked after each command.
 *
 * Invariant 1: each command uses one shard, and reserves memory, writes records and publishes as if it ran alone. All
 *              commands of a batch see the same time.
 * Invariant 2: a batch ends after a command whose latch another thread is waiting for, or whose reply is an error or
 *              large. It also ends once its timed commands, which include all slow commands, exceed MAX_MS.
 * Invariant 3: writes to a shard with blocked clients get a separate batch, because serving those clients can require
 *              more latches.
 */

import type { Latch } from '../../../native-free-shm/sync/latch.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { ShardSet } from '../../storage/shard/shard-set.ts';
import { INTEREST, SHARD, SHARD_F64 } from '../../storage/shard/shared-memory.ts';
import type { Command } from '../api/command.ts';
import { NOTHING_PREPARED } from '../api/command-steps.ts';
import type { OperationContext } from '../api/operation-context.ts';
import type { Session } from '../api/session/session.ts';
import { DONE } from '../api/session/verdict.ts';
import type { CommandStats } from '../stats/command-stats.ts';
import { FIRST_ATTEMPT } from './attempt.ts';
import { BatchedCalls, type CallStatistics } from './call-statistics.ts';
import { SPIN_MICROS } from './command-latches.ts';
import type { Executor } from './executor.ts';
import type { PipelineReader } from './pipeline-reader.ts';

/** The maximum time that timed commands may hold the latches, in ms. It equals the time that other threads spin. */
const MAX_MS = SPIN_MICROS / 1000;
const WAITERS = INTEREST.waiters;
const NO_OPEN_CALL = -1;

export interface PipelineBatchRunnerDeps {
  executor: Executor;
  reply: ReplyWriter;
  commandStats: CommandStats;
  calls: CallStatistics;
}

/** Runs one worker's pipeline batches, one at a time. If `begin` returns true, the caller must call `end`. */
export class PipelineBatchRunner {
  /** False if the last batch stopped for a reason that the dispatcher must handle before the next command. */
  continues = false;
  /** True if the last batch held shared latches and stopped at a read that needs an exclusive latch. */
  needsExclusive = false;
  /** The offset of the last command's reply in the reply buffer. */
  lastReplyAt = 0;
  private readonly executor: Executor;
  private readonly ctx: OperationContext;
  private readonly reply: ReplyWriter;
  private readonly latches: readonly Latch[];
  private readonly calls: CallStatistics;
  private readonly batchedCalls: BatchedCalls;
  private readonly collected = new ShardSet();
  private isShared = false;
  private gateBits = 0;
  /**
   * The result of `beginCall` if the last command's accounting is deferred until the latches are released, otherwise
   * NO_OPEN_CALL.
   */
  private openCallBegan = NO_OPEN_CALL;

  constructor({ executor, reply, commandStats, calls }: PipelineBatchRunnerDeps) {
    this.executor = executor;
    this.ctx = executor.ctx;
    this.reply = reply;
    this.latches = executor.latched.latches;
    this.calls = calls;
    this.batchedCalls = new BatchedCalls(calls.timing, commandStats);
  }

  /**
   * Selects the commands of the next batch from the range [from, end), and collects their shards. An exclusive batch
   * covers at most `maxShards` shards. Returns the index after its last command.
   */
  collect({ args }: PipelineReader, from: number, end: number, isShared: boolean, maxShards = this.ctx.shards): number {
    const { collected } = this;
    const first = args[from].keyShard;
    let shardsLeft = !isShared && this.hasWaiters(first) ? 0 : maxShards - 1;
    collected.clear();
    collected.add(first);
    let next = from + 1;
    for (; next < end; next++) {
      const shard = args[next].keyShard;
      if (!isShared && !collected.has(shard) && (shardsLeft-- === 0 || this.hasWaiters(shard))) break;
      collected.add(shard);
    }
    this.ctx.commandShards.copySet(collected);
    return next;
  }

  /** Returns true if clients are blocked on keys of the shard. Without the shard's latch this is only a hint. */
  private hasWaiters(shard: number): boolean {
    return (this.ctx.headerWords[shard][SHARD.interest] & WAITERS) !== 0;
  }

  /**
   * Acquires the collected latches. `args` is the first command; see `CommandLatches.acquire` for `writes` and
   * `gateBits`. Returns false, with no latch held, if the commands may have to wait or the state has changed.
   */
  begin(session: Session, args: Args, isShared: boolean, writes: boolean, gateBits: number): boolean {
    const { executor, ctx } = this;
    const wanted = ctx.commandShards;
    const result = isShared
      ? executor.latching.acquireShared(wanted, gateBits, FIRST_ATTEMPT)
      : executor.latching.acquire(wanted, writes, gateBits, FIRST_ATTEMPT);
    if (result !== DONE) return false;
    if (!this.beginOperation(session, args, isShared)) {
      executor.latched.release();
      return false;
    }
    if (ctx.rules === null) for (let i = 0; i < wanted.count; i++) executor.shown.touch(wanted.ids[i]);
    this.isShared = isShared;
    this.gateBits = gateBits;
    this.needsExclusive = false;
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

  /**
   * Runs the commands in the range [from, end). May stop early, for example once the reply buffer position exceeds
   * `stopAt`. Returns the index of the first command that did not run.
   */
  run(session: Session, { commands, args: all }: PipelineReader, from: number, end: number, stopAt: number): number {
    const { executor, ctx, reply, batchedCalls, gateBits } = this;
    let i = from;
    let continues = true;
    for (; continues && i < end; i++) {
      const command = commands[i]!;
      const args = all[i];
      const start = reply.pos;
      const began = batchedCalls.beginCall(command, i);
      if (!this.step(command, args)) {
        this.needsExclusive = true;
        break;
      }
      this.lastReplyAt = start;
      if (ctx.large.active || !batchedCalls.endCall(command, args, reply, start, began, i)) {
        this.openCallBegan = began;
        continues = false;
        continue;
      }
      executor.batch.replies?.add(session, start, reply.pos);
      continues =
        !this.latches[args.keyShard].isContended() &&
        executor.latching.isStateUnchanged(gateBits) &&
        ((ctx.listening & WAITERS) === 0 || this.isShared || this.isShardUnchanged(args.keyShard)) &&
        batchedCalls.timedMs <= MAX_MS &&
        reply.pos <= stopAt;
    }
    this.continues = continues;
    return i;
  }

  /** Runs one command. Returns false if it is a read that needs an exclusive latch. */
  private step(command: Command, args: Args): boolean {
    const { executor, ctx } = this;
    ctx.commandShards.setOne(args.keyShard);
    ctx.shardOfArg[command.firstKey] = args.keyShard;
    ctx.hashes[command.firstKey] = args.keyHash;
    ctx.beginNext(args);
    if (ctx.rules !== null) executor.shown.touchByDurabilityRule(command, args);
    return executor.runAndPublish(command, args, this.reply, this.isShared, NOTHING_PREPARED);
  }

  /**
   * Returns true if a held shard's time is unchanged and no interest flag has been added since `ctx.begin`. Serving
   * blocked clients can cause either.
   */
  private isShardUnchanged(shard: number): boolean {
    const { nowMs, listening, headerWords, headerTimes } = this.ctx;
    return headerTimes[shard][SHARD_F64.newestMs] === nowMs && (headerWords[shard][SHARD.interest] & ~listening) === 0;
  }

  /** Releases the latches, and completes the accounting of the commands from index `from` to `to` - 1. */
  end(session: Session, { commands, args }: PipelineReader, from: number, to: number): void {
    this.executor.latched.release();
    if (ASSERTS_LATCHES) this.executor.latched.assertNone('after a pipeline batch');
    if (to === from) return;
    this.calls.countProcessed(session, to - from, commands[to - 1]!);
    this.batchedCalls.flush(session);
    if (this.openCallBegan !== NO_OPEN_CALL) this.endOpenCall(session, commands[to - 1]!, args[to - 1]);
  }

  /** Completes the last command after the latches are released. Its duration includes copying large values. */
  private endOpenCall(session: Session, command: Command, args: Args): void {
    const { executor, reply, lastReplyAt, openCallBegan } = this;
    this.openCallBegan = NO_OPEN_CALL;
    if (executor.large.active) executor.finishLarge(reply, lastReplyAt, command);
    executor.batch.replies?.add(session, lastReplyAt, reply.pos);
    this.calls.endCall(session, command, args, reply, lastReplyAt, openCallBegan);
  }
}
