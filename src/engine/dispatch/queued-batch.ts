/**
 * Runs a pipeline batch with tickets (rule "tickets keep the order"). The batch takes a ticket of each of its shards,
 * which makes it one atomic unit. A *sorted batch* then runs shard by shard, so the batches of several workers overlap:
 *
 *   pipeline   SET →1  SET →0  GET →1  SET →0        worker A   │ shard 0 │ shard 1 │
 *   runs       shard 0: 2nd, 4th   shard 1: 1st, 3rd  worker B             │ shard 0 │ shard 1 │
 *
 * A batch whose order can be observed waits for all its tickets instead, and runs in program order.
 *
 * Invariant 1: what could make a command wait is checked while the tickets are taken, and cannot change afterwards.
 * Invariant 2: the time of a batch is set while the tickets are taken, so times rise with the tickets.
 * Invariant 3: the commands that a sorted batch has run are a prefix of the pipeline when the batch ends. So it is
 *              admitted as a whole, and if it has to stop early, it first runs all commands before the latest one.
 */

import { type LatchQueue, NO_LATCH } from '../../../native-free-shm/sync/latch-queue.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { INTEREST, SHARD } from '../../storage/shard/shared-memory.ts';
import type { OperationContext } from '../api/operation-context.ts';
import type { Session } from '../api/session/session.ts';
import type { ChangePushes } from '../pubsub/change-pushes.ts';
import { COUNTER } from '../stats/server-counters.ts';
import type { BatchPlan } from './batch-plan.ts';
import type { Executor } from './executor.ts';
import { IS_ADMITTED } from './memory/write-reservation.ts';
import type { PipelineBatchRunner } from './pipeline-batch-runner.ts';
import { MAX_PIPELINE_COMMANDS, type PipelineReader } from './pipeline-reader.ts';
import { SortedReplies } from './replies/sorted-replies.ts';

const NEEDS_HOLDER = INTEREST.waiters | INTEREST.settling | INTEREST.locks;
const SORTED = COUNTER.sortedBatches;
/** A sorted batch stops as soon as it can once its replies exceed this size. */
const MAX_SORTED_REPLY_BYTES = 1 << 20;
/**
 * With a memory limit, a sorted batch stays admitted until it has allocated this much. Only commands such as SETBIT get
 * there, which could otherwise exceed the limit many times over.
 */
const MAX_ADMITTED_BYTES = 4 << 20;
/** Ends the list of a shard's commands. */
const NO_COMMAND = MAX_PIPELINE_COMMANDS;

export interface QueuedBatchDeps {
  executor: Executor;
  reply: ReplyWriter;
  changes: Pick<ChangePushes, 'anyTracking' | 'eventBits'>;
}

/** Runs the plans of one worker's PipelineBatchRunner with tickets. */
export class QueuedBatch {
  private readonly executor: Executor;
  private readonly ctx: OperationContext;
  private readonly reply: ReplyWriter;
  private readonly changes: QueuedBatchDeps['changes'];
  private readonly runner: PipelineBatchRunner;
  private readonly plan: BatchPlan;
  private readonly queue: LatchQueue;
  private readonly replies: SortedReplies;
  /** The commands of each shard as a linked list: the index of the shard's first command, and of each successor. */
  private readonly firsts: Int32Array;
  private readonly successors = new Int32Array(MAX_PIPELINE_COMMANDS);
  private gateBits = 0;
  private nowMs = 0;
  /** The index after the last command that the sorted batch will run, and the highest index that it has run. */
  private end = 0;
  private latest = 0;
  /** The memory that the sorted batch has allocated so far, in bytes. It is measured only with a memory limit. */
  private grownBytes = 0;

  constructor({ executor, reply, changes }: QueuedBatchDeps, runner: PipelineBatchRunner) {
    this.executor = executor;
    this.ctx = executor.ctx;
    this.reply = reply;
    this.changes = changes;
    this.runner = runner;
    this.plan = runner.plan;
    this.queue = executor.latching.queue;
    this.replies = new SortedReplies(reply, executor.large, executor.batch);
    this.firsts = new Int32Array(this.ctx.shards);
  }

  /**
   * Runs the plan, whose commands qualify in the server state `gateBits`. Returns the index of the first command that
   * did not run. See PipelineBatchRunner.run for `stopAt`.
   */
  run(session: Session, pipeline: PipelineReader, stopAt: number, gateBits: number): number {
    const { executor, ctx, plan, queue, runner } = this;
    this.gateBits = gateBits;
    if (!executor.latching.takeTickets(plan.shards, plan.writes, this.admit)) return plan.from;
    ctx.begin(pipeline.args[plan.from], this.reply, session.db, this.nowMs, session.noTouch);
    const counter = plan.shards.count === 1 ? -1 : this.orderCounter(session);
    const isSorted = counter === SORTED;
    if (!executor.latching.awaitTickets(plan.shards, !isSorted)) return plan.from;
    if (counter >= 0) ctx.counters[counter]++;
    const start = this.reply.pos;
    runner.setUp(false, isSorted, gateBits, executor.latching.patience.queueMs / 2);
    const next = isSorted ? this.runSorted(pipeline) : this.runInOrder(session, pipeline, stopAt);
    queue.end();
    if (isSorted) this.replies.restoreOrder(pipeline.commands, plan.from, next);
    runner.end(session, pipeline, next);
    // In program order the batch may have stopped early, so extrapolate to a full batch.
    session.hasLongReplies = (this.reply.pos - start) / (next - plan.from) > MAX_SORTED_REPLY_BYTES / NO_COMMAND;
    return next;
  }

  /** Checks the conditions of invariant 1, and sets the time of the batch. */
  private readonly admit = (): boolean => {
    const { executor, ctx } = this;
    const { ids, count } = this.plan.shards;
    if (!executor.latching.isStateUnchanged(this.gateBits)) return false;
    for (let i = 0; i < count; i++) if ((ctx.headerWords[ids[i]][SHARD.interest] & NEEDS_HOLDER) !== 0) return false;
    ctx.commandShards.copy(this.plan.shards);
    this.nowMs = executor.time.enterQueued();
    return !executor.time.isOperationAhead;
  };

  /** Returns the counter of sorted batches if the batch may be sorted, or else the counter of the reason why not. */
  private orderCounter(session: Session): number {
    if (this.executor.batch.replies !== null) return COUNTER.orderedForConsensus;
    if (this.ctx.records.isStreaming) return COUNTER.orderedForStream;
    if (this.changes.eventBits !== 0) return COUNTER.orderedForEvents;
    if (this.changes.anyTracking) return COUNTER.orderedForTracking;
    if (this.plan.isCrossShard) return COUNTER.orderedForCrossShard;
    return session.hasLongReplies ? COUNTER.orderedForLongCommands : SORTED;
  }

  private runInOrder(session: Session, pipeline: PipelineReader, stopAt: number): number {
    const { runner } = this;
    runner.beginHold();
    const next = runner.run(session, pipeline, stopAt);
    runner.release();
    return next;
  }

  /** Runs the commands of each shard when the shard's ticket is served. Returns the index after the last command. */
  private runSorted(pipeline: PipelineReader): number {
    const { executor, plan, queue, runner, firsts, successors } = this;
    for (let i = 0; i < plan.shards.count; i++) firsts[plan.shards.ids[i]] = NO_COMMAND;
    for (let i = plan.end - 1; i >= plan.from; i--) {
      const shard = pipeline.args[i].keyShard;
      successors[i] = firsts[shard];
      firsts[shard] = i;
    }
    this.end = plan.end;
    this.latest = plan.from;
    this.grownBytes = 0;
    this.replies.begin();
    for (let shard = queue.next(); shard !== NO_LATCH; shard = queue.next()) {
      executor.latched.add(shard);
      runner.beginHold();
      this.runShard(pipeline, shard);
      runner.release();
    }
    if (ASSERTS_LATCHES) executor.latched.assertNone('after a sorted batch');
    return this.end;
  }

  /** Runs the commands of one shard, in program order. */
  private runShard({ commands, args: all }: PipelineReader, shard: number): void {
    const { executor, reply, runner, replies, successors, gateBits } = this;
    const { batchedCalls } = runner;
    const { large, latching, memory } = executor;
    const { arena } = this.ctx.spaces[shard];
    const liveBefore = memory.isLimited ? arena.liveBytes() - this.grownBytes : 0;
    for (let i = this.firsts[shard]; i < this.end; i = successors[i]) {
      const command = commands[i]!;
      const args = all[i];
      const start = reply.pos;
      const began = batchedCalls.beginCall(command);
      runner.enter(command, args, i);
      const replyBytes = replies.add(
        i,
        runner.runExclusive(command, args, this.grownBytes > MAX_ADMITTED_BYTES ? 0 : IS_ADMITTED),
      );
      if (memory.isLimited) this.grownBytes = arena.liveBytes() - liveBefore;
      if (large.active || !batchedCalls.endCall(command, args, reply, start, began))
        batchedCalls.endAnyCall(command, args, reply, start, replyBytes, began);
      if (i > this.latest) this.latest = i;
      const isLong =
        replies.bytes > MAX_SORTED_REPLY_BYTES || this.grownBytes > MAX_ADMITTED_BYTES || runner.isOverTime;
      if (isLong || !latching.isStateUnchanged(gateBits)) this.end = this.latest + 1;
    }
  }
}
