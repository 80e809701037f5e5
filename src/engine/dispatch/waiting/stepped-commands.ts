/** Runs the steps of a waiting command (CommandSpec.steps), each under the latch of one shard. */

import {
  type CleanupSteps,
  type DeferredCleanup,
  latchFor,
} from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import type { Latch } from '../../../../native-free-shm/sync/latch.ts';
import { ASSERTS_LATCHES } from '../../../env/runtime.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { PayloadBuild } from '../../../storage/keyspace/rdb/payload-build.ts';
import { hasPayloadForm } from '../../../storage/keyspace/rdb/rdb-payload.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { Budget } from '../../api/budget.ts';
import type { Command } from '../../api/command.ts';
import { CommandError } from '../../api/command-error.ts';
import { NO_LATCH, type Steps } from '../../api/command-steps.ts';
import { BUSY, DONE, type ExecutionResult, GATE } from '../../api/session/verdict.ts';
import { type Attempt, waitingAttempt } from '../acquire/attempt.ts';
import type { Executor } from '../run/executor.ts';

/** The time slice after which a stepped command yields to the event loop. */
export const SLICE_MS = 1;

/** The execution state of one stepped command. */
export class StepRun {
  /** The result of the steps, once `advance` has returned DONE. */
  result: unknown;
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
    this.steps = command.spec.steps!(executor.ctx, args, () => this.isLatchContended());
  }

  private isLatchContended(): boolean {
    const { ctx, latched } = this.executor;
    return (
      this.shard !== NO_LATCH && ctx.spaces[this.shard].arena.isReadOnly && latched.latches[this.shard].isContended()
    );
  }

  /**
   * Runs steps for one slice. Returns DONE, BUSY (this thread will be woken), or GATE: the command is tried again in
   * the next event loop iteration. Throws what a step has thrown before its first change.
   */
  advance(db: number, gateBits: number, first: Attempt, uptimeMs: () => number): ExecutionResult {
    const endMs = uptimeMs() + SLICE_MS;
    this.executor.ctx.db = db;
    const later = waitingAttempt(false, first.confirm);
    for (let attempt = first; !this.isDone; attempt = later) {
      if (this.shard === NO_LATCH) this.next();
      else {
        const outcome = this.latchedStep(db, gateBits, attempt);
        if (outcome !== DONE) return outcome;
      }
      if (!this.isDone && uptimeMs() >= endMs) return GATE;
    }
    return DONE;
  }

  /** Cancels any remaining steps, and releases the command's heap reservation. */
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

  private latchedStep(db: number, gateBits: number, attempt: Attempt): ExecutionResult {
    const { executor, command } = this;
    const { ctx } = executor;
    executor.router.selectShard(this.shard);
    if (command.spec.sharesSteps) {
      const shared = executor.latching.acquireShared(ctx.commandShards, gateBits, attempt);
      if (shared === GATE || (shared === DONE && this.sharedStep(db))) return shared;
      if (shared === DONE && attempt.read !== null) attempt.read.needsExclusive = true;
    }
    const acquired = executor.latching.acquire(ctx.commandShards, command.isWrite, gateBits, attempt);
    if (acquired !== DONE) return acquired;
    const result = executor.beginCommand(command, this.args, ctx.reply, db, true, false) as ExecutionResult;
    if (result === DONE) this.runOperation();
    executor.latched.release();
    return result;
  }

  /**
   * Runs a step under the shared latch, then releases the latch. Returns false if the step needs an exclusive latch.
   */
  private sharedStep(db: number): boolean {
    const { ctx, latched } = this.executor;
    const { arena } = ctx.spaces[this.shard];
    try {
      if (this.executor.beginCommand(this.command, this.args, ctx.reply, db, true, true) !== DONE) return false;
      arena.isReadOnly = true;
      this.next();
      return true;
    } finally {
      arena.isReadOnly = false;
      latched.release();
    }
  }

  private runOperation(): void {
    const { executor } = this;
    if (ASSERTS_LATCHES) executor.latched.assertMayRun(executor.ctx.commandShards, true);
    const { arena, index } = executor.ctx.spaces[this.shard];
    const [before, indexBefore] = [arena.mutations, index?.arena.mutations];
    try {
      this.next();
    } catch (error) {
      // A CommandError after an index change is safe: a step may bring an index up to date and then reject its command.
      const isIndexTorn = index?.arena.mutations !== indexBefore && !(error instanceof CommandError);
      if (arena.mutations !== before || isIndexTorn) executor.poison(error);
      executor.latched.release();
      throw error;
    }
    if (this.command.isWrite) executor.publishBackground();
  }
}

// ---- long payloads
//
// A command with a long payload, such as RESTORE, waits while its value is built, one step per attempt
// (src/storage/keyspace/rdb/payload-build.ts).

/** Returns true if the command has a payload of the right form that is long enough to be built in steps. */
export function hasLongPayload({ payloadArg, spec }: Command, args: Args): boolean {
  if (payloadArg === 0 || args.length(payloadArg) <= THRESHOLDS.longPayloadBytes) return false;
  return spec.payloadSource !== undefined || hasPayloadForm(args.buf, args.starts[payloadArg], args.ends[payloadArg]);
}

/** Starts to build the value of the payload. The command must be routed and own its arguments. */
export function beginBuild({ ctx }: Executor, { payloadArg, spec }: Command, args: Args): PayloadBuild {
  const shard = ctx.commandShards.ids[0];
  const payload = args.buf.subarray(args.starts[payloadArg], args.ends[payloadArg]);
  const ks = ctx.spaces[shard];
  const source = spec.payloadSource?.(args);
  const build = new PayloadBuild(ks, payload, (start, end) => ctx.records.prepare(shard, start, end), source);
  build.reader.allowsRepeatedFields = ctx.isRecord;
  return build;
}

/**
 * Builds the value in steps, each under the latch of its shard, so that other clients need not wait for the whole
 * build. Calls `shouldContinue` after each step. Returns DONE, BUSY (this thread will be woken), or GATE if
 * `shouldContinue` returned false.
 */
export function continueBuild(
  executor: Executor,
  build: PayloadBuild,
  priority: boolean,
  shouldContinue: () => boolean,
): ExecutionResult {
  for (; !build.isDone; priority = false) {
    if (!executor.latching.acquireWaiting(executor.only(build.ks.shard), priority)) return BUSY;
    try {
      build.step();
    } catch (error) {
      executor.poison(error);
    }
    executor.latched.release();
    if (!shouldContinue()) return GATE;
  }
  return DONE;
}

/**
 * Schedules freeing the built value if it was not stored in a key, because the command was rejected or its client
 * disconnected.
 */
export function endBuild({ latched }: Executor, build: PayloadBuild | null, cleanup: DeferredCleanup): void {
  if (build?.hasValue) cleanup.addDuringOperation(dropBuild(build, latched.latches[build.ks.shard]));
}

function* dropBuild(build: PayloadBuild, latch: Latch): CleanupSteps {
  while (!latchFor(latch)) yield false;
  build.drop();
  latch.release();
}
