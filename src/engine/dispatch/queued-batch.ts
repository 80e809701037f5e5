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
 */

import { type LatchQueue, NO_LATCH } from '../../../native-free-shm/sync/latch-queue.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { INTEREST, SHARD } from '../../storage/shard/shared-memory.ts';
import type { OperationContext } from '../api/operation-context.ts';
import type { Session } from '../api/session/session.ts';
import type { ChangePushes } from '../pubsub/change-pushes.ts';
import { COUNTER } from '../stats/server-counters.ts';
import { BatchedTransactions } from './atomic/batched-transactions.ts';
import { type BatchPlan, QUEUED, SORTED } from './batch-plan.ts';
import type { Executor } from './executor.ts';
import type { PipelineBatchRunner, PipelineBatchRunnerDeps } from './pipeline-batch-runner.ts';
import { MAX_PIPELINE_COMMANDS, type PipelineReader } from './pipeline-reader.ts';
import { RunSender, type RunSenderDeps } from './rings/run-sender.ts';
import { MAX_SORTED_REPLY_BYTES, SortedRuns } from './sorted-runs.ts';

const NEEDS_HOLDER = INTEREST.waiters | INTEREST.settling | INTEREST.locks;
const SORTED_BATCHES = COUNTER.sortedBatches;

export interface QueuedBatchDeps extends RunSenderDeps, PipelineBatchRunnerDeps {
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
  private readonly runs: SortedRuns;
  private readonly transactions: BatchedTransactions;
  readonly sender: RunSender;
  private gateBits = 0;
  private nowMs = 0;

  constructor(deps: QueuedBatchDeps, runner: PipelineBatchRunner) {
    const { executor, reply, changes } = deps;
    this.executor = executor;
    this.ctx = executor.ctx;
    this.reply = reply;
    this.changes = changes;
    this.runner = runner;
    this.plan = runner.plan;
    this.queue = executor.latching.queue;
    this.runs = new SortedRuns(executor, reply, runner);
    this.transactions = new BatchedTransactions(deps, runner);
    this.sender = new RunSender(deps, this.runs);
  }

  /**
   * Runs the plan, whose commands qualify in the server state `gateBits`. Returns the index of the first command that
   * did not run. See PipelineBatchRunner.run for `stopAt`.
   */
  run(session: Session, pipeline: PipelineReader, stopAt: number, gateBits: number): number {
    const { executor, ctx, plan, runner } = this;
    this.gateBits = gateBits;
    if (!executor.latching.takeTickets(plan.shards, plan.writes, this.admit)) return plan.from;
    ctx.begin(pipeline.args[plan.from], this.reply, session.db, this.nowMs, session.noTouch);
    const isSpread = plan.shards.count > 1;
    const isSent = !isSpread && plan.end - plan.from > 1 && this.sender.isRemote(plan.shards.ids[0]);
    const counter = isSpread || isSent ? this.orderCounter(session, pipeline) : -1;
    const isSorted = counter === SORTED_BATCHES;
    if (!executor.latching.awaitTickets(plan.shards, !isSorted)) return plan.from;
    if (isSpread) ctx.counters[counter]++;
    const start = this.reply.pos;
    runner.setUp(isSorted ? SORTED : QUEUED, gateBits);
    const next = isSorted ? this.runSorted(session, pipeline) : this.runInOrder(session, pipeline, stopAt);
    // In program order the batch may have stopped early, so extrapolate to a full batch.
    session.hasLongReplies =
      (this.reply.pos - start) / (next - plan.from) > MAX_SORTED_REPLY_BYTES / MAX_PIPELINE_COMMANDS;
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
  private orderCounter(session: Session, pipeline: PipelineReader): number {
    if (this.executor.batch.ledger !== null) return COUNTER.orderedForConsensus;
    if (this.ctx.records.isStreaming) return COUNTER.orderedForStream;
    if (this.changes.eventBits !== 0) return COUNTER.orderedForEvents;
    if (this.changes.anyTracking) return COUNTER.orderedForTracking;
    if (this.plan.isCrossShard) return COUNTER.orderedForCrossShard;
    // Only a batch in program order can stop after any command, which keeps long replies from piling up.
    return session.hasLongReplies || pipeline.hasLargeValues ? COUNTER.orderedForLongCommands : SORTED_BATCHES;
  }

  private runInOrder(session: Session, pipeline: PipelineReader, stopAt: number): number {
    const { runner, queue } = this;
    if (pipeline.commands[this.plan.from]!.opensTransaction)
      return this.transactions.runAndRelease(session, pipeline, stopAt);
    runner.beginHold();
    const next = runner.run(session, pipeline, stopAt);
    runner.release();
    queue.end();
    runner.end(session, pipeline, next);
    return next;
  }

  /** Runs the commands of each shard when the shard's ticket is served. Returns the index after the last command. */
  private runSorted(session: Session, pipeline: PipelineReader): number {
    const { queue, runs, sender } = this;
    runs.begin(pipeline);
    if (sender.isOn) sender.runAll(session, pipeline);
    else for (let shard = queue.next(); shard !== NO_LATCH; shard = queue.next()) runs.runAndRelease(pipeline, shard);
    queue.end();
    runs.replies.restoreOrder(pipeline.commands, this.plan.from, runs.end);
    this.runner.end(session, pipeline, runs.end);
    return runs.end;
  }
}
