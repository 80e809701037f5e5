/**
 * Applies the master's commands in order. They bypass admission checks, and no key expires for them, because the master
 * has already made those decisions. There is one instance per connection.
 *
 * Each command is appended verbatim to this server's own replication stream before its latches are released. So the
 * stream has the same offsets as the master's, and sub-replicas can follow this replica.
 *
 * Invariant 1: before EXEC, the commands of a transaction are neither executed nor appended to the stream. If the
 *              connection is lost, the master sends them again.
 * Invariant 2: after STOP.failed, the stream ends before the failed command, or before its transaction. So does the
 *              data, unless the command was applied in parallel (parallel-apply.ts).
 */

import type { Command } from '../../../engine/api/command.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { FROM_SERVER, type Writer } from '../../../engine/api/origin.ts';
import { replacesPrevious, unwrapRecord } from '../../../engine/api/records/wrapped-records.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { newTransaction } from '../../../engine/api/session/transaction.ts';
import { BUSY, DONE, type ExecutionResult, GATE } from '../../../engine/api/session/verdict.ts';
import { arityError } from '../../../engine/api/spec/unknown-commands.ts';
import type { CallStatistics } from '../../../engine/dispatch/account/call-statistics.ts';
import { type Attempt, waitingAttempt } from '../../../engine/dispatch/acquire/attempt.ts';
import type { Transactions } from '../../../engine/dispatch/atomic/transactions.ts';
import type { Evictor } from '../../../engine/dispatch/maintenance/evictor.ts';
import type { PipelineBatch } from '../../../engine/dispatch/pipeline/pipeline-batch.ts';
import { PipelineReader } from '../../../engine/dispatch/pipeline/pipeline-reader.ts';
import type { Executor } from '../../../engine/dispatch/run/executor.ts';
import { RecordApplier } from '../../../engine/dispatch/run/record-applier.ts';
import {
  type CommandStrategies,
  isStepped,
  PLAIN,
  Progress,
  SESSION,
  type Strategy,
  TRANSACTION,
} from '../../../engine/dispatch/waiting/command-strategies.ts';
import type { SteppedCopies } from '../../../engine/dispatch/waiting/stepped-copy.ts';
import type { ScriptRuntime } from '../../../engine/scripting/script-runtime.ts';
import { Args } from '../../../resp/args.ts';
import { LF } from '../../../resp/ascii.ts';
import { parseLong } from '../../../resp/numbers.ts';
import { replyEnd } from '../../../resp/reply-end.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { NEED_MORE, RequestReader } from '../../../resp/request-reader.ts';
import type { UnknownTypes } from '../../../server/persistence/loading/unknown-types.ts';
import type { MasterClientState } from '../../../storage/backlog/pending-master-command.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import { NEWER_RECORDS } from '../../../storage/keyspace/rdb/dialects.ts';
import { INTEREST } from '../../../storage/shard/shared-memory.ts';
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

const QUEUE_BYTES = 64 * 1024;
/** Represents any argument of SELECT that is not a valid database number. */
const MAX_DATABASE = 2 ** 31 - 1;
const WITH_PRIORITY = waitingAttempt(true);
const WITHOUT_PRIORITY = waitingAttempt(false);
const EXEC = Args.of('EXEC');

function writesDatabase(command: Command): boolean {
  return command.isScript || command.fullName === 'flushdb' || (command.isWrite && command.spec.keys.length > 0);
}

export interface MasterCommandsDeps {
  readonly executor: Executor;
  readonly batch: PipelineBatch;
  readonly copies: SteppedCopies;
  readonly strategies: CommandStrategies;
  readonly calls: CallStatistics;
  readonly transactions: Transactions;
  readonly scripting: ScriptRuntime;
  readonly evictor: Evictor;
  readonly reply: ReplyWriter;
  readonly log: StreamLog;
  readonly session: Session;
  readonly writer: Writer;
  stateBits(): number;
  /** Returns the setting replica-ignore-apply-errors. */
  ignoresErrors(): boolean;
  /** Returns the setting replica-read-only. The writes of clients can make the master's commands fail. */
  isReadOnly(): boolean;
  parallel(): ParallelApply;
  readonly unknownTypes: UnknownTypes;
  /** Runs after a command has failed. No latch is held. */
  failed(error: MasterError): void;
  /** Runs on REPLCONF GETACK, whose own bytes are not in the stream yet. */
  askedForAck(): void;
}

/**
 * Starts in the database that the replication stream selected last. Input that `run` has not consumed must be passed
 * again in the next call.
 */
export class MasterCommands implements MasterClientState {
  readonly reader = new RequestReader();
  stop: number = STOP.input;
  private readonly deps: MasterCommandsDeps;
  private readonly applier: RecordApplier;
  private readonly pipeline: PipelineReader;
  private readonly errors: MasterErrors;
  private readonly undo: MasterUndo;
  private readonly unwrapped = new Args();
  /** The raw RESP bytes of the open transaction. */
  private readonly queued = new ReplyWriter(QUEUE_BYTES);
  private attempts = 0;
  /** The number of commands that were batched since the last command that fits no batch. */
  private streak = 0;
  private wasRoundFruitless = false;
  /** The result of `suspendCall` while a command waits for another attempt, else null. */
  private suspendedMs: number | null = null;
  /** The offset of the next command in the input buffer. */
  private pos = 0;
  /**
   * The end of the time slice, as an uptime in ms. Infinity if the link was lost, so that all remaining input is
   * applied now.
   */
  private endMs = 0;
  private readonly progress = new Progress(false, () => {
    this.attempts = 0;
    return this.deps.session.server.uptimeMs() <= this.endMs;
  });
  /** The command that is executing outside a batch, or null. `replyAt` is the offset of its reply. */
  private running: Command | null = null;
  private replyAt = 0;
  /**
   * The database that the master has selected, if it does not exist on this server; otherwise -1. Writes to that
   * database must not be applied to another one.
   */
  private missingDb = -1;

  constructor(deps: MasterCommandsDeps) {
    const { commands } = deps.executor;
    this.deps = deps;
    this.applier = new RecordApplier(deps.executor, { ...FROM_SERVER, ...deps.writer });
    // Look commands up by their original names, because rename-command applies only to clients.
    this.pipeline = new PipelineReader(
      deps.executor,
      { lookup: (args) => commands.lookupForeign(args) },
      FEATURE_THRESHOLDS.masterBatchCommands,
    );
    this.errors = new MasterErrors(deps.reply);
    this.undo = new MasterUndo(deps, this.errors);
    // Restore the selected database, because the master sends no SELECT after a partial resynchronization.
    const db = Math.max(deps.log.database, 0);
    if (this.hasDatabase(db)) deps.session.db = db;
    else this.missingDb = db;
    // Do not apply proto-max-bulk-len: the master has already accepted the command.
    this.reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;
  }

  get db(): number {
    return this.missingDb < 0 ? this.deps.session.db : this.missingDb;
  }

  /** True if more workers would probably apply the stream faster. */
  get gainsFromWorkers(): boolean {
    return this.mayRunInParallel && !this.wasRoundFruitless;
  }

  private get mayRunInParallel(): boolean {
    const { deps, errors } = this;
    return (
      this.streak >= FEATURE_THRESHOLDS.parallelStreak &&
      !errors.areIgnored &&
      deps.calls.allowsBatches &&
      deps.isReadOnly()
    );
  }

  get hasFailed(): boolean {
    return this.errors.hasStopped || (this.running !== null && this.errors.isFatal(this.running, this.replyAt));
  }

  /**
   * Applies commands from the start of `input`, at most until the uptime `endMs`. Returns the number of bytes consumed,
   * and sets `stop`.
   */
  run(input: Buffer, endMs: number): number {
    const { session, log, reply } = this.deps;
    this.endMs = endMs;
    this.leavePriority();
    this.errors.areIgnored = this.deps.ignoresErrors();
    this.pos = this.runInParallel(input);
    this.applier.beginTurn(session);
    const mark = reply.mark();
    try {
      this.stop = this.errors.hasStopped ? STOP.failed : this.runInput(input);
    } catch (error) {
      // The command has not run, so it must not reach the stream.
      log.pendingCommand.clear();
      reply.rewind(mark);
      throw error;
    } finally {
      this.applier.endTurn();
      this.pipeline.dropLongBuffers();
    }
    this.errors.report(this.deps.failed);
    return this.pos;
  }

  /** Applies the beginning of `input` on several workers, if that is possible. Returns the number of bytes applied. */
  private runInParallel(input: Buffer): number {
    if (!this.mayRunInParallel || this.attempts > 0) return 0;
    const parallel = this.deps.parallel();
    const bytes = parallel.run(input, this.deps.session, this.errors, this.endMs);
    this.wasRoundFruitless = parallel.wasFruitless;
    if (bytes > 0) this.reader.forget();
    return bytes;
  }

  private runInput(input: Buffer): number {
    const { evictor, session, log, stateBits, calls } = this.deps;
    calls.timing.tick(session.server.uptimeMs());
    while (this.pos < input.length) {
      const bits = stateBits();
      if (!mayApply(log, bits)) {
        this.deps.copies.cancel(session);
        return STOP.waiting;
      }
      const next = this.pipeline.read(this.reader, input, this.pos, input.length, session.db);
      if (next < 0) return next === NEED_MORE ? STOP.input : STOP.malformed;
      const outcome = this.runPipeline(input, bits);
      if (this.errors.hasStopped) return STOP.failed;
      if (outcome === BUSY) return STOP.waiting;
      evictor.ensureCapacity();
      if (outcome !== DONE || calls.timing.now() > this.endMs) return STOP.time;
    }
    return STOP.input;
  }

  /** Returns DONE, or the result (BUSY or GATE) of the first command that could not run. */
  private runPipeline(input: Buffer, bits: number): ExecutionResult {
    const { reply, executor } = this.deps;
    const { commands, args, ends, count } = this.pipeline;
    for (let i = 0; i < count;) {
      const mark = reply.mark();
      const next = this.suspendedMs === null && this.missingDb < 0 ? this.runBatch(i, input, bits) : i;
      if (next > i) this.streak += next - i;
      else if (commands[i]?.fitsPipelineBatch !== true && !isMultiKeyWithOneKey(commands[i], args[i])) this.streak = 0;
      const outcome = next > i ? DONE : this.runAlone(commands[i], args[i], input, ends[i], bits);
      reply.rewind(mark);
      if (this.errors.hasStopped) return DONE;
      if (outcome !== DONE) {
        this.attempts++;
        executor.latching.keepsPriority = this.wantsPriority;
        return outcome;
      }
      this.attempts = 0;
      i = Math.max(next, i + 1);
      this.pos = ends[i - 1];
    }
    return DONE;
  }

  /**
   * Runs the commands from index `from` on as a pipeline batch, and appends their bytes to the replication stream
   * before the release. Returns the index of the next command, or `from` if that command must run alone.
   */
  private runBatch(from: number, input: Buffer, bits: number): number {
    const { executor, batch, calls, log, session } = this.deps;
    const { pipeline, errors } = this;
    const { commands, args, ends, count } = pipeline;
    if (session.multi !== null || !calls.allowsBatches) return from;
    let end = from;
    while (end < count && isBatchable(commands[end], args[end])) end++;
    if (end === from) return from;
    batch.plan.selectExclusive(pipeline, from, end);
    if (!batch.acquire(session, pipeline, bits)) return from;
    let next = from;
    // Do not batch if clients are blocked on these shards: a blocked client must not be served before the command that
    // unblocks it is in the replication stream.
    if ((executor.ctx.listening & INTEREST.waiters) === 0) {
      // Do not append effect records to the replication stream; the master's original bytes are appended below.
      executor.ctx.records.follow(false);
      next = batch.runInOrder(session, pipeline, Number.POSITIVE_INFINITY);
      errors.checkReply(commands[next - 1]!, batch.lastReplyAt);
      const applied = errors.hasStopped ? next - 1 : next;
      if (applied > from) log.appendFromMaster(input, this.pos, ends[applied - 1], session.db);
    }
    batch.finish(session, pipeline, next);
    return next;
  }

  /** Executes one command outside a batch, or queues it in the open transaction. Its RESP bytes are input[pos, end). */
  private runAlone(named: Command | null, sent: Args, input: Buffer, end: number, bits: number): ExecutionResult {
    const { executor, transactions, session, log } = this.deps;
    const args = unwrapRecord(sent, this.unwrapped) ? this.unwrapped : sent;
    if (args !== sent && this.attempts === 0) {
      const name = args.text(0);
      log.markWrapped(1, !log.dialect.records.includes(name));
      // Other servers may follow this one, now or after its promotion. RESTORE is wrapped only for newer data.
      if (name === 'RESTORE' || NEWER_RECORDS.includes(name)) log.markNewerData();
    }
    const command = this.checked(args === sent ? named : executor.commands.lookupOwn(args), args);
    const { multi } = session;
    if (multi === null && command?.isScript === true) return this.runScript(command, args, input, end, bits);
    if (multi !== null && command?.runsTransaction === true) return this.exec(command, args, input, end, bits);
    if (multi !== null || command?.fullName === 'multi') {
      this.queued.raw(input, this.pos, end);
      if (multi === null) return this.call(command!, args, bits);
      if (command === null) return DONE;
      if (args !== sent && multi.count > 0 && replacesPrevious(sent)) multi.dropLast();
      transactions.queue(session, multi, command, args, command.flagBits);
      return DONE;
    }
    log.pendingCommand.set(input, this.pos, end, this);
    return this.settle(command === null ? DONE : this.call(command, args, bits));
  }

  /**
   * Returns the command if it can run. Returns null for an empty or skipped command, and for an invalid command, whose
   * error it records.
   */
  private checked(command: Command | null, args: Args): Command | null {
    if (args.count === 0 || (command === null && this.deps.unknownTypes.skipsRecord(null, args, this.db))) return null;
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
    if (command.fullName === 'select') {
      const db = parseLong(args.buf, args.starts[1], args.ends[1]);
      this.missingDb = this.hasDatabase(db) ? -1 : db >= 0 && db < MAX_DATABASE ? db : MAX_DATABASE;
    } else if (this.missingDb < 0 || !writesDatabase(command)) return null;
    return this.missingDb < 0 ? null : `${ERR.DB_INDEX}: this server has no database ${this.missingDb}`;
  }

  private hasDatabase(db: number): boolean {
    const { placement, databases } = this.deps.session.server;
    return db >= 0 && db < (placement?.splitsBySlot ? 1 : databases);
  }

  /**
   * Runs a script, which masters before Redis 7 can replicate instead of its effects. The script is wrapped in a
   * transaction, so that a failure is rolled back completely.
   */
  private runScript(command: Command, args: Args, input: Buffer, end: number, bits: number): ExecutionResult {
    const { executor, transactions, session } = this.deps;
    session.multi = newTransaction();
    transactions.queue(session, session.multi, command, args, command.flagBits);
    const outcome = this.exec(executor.commands.lookupOwn(EXEC)!, EXEC, input, end, bits);
    session.endMulti();
    return outcome;
  }

  private exec(command: Command, args: Args, input: Buffer, end: number, bits: number): ExecutionResult {
    const { session, log, reply } = this.deps;
    const { queued } = this;
    const commands = session.multi!.commands.slice();
    const before = queued.pos;
    const mark = reply.pos;
    queued.raw(input, this.pos, end);
    log.pendingCommand.set(queued.buf, 0, queued.pos, this);
    const outcome = this.settle(this.call(command, args, bits));
    queued.rewind(outcome === DONE ? 0 : before);
    if (outcome !== DONE || this.errors.hasStopped) return outcome;
    let at = reply.buf.indexOf(LF, mark) + 1;
    for (let i = 0; at > mark && at < reply.pos; at = replyEnd(reply.buf, at))
      this.errors.checkReply(commands[i++], at);
    return DONE;
  }

  /**
   * Appends a completed command to the replication stream if it is not there yet, which is the case if it took no
   * latch. Returns `outcome`.
   */
  private settle(outcome: ExecutionResult): ExecutionResult {
    const { log } = this.deps;
    if (outcome === DONE) log.appendPendingCommand();
    else log.pendingCommand.clear();
    return outcome;
  }

  private get wantsPriority(): boolean {
    return this.attempts > THRESHOLDS.attemptsBeforePriority;
  }

  private call(command: Command, args: Args, bits: number): ExecutionResult {
    const { session, reply, calls } = this.deps;
    const mark = (this.replyAt = reply.pos);
    const began = this.suspendedMs === null ? this.beginCall(command, args) : calls.resumeCall(this.suspendedMs);
    this.running = command;
    const outcome = this.execute(command, args, bits);
    this.running = null;
    this.suspendedMs = outcome === DONE ? null : calls.suspendCall(began);
    if (outcome !== DONE) return outcome;
    calls.endCall(session, command, args, reply, mark, began);
    this.errors.checkReply(command, mark);
    return DONE;
  }

  private beginCall(command: Command, args: Args): number {
    const { session, calls } = this.deps;
    // The pings of an idle master must not wake its replica from idle mode (src/server/threads/idle-mode.ts).
    if (command.fullName === 'ping') return calls.beginBackgroundCall(session, command, args);
    return calls.beginCall(session, command, args);
  }

  private execute(command: Command, args: Args, bits: number): ExecutionResult {
    const { strategies, copies, session, reply } = this.deps;
    const { progress } = this;
    let strategy = strategies.choose(session, command, args);
    if (typeof strategy === 'string') reply.error(strategy);
    else if (command.fullName === 'replconf') {
      if (args.count > 1 && args.equalsIgnoreCase(1, 'getack')) this.deps.askedForAck();
    } else if (strategy === SESSION) command.session!(session, args, reply);
    else {
      // After the link was lost, the remaining input is applied without time slices.
      if (isStepped(strategy) && !Number.isFinite(this.endMs)) {
        copies.cancel(session);
        strategy = PLAIN;
      }
      const outcome = strategies.run(strategy, session, command, args, bits, this.attemptFor(strategy), progress);
      if (outcome === GATE && isStepped(strategy)) this.attempts = 0;
      if (outcome === BUSY || outcome === GATE) return outcome;
      strategies.end(session, progress);
    }
    return DONE;
  }

  private attemptFor(strategy: Strategy): Attempt {
    const attempt = this.wantsPriority ? WITH_PRIORITY : WITHOUT_PRIORITY;
    return strategy === TRANSACTION && !this.errors.areIgnored ? { ...attempt, guard: this.undo } : attempt;
  }

  /** Cleans up after the connection is lost, and discards an open transaction. */
  close(): void {
    this.deps.session.leave();
    this.deps.strategies.end(this.deps.session, this.progress);
    this.leavePriority();
  }

  /**
   * Releases this thread's latch priority, because no command of the master is waiting for a latch. WaitingCommands
   * then passes the priority on.
   */
  leavePriority(): void {
    this.deps.executor.latching.keepsPriority = false;
  }
}
