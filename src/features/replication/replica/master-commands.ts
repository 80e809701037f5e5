/**
 * Applies the master's commands in order, on the execution paths of a client's commands: as a pipeline batch
 * (`runBatch`), or one at a time (`runAlone`). They bypass the gate, and no key expires for them, because the master
 * has already made those decisions. There is one instance per connection.
 *
 * This class only reports how far its input has been applied (`appliedEnd`). StreamSink appends those bytes to this
 * server's own stream before the latches are released, so both streams have the same offsets.
 *
 *   input   │ in the stream │ an open transaction │ not parsed
 *                           relayedEnd            pos
 *
 * Invariant 1: before EXEC, the commands of a transaction are neither executed nor consumed. If the connection is lost,
 *              the master sends them again.
 * Invariant 2: after STOP.failed, the stream ends before the failed command, or before its transaction. So does the
 *              data, unless the command was applied in parallel (parallel-apply.ts).
 */

import type { Command } from '../../../engine/api/command.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { FROM_SERVER } from '../../../engine/api/origin.ts';
import { markRelayedRecord } from '../../../engine/api/records/dialect-records.ts';
import type { MasterInput } from '../../../engine/api/records/stream-sink.ts';
import { replacesPrevious, unwrapRecord } from '../../../engine/api/records/wrapped-records.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { newTransaction } from '../../../engine/api/session/transaction.ts';
import { BUSY, DONE, type ExecutionResult, GATE } from '../../../engine/api/session/verdict.ts';
import { arityError } from '../../../engine/api/spec/unknown-commands.ts';
import { waitingAttempt } from '../../../engine/dispatch/acquire/attempt.ts';
import type { Upstream } from '../../../engine/dispatch/pipeline/last-stage.ts';
import { PipelineReader } from '../../../engine/dispatch/pipeline/pipeline-reader.ts';
import { RecordApplier } from '../../../engine/dispatch/run/record-applier.ts';
import {
  isStepped,
  PLAIN,
  Progress,
  SESSION,
  TRANSACTION,
} from '../../../engine/dispatch/waiting/command-strategies.ts';
import { Args } from '../../../resp/args.ts';
import { parseLong } from '../../../resp/numbers.ts';
import { NEED_MORE, RequestReader } from '../../../resp/request-reader.ts';
import { UnknownTypes } from '../../../server/persistence/loading/unknown-types.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { type MasterError, MasterErrors } from './master-errors.ts';
import { MasterUndo } from './master-undo.ts';
import { isBatchable, isMultiKeyWithOneKey, mayApply, type ParallelApply } from './parallel-apply.ts';

/**
 * The reason why `run` returned. `input`: no complete command is left. `time`: call again soon. `waiting`: call again
 * when this thread is woken. `malformed`: the input is not valid RESP. `failed`: a write could not be applied, and no
 * further command runs.
 */
export const STOP = { input: 0, time: 1, waiting: 2, malformed: 3, failed: 4 } as const;

/** Represents any argument of SELECT that is not a valid database number. */
const MAX_DATABASE = 2 ** 31 - 1;
const WITH_PRIORITY = waitingAttempt(true);
const WITHOUT_PRIORITY = waitingAttempt(false);
const EXEC = Args.of('EXEC');
const NO_BYTES = Buffer.alloc(0);

/** Returns true if the command may change the selected database. */
function writesDatabase({ isScript, isWrite, spec }: Command): boolean {
  return isScript || (isWrite && (spec.keys.length > 0 || spec.databases === 'selected'));
}

/**
 * Starts in the database that the replication stream selected last. Input that `run` has not consumed must be passed
 * again in the next call.
 */
export class MasterCommands implements MasterInput, Upstream {
  readonly reader = new RequestReader();
  stop: number = STOP.input;
  bytes: Buffer = NO_BYTES;
  relayedEnd = 0;
  private readonly worker: WorkerThread;
  private readonly session: Session;
  private readonly parallel: () => ParallelApply;
  private readonly failed: (error: MasterError) => void;
  private readonly applier: RecordApplier;
  private readonly pipeline: PipelineReader;
  private readonly errors: MasterErrors;
  private readonly undo: MasterUndo;
  private readonly unknownTypes: UnknownTypes;
  private readonly unwrapped = new Args();
  private attempts = 0;
  /** The number of commands that were batched since the last command that fits no batch. */
  private streak = 0;
  private wasRoundFruitless = false;
  /** The result of `suspendCall` while a command waits for another attempt, else null. */
  private suspendedMs: number | null = null;
  /** The offset of the next command in `bytes`. */
  private pos = 0;
  /** Equals `pos`, except in an open or failed transaction, where it is the offset of the MULTI. */
  private completedEnd = 0;
  /** The parser's offsets count from this one, because they have 32 bits and an open transaction may be longer. */
  private parsedFrom = 0;
  /**
   * The end of the time slice, as an uptime in ms. Infinity if the link was lost, so that all remaining input is
   * applied now.
   */
  private endMs = 0;
  private readonly progress = new Progress(false, () => {
    this.attempts = 0;
    return this.session.server.uptimeMs() <= this.endMs;
  });
  /** The command that is executing outside a batch, or null, with the offsets of its end and of its reply. */
  private running: Command | null = null;
  private runningEnd = 0;
  private replyAt = 0;
  /**
   * The database that the master has selected, if it does not exist on this server; otherwise -1. Writes to that
   * database must not be applied to another one.
   */
  private missingDb = -1;

  /** `failed` runs after a command has failed, with no latch held. */
  constructor(
    worker: WorkerThread,
    session: Session,
    parallel: () => ParallelApply,
    failed: (error: MasterError) => void,
  ) {
    const { executor, replication, settings, control } = worker;
    this.worker = worker;
    this.session = session;
    this.parallel = parallel;
    this.failed = failed;
    this.applier = new RecordApplier(executor, { ...FROM_SERVER, ...replication.link.writer });
    // Look commands up by their original names, because rename-command applies only to clients.
    const table = { lookup: (args: Args) => executor.commands.lookupForeign(args) };
    this.pipeline = new PipelineReader(executor, table, FEATURE_THRESHOLDS.masterBatchCommands);
    this.errors = new MasterErrors(worker.reply);
    this.undo = new MasterUndo(worker, this.errors);
    this.unknownTypes = new UnknownTypes(settings, (text) => control.logAt('warning', text));
    // Restore the selected database, because the master sends no SELECT after a partial resynchronization.
    const db = Math.max(replication.database, 0);
    if (this.hasDatabase(db)) session.db = db;
    else this.missingDb = db;
    // Do not apply proto-max-bulk-len: the master has already accepted the command.
    this.reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;
  }

  get db(): number {
    return this.missingDb < 0 ? this.session.db : this.missingDb;
  }

  get appliedEnd(): number {
    const { running, errors } = this;
    const succeeds = running !== null && !errors.hasStopped && !errors.isFatal(running, this.replyAt);
    return succeeds ? this.runningEnd : this.completedEnd;
  }

  /** The length that the unconsumed input needs for the next command, as far as it is known. */
  get neededBytes(): number {
    return this.pos + this.reader.needBytes;
  }

  /** True if more workers would probably apply the stream faster. */
  get gainsFromWorkers(): boolean {
    return this.mayRunInParallel && !this.wasRoundFruitless;
  }

  /** The clients of a writable replica can make the master's commands fail, which a parallel round cannot undo. */
  private get mayRunInParallel(): boolean {
    const { dispatcher, settings } = this.worker;
    return (
      this.streak >= FEATURE_THRESHOLDS.parallelStreak &&
      !this.errors.areIgnored &&
      dispatcher.calls.allowsBatches &&
      settings.flag('replica-read-only')
    );
  }

  /** Applies the commands in `input`, at most until the uptime `endMs`. Returns the bytes consumed, and sets `stop`. */
  run(input: Buffer, endMs: number): number {
    const { reply, settings } = this.worker;
    this.bytes = input;
    this.endMs = endMs;
    this.leavePriority();
    this.errors.areIgnored = settings.flag('replica-ignore-apply-errors');
    this.completedEnd = this.relayedEnd = this.runInParallel();
    this.pos += this.relayedEnd;
    this.applier.beginTurn(this.session, this);
    const mark = reply.mark();
    try {
      this.stop = this.errors.hasStopped ? STOP.failed : this.runInput();
    } finally {
      reply.rewind(mark);
      this.applier.endTurn();
      this.pipeline.dropLongBuffers();
      this.bytes = NO_BYTES;
    }
    this.errors.report(this.failed);
    this.pos -= this.relayedEnd;
    return this.relayedEnd;
  }

  /** Applies the beginning of the input on several workers, if that is possible. Returns the bytes applied. */
  private runInParallel(): number {
    if (!this.mayRunInParallel || this.attempts > 0 || this.session.multi !== null) return 0;
    const parallel = this.parallel();
    const bytes = parallel.run(this.bytes, this.session, this.errors, this.endMs);
    this.wasRoundFruitless = parallel.wasFruitless;
    if (bytes > 0) this.reader.forget();
    return bytes;
  }

  private runInput(): number {
    const { session } = this;
    const { evictor, replication, access, dispatcher } = this.worker;
    const { timing } = dispatcher.calls;
    const input = this.bytes.subarray((this.parsedFrom = this.pos));
    timing.tick(session.server.uptimeMs());
    while (this.pos < this.bytes.length) {
      const bits = access.stateBits();
      if (!mayApply(replication, bits)) {
        dispatcher.copies.cancel(session);
        return STOP.waiting;
      }
      const next = this.pipeline.read(this.reader, input, this.pos - this.parsedFrom, input.length, session.db);
      if (next < 0) return next === NEED_MORE ? STOP.input : STOP.malformed;
      const outcome = this.runPipeline(bits);
      if (this.errors.hasStopped) return STOP.failed;
      if (outcome === BUSY) return STOP.waiting;
      evictor.ensureCapacity();
      if (outcome !== DONE || timing.now() > this.endMs) return STOP.time;
    }
    return STOP.input;
  }

  /** Returns DONE, or the result (BUSY or GATE) of the first command that could not run. */
  private runPipeline(bits: number): ExecutionResult {
    const { reply, executor } = this.worker;
    const { commands, args, count } = this.pipeline;
    for (let i = 0; i < count && !this.errors.hasStopped;) {
      const mark = reply.mark();
      const next = this.runBatch(i, bits);
      if (next > i) this.streak += next - i;
      else if (commands[i]?.fitsPipelineBatch !== true && !isMultiKeyWithOneKey(commands[i], args[i])) this.streak = 0;
      const outcome = next > i ? DONE : this.runAlone(i, bits);
      reply.rewind(mark);
      if (outcome !== DONE) {
        this.attempts++;
        executor.latching.keepsPriority = this.wantsPriority;
        return outcome;
      }
      this.attempts = 0;
      i = Math.max(next, i + 1);
    }
    return DONE;
  }

  // ---- a pipeline batch

  /** Runs the commands from index `from` on. Returns the index of the next one, or `from` if that must run alone. */
  private runBatch(from: number, bits: number): number {
    const { pipelineBatch: batch, calls } = this.worker.dispatcher;
    const { pipeline, session } = this;
    const { commands, args, count } = pipeline;
    if (session.multi !== null || this.suspendedMs !== null || this.missingDb >= 0 || !calls.allowsBatches) return from;
    let end = from;
    while (end < count && isBatchable(commands[end], args[end])) end++;
    if (end === from) return from;
    // Exclusive latches keep the program order, so that the batch stops exactly at a failed write.
    batch.plan.selectExclusive(pipeline, from, end);
    batch.plan.upstream = this;
    return batch.run(session, pipeline, Number.POSITIVE_INFINITY, bits);
  }

  checkReply(index: number, replyAt: number): void {
    this.errors.checkReply(this.pipeline.commands[index]!, replyAt);
  }

  endBatch(end: number): void {
    const applied = this.errors.hasStopped ? end - 1 : end;
    if (applied > 0) this.completedEnd = this.pos = this.parsedFrom + this.pipeline.ends[applied - 1];
  }

  // ---- a single command

  /** Executes the command at `index` of the pipeline, or queues it in the open transaction. */
  private runAlone(index: number, bits: number): ExecutionResult {
    const { executor, dispatcher, replication } = this.worker;
    const { session, pipeline } = this;
    const { multi } = session;
    const sent = pipeline.args[index];
    const isWrapped = unwrapRecord(sent, this.unwrapped);
    const args = isWrapped ? this.unwrapped : sent;
    if (isWrapped && this.attempts === 0) markRelayedRecord(replication, args);
    const command = this.checked(isWrapped ? executor.commands.lookupOwn(args) : pipeline.commands[index], args);
    this.runningEnd = this.parsedFrom + pipeline.ends[index];
    if (command !== null && multi !== null && !command.runsTransaction) {
      if (isWrapped && multi.count > 0 && replacesPrevious(sent)) multi.dropLast();
      dispatcher.transactions.queue(session, multi, command, args, command.flagBits);
    } else if (command !== null) {
      const outcome = command.isScript ? this.callInTransaction(command, args, bits) : this.call(command, args, bits);
      if (outcome !== DONE) return outcome;
    }
    if (this.errors.hasStopped) return DONE;
    this.pos = this.runningEnd;
    if (session.multi === null) this.completedEnd = this.pos;
    // A command that changes no shard, such as PING or SELECT, has published nothing.
    executor.ctx.records.stream!.publish(executor.ctx);
    return DONE;
  }

  /**
   * Returns the command if it can run. Returns null for an empty or skipped command, and for an invalid command, whose
   * error it records.
   */
  private checked(command: Command | null, args: Args): Command | null {
    if (args.count === 0 || (command === null && this.unknownTypes.skipsRecord(null, args, this.db))) return null;
    if (command === null || command.isContainer) {
      this.errors.add(args.text(0).slice(0, 128), 'ERR unknown command');
      return null;
    }
    const error = command.arityFits(args.count) ? this.checkDatabase(command, args) : arityError(command);
    if (error === null) return command;
    this.errors.add(command.fullName, error);
    return null;
  }

  /**
   * Tracks SELECT, even while a transaction is being queued. Returns an error if the command selects or writes to a
   * database that does not exist on this server.
   */
  private checkDatabase(command: Command, args: Args): string | null {
    if (command.spec.selectsDatabase === true) {
      const db = parseLong(args.buf, args.starts[1], args.ends[1]);
      this.missingDb = this.hasDatabase(db) ? -1 : db >= 0 && db < MAX_DATABASE ? db : MAX_DATABASE;
    } else if (this.missingDb < 0 || !writesDatabase(command)) return null;
    return this.missingDb < 0 ? null : `${ERR.DB_INDEX}: this server has no database ${this.missingDb}`;
  }

  private hasDatabase(db: number): boolean {
    const { placement, databases } = this.session.server;
    return db >= 0 && db < (placement?.splitsBySlot ? 1 : databases);
  }

  /**
   * Calls a script, which masters before Redis 7 can replicate instead of its effects, as the only command of a
   * transaction, so that a failure is rolled back completely.
   */
  private callInTransaction(command: Command, args: Args, bits: number): ExecutionResult {
    const { executor, dispatcher } = this.worker;
    const { session } = this;
    session.multi = newTransaction();
    dispatcher.transactions.queue(session, session.multi, command, args, command.flagBits);
    const outcome = this.call(executor.commands.lookupOwn(EXEC)!, EXEC, bits);
    session.endMulti();
    return outcome;
  }

  /** Runs one attempt of a command, and accounts for the command once it has finished. */
  private call(command: Command, args: Args, bits: number): ExecutionResult {
    const { reply, dispatcher } = this.worker;
    const { calls } = dispatcher;
    const { session } = this;
    const mark = (this.replyAt = reply.pos);
    let began: number;
    if (this.suspendedMs !== null) began = calls.resumeCall(this.suspendedMs);
    else if (command.spec.isHeartbeat === true) began = calls.beginBackgroundCall(session, command, args);
    else began = calls.beginCall(session, command, args);
    this.running = command;
    const outcome = this.execute(command, args, bits);
    this.running = null;
    this.suspendedMs = outcome === DONE ? null : calls.suspendCall(began);
    if (outcome !== DONE) return outcome;
    calls.endCall(session, command, args, reply, mark, began);
    this.errors.checkReply(command, mark);
    return DONE;
  }

  private execute(command: Command, args: Args, bits: number): ExecutionResult {
    const { reply, dispatcher } = this.worker;
    const { strategies, copies } = dispatcher;
    const { session, progress } = this;
    let strategy = strategies.choose(session, command, args);
    if (typeof strategy === 'string') reply.error(strategy);
    else if (strategy === SESSION) command.session!(session, args, reply);
    else {
      // After the link was lost, the remaining input is applied without time slices.
      if (isStepped(strategy) && !Number.isFinite(this.endMs)) {
        copies.cancel(session);
        strategy = PLAIN;
      }
      let attempt = this.wantsPriority ? WITH_PRIORITY : WITHOUT_PRIORITY;
      if (strategy === TRANSACTION) attempt = { ...attempt, guard: this.undo };
      const outcome = strategies.run(strategy, session, command, args, bits, attempt, progress);
      if (outcome === GATE && isStepped(strategy)) this.attempts = 0;
      if (outcome === BUSY || outcome === GATE) return outcome;
      strategies.end(session, progress);
    }
    return DONE;
  }

  private get wantsPriority(): boolean {
    return this.attempts > THRESHOLDS.attemptsBeforePriority;
  }

  /** Cleans up after the connection is lost, and discards an open transaction. */
  close(): void {
    this.session.leave();
    this.worker.dispatcher.strategies.end(this.session, this.progress);
    this.leavePriority();
  }

  /**
   * Releases this thread's latch priority, because no command of the master is waiting for a latch. WaitingCommands
   * then passes the priority on.
   */
  leavePriority(): void {
    this.worker.executor.latching.keepsPriority = false;
  }
}
