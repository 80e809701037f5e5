/**
 * Per-command accounting, like Valkey's `call()`. Every execution path reports its commands here, and nothing else
 * counts a command or shows it to MONITOR.
 *
 *   beginCall ──► total_commands_processed, CLIENT LIST, MONITOR
 *   endCall   ──► INFO commandstats and errorstats; through CommandTiming: SLOWLOG, COMMANDLOG, LATENCY, HOTKEYS
 *
 * A command that is parked after `beginCall` ends with `endParkedCall`. A pipeline batch replaces `beginCall` with one
 * `countProcessed` for all its commands, and the commands of scripts use ScriptCalls.
 */

import type { Args } from '../../../resp/args.ts';
import { MINUS } from '../../../resp/ascii.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { databaseAfter } from '../../api/session/permission.ts';
import type { ServerContext, Session } from '../../api/session/session.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import { isSecretArgument } from '../../api/spec/secret-arguments.ts';
import { FLAG } from '../../api/spec/spec.ts';
import type { EventLog } from '../../pubsub/event-log.ts';
import { appendMonitorLine } from '../../pubsub/monitor-lines.ts';
import { COMMAND_CAPACITY, type CommandStats } from '../../stats/command-stats.ts';
import { errorCodeOf } from '../../stats/error-stats.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import { CALLER, type Caller, type CommandTiming, UNTIMED } from './command-timing.ts';
import type { DeferredReports } from './deferred-reports.ts';

// V8 compiles a module-local constant to an immediate operand, but not a field of an imported object.
const COMMANDS_PROCESSED = COUNTER.commandsProcessed;
const CLIENT = CALLER.client;
const SCRIPT = CALLER.script;
const HIDDEN_FROM_MONITOR = FLAG.skip_monitor | FLAG.admin;

/** Records one worker's command statistics. In all methods, `start` is the offset of the command's reply in `reply`. */
export class CallStatistics {
  readonly timing: CommandTiming;
  readonly reports: DeferredReports;
  readonly server: ServerContext;
  private readonly commandStats: CommandStats;
  private readonly counters: Float64Array;
  private readonly eventLog: EventLog;

  /** `counters` are this thread's counters. */
  constructor(server: ServerContext, timing: CommandTiming, counters: Float64Array, reports: DeferredReports) {
    this.reports = reports;
    this.server = server;
    this.timing = timing;
    this.commandStats = server.commandStats;
    this.counters = counters;
    this.eventLog = server.pushes.log;
  }

  /**
   * True if pipeline batches may run. False while a client uses MONITOR, because MONITOR is fed by `beginCall`, which
   * pipeline batches bypass.
   */
  get allowsBatches(): boolean {
    return !this.eventLog.anyMonitor;
  }

  /**
   * Counts a command that has passed the gate and feeds it to MONITOR. Call it once per command, not once per attempt.
   * Returns the start time (or UNTIMED), to be passed to `endCall` as `began`.
   */
  beginCall(session: Session, command: CommandInfo, args: Args, caller: Caller = CLIENT): number {
    this.counters[COMMANDS_PROCESSED]++;
    return this.beginBackgroundCall(session, command, args, caller);
  }

  /**
   * Like `beginCall`, but does not increment total_commands_processed. Used for heartbeats, because an increase of that
   * counter takes the server out of idle mode.
   */
  beginBackgroundCall(session: Session, command: CommandInfo, args: Args, caller: Caller = CLIENT): number {
    session.newCommands++;
    if (caller === CLIENT) session.lastCommand = command.id;
    // As in Redis, MONITOR shows EXEC after its commands.
    if (this.eventLog.anyMonitor && !command.runsTransaction) this.feedMonitors(session, command, args, caller);
    return this.timing.begin(command.id);
  }

  /** Like `beginCall` for a command of a script, but leaves the counting to ScriptCalls. */
  beginScriptCall(session: Session, command: CommandInfo, args: Args): number {
    if (this.eventLog.anyMonitor) this.feedMonitors(session, command, args, SCRIPT);
    return this.timing.begin(command.id);
  }

  /** Stops timing a call whose attempt did not complete. Returns the duration so far in ms, or NaN if it is untimed. */
  suspendCall(began: number): number {
    return began === UNTIMED ? Number.NaN : this.timing.stop(began);
  }

  /**
   * Resumes timing after `suspendCall`. Returns `began` for the next attempt, adjusted so that the duration of the call
   * excludes the time spent waiting.
   */
  resumeCall(spentMs: number): number {
    return Number.isNaN(spentMs) ? UNTIMED : this.timing.now() - spentMs;
  }

  /**
   * Records the duration and outcome of a command that has written its reply. `isErrorCounted` is true if the reply is
   * an error that a script passed on from one of its commands, and that INFO errorstats has therefore already counted.
   */
  endCall(
    session: Session,
    command: CommandInfo,
    args: Args,
    reply: ReplyWriter,
    start: number,
    began: number,
    caller: Caller = CLIENT,
    isErrorCounted = false,
  ): void {
    this.timing.end(command, args, began, session, reply.pos - start, caller);
    if (command.runsTransaction && this.eventLog.anyMonitor) this.feedMonitors(session, command, args, caller);
    this.countReply(command, reply, start, isErrorCounted);
  }

  /** Like `endCall`, for a command that waited or was blocked. `ms` is its execution time, excluding the wait. */
  endParkedCall(
    session: Session,
    command: CommandInfo,
    args: Args,
    reply: ReplyWriter,
    start: number,
    ms: number,
    caller: Caller,
    isErrorCounted = false,
  ): void {
    this.timing.record(command, args, ms, true, session, reply.pos - start, caller);
    if (command.runsTransaction && this.eventLog.anyMonitor) this.feedMonitors(session, command, args, caller);
    this.countReply(command, reply, start, isErrorCounted);
  }

  /** Counts a call and its error, if any, without recording a duration. Returns true if the reply is an error. */
  countReply(command: CommandInfo, reply: ReplyWriter, start: number, isErrorCounted = false): boolean {
    const failed = isErrorReply(reply, start);
    this.commandStats.called(command.id, failed);
    if (failed && !isErrorCounted) this.server.errorStats.count(reply.buf, start + 1, reply.pos);
    return failed;
  }

  /** Counts a command that the gate has rejected. `command` is null for an unknown command. */
  countRejection(command: CommandInfo | null, reply: ReplyWriter, start: number): void {
    this.server.errorStats.count(reply.buf, start + 1, reply.pos);
    if (command !== null) this.commandStats.rejected(command.id);
  }

  /** Counts `count` commands of a client that bypassed `beginCall`. CLIENT LIST reports `last` as the last command. */
  countProcessed(session: Session, count: number, last: CommandInfo): void {
    this.counters[COMMANDS_PROCESSED] += count;
    session.newCommands += count;
    session.lastCommand = last.id;
  }

  /** Counts successful calls of one command that an attached thread has run. */
  countAttachedCalls(command: CommandInfo, count: number): void {
    this.counters[COMMANDS_PROCESSED] += count;
    this.commandStats.called(command.id, false, count);
  }

  /** Returns true if the command's next call is neither timed nor monitored, so that `countUnobservedCall` suffices. */
  isUnobserved(command: CommandInfo): boolean {
    return this.timing.countdown[command.id] > 0 && !this.eventLog.anyMonitor;
  }

  /** Counts a small, successful call that wrote no RESP reply. Only valid after `isUnobserved` has returned true. */
  countUnobservedCall(session: Session, command: CommandInfo): void {
    this.timing.countdown[command.id]--;
    this.countProcessed(session, 1, command);
    this.commandStats.called(command.id, false);
  }

  /** As in Redis, MONITOR omits administrative commands, and shows EVAL although it has the flag skip_monitor. */
  private feedMonitors(session: Session, command: CommandInfo, args: Args, caller: Caller): void {
    if (((command.flagBits & HIDDEN_FROM_MONITOR) !== 0 && !command.isScript) || this.server.loading) return;
    const address = session.isUnixSocket ? `unix:${session.addr.replace(/:0$/, '')}` : session.addr;
    const origin = caller === SCRIPT ? 'lua' : address;
    const micros = this.server.clockMicros();
    // Redis prints the line after the command, so SELECT and RESET appear under the database that they choose.
    const db = databaseAfter(session, command, args, session.db);
    this.reports.addWithArgs(args, (shown) =>
      appendMonitorLine(this.eventLog, micros, db, origin, shown, (arg) => isSecretArgument(command, shown, arg)),
    );
  }
}

/** Returns true if the reply at offset `start` is an error. */
function isErrorReply(reply: ReplyWriter, start: number): boolean {
  return reply.pos > start && reply.buf[start] === MINUS;
}

/**
 * `endCall` for the commands of scripts. The calls are counted when the script ends, so a script that is
 * restarted counts only its last run. The durations of all runs count, because the server has spent that time.
 */
export class ScriptCalls {
  private readonly calls: CallStatistics;
  private readonly server: ServerContext;
  /** The successful calls of the running script, by command id. */
  private readonly counts = new Float64Array(COMMAND_CAPACITY);
  /** The ids whose count is not 0, in the first `idCount` elements. */
  private readonly ids = new Int32Array(COMMAND_CAPACITY);
  private idCount = 0;
  private total = 0;

  constructor(calls: CallStatistics, server: ServerContext) {
    this.calls = calls;
    this.server = server;
  }

  /** `began` is the result of `CallStatistics.beginScriptCall`. */
  endCall(session: Session, command: CommandInfo, args: Args, reply: ReplyWriter, start: number, began: number): void {
    this.total++;
    if (began !== UNTIMED) this.calls.timing.end(command, args, began, session, reply.pos - start, SCRIPT);
    if (isErrorReply(reply, start)) this.countError(command, reply, start, 'failed');
    else if (this.counts[command.id]++ === 0) this.ids[this.idCount++] = command.id;
  }

  /** Counts a call whose reply is an error. `command` is null for an unknown command. */
  countError(command: CommandInfo | null, reply: ReplyWriter, start: number, outcome: 'failed' | 'rejected'): void {
    const { errorStats, commandStats } = this.server;
    const code = errorCodeOf(reply.buf, start + 1, reply.pos);
    this.calls.reports.add(code.length, () => {
      errorStats.countCode(code);
      if (command === null) return;
      if (outcome === 'failed') commandStats.called(command.id, true);
      else commandStats.rejected(command.id);
    });
  }

  /** Counts and reports the calls of a run that `isKept`, and forgets the calls of any other run. */
  endRun(session: Session, isKept: boolean): void {
    const { counts, ids, server } = this;
    for (let i = 0; i < this.idCount; i++) {
      if (isKept) server.commandStats.called(ids[i], false, counts[ids[i]]);
      counts[ids[i]] = 0;
    }
    if (isKept) {
      server.ownCounters[COMMANDS_PROCESSED] += this.total;
      session.newCommands += this.total;
    }
    this.idCount = this.total = 0;
    this.calls.reports.end(isKept);
  }
}
