/**
 * MULTI … EXEC: queues the commands, and runs them as one atomic batch on the client's thread.
 *
 *   collect the shards of all commands and watched keys ──► latch them, all or none ──► was a watched key modified? then reply null
 *   ──► remove the watches ──► run the commands in order ──► publish one transaction, notify clients, release
 *
 * A transaction that has arrived completely, watches no key and has only short commands cannot be aborted. It skips
 * the queue and the first line above: a pipeline batch acquires its latches, and calls `runParsed`.
 *
 * Invariant 1: a transaction that waits for latches holds none and has changed nothing (rule "wait without latches",
 *              rule "decide under the latch").
 * Invariant 2: no command waits inside EXEC. A command that another thread must answer (BGSAVE, DEBUG RELOAD) runs on
 *              that thread after the latches are released, and its reply is inserted into EXEC's reply later
 *              (ReplyWithGaps).
 */

import { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { type Command, withHandlers } from '../../api/command.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { databaseAfter } from '../../api/session/permission.ts';
import type { ServerContext, Session } from '../../api/session/session.ts';
import type { Transaction } from '../../api/session/transaction.ts';
import { DONE, ERROR_COUNTED, type ExecutionResult } from '../../api/session/verdict.ts';
import type { SplicedReply } from '../../api/session/waiting.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import { FLAG } from '../../api/spec/spec.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { Attempt, TransactionGuard } from '../attempt.ts';
import type { CallStatistics } from '../call-statistics.ts';
import { runNestedSessionCommand } from '../command-failures.ts';
import { CALLER } from '../command-timing.ts';
import type { Executor } from '../executor.ts';
import { execRefused, type GateFacts } from '../gate.ts';
import type { SessionModes } from '../modes/session-modes.ts';
import { LATE_WRITE } from '../replies/reply-ledger.ts';
import { refuseInExec } from '../rights.ts';
import type { AtomicBatch } from './atomic-batch.ts';
import { captureAdmission, type ExecAdmission } from './exec-admission.ts';
import { InteractiveTransaction } from './interactive-transaction.ts';
import type { Scripts } from './scripts.ts';
import type { Watches } from './watches.ts';

const NO_BYTES = Buffer.alloc(0);

const EXECABORT = 'EXECABORT Transaction discarded because of previous errors.';

/**
 * Returns true if the reply of the command that has just run in `ctx` acknowledges a change. A reply that delivers
 * removed data, as with LPOP, does not count.
 */
function acknowledgesChange(ctx: OperationContext, command: Command): boolean {
  return command.run !== null && command.isWrite && !command.handsOut && (ctx.dirty > 0 || ctx.hasExplicitEffects);
}

/** A position in EXEC's reply where the reply of an asynchronous command is inserted later. */
interface Gap {
  readonly position: number;
  readonly isDeferred: boolean;
  answer: Buffer | null;
}

class ReplyWithGaps implements SplicedReply {
  private readonly executor: Executor;
  private readonly fragments: Buffer[];
  private readonly gaps: Gap[];
  private readonly shards: readonly number[];
  private readonly changed: readonly number[];
  private failure: Buffer | null = null;
  private expectsDeferred = false;

  /**
   * `fragments` contains the reply bytes before, between and after the gaps. `shards` are the shards whose data the
   * reply reflects. For `changed`, see Transactions.changed.
   */
  constructor(
    executor: Executor,
    fragments: Buffer[],
    gaps: Gap[],
    shards: readonly number[],
    changed: readonly number[],
  ) {
    this.executor = executor;
    this.fragments = fragments;
    this.gaps = gaps;
    this.shards = shards;
    this.changed = changed;
  }

  show(session: Session, start: number, end: number): void {
    const { executor } = this;
    for (const shard of this.shards) executor.batch.touch(shard);
    if (this.changed.length > 0) executor.batch.wrote = true;
    executor.batch.written.addElements(start, this.changed);
    for (const shard of this.shards) executor.batch.ledger?.use(shard);
    executor.batch.ledger?.add(session, start, end, 0, null, LATE_WRITE);
  }

  fail(error: Buffer): void {
    if (this.shards.length > 0) this.failure = error;
  }

  expectDeferred(): void {
    this.expectsDeferred = true;
  }

  fill(answer: Buffer): Buffer | null {
    const { gaps } = this;
    const gap = gaps.find((one) => one.answer === null && one.isDeferred === this.expectsDeferred)!;
    gap.answer = Buffer.from(answer);
    this.expectsDeferred = false;
    if (gaps.some((one) => one.answer === null)) return null;
    return this.failure ?? Buffer.concat(this.fragments.flatMap((piece, i) => [piece, gaps[i]?.answer ?? NO_BYTES]));
  }
}

export interface TransactionsDeps {
  server: ServerContext;
  facts: GateFacts;
  watches: Watches;
  executor: Executor;
  atomicBatch: AtomicBatch;
  modes: SessionModes;
  scripts: Scripts;
  reply: ReplyWriter;
  calls: CallStatistics;
}

/** The commands that a pipeline has parsed ahead. */
interface ParsedCommands {
  readonly commands: readonly (Command | null)[];
  readonly args: readonly Args[];
}

/** Queues the commands after MULTI and runs EXEC, for the clients of one thread. */
export class Transactions {
  private readonly deps: TransactionsDeps;
  /** Created at its first use, because only embedded servers need it. */
  private interactive: InteractiveTransaction | null = null;
  /** The arguments of the queued command that EXEC is currently running. */
  private readonly args = new Args();
  /** The gaps in the reply of the running EXEC. */
  private gaps: Gap[] = [];
  /** The indexes of the commands in the running EXEC whose replies acknowledge a change. */
  private changed: number[] = [];

  constructor(deps: TransactionsDeps) {
    this.deps = deps;
  }

  /** Queues a command and replies QUEUED. `flags` are those of the command and its script (script-flags.ts). */
  queue(session: Session, transaction: Transaction, command: Command, args: Args, flags: number): void {
    const { atomicBatch, server, reply } = this.deps;
    atomicBatch.markShards(command, args, transaction.shards);
    transaction.queue(command, args, flags);
    if (command.session !== null) transaction.db = databaseAfter(session, command, args, transaction.db);
    // Clear the cached key location, because `args` is reused for the next command.
    args.located = 0;
    server.clients.setQueued(session.record, transaction.count, transaction.bytes);
    reply.queued();
  }

  /**
   * Runs EXEC. After DONE, the reply is in the reply buffer, or `session.spliced` completes it later. For BUSY, GATE,
   * `gateBits` and `attempt`, see `Executor.execute`.
   */
  run(session: Session, exec: Command, gateBits: number, attempt: Attempt): ExecutionResult {
    const { executor, atomicBatch, reply, watches, facts } = this.deps;
    const transaction = session.multi!;
    if (transaction.aborted) {
      session.leave();
      reply.error(EXECABORT);
      return DONE;
    }
    this.collect(session, transaction);
    const modes = session.hasMode ? this.deps.modes : null;
    modes?.begin(session, exec, null);
    const outcome = (modes ?? atomicBatch).latchCollected(reply, transaction.writes, gateBits, attempt);
    if (outcome !== DONE) return outcome;
    if (atomicBatch.hasLocks && executor.locks.blocksTransaction(session)) return atomicBatch.waitForLocks();
    const mark = reply.pos;
    const broken = watches.broken(session, executor.ctx.nowMs);
    // The null reply reveals that a watched key has changed, so it must wait until that change is durable.
    if (broken) for (const { shard } of session.watched) executor.batch.touch(shard);
    watches.endLatched(session);
    const hasFullRule =
      executor.ctx.memoryRules !== null && !executor.ctx.isRecord && executor.memory.rules.hasFullLimit();
    const admission = transaction.runsScripts
      ? captureAdmission(facts, gateBits, transaction.gateFlags(exec), hasFullRule)
      : null;
    if (modes?.answers(reply) || (hasFullRule && this.refusesByMemoryRule(session, transaction))) {
      atomicBatch.releaseLatches();
    } else if (broken || modes?.hasConflict()) {
      executor.ctx.counters[COUNTER.watchConflicts]++;
      reply.nullArray();
      modes?.finish(reply, mark);
      atomicBatch.end(reply, exec, mark);
    } else if (session.transactionBody !== null) {
      this.interactive ??= new InteractiveTransaction({ ...this.deps, runCommand: this.runCommand.bind(this) });
      this.interactive.run(session, exec, reply, modes);
    } else if (!this.runAll(session, transaction.commands, null, 0, transaction.count, admission, attempt.guard)) {
      reply.rewind(mark);
      atomicBatch.abandon();
    } else {
      modes?.finish(reply, mark, this.gaps.length === 0);
      if (!atomicBatch.end(reply, exec, mark)) this.changed = [];
      session.applyDeferredSettings();
      // A truncated reply closes the connection, so there is no need to wait for the gaps to be filled.
      if (this.gaps.length > 0 && !reply.isTruncated) this.detachReply(session, mark);
      else executor.batch.written.addElements(mark, this.changed);
    }
    modes?.endTransaction();
    session.endMulti();
    return DONE;
  }

  /** Replies to the MULTI at index `multi` of a pipeline, and to the commands after it. Returns the index of the EXEC. */
  skipQueue(session: Session, { commands, args }: ParsedCommands, multi: number): number {
    const { reply, calls } = this.deps;
    const start = reply.pos;
    const began = calls.beginCall(session, commands[multi]!, args[multi]);
    reply.ok();
    calls.endCall(session, commands[multi]!, args[multi], reply, start, began);
    let exec = multi + 1;
    for (; !commands[exec]!.runsTransaction; exec++) reply.queued();
    return exec;
  }

  /** Runs and publishes the commands between a MULTI and its EXEC, under the latches of a pipeline batch. */
  runParsed(session: Session, { commands, args }: ParsedCommands, multi: number, exec: number): void {
    const { executor, atomicBatch, reply } = this.deps;
    const mark = reply.pos;
    atomicBatch.enter(reply);
    this.runAll(session, commands, args, multi + 1, exec, null, null);
    if (atomicBatch.publish(reply, commands[exec]!, mark)) executor.batch.written.addElements(mark, this.changed);
  }

  private collect(session: Session, transaction: Transaction): void {
    const { atomicBatch } = this.deps;
    atomicBatch.collected.clear();
    for (const { shard } of session.watched) atomicBatch.collected.add(shard);
    atomicBatch.collected.addAll(transaction.shards);
  }

  /** Replies with EXECABORT and returns true if a queued command adds data to a key whose memory rule is full. */
  private refusesByMemoryRule(session: Session, transaction: Transaction): boolean {
    let { db } = session;
    for (const [queued, args] of transaction.calls()) {
      const command = withHandlers(queued);
      if (command.session !== null) db = databaseAfter(session, command, args, db);
      if ((command.flagBits & FLAG.denyoom) === 0) continue;
      const refusal = this.deps.executor.memory.rules.refusal(command, args, db);
      if (refusal === null) continue;
      this.deps.reply.error(execRefused(refusal));
      return true;
    }
    return false;
  }

  /**
   * Runs the commands [first, end), whose arguments are `parsed`, or else in the client's queue. Returns false if the
   * guard has undone the transaction.
   */
  private runAll(
    session: Session,
    commands: readonly (CommandInfo | null)[],
    parsed: readonly Args[] | null,
    first: number,
    end: number,
    admission: ExecAdmission | null,
    guard: TransactionGuard | null,
  ): boolean {
    const { executor, reply, scripts } = this.deps;
    const { multi: queue, parked } = session;
    let at = 0;
    if (this.gaps.length > 0) this.gaps = [];
    this.changed = [];
    session.isExecuting = true;
    session.executionMicros = 0;
    executor.ctx.isBatch = end - first > 1 || session.hasMode;
    reply.array(end - first);
    guard?.begin(queue!);
    let isAccepted = true;
    for (let i = first; i < end && isAccepted; i++) {
      session.parked = false;
      const start = reply.pos;
      const args = parsed === null ? this.args : parsed[i];
      if (parsed === null) at = queue!.load(at, args);
      const command = withHandlers(commands[i]!);
      const rejection = queue?.rejected?.get(i);
      if (rejection !== undefined) reply.error(rejection);
      const hasRun = rejection === undefined && this.runCommand(session, command, args, reply, admission);
      if (session.parked && reply.pos === start) {
        const position = start + executor.large.insertedBytes;
        this.gaps.push({ position, isDeferred: command.spec.movesKeys === true, answer: null });
      }
      if (hasRun && (command.isScript ? scripts.wrote : acknowledgesChange(executor.ctx, command)))
        this.changed.push(i - first);
      isAccepted = guard === null || guard.accepts(command, start);
    }
    if (isAccepted) guard?.keep();
    else guard!.undo();
    session.parked = parked;
    session.isExecuting = false;
    // Drop the references, so that large arguments can be garbage-collected.
    this.args.buf = NO_BYTES;
    this.args.shrink(0);
    return isAccepted;
  }

  /** Runs a queued command. Returns false if the client's ACL permissions no longer allow it. */
  private runCommand(
    session: Session,
    command: Command,
    args: Args,
    reply: ReplyWriter,
    admission: ExecAdmission | null = null,
  ): boolean {
    const { atomicBatch, calls, scripts, server } = this.deps;
    const start = reply.pos;
    const began = calls.beginCall(session, command, args, CALLER.exec);
    const refusal = session.user.isUnrestricted ? null : refuseInExec(session, command, args, session.db);
    let isErrorCounted = false;
    if (refusal !== null) {
      reply.error(refusal);
    } else if (command.isScript) {
      isErrorCounted = scripts.runInside(session, command, args, reply, admission) === ERROR_COUNTED;
    } else if (command.session !== null) {
      runNestedSessionCommand(session, command, args, reply);
      // CLIENT TRACKING and CACHING affect the next commands.
      server.pushes.reads.begin(session, session.tracks);
    } else if (atomicBatch.runNested(command, args, reply, session.db, session.noTouch) !== DONE) {
      throw new Error(`${command.fullName} needs a shard that EXEC has not latched`);
    }
    calls.endCall(session, command, args, reply, start, began, CALLER.exec, isErrorCounted);
    return refusal === null;
  }

  /** Moves a reply with gaps from the reply buffer to `session.spliced`, where it waits for the missing replies. */
  private detachReply(session: Session, mark: number): void {
    const { reply, executor } = this.deps;
    const gaps = this.gaps.splice(0);
    const edges = [mark, ...gaps.map(({ position }) => position), reply.pos];
    const fragments = edges.slice(1).map((edge, i) => Buffer.from(reply.buf.subarray(edges[i], edge)));
    reply.rewind(mark);
    const shards = Array.from(executor.batch.touched.subarray(0, executor.batch.touchedCount));
    session.spliced = new ReplyWithGaps(executor, fragments, gaps, shards, this.changed);
  }
}
