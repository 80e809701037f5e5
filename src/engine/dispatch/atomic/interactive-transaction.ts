/**
 * Runs the EXEC of a session that has a `transactionBody` (open-transaction.ts): an atomic batch with an undo log.
 *
 *   all latches ──► capture ──► body: call, call, … ─┬─ true ───────────► keep, publish   +OK
 *                                                    ├─ false ──────────► undo            null
 *                                                    └─ after `abort` ──► undo            -TXABORT reason
 *
 * Invariant 1: nothing leaves the transaction before its commit. Records, keyspace events, invalidations and published
 *              messages stay staged, and blocked clients are served only afterwards.
 * Invariant 2: as in EXEC, no command waits, and all commands see the same time.
 */
import type { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { type Command, withHandlers } from '../../api/command.ts';
import { type OpenTransaction, runsInTransaction, TRANSACTION_ABORTED } from '../../api/session/open-transaction.ts';
import type { ServerContext, Session } from '../../api/session/session.ts';
import { QUEUED_HEAP_BYTES } from '../../api/session/transaction.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import type { CallStatistics } from '../call-statistics.ts';
import type { Executor } from '../executor.ts';
import { type GateFacts, refuseByState, validateRequest } from '../gate.ts';
import type { SessionModes } from '../modes/session-modes.ts';
import type { AtomicBatch } from './atomic-batch.ts';
import { BatchUndo } from './batch-undo.ts';

const FIRST_REPLY_BYTES = 4096;
const NO_DATABASE = 'ERR DB index is out of range';
const TOO_LARGE = 'its writes and their undo log exceed client-query-buffer-limit. Split it into smaller transactions';
const TOO_MANY_WRITES = 'it has more writes than the heap limit allows. Split it into smaller transactions';
const REPLY_TOO_LARGE = 'a reply exceeds client-output-buffer-limit or the available memory';

export interface InteractiveTransactionDeps {
  server: ServerContext;
  executor: Executor;
  atomicBatch: AtomicBatch;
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
  private readonly undo: BatchUndo;
  private session!: Session;
  /** The total size of the arguments of the commands that may have written. */
  private writtenBytes = 0;
  private maxBytes = 0;

  constructor(deps: InteractiveTransactionDeps) {
    this.deps = deps;
    this.undo = new BatchUndo(deps.executor.ctx, deps.executor.latched);
    this.reply.resp = 3;
  }

  /**
   * Runs the session's body, writes the reply of EXEC, and ends the atomic batch, which must hold all latches. `modes`
   * is null unless the session uses CLIENT ONCE.
   */
  run(session: Session, exec: Command, reply: ReplyWriter, modes: SessionModes | null): void {
    const { executor, atomicBatch, server } = this.deps;
    const { transactionMessages } = server.pushes;
    const mark = reply.pos;
    this.undo.begin();
    if (this.runBody(session)) {
      this.undo.keep();
      reply.ok();
      if (this.writtenBytes > 0) modes?.finish(reply, mark);
      if (atomicBatch.end(reply, exec, mark)) executor.batch.written.add(mark);
      transactionMessages.release();
      return;
    }
    this.undo.undo();
    transactionMessages.discard();
    atomicBatch.abandon();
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
