/**
 * Sorts a pipeline batch by shard, and executes its *runs*: the commands of one shard, in program order.
 *
 * Invariant: the commands that have run are a prefix of the pipeline when the batch ends. So the batch is admitted as a
 *            whole, and if it has to stop early, it first runs all commands before the latest one that has run.
 */

import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Executor } from './executor.ts';
import { IS_ADMITTED } from './memory/write-reservation.ts';
import type { PipelineBatchRunner } from './pipeline-batch-runner.ts';
import { MAX_PIPELINE_COMMANDS, type PipelineReader } from './pipeline-reader.ts';
import { SortedReplies } from './replies/sorted-replies.ts';

/** A sorted batch stops as soon as it can once its replies exceed this size. */
export const MAX_SORTED_REPLY_BYTES = 1 << 20;
/**
 * With a memory limit, a sorted batch stays admitted until it has allocated this much. Only commands such as SETBIT get
 * there, which could otherwise exceed the limit many times over.
 */
const MAX_ADMITTED_BYTES = 4 << 20;
/** Ends the list of a shard's commands. */
const NO_COMMAND = MAX_PIPELINE_COMMANDS;

/** The runs of the plan of a PipelineBatchRunner. A command is identified by its index in the pipeline. */
export class SortedRuns {
  readonly replies: SortedReplies;
  /** The commands that have not run, as a linked list for each shard: its first command, and each successor. */
  readonly firsts: Int32Array;
  readonly successors = new Int32Array(MAX_PIPELINE_COMMANDS);
  /** The index after the last command that the batch will run. */
  end = 0;
  /** The highest index of a command that has run, or that another worker may be running. */
  latest = 0;
  /** The memory that the batch has allocated so far, in bytes. It is measured only with a memory limit. */
  grownBytes = 0;
  private readonly executor: Executor;
  private readonly reply: ReplyWriter;
  private readonly runner: PipelineBatchRunner;

  constructor(executor: Executor, reply: ReplyWriter, runner: PipelineBatchRunner) {
    this.executor = executor;
    this.reply = reply;
    this.runner = runner;
    this.replies = new SortedReplies(reply, executor.large, executor.batch);
    this.firsts = new Int32Array(executor.ctx.shards);
  }

  /** Sorts the commands of the plan, which must all use a single shard. */
  begin({ args }: PipelineReader): void {
    const { firsts, successors } = this;
    const { shards, from, end } = this.runner.plan;
    for (let i = 0; i < shards.count; i++) firsts[shards.ids[i]] = NO_COMMAND;
    for (let i = end - 1; i >= from; i--) {
      const shard = args[i].keyShard;
      successors[i] = firsts[shard];
      firsts[shard] = i;
    }
    this.end = end;
    this.latest = from;
    this.grownBytes = 0;
    this.replies.begin();
  }

  /** Executes the run of a shard whose latch this thread holds, and releases the latch. */
  runAndRelease(pipeline: PipelineReader, shard: number): void {
    this.executor.latched.add(shard);
    this.runner.beginHold();
    this.run(pipeline, shard);
    this.runner.release();
  }

  /** Executes the run of a shard, after `beginHold`. */
  run({ commands, args: all }: PipelineReader, shard: number): void {
    const { reply, runner, replies, successors } = this;
    const { batchedCalls } = runner;
    const { large, memory, ctx } = this.executor;
    const { arena } = ctx.spaces[shard];
    const liveBefore = memory.isLimited ? arena.liveBytes() - this.grownBytes : 0;
    for (let i = this.firsts[shard]; i < this.end; i = successors[i]) {
      const command = commands[i]!;
      const args = all[i];
      const start = reply.pos;
      const began = batchedCalls.beginCall(command);
      runner.enter(command, args, i);
      const admittedBit = this.grownBytes > MAX_ADMITTED_BYTES ? 0 : IS_ADMITTED;
      const replyBytes = replies.addLast(i, runner.runExclusive(command, args, admittedBit));
      if (memory.isLimited) this.grownBytes = arena.liveBytes() - liveBefore;
      if (large.active || !batchedCalls.endCall(command, args, reply, start, began))
        batchedCalls.endAnyCall(command, args, reply, start, replyBytes, began);
      if (i > this.latest) this.latest = i;
      if (replies.bytes > MAX_SORTED_REPLY_BYTES || this.grownBytes > MAX_ADMITTED_BYTES || runner.mustStop)
        this.end = this.latest + 1;
    }
  }
}
