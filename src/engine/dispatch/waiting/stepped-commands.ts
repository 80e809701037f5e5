/** Runs the steps of a waiting command (CommandSpec.steps), each under the latch of one shard. */
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { INTEREST } from '../../../storage/shard/shared-memory.ts';
import type { Budget } from '../../api/budget.ts';
import type { Command } from '../../api/command.ts';
import { CommandError } from '../../api/command-error.ts';
import { NO_LATCH, type Steps } from '../../api/command-steps.ts';
import { BUSY, DONE, GATE, type Verdict } from '../../api/session/verdict.ts';
import type { Executor } from '../executor.ts';

/** The steps of one command return to the event loop after this time. */
export const SLICE_MS = 1;

/** The steps of one command. */
export class StepRun {
  /** The result of the steps, once `advance` has returned DONE. */
  result: unknown;
  /** The time of its earlier slices, which counts for the slow log and the statistics. */
  spentMs = 0;
  private readonly executor: Executor;
  private readonly command: Command;
  private readonly args: Args;
  private readonly steps: Steps<unknown>;
  private readonly budget: Budget;
  private shard = NO_LATCH;
  private isDone = false;

  constructor(executor: Executor, command: Command, args: Args, reply: ReplyWriter) {
    this.executor = executor;
    this.command = command;
    this.args = args;
    this.budget = executor.ctx.newBudget('steps', args, reply);
    this.steps = command.spec.steps!(executor.ctx, args);
  }

  /**
   * Runs steps for one slice. Returns DONE, BUSY (this thread will be woken), or GATE: the command is tried again in
   * the next event loop iteration. Throws what a step has thrown before its first change.
   */
  advance(db: number, priority: boolean, uptimeMs: () => number): Verdict {
    const endMs = uptimeMs() + SLICE_MS;
    this.executor.ctx.db = db;
    for (; !this.isDone; priority = false) {
      if (this.shard === NO_LATCH) this.next();
      else {
        const outcome = this.latchedStep(db, priority);
        if (outcome !== DONE) return outcome;
      }
      if (!this.isDone && uptimeMs() >= endMs) return GATE;
    }
    return DONE;
  }

  /** Ends unfinished steps, and releases the heap of the command. */
  abandon(): void {
    this.steps.return(undefined);
    this.budget.releaseTo(0);
  }

  private next(): void {
    this.executor.ctx.openBudget = this.budget;
    const step = this.steps.next();
    this.budget.endStep();
    this.isDone = step.done === true;
    if (step.done === true) this.result = step.value;
    else this.shard = step.value;
  }

  private latchedStep(db: number, priority: boolean): Verdict {
    const { executor, shard } = this;
    const { ctx, latching } = executor;
    ctx.held[0] = shard;
    ctx.heldCount = 1;
    if (this.command.isWrite && executor.journalLags()) {
      if (priority) latching.leavePriority();
      executor.awaitSinks();
      return BUSY;
    }
    if (this.command.spec.sharesSteps && executor.sharedReads.isAllowed && !priority && latching.shareIfFree()) {
      if (!executor.checkState()) return GATE;
      if (this.sharedStep(db)) return DONE;
    }
    if (!latching.acquireWaiting(priority)) return BUSY;
    if (!executor.checkState()) return GATE;
    const verdict = this.beginOperation(db);
    if (verdict === DONE) this.runOperation();
    latching.release();
    return verdict;
  }

  /** Runs a step under the shared latch, and releases it. Returns false if the step needs a latch of its own. */
  private sharedStep(db: number): boolean {
    const { ctx, latching, sharedReads } = this.executor;
    const { arena } = ctx.spaces[this.shard];
    const latch = latching.latches[this.shard];
    try {
      if (!sharedReads.begin(this.args, ctx.reply, db, true)) return false;
      arena.isReadOnly = true;
      ctx.isLatchSought = () => latch.isSought();
      this.next();
      return true;
    } finally {
      arena.isReadOnly = false;
      ctx.isLatchSought = null;
      latch.release();
    }
  }

  private beginOperation(db: number): Verdict {
    const { executor, command, args } = this;
    const { ctx } = executor;
    const now = executor.enterShards();
    if (executor.isAhead && executor.waitsForTime(command.isWrite, now)) return BUSY;
    ctx.begin(args, ctx.reply, db, now, true);
    ctx.writes = command.isWrite;
    if ((ctx.listening & INTEREST.settling) !== 0) return GATE;
    return (ctx.listening & INTEREST.locks) !== 0 && executor.locks.stopCommand(command, args) ? BUSY : DONE;
  }

  private runOperation(): void {
    const { executor } = this;
    const { arena, index } = executor.ctx.spaces[this.shard];
    const [before, indexBefore] = [arena.mutations, index?.arena.mutations];
    try {
      this.next();
    } catch (error) {
      // A step may bring an index up to date before it refuses its command.
      const isIndexTorn = index?.arena.mutations !== indexBefore && !(error instanceof CommandError);
      if (arena.mutations !== before || isIndexTorn) executor.poison(error);
      executor.latching.release();
      throw error;
    }
    if (!this.command.isWrite) return;
    executor.ctx.stageEffects(null);
    executor.publish();
  }
}
