/**
 * Runs the commands that one read of a connection has brought, within the limits of a batch.
 *
 * A batch ends after `limits.batchBytes` of replies or BATCH_MS, so that other clients get their turn. Its first
 * commands may have run before, together with those of other clients (turn.ts).
 */
import { ANSWERED } from '../../engine/api/session/verdict.ts';
import type { PipelineReader } from '../../engine/dispatch/pipeline-reader.ts';
import { Lane } from '../../engine/dispatch/turns/lane.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { Args } from '../../resp/args.ts';
import { NEED_MORE } from '../../resp/request-reader.ts';
import type { ConnectionThread } from './connection-thread.ts';

/** The number of commands between two readings of the clock within a batch (rule "time per shard"). */
const COMMANDS_PER_CLOCK = 64;
export const BATCH_MS = 4;
const NO_ARGS = new Args(0);

/** Why a batch has ended. */
export const BATCH_END = {
  /** The input has no further whole command. */
  input: 0,
  /** The rest has to run later. */
  limit: 1,
  parked: 2,
  /** The connection closes after its replies, or has closed. */
  close: 3,
  protocolError: 4,
} as const;
type BatchEnd = (typeof BATCH_END)[keyof typeof BATCH_END];

/** What a batch needs of its connection. */
export interface BatchClient {
  readonly isAnonymous: boolean;
  readonly outputCapacity: number;
  /** Brings the limits of its parser up to date. */
  prepareReader(): void;
  /** Puts the latest invalidations behind the last reply. Returns false if that has closed the connection. */
  takeInvalidations(): boolean;
}

/** A lane of a connection. After `run`, buf[pos, end) is the input that has not run. */
export class Batch extends Lane {
  /** The time of its commands so far. */
  spentMs = 0;
  private readonly thread: ConnectionThread;
  private beganMs = Number.NaN;
  /** The batch ends when the replies have passed this position. */
  private endsAt = Number.NaN;

  constructor(thread: ConnectionThread, pipeline: PipelineReader) {
    super(pipeline, thread.reply, thread.executor.batch);
    this.thread = thread;
  }

  /** Returns `spentMs`, and begins again at 0. */
  takeSpentMs(): number {
    const { spentMs } = this;
    this.spentMs = 0;
    return spentMs;
  }

  /** Moves all input to `into`, which has room for it, unless some has run. Returns the number of bytes. */
  takeInput(into: Buffer): number {
    if (this.keptCount > 0) return 0;
    const bytes = this.buf.copy(into, 0, this.pos, this.end);
    this.pos = this.end;
    this.next = this.pipeline.count = 0;
    return bytes;
  }

  /** The size of the arguments of the command that has run last. */
  get lastRequestBytes(): number {
    const { starts, ends, count } = this.pipeline.args[this.next - 1];
    return ends[count - 1] - starts[0];
  }

  /** True if its commands may run outside of `run`: COMMANDLOG and HOTKEYS want to see none of them. */
  get mayRunAhead(): boolean {
    return this.end - this.pos < this.thread.limits.loggedRequestBytes;
  }

  /** True if a script or EXEC is among the parsed commands that have not run. */
  get awaitsScript(): boolean {
    const { commands, count } = this.pipeline;
    for (let i = this.next; i < count; i++) if (commands[i]?.isScript || commands[i]?.runsTransaction) return true;
    return false;
  }

  /** Prepares for commands that run outside of `run`, while `capacity` bytes of output may be added. */
  runAhead(capacity: number): void {
    const { batchBytes, loggedReplyBytes } = this.thread.limits;
    this.keepReplies(Math.min(batchBytes, capacity, loggedReplyBytes - 1), capacity);
  }

  /** Writes the replies so far into the thread's buffer. With `mayRun` it then runs commands until it must end. */
  run(client: BatchClient, mayRun: boolean): BatchEnd {
    const { thread } = this;
    thread.batchClock.beginBatch();
    this.beganMs = this.openSegment();
    this.limitReplies(client);
    const hasRun = this.keptCount > 0;
    this.handOver();
    const isFull = hasRun && thread.reply.pos > this.stopAt && this.checkReplies();
    const why = mayRun && !isFull ? this.runCommands(client) : BATCH_END.limit;
    thread.reply.max = Number.POSITIVE_INFINITY;
    this.spentMs += this.closeSegment(why === BATCH_END.input && this.pos === this.end) - this.beganMs;
    return why;
  }

  private limitReplies({ outputCapacity }: BatchClient): void {
    const { reply, limits } = this.thread;
    reply.max = reply.pos + outputCapacity;
    reply.resp = this.session!.resp;
    this.endsAt = reply.pos + Math.min(limits.batchBytes, outputCapacity);
    // Only beyond this output can a reply be large enough for COMMANDLOG.
    this.stopAt = Math.min(this.endsAt, reply.pos + limits.loggedReplyBytes - 1);
  }

  private runCommands(client: BatchClient): BatchEnd {
    const { thread, pipeline } = this;
    const { scheduler } = thread.dispatcher;
    const { ctx } = thread.executor;
    const session = this.session!;
    let { isAnonymous } = client;
    let untilClock = COMMANDS_PER_CLOCK;
    while (this.pos < this.end) {
      if (this.next === pipeline.count) {
        client.prepareReader();
        // After a login the rest of the batch has the limits of a user.
        if (isAnonymous && !(isAnonymous = client.isAnonymous)) this.limitReplies(client);
        const result = this.parse();
        if (result < 0) return result === NEED_MORE ? BATCH_END.input : BATCH_END.protocolError;
      }
      if (this.next === 0 && pipeline.ends[pipeline.count - 1] - this.pos >= thread.limits.loggedRequestBytes)
        this.recordRequest();
      if (pipeline.args[this.next].count === 0) {
        this.pos = pipeline.ends[this.next++];
        continue;
      }
      if (untilClock <= 0) {
        this.nextSegment();
        untilClock = COMMANDS_PER_CLOCK;
      }
      const ran = scheduler.runAlone(this);
      if (ran === 0 && !this.dispatchNext()) return BATCH_END.parked;
      untilClock -= ran === 0 ? 1 : ran;
      if (ctx.hasWorkedLong) {
        ctx.openBudget = null;
        untilClock = 0;
      }
      if (session.tracking !== null && thread.pushes.log.hasNews() && !client.takeInvalidations())
        return BATCH_END.close;
      if (session.closeAfterReply) return BATCH_END.close;
      if (thread.reply.pos > this.stopAt && this.checkReplies()) return BATCH_END.limit;
    }
    return BATCH_END.input;
  }

  /** Gives the next command to the dispatcher. Returns false if it is parked. */
  private dispatchNext(): boolean {
    const { dispatcher, reply } = this.thread;
    const { commands, args, ends } = this.pipeline;
    const i = this.next++;
    const start = reply.pos;
    this.pos = ends[i];
    const verdict = dispatcher.dispatchCommand(this.session!, commands[i], args[i]);
    this.lastReplyBytes = reply.pos - start;
    return verdict === ANSWERED;
  }

  // ---- sizes, for COMMANDLOG and HOTKEYS

  /**
   * Notes the size of the first parsed command, and has the others parsed again. Called if one of them may be large
   * enough for COMMANDLOG, or if HOTKEYS wants to see them all.
   */
  private recordRequest(): void {
    const { pipeline } = this;
    const { sizeLogs, hotKeys } = this.session!.server;
    const bytes = pipeline.ends[0] - this.pos;
    pipeline.count = 1;
    sizeLogs.recordRequest(pipeline.commands[0], pipeline.args[0], bytes, this.session!);
    if (hotKeys.isActive) hotKeys.begin(bytes);
  }

  /** Notes the size of the last reply, after the replies have passed `stopAt`. Returns true if the batch must end. */
  private checkReplies(): boolean {
    const { reply, limits } = this.thread;
    if (this.next > 0) {
      const { sizeLogs, hotKeys } = this.session!.server;
      const command = this.pipeline.commands[this.next - 1];
      const args = this.pipeline.args[this.next - 1];
      sizeLogs.recordReply(command, args, this.lastReplyBytes, this.session!);
      if (hotKeys.isActive) hotKeys.end(command, args, this.lastReplyBytes);
    }
    this.stopAt = Math.min(this.endsAt, reply.pos + limits.loggedReplyBytes - 1);
    return reply.pos > this.endsAt;
  }

  // ---- time (see CommandTiming)

  /** Reads the clock. After BATCH_MS the next command is the last. */
  private nextSegment(): void {
    this.closeSegment(false);
    this.thread.batchClock.beginBatch();
    if (this.openSegment() - this.beganMs > BATCH_MS) this.endsAt = this.stopAt = -1;
  }

  /** Begins a timed segment at the time of the batch clock, and returns that uptime. */
  private openSegment(): number {
    const { batchClock, timing, counters } = this.thread;
    this.session!.nowMs = batchClock.monotonicMs;
    timing.openSegment(counters[COUNTER.commandsProcessed], batchClock.uptimeMs);
    return batchClock.uptimeMs;
  }

  /** Ends a timed segment, and returns the uptime. With `hasArgs` the arguments of the last command are still valid. */
  private closeSegment(hasArgs: boolean): number {
    const { batchClock, timing, counters } = this.thread;
    const session = this.session!;
    const command = hasArgs && this.next > 0 ? session.lastCommand : -1;
    const args = command < 0 ? NO_ARGS : this.pipeline.args[this.next - 1];
    return (batchClock.uptimeMs = timing.closeSegment(counters[COUNTER.commandsProcessed], command, args, session));
  }
}
