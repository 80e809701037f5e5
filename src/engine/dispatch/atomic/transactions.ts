/**
 * MULTI … EXEC: queues the commands, and runs them as one compound operation on the client's thread.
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
 *              (ReplyWithGaps). So is the outcome of CONFIG SET (deferred-settings.ts).
 */

import { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { type Command, withHandlers } from '../../api/command.ts';
import { ERR } from '../../api/errors.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { DeferredChange } from '../../api/session/deferred-settings.ts';
import { type OpenTransaction, runsInTransaction, TRANSACTION_ABORTED } from '../../api/session/open-transaction.ts';
import { databaseAfter } from '../../api/session/permission.ts';
import type { ServerContext, Session } from '../../api/session/session.ts';
import { QUEUED_HEAP_BYTES, type Transaction } from '../../api/session/transaction.ts';
import { DONE, ERROR_COUNTED, type ExecutionResult } from '../../api/session/verdict.ts';
import type { SplicedReply } from '../../api/session/waiting.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import { FLAG } from '../../api/spec/spec.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { CallStatistics } from '../account/call-statistics.ts';
import { CALLER } from '../account/command-timing.ts';
import type { Attempt, TransactionGuard } from '../acquire/attempt.ts';
import {
  captureAdmission,
  type ExecAdmission,
  execRefused,
  type GateFacts,
  refuseByState,
  validateRequest,
} from '../admit/gate.ts';
import { refuseInExec } from '../admit/rights.ts';
import type { SessionModes } from '../modes/session-modes.ts';
import { LATE_WRITE } from '../reply/reply-ledger.ts';
import { runNestedSessionCommand } from '../run/command-failures.ts';
import { type CompoundOperation, CompoundUndo } from '../run/compound-operation.ts';
import type { Executor } from '../run/executor.ts';
import type { Scripts } from './scripts.ts';
import type { Watches } from './watches.ts';

const NO_BYTES = Buffer.alloc(0);

const OK = '+OK\r\n';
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
  /** Set if the gap replaces the OK of a command that has changed settings. */
  readonly change?: DeferredChange;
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
  /** True if the next `fill` fills the gaps of all settings, from their changes. */
  expectsSettings = false;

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
    for (const shard of this.shards) executor.dependencies.touch(shard);
    if (this.changed.length > 0) executor.dependencies.wrote = true;
    executor.dependencies.written.addElements(start, this.changed);
    for (const shard of this.shards) executor.dependencies.ledger?.use(shard);
    executor.dependencies.ledger?.add(session, start, end, 0, null, LATE_WRITE);
  }

  fail(error: Buffer): void {
    if (this.shards.length > 0) this.failure = error;
  }

  expectDeferred(): void {
    this.expectsDeferred = true;
  }

  fill(answer: Buffer): Buffer | null {
    if (this.expectsSettings) this.fillSettings();
    else {
      const isNext = (one: Gap): boolean =>
        one.answer === null && !one.change && one.isDeferred === this.expectsDeferred;
      this.gaps.find(isNext)!.answer = Buffer.from(answer);
    }
    this.expectsDeferred = this.expectsSettings = false;
    return this.whole;
  }

  fillSettings(): void {
    for (const gap of this.gaps) if (gap.change) gap.answer = Buffer.from(gap.change.error ?? OK, 'latin1');
  }

  /** The complete reply, or null while gaps remain. */
  get whole(): Buffer | null {
    const { gaps } = this;
    if (gaps.some((one) => one.answer === null)) return null;
    return this.failure ?? Buffer.concat(this.fragments.flatMap((piece, i) => [piece, gaps[i]?.answer ?? NO_BYTES]));
  }
}

export interface TransactionsDeps {
  server: ServerContext;
  facts: GateFacts;
  watches: Watches;
  executor: Executor;
  compound: CompoundOperation;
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

  /** Queues a command and replies QUEUED. `flags` are those of the command and its script (gate.ts). */
  queue(session: Session, transaction: Transaction, command: Command, args: Args, flags: number): void {
    const { compound, server, reply } = this.deps;
    compound.markShards(command, args, transaction.shards);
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
    const { executor, compound, reply, watches, facts } = this.deps;
    const transaction = session.multi!;
    if (transaction.aborted) {
      session.leave();
      reply.error(EXECABORT);
      return DONE;
    }
    this.collect(session, transaction);
    const modes = session.hasMode ? this.deps.modes : null;
    modes?.begin(session, exec, null);
    const outcome = (modes ?? compound).latchCollected(reply, transaction.writes, gateBits, attempt);
    if (outcome !== DONE) return outcome;
    if (compound.hasLocks && executor.locks.blocksTransaction(session)) return compound.waitForLocks();
    const mark = reply.pos;
    const broken = watches.broken(session, executor.ctx.nowMs);
    // The null reply reveals that a watched key has changed, so it must wait until that change is durable.
    if (broken) for (const { shard } of session.watched) executor.dependencies.touch(shard);
    watches.endLatched(session);
    const hasFullRule =
      executor.ctx.memoryRules !== null && !executor.ctx.isRecord && executor.memory.rules.hasFullLimit();
    const admission = transaction.runsScripts
      ? captureAdmission(facts, gateBits, transaction.gateFlags(exec), hasFullRule)
      : null;
    if (modes?.answers(reply) || (hasFullRule && this.refusesByMemoryRule(session, transaction))) {
      compound.releaseLatches();
    } else if (executor.reservation.exceedsJournal(transaction)) {
      reply.error(execRefused(ERR.JOURNAL_FULL));
      compound.releaseLatches();
    } else if (broken || modes?.hasConflict()) {
      executor.ctx.counters[COUNTER.watchConflicts]++;
      reply.nullArray();
      modes?.finish(reply, mark);
      compound.end(reply, exec, mark);
    } else if (session.transactionBody !== null) {
      this.interactive ??= new InteractiveTransaction({ ...this.deps, runCommand: this.runCommand.bind(this) });
      this.interactive.run(session, exec, reply, modes);
    } else if (!this.runAll(session, transaction.commands, null, 0, transaction.count, admission, attempt.guard)) {
      reply.rewind(mark);
      compound.abandon();
    } else {
      modes?.finish(reply, mark, this.gaps.length === 0);
      if (!compound.end(reply, exec, mark)) this.changed = [];
      this.finishReply(session, mark);
    }
    modes?.endTransaction();
    session.endMulti();
    return DONE;
  }

  /**
   * Replies to the MULTI at index `multi` of a pipeline, and to the commands after it. Returns the index of the EXEC.
   */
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

  /**
   * Runs and publishes the commands between a MULTI and its EXEC, under the latches of a pipeline batch. Returns true
   * if they have changed data.
   */
  runParsed(session: Session, { commands, args }: ParsedCommands, multi: number, exec: number): boolean {
    const { executor, compound, reply } = this.deps;
    const mark = reply.pos;
    compound.enter(reply);
    this.runAll(session, commands, args, multi + 1, exec, null, null);
    if (compound.publish(reply, commands[exec]!, mark)) executor.dependencies.written.addElements(mark, this.changed);
    return compound.hasChanged;
  }

  private collect(session: Session, transaction: Transaction): void {
    const { compound } = this.deps;
    compound.collected.clear();
    for (const { shard } of session.watched) compound.collected.add(shard);
    compound.collected.addAll(transaction.shards);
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
    executor.ctx.isCompound = end - first > 1 || session.hasMode;
    reply.array(end - first);
    guard?.begin(queue!);
    let isAccepted = true;
    for (let i = first; i < end && isAccepted; i++) {
      session.parked = false;
      const start = reply.pos;
      const args = parsed === null ? (queue!.wideArgs ?? this.args) : parsed[i];
      if (parsed === null) at = queue!.load(at, args);
      const command = withHandlers(commands[i]!);
      const rejection = queue?.rejected?.get(i);
      if (rejection !== undefined) reply.error(rejection);
      const changes = session.deferredSettings?.changes.length ?? 0;
      const hasRun = rejection === undefined && this.runCommand(session, command, args, reply, admission);
      if (session.parked && reply.pos === start) {
        const position = start + executor.large.insertedBytes;
        this.gaps.push({ position, isDeferred: command.spec.movesKeys === true, answer: null });
      }
      const change = session.deferredSettings?.changes[changes];
      if (change !== undefined && !command.isScript) change.position = start + executor.large.insertedBytes;
      if (hasRun && (command.isScript ? scripts.wrote : acknowledgesChange(executor.ctx, command)))
        this.changed.push(i - first);
      isAccepted = guard === null || guard.accepts(command, start);
    }
    if (isAccepted) guard?.keep();
    else guard!.undo();
    session.parked = parked;
    session.isExecuting = false;
    // Drop the reference, so that large arguments can be garbage-collected.
    this.args.buf = NO_BYTES;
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
    const { compound, calls, scripts, server } = this.deps;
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
    } else if (compound.runNested(command, args, reply, session.db, session.noTouch) !== DONE) {
      throw new Error(`${command.fullName} needs a shard that EXEC has not latched`);
    }
    calls.endCall(session, command, args, reply, start, began, CALLER.exec, isErrorCounted);
    return refusal === null;
  }

  /**
   * Applies the settings that EXEC has changed, after it has released its latches. A reply that has to wait for other
   * threads moves to `session.spliced`.
   */
  private finishReply(session: Session, mark: number): void {
    const { reply, executor } = this.deps;
    const settings = session.takeDeferredSettings();
    const isAsking = settings?.apply(session.id, () => answerSettings(session)) === true;
    for (const change of settings?.changes ?? [])
      if (change.position >= 0 && (isAsking || change.error !== null))
        this.gaps.push({ position: change.position, isDeferred: false, change, answer: null });
    // A truncated reply closes the connection, so there is no need to wait for the gaps to be filled.
    if (this.gaps.length > 0 && !reply.isTruncated) {
      const spliced = this.detachReply(mark);
      if (!isAsking) spliced.fillSettings();
      const { whole } = spliced;
      if (whole === null) return void (session.spliced = spliced);
      reply.rawOrTruncate(whole);
    }
    executor.dependencies.written.addElements(mark, this.changed);
  }

  /** Takes a reply with gaps out of the reply buffer. */
  private detachReply(mark: number): ReplyWithGaps {
    const { reply, executor } = this.deps;
    // A gap of another kind has no bytes, so it precedes an OK at the same position.
    const gaps = this.gaps.splice(0).sort((a, b) => a.position - b.position);
    const starts = [mark, ...gaps.map(({ position, change }) => position + (change ? OK.length : 0))];
    const fragments = starts.map((start, i) => Buffer.from(reply.buf.subarray(start, gaps[i]?.position ?? reply.pos)));
    reply.rewind(mark);
    const shards = Array.from(executor.dependencies.touched.subarray(0, executor.dependencies.touchedCount));
    return new ReplyWithGaps(executor, fragments, gaps, shards, this.changed);
  }
}

/** Completes the gaps of settings in a waiting EXEC reply, after the acceptor has applied them. */
function answerSettings({ spliced, peer }: Session): void {
  if (!(spliced instanceof ReplyWithGaps)) return;
  spliced.expectsSettings = true;
  peer?.complete(NO_BYTES);
}

// ---- interactive transactions
//
// Runs the EXEC of a session that has a `transactionBody` (open-transaction.ts): a compound operation with an undo log.
//
//   all latches ──► capture ──► body: call, call, … ─┬─ true ───────────► keep, publish   +OK
//                                                    ├─ false ──────────► undo            null
//                                                    └─ after `abort` ──► undo            -TXABORT reason
//
// Invariant 1: nothing leaves the transaction before its commit. Records, keyspace events, invalidations and published
//              messages stay staged, and blocked clients are served only afterwards.
// Invariant 2: as in EXEC, no command waits, and all commands see the same time.

const FIRST_REPLY_BYTES = 4096;
const NO_DATABASE = 'ERR DB index is out of range';
const TOO_LARGE = 'its writes and their undo log exceed client-query-buffer-limit. Split it into smaller transactions';
const TOO_MANY_WRITES = 'it has more writes than the heap limit allows. Split it into smaller transactions';
const REPLY_TOO_LARGE = 'a reply exceeds client-output-buffer-limit or the available memory';

export interface InteractiveTransactionDeps {
  server: ServerContext;
  executor: Executor;
  compound: CompoundOperation;
  facts: GateFacts;
  calls: CallStatistics;
  /** Runs and counts one admitted command of an EXEC. */
  runCommand(session: Session, command: Command, args: Args, reply: ReplyWriter): void;
}

/** Runs one interactive transaction at a time. There is one instance per thread. */
export class InteractiveTransaction implements OpenTransaction {
  readonly reply = new ReplyWriter(FIRST_REPLY_BYTES);
  abortReason: string | null = null;
  private readonly deps: InteractiveTransactionDeps;
  private readonly undo: CompoundUndo;
  private session!: Session;
  /** The total size of the arguments of the commands that may have written. */
  private writtenBytes = 0;
  private maxBytes = 0;

  constructor(deps: InteractiveTransactionDeps) {
    this.deps = deps;
    this.undo = new CompoundUndo(deps.executor.ctx, deps.executor.latched);
    this.reply.resp = 3;
  }

  /**
   * Runs the session's body, writes the reply of EXEC, and ends the compound operation, which must hold all latches.
   * `modes` is null unless the session uses CLIENT ONCE.
   */
  run(session: Session, exec: Command, reply: ReplyWriter, modes: SessionModes | null): void {
    const { executor, compound, server } = this.deps;
    const { transactionMessages } = server.pushes;
    const mark = reply.pos;
    this.undo.begin();
    if (this.runBody(session)) {
      this.undo.keep();
      reply.ok();
      if (this.writtenBytes > 0) modes?.finish(reply, mark);
      if (compound.end(reply, exec, mark)) executor.dependencies.written.add(mark);
      transactionMessages.release();
      return;
    }
    this.undo.undo();
    transactionMessages.discard();
    compound.abandon();
    if (this.abortReason === null) reply.nullArray();
    else reply.error(`${TRANSACTION_ABORTED} ${this.abortReason}`);
  }

  /** Returns true if the transaction must commit. */
  private runBody(session: Session): boolean {
    const { server } = this.deps;
    const { pushes } = server;
    const { db } = session;
    const { defersMessages } = pushes;
    this.session = session;
    this.abortReason = null;
    this.writtenBytes = 0;
    this.maxBytes = server.settings.number('client-query-buffer-limit');
    this.reply.max = session.peer!.outputCapacity;
    session.executionMicros = 0;
    session.isExecuting = pushes.defersMessages = true;
    const commits = session.transactionBody!(this);
    pushes.defersMessages = defersMessages;
    session.isExecuting = false;
    session.db = db;
    this.reply.rewind(0);
    return commits && this.abortReason === null;
  }

  abort(reason: string): void {
    this.abortReason ??= reason;
  }

  call(args: Args, db: number, known: CommandInfo | null = null): void {
    if (this.abortReason !== null) return;
    const { session, reply, deps } = this;
    const { executor } = deps;
    const command = known === null ? executor.commands.lookup(args) : withHandlers(known);
    reply.rewind(0);
    const refusal = validateRequest(session, command, args) ?? this.refuse(command!, db);
    if (refusal !== null) {
      reply.error(refusal);
      return deps.calls.countRejection(command, reply, 0);
    }
    const mayWrite = command!.isWrite || command!.isScript || command!.run === null;
    if (mayWrite && !this.reserveWrite(args)) return;
    args.located = 0;
    session.db = db;
    deps.runCommand(session, command!, args, reply);
    // The client reads the reply before the latches are released, so long values must be copied now.
    if (executor.large.active) executor.finishLarge(reply, 0, command!, true);
    if (reply.isTruncated || reply.pos > reply.max) this.abort(REPLY_TOO_LARGE);
    if (mayWrite && this.usedBytes > this.maxBytes) this.abort(TOO_LARGE);
  }

  private get usedBytes(): number {
    return this.writtenBytes + this.undo.bytes + this.deps.server.pushes.transactionMessages.bytes;
  }

  /** Returns the error for a well-formed command that cannot run now, or null. */
  private refuse(command: Command, db: number): string | null {
    const { facts, executor } = this.deps;
    if (db >= executor.ctx.spaces[0].databases) return NO_DATABASE;
    if (runsInTransaction(command)) return refuseByState(command, facts, facts.stateBits());
    const name = command.fullName.replace('|', ' ').toUpperCase();
    return `ERR ${name} is not allowed in a transaction. Run it before or after the transaction`;
  }

  /**
   * Charges a write against the size and heap limits that also apply to a MULTI queue. Returns false if the transaction
   * is aborted.
   */
  private reserveWrite(args: Args): boolean {
    const { heap, multi } = this.session;
    this.writtenBytes += args.ends[args.count - 1] - args.starts[0];
    if (this.writtenBytes > this.maxBytes) this.abort(TOO_LARGE);
    else if (heap.reserve(QUEUED_HEAP_BYTES)) multi!.reservedBytes += QUEUED_HEAP_BYTES;
    else this.abort(TOO_MANY_WRITES);
    return this.abortReason === null;
  }
}
