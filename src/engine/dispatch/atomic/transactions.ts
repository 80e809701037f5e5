/**
 * MULTI … EXEC: queues the commands, and runs them as one atomic batch on the client's thread.
 *
 *   collect the shards of all commands and watched keys ──► latch them, all or none ──► was a watched key modified? then reply null
 *   ──► remove the watches ──► run the commands in order ──► publish one transaction, notify clients, release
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
import { FLAG } from '../../api/spec/spec.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { Attempt, TransactionGuard } from '../attempt.ts';
import type { CallStatistics } from '../call-statistics.ts';
import { runNestedSessionCommand } from '../command-failures.ts';
import { CALLER } from '../command-timing.ts';
import type { Executor } from '../executor.ts';
import type { GateFacts } from '../gate.ts';
import type { ClientViews } from '../modes/client-views.ts';
import { SessionModes } from '../modes/session-modes.ts';
import { LATE_WRITE } from '../replies/reply-ledger.ts';
import { refuseInExec } from '../rights.ts';
import { AtomicBatch } from './atomic-batch.ts';
import { captureAdmission, type ExecAdmission } from './exec-admission.ts';
import { InteractiveTransaction } from './interactive-transaction.ts';
import type { Scripts } from './scripts.ts';
import type { Watches } from './watches.ts';

const NO_BYTES = Buffer.alloc(0);

const EXECABORT = 'EXECABORT Transaction discarded because of previous errors.';

/** Returns the EXECABORT error for an EXEC that is itself rejected with the error `refusal`. */
export function execRefused(refusal: string): string {
  return `EXECABORT Transaction discarded because of: ${refusal.replace(/^ERR /, '')}`;
}

/**
 * Returns true if the reply of the command that has just run in `ctx` acknowledges a change. A reply that delivers
 * removed data, as with LPOP, does not count.
 */
export function acknowledgesChange(ctx: OperationContext, command: Command): boolean {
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

/** Queues the commands after MULTI and runs EXEC, for the clients of one thread. */
export class Transactions {
  private readonly server: ServerContext;
  private readonly watches: Watches;
  private readonly executor: Executor;
  readonly atomicBatch: AtomicBatch;
  readonly modes: SessionModes;
  /** The script runner. The dispatcher sets it. */
  scripts: Scripts | null = null;
  private readonly reply: ReplyWriter;
  private readonly calls: CallStatistics;
  private readonly facts: GateFacts;
  /** Created at its first use, because only embedded servers need it. */
  private interactive: InteractiveTransaction | null = null;
  /** The arguments of the queued command that EXEC is currently running. */
  private readonly args = new Args();
  /** The gaps in the reply of the running EXEC. */
  private gaps: Gap[] = [];
  /** The indexes of the commands in the running EXEC whose replies acknowledge a change. */
  private changed: number[] = [];

  constructor(parts: {
    server: ServerContext;
    facts: GateFacts;
    readViews: ClientViews;
    watches: Watches;
    executor: Executor;
    reply: ReplyWriter;
    calls: CallStatistics;
  }) {
    this.server = parts.server;
    this.watches = parts.watches;
    this.executor = parts.executor;
    this.atomicBatch = new AtomicBatch(parts.executor);
    this.modes = new SessionModes({ ...parts, atomicBatch: this.atomicBatch });
    this.reply = parts.reply;
    this.calls = parts.calls;
    this.facts = parts.facts;
  }

  /** Queues a command and replies QUEUED. `flags` are those of the command and its script (script-flags.ts). */
  queue(session: Session, transaction: Transaction, command: Command, args: Args, flags: number): void {
    this.atomicBatch.markShards(command, args, transaction.shards);
    transaction.queue(command, args, flags);
    if (command.session !== null) transaction.db = databaseAfter(session, command, args, transaction.db);
    // Clear the cached key location, because `args` is reused for the next command.
    args.located = 0;
    this.server.clients.setQueued(session.record, transaction.count, transaction.bytes);
    this.reply.queued();
  }

  /**
   * Runs EXEC. After DONE, the reply is in the reply buffer, or `session.spliced` completes it later. For BUSY, GATE,
   * `gateBits` and `attempt`, see `Executor.execute`.
   */
  run(session: Session, exec: Command, gateBits: number, attempt: Attempt): ExecutionResult {
    const { executor, atomicBatch, reply, watches } = this;
    const transaction = session.multi!;
    if (transaction.aborted) {
      session.leave();
      reply.error(EXECABORT);
      return DONE;
    }
    this.collect(session, transaction);
    const modes = session.hasMode ? this.modes : null;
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
      ? captureAdmission(this.facts, gateBits, transaction.gateFlags(exec), hasFullRule)
      : null;
    if (modes?.answers(reply) || (hasFullRule && this.refusesByMemoryRule(session, transaction))) {
      atomicBatch.releaseLatches();
    } else if (broken || modes?.hasConflict()) {
      executor.ctx.counters[COUNTER.watchConflicts]++;
      reply.nullArray();
      modes?.finish(reply, mark);
      atomicBatch.end(reply, exec, mark);
    } else if (session.transactionBody !== null) {
      (this.interactive ??= this.createInteractive()).run(session, exec, reply, modes);
    } else if (!this.runAll(session, transaction, admission, attempt.guard)) {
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

  private createInteractive(): InteractiveTransaction {
    const { server, executor, atomicBatch, facts, calls } = this;
    const runCommand = this.runCommand.bind(this);
    return new InteractiveTransaction({ server, executor, atomicBatch, facts, calls, runCommand });
  }

  private collect(session: Session, transaction: Transaction): void {
    const { atomicBatch } = this;
    atomicBatch.beginCollecting();
    for (const { shard } of session.watched) atomicBatch.collectShard(shard);
    atomicBatch.collectMarked(transaction.shards);
  }

  /** Replies with EXECABORT and returns true if a queued command adds data to a key whose memory rule is full. */
  private refusesByMemoryRule(session: Session, transaction: Transaction): boolean {
    const args = new Args();
    let { db } = session;
    let at = 0;
    for (const command of transaction.commands.map(withHandlers)) {
      at = transaction.load(at, args);
      if (command.session !== null) db = databaseAfter(session, command, args, db);
      if ((command.flagBits & FLAG.denyoom) === 0) continue;
      const refusal = this.executor.memory.rules.refusal(command, args, db);
      if (refusal === null) continue;
      this.reply.error(execRefused(refusal));
      return true;
    }
    return false;
  }

  /** Returns false if the guard has undone the transaction. */
  private runAll(
    session: Session,
    transaction: Transaction,
    admission: ExecAdmission | null,
    guard: TransactionGuard | null,
  ): boolean {
    const { executor, reply } = this;
    const { args } = this;
    const { commands } = transaction;
    const parked = session.parked;
    let at = 0;
    this.gaps = [];
    this.changed = [];
    session.isExecuting = true;
    session.executionMicros = 0;
    executor.ctx.isBatch = commands.length > 1 || session.hasMode;
    reply.array(commands.length);
    guard?.begin(transaction);
    let isAccepted = true;
    for (let i = 0; i < commands.length && isAccepted; i++) {
      session.parked = false;
      const start = reply.pos;
      at = transaction.load(at, args);
      const command = withHandlers(commands[i]);
      const rejection = transaction.rejected?.get(i);
      if (rejection !== undefined) reply.error(rejection);
      const hasRun = rejection === undefined && this.runCommand(session, command, args, reply, admission);
      if (session.parked && reply.pos === start) {
        const position = start + executor.large.insertedBytes;
        this.gaps.push({ position, isDeferred: command.fullName === 'migrate', answer: null });
      }
      if (hasRun && (command.isScript ? this.scripts!.wrote : acknowledgesChange(executor.ctx, command)))
        this.changed.push(i);
      isAccepted = guard === null || guard.accepts(command, start);
    }
    if (isAccepted) guard?.keep();
    else guard!.undo();
    session.parked = parked;
    session.isExecuting = false;
    // Drop the references, so that large arguments can be garbage-collected.
    args.buf = NO_BYTES;
    args.shrink(0);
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
    const { atomicBatch, calls } = this;
    const start = reply.pos;
    const began = calls.beginCall(session, command, args, CALLER.exec);
    const refusal = session.user.isUnrestricted ? null : refuseInExec(session, command, args, session.db);
    let isErrorCounted = false;
    if (refusal !== null) {
      reply.error(refusal);
    } else if (command.isScript) {
      isErrorCounted = this.scripts!.runInside(session, command, args, reply, admission) === ERROR_COUNTED;
    } else if (command.session !== null) {
      runNestedSessionCommand(session, command, args, reply);
      // CLIENT TRACKING and CACHING affect the next commands.
      this.server.pushes.reads.begin(session, session.tracks);
    } else if (atomicBatch.runNested(command, args, reply, session.db, session.noTouch) !== DONE) {
      throw new Error(`${command.fullName} needs a shard that EXEC has not latched`);
    }
    calls.endCall(session, command, args, reply, start, began, CALLER.exec, isErrorCounted);
    return refusal === null;
  }

  /** Moves a reply with gaps from the reply buffer to `session.spliced`, where it waits for the missing replies. */
  private detachReply(session: Session, mark: number): void {
    const { reply, executor, changed } = this;
    const gaps = this.gaps.splice(0);
    const edges = [mark, ...gaps.map(({ position }) => position), reply.pos];
    const fragments = edges.slice(1).map((edge, i) => Buffer.from(reply.buf.subarray(edges[i], edge)));
    reply.rewind(mark);
    const shards = Array.from(executor.batch.touched.subarray(0, executor.batch.touchedCount));
    session.spliced = new ReplyWithGaps(executor, fragments, gaps, shards, changed);
  }
}
