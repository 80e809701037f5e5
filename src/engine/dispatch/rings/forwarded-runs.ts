/**
 * The owner's part of forwarded pipelines: runs a RUNS message, and makes its RESULTS (run-messages.ts).
 *
 * Invariant: nothing here waits. A command that cannot run at once stays with its client, as do those behind it.
 */
import { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { RequestReader } from '../../../resp/request-reader.ts';
import { type ServerContext, Session } from '../../api/session/session.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { SlowLogClient } from '../../stats/slow-log.ts';
import type { CommandTiming } from '../command-timing.ts';
import type { Executor } from '../executor.ts';
import type { GateFacts } from '../gate.ts';
import type { PipelineBatch } from '../pipeline-batch.ts';
import { PipelineReader } from '../pipeline-reader.ts';
import { RESULT, RESULT_BYTES, RESULT_FLAG, RUN, RUN_BYTES } from './run-messages.ts';

/** A run stops after the command that brings its replies over this size. */
export const MAX_RUN_REPLY_BYTES = 16 * 1024;
/** No further run begins once the results have this size. */
const MAX_RESULTS_BYTES = 2 ** 20;
/** With the other results, a reply of this size still fits into a message. */
const MAX_REPLY_BYTES = 2 ** 30 - 2 * MAX_RESULTS_BYTES;
const NO_ARGS = new Args(0);

export interface ForwardedRunsDeps {
  server: ServerContext;
  executor: Executor;
  facts: GateFacts;
  timing: CommandTiming;
  reply: ReplyWriter;
  pipelineBatch: PipelineBatch;
  /** This thread's counters. */
  counters: Float64Array;
}

/** One worker's runner of messages. */
export class ForwardedRuns {
  private readonly deps: ForwardedRunsDeps;
  private readonly reader = new RequestReader();
  private readonly pipeline: PipelineReader;
  /** It stands for the client of each run in turn. */
  private readonly session: Session;
  /** That client as SLOWLOG shows it. Its record is read only for an entry. */
  private readonly client: SlowLogClient;

  constructor(deps: ForwardedRunsDeps) {
    this.deps = deps;
    this.pipeline = new PipelineReader(deps.executor);
    const session = (this.session = new Session(deps.server, 0));
    const { clients } = deps.server;
    this.client = {
      get addr() {
        return clients.read(session.record)?.addr ?? '';
      },
      get name() {
        return clients.read(session.record)?.name ?? '';
      },
    };
  }

  /** Runs the RUNS message buf[start, end). Returns its RESULTS in a new buffer. */
  run(buf: Buffer, start: number, end: number): Buffer {
    const { server, executor, timing, reply, counters } = this.deps;
    const entries = end - 4 - buf.readInt32LE(end - 4) * RUN_BYTES;
    const { resp, max } = reply;
    const resultsAt = reply.mark();
    this.pipeline.read(this.reader, buf, start, entries, buf.readInt32LE(entries + RUN.db));
    this.pipeline.locateOnly();
    executor.clockMs = server.nowMs();
    timing.openSegment(counters[COUNTER.commandsProcessed]);
    for (let at = entries, first = 0; at < end - 4; at += RUN_BYTES) {
      const commands = buf.readInt32LE(at + RUN.commands);
      this.runOne(buf, at, first, first + commands, reply.pos - resultsAt < MAX_RESULTS_BYTES);
      first += commands;
    }
    timing.closeSegment(counters[COUNTER.commandsProcessed], -1, NO_ARGS, this.client);
    const results = Buffer.from(reply.buf.subarray(resultsAt, reply.pos));
    reply.rewind(resultsAt);
    reply.resp = resp;
    reply.max = max;
    return results;
  }

  /** Writes the result of the run whose entry is at buf[at]. Its commands have the indexes `from` to `end` - 1. */
  private runOne(buf: Buffer, at: number, from: number, end: number, mayRun: boolean): void {
    const { session, pipeline } = this;
    const { server, executor, reply, facts, pipelineBatch } = this.deps;
    const bits = buf.readInt32LE(at + RUN.stateBits);
    session.db = buf.readInt32LE(at + RUN.db);
    session.noTouch = buf[at + RUN.noTouch] !== 0;
    session.record = buf.readInt32LE(at + RUN.record);
    session.newCommands = 0;
    reply.resp = buf[at + RUN.resp] === 3 ? 3 : 2;
    const header = reply.pos;
    reply.max = header + RESULT_BYTES + Math.min(executor.memory.maxReplyBytes, MAX_REPLY_BYTES);
    if (!reply.reserve(RESULT_BYTES)) throw new Error('there is no memory for the result of a run');
    const repliesAt = (reply.pos += RESULT_BYTES);
    const stopAt = repliesAt + MAX_RUN_REPLY_BYTES;
    let next = from;
    // A hold also ends for reasons that have passed with it, such as an error reply.
    for (
      let before = -1;
      mayRun && next > before && next < end && reply.pos <= stopAt && facts.stateBits() === bits;
    ) {
      before = next;
      next = pipelineBatch.runHolds(session, pipeline, next, end, stopAt, bits, this.client);
    }
    if (reply.pos > stopAt) {
      const bytes = reply.pos - pipelineBatch.hold.lastReplyAt;
      server.sizeLogs.recordReply(pipeline.commands[next - 1], pipeline.args[next - 1], bytes, this.client);
    }
    const { touchedCount, wrote, shown } = executor.batch;
    let flags = (wrote ? RESULT_FLAG.wrote : 0) | (touchedCount > 1 ? RESULT_FLAG.wide : 0);
    if (reply.isCut) {
      flags |= RESULT_FLAG.cut;
      reply.rewind(repliesAt);
    }
    reply.buf.writeInt32LE(buf.readInt32LE(at + RUN.trip), header + RESULT.trip);
    reply.buf.writeInt32LE(next - from, header + RESULT.commands);
    reply.buf.writeInt32LE(flags, header + RESULT.flags);
    reply.buf.writeInt32LE(reply.pos - repliesAt, header + RESULT.replyBytes);
    reply.buf.writeDoubleLE(touchedCount === 0 ? 0 : shown[pipeline.args[from].keyShard], header + RESULT.position);
    executor.batch.clear();
  }
}
