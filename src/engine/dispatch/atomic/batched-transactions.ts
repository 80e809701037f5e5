/**
 * Runs consecutive transactions of a pipeline as one pipeline batch, with tickets. Such a transaction has arrived
 * completely, contains only commands that qualify for a batch, and watches no key. So nothing can abort it, and its
 * commands run where they were parsed, without being queued. All other transactions go through transactions.ts.
 *
 * Invariant: replies, records and command statistics are those of transactions.ts. Each transaction is published on
 *            its own.
 */

import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { NOTHING_PREPARED } from '../../api/command-steps.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { Session } from '../../api/session/session.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { CallStatistics } from '../call-statistics.ts';
import { CALLER } from '../command-timing.ts';
import type { Executor } from '../executor.ts';
import { IS_ADMITTED } from '../memory/write-reservation.ts';
import type { PipelineBatchRunner, PipelineBatchRunnerDeps } from '../pipeline-batch-runner.ts';
import type { PipelineReader } from '../pipeline-reader.ts';
import { acknowledgesChange } from './transactions.ts';

const EXEC = CALLER.exec;
const CHANGES = COUNTER.changes;

/** Runs a plan that consists of whole transactions. */
export class BatchedTransactions {
  private readonly executor: Executor;
  private readonly ctx: OperationContext;
  private readonly reply: ReplyWriter;
  private readonly calls: CallStatistics;
  private readonly runner: PipelineBatchRunner;
  /** The positions in the running transaction of the commands whose replies acknowledge a change. */
  private readonly changed: number[] = [];

  constructor({ executor, reply, calls }: PipelineBatchRunnerDeps, runner: PipelineBatchRunner) {
    this.executor = executor;
    this.ctx = executor.ctx;
    this.reply = reply;
    this.calls = calls;
    this.runner = runner;
  }

  /**
   * Runs transactions under the held latches until the plan ends or the batch should stop, and ends the tickets.
   * Returns the index after the last EXEC that ran.
   */
  runAndRelease(session: Session, pipeline: PipelineReader, stopAt: number): number {
    const { executor, reply, calls } = this;
    const { commands, args } = pipeline;
    const { from, end, shards } = this.runner.plan;
    const { counters } = this.ctx;
    const beganMs = calls.timing.now();
    reply.mustFinish = executor.mustFinish;
    for (let i = 0; i < shards.count; i++) executor.shown.touch(shards.ids[i]);
    for (let multi = from, exec = from; ; multi = ++exec) {
      while (!commands[exec]!.runsTransaction) exec++;
      this.answerQueuing(session, pipeline, multi, exec);
      const start = reply.pos;
      const began = calls.beginCall(session, commands[exec]!, args[exec]);
      const changes = counters[CHANGES];
      const wrote = this.execute(session, pipeline, multi + 1, exec);
      const isLast = exec + 1 === end || reply.pos > stopAt || this.mustStop(beganMs);
      if (isLast) this.release();
      if (executor.large.active) executor.finishLarge(reply, start, commands[exec]!, counters[CHANGES] !== changes);
      if (wrote) executor.batch.written.addElements(start, this.changed);
      calls.endCall(session, commands[exec]!, args[exec], reply, start, began);
      if (isLast) return exec + 1;
    }
  }

  /** Returns true if the next transaction must not run under the latches that were acquired at the uptime `beganMs`. */
  private mustStop(beganMs: number): boolean {
    const { large, memory, latching } = this.executor;
    if (large.active || this.runner.mustStop) return true;
    // Each transaction is admitted as a whole, so the next one must not start beyond a memory limit.
    if (memory.isLimited && (memory.isExceeded() || memory.rules.hasFullLimit())) return true;
    return this.calls.timing.now() - beganMs > latching.spinLimits.ticketWorkMs;
  }

  private release(): void {
    this.executor.latched.release();
    this.executor.latching.queue.end();
  }

  /** Replies to MULTI, and to the commands between MULTI and EXEC. */
  private answerQueuing(session: Session, { commands, args }: PipelineReader, multi: number, exec: number): void {
    const { reply, calls } = this;
    const start = reply.pos;
    const began = calls.beginCall(session, commands[multi]!, args[multi]);
    reply.ok();
    calls.endCall(session, commands[multi]!, args[multi], reply, start, began);
    for (let i = multi + 1; i < exec; i++) reply.queued();
  }

  /** Runs the commands [first, end) as one operation. Returns true if it has written records to a journal. */
  private execute(session: Session, { commands, args: all }: PipelineReader, first: number, end: number): boolean {
    const { executor, ctx, reply, calls, changed } = this;
    changed.length = 0;
    ctx.isBatch = end - first > 1;
    ctx.mayBlock = false;
    reply.array(end - first);
    for (let i = first; i < end; i++) {
      const command = commands[i]!;
      const start = reply.pos;
      const began = calls.beginCall(session, command, all[i], EXEC);
      this.runner.enter(command, all[i], i);
      executor.runCommand(command, all[i], reply, NOTHING_PREPARED, IS_ADMITTED);
      if (acknowledgesChange(ctx, command)) changed.push(i - first);
      calls.endCall(session, command, all[i], reply, start, began, EXEC);
    }
    ctx.commandShards.copy(executor.latched.shards);
    const wrote = executor.publish();
    executor.batch.wrote ||= wrote;
    ctx.isBatch = false;
    ctx.mayBlock = true;
    return wrote;
  }
}
