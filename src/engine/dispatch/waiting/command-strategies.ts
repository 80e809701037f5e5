/**
 * Chooses how a command that has passed the gate is executed, and runs one attempt. First attempts (dispatcher.ts),
 * retries (waiting-commands.ts) and the commands of a master all go through this class. The caller decides what to do
 * after BUSY or GATE, and does the accounting.
 */

import type { DeferredCleanup } from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { PayloadBuild } from '../../../storage/keyspace/rdb/payload-build.ts';
import type { Command } from '../../api/command.ts';
import { exceptionError } from '../../api/errors.ts';
import type { Session } from '../../api/session/session.ts';
import { type CommandResult, DONE, type ExecutionResult, GATE } from '../../api/session/verdict.ts';
import type { Attempt, RoutedCall } from '../acquire/attempt.ts';
import { routeError, SEVERAL_SHARDS } from '../admit/shard-router.ts';
import type { Scripts } from '../atomic/scripts.ts';
import type { Transactions } from '../atomic/transactions.ts';
import { type SessionModes, usesKeys } from '../modes/session-modes.ts';
import type { Executor } from '../run/executor.ts';
import { beginBuild, continueBuild, endBuild, hasLongPayload, StepRun } from './stepped-commands.ts';
import type { SteppedCopies } from './stepped-copy.ts';

/** The handler runs under one acquisition of its latches. */
export const PLAIN = 0;
/** Steps precede the handler: those of CommandSpec.steps, the build of a long payload, or a cross-shard copy. */
const STEPS = 1;
const BUILD = 2;
const COPY = 3;
/** A compound operation: EXEC, a script, or a command under CLIENT ONCE or CLIENT SNAPSHOT. */
export const TRANSACTION = 4;
const SCRIPT = 5;
const MODE = 6;
/** A session handler, which takes no latch. The caller runs it. */
export const SESSION = 7;

export type Strategy = 0 | 1 | 2 | 3 | 4 | 5 | 6 | 7;

/** Returns true if the command may take several time slices. The result GATE then means that a slice has ended. */
export const isStepped = (strategy: Strategy): boolean => strategy >= STEPS && strategy <= COPY;

/** Returns true if the command selects its shards while it runs, so that `choose` has not routed it. */
export const isCompoundStrategy = (strategy: Strategy): boolean => strategy >= TRANSACTION && strategy <= MODE;

/** The work that the earlier attempts of one command have done. `CommandStrategies.end` frees it. */
export class Progress {
  build: PayloadBuild | null = null;
  steps: StepRun | null = null;
  /** See SteppedCopies.execute. */
  copyStarts = -1;
  /** True if the arguments stay valid between the attempts. */
  readonly ownsArgs: boolean;
  /** Called after each step of a build. Returns true if the next step may follow in the same attempt. */
  readonly continuesBuild: () => boolean;

  constructor(ownsArgs: boolean, continuesBuild: () => boolean) {
    this.ownsArgs = ownsArgs;
    this.continuesBuild = continuesBuild;
  }
}

export interface CommandStrategiesDeps {
  executor: Executor;
  transactions: Transactions;
  modes: SessionModes;
  scripts: Scripts;
  copies: SteppedCopies;
  reply: ReplyWriter;
  cleanup: DeferredCleanup;
  uptimeMs: () => number;
}

/** One instance per worker. All replies go to the worker's reply buffer. */
export class CommandStrategies {
  private readonly deps: CommandStrategiesDeps;
  private readonly executor: Executor;
  private readonly reply: ReplyWriter;

  constructor(deps: CommandStrategiesDeps) {
    this.deps = deps;
    this.executor = deps.executor;
    this.reply = deps.reply;
  }

  /**
   * Returns the strategy for the next attempt, or the error reply if the command cannot be routed.
   */
  choose(session: Session, command: Command, args: Args): Strategy | string {
    if (session.hasMode && usesKeys(command)) return MODE;
    if (command.session !== null)
      return command.isScript ? SCRIPT : command.runsTransaction && session.multi !== null ? TRANSACTION : SESSION;
    const shard = this.executor.router.route(command, args, session.db);
    if (shard < SEVERAL_SHARDS) return routeError(shard);
    // A record needs no steps, because their effects have been recorded separately.
    if (command.hasSteps && !this.executor.ctx.isRecord) return STEPS;
    if (shard === SEVERAL_SHARDS) return command.copiesValue ? COPY : PLAIN;
    return command.payloadArg !== 0 && hasLongPayload(command, args) ? BUILD : PLAIN;
  }

  /**
   * Runs one attempt with the result of `choose`, which must not be SESSION. `progress` is null for the first attempt
   * of a client's command, which returns GATE if the command needs steps.
   */
  run(
    strategy: Strategy,
    session: Session,
    command: Command,
    args: Args,
    gateBits: number,
    attempt: Attempt,
    progress: Progress | null,
  ): CommandResult {
    const { reply } = this;
    const { db, noTouch } = session;
    if (strategy === PLAIN) return this.executor.execute(command, args, reply, db, noTouch, gateBits, attempt);
    const { transactions, scripts, modes, copies } = this.deps;
    if (strategy === TRANSACTION) return transactions.run(session, command, gateBits, attempt);
    if (strategy === SCRIPT) return scripts.run(session, command, args, reply, gateBits, attempt);
    if (strategy === MODE) return modes.run(session, command, args, reply, gateBits, attempt);
    const call = { command, args, db, noTouch };
    if (strategy === COPY) return copies.execute(session, call, gateBits, attempt, progress);
    if (progress === null) return this.runWithoutSteps(call, gateBits, attempt);
    return strategy === STEPS
      ? this.runSteps(call, gateBits, attempt, progress)
      : this.runBuild(call, gateBits, attempt, progress);
  }

  /** Runs a read if CommandSpec.needsSteps returns false and its latch can be shared. Otherwise returns GATE. */
  private runWithoutSteps(call: RoutedCall, gateBits: number, attempt: Attempt): ExecutionResult {
    const { executor, reply } = this;
    const { command, args, db, noTouch } = call;
    const { needsSteps } = command.spec;
    if (needsSteps === undefined) return GATE;
    if (executor.latching.acquireShared(executor.ctx.commandShards, gateBits, attempt) !== DONE) return GATE;
    if (executor.beginCommand(command, args, reply, db, noTouch, true) === DONE && !needsSteps(executor.ctx))
      return executor.runLatched(command, args, reply, db, noTouch, attempt, true) === DONE ? DONE : GATE;
    executor.latched.release();
    return GATE;
  }

  private runBuild(call: RoutedCall, gateBits: number, attempt: Attempt, progress: Progress): ExecutionResult {
    const { executor, reply } = this;
    const { command, args, db, noTouch } = call;
    const build = (progress.build ??= beginBuild(executor, command, progress.ownsArgs ? args : args.copyOwned()));
    const outcome = continueBuild(executor, build, attempt.priority, progress.continuesBuild);
    if (outcome !== DONE) return outcome;
    return executor.execute(command, args, reply, db, noTouch, gateBits, { ...attempt, build });
  }

  private runSteps(call: RoutedCall, gateBits: number, attempt: Attempt, progress: Progress): ExecutionResult {
    const { executor, reply } = this;
    const { command, args, db, noTouch } = call;
    try {
      progress.steps ??= new StepRun(executor, command, args, reply);
      const outcome = progress.steps.advance(db, gateBits, attempt, this.deps.uptimeMs);
      if (outcome !== DONE) return outcome;
    } catch (error) {
      reply.error(exceptionError(command.fullName, error));
      return DONE;
    }
    executor.router.route(command, args, db);
    return executor.execute(command, args, reply, db, noTouch, gateBits, {
      ...attempt,
      stepsResult: progress.steps.result,
    });
  }

  /** Frees what is left of the work of a command that has finished or was abandoned, and resets `progress`. */
  end(session: Session, progress: Progress): void {
    endBuild(this.executor, progress.build, this.deps.cleanup);
    progress.steps?.abandon();
    this.deps.copies.cancel(session);
    progress.build = progress.steps = null;
    progress.copyStarts = -1;
  }
}
