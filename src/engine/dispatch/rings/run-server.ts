/**
 * Executes the runs that other workers send to this worker, the owner of their shard (run-sender.ts). The sender holds
 * the shard's latch meanwhile. The runs have an executor of their own, because they also arrive while this worker is in
 * the middle of a sorted batch.
 *
 * Invariant: a run that has been claimed is executed and answered without waiting. So the space for the result is
 *            checked before the claim, and long replies travel in a block of the shard's arena.
 */

import { LastView } from '../../../../native-free-shm/bytes.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { RequestReader } from '../../../resp/request-reader.ts';
import { PROCESS, SHARD } from '../../../storage/shard/shared-memory.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { ServerContext } from '../../api/session/session.ts';
import type { SlowLogClient } from '../../stats/slow-log.ts';
import { SORTED } from '../batch-plan.ts';
import type { CallStatistics } from '../call-statistics.ts';
import type { Executor } from '../executor.ts';
import { PipelineBatchRunner } from '../pipeline-batch-runner.ts';
import { MAX_PIPELINE_COMMANDS, PipelineReader } from '../pipeline-reader.ts';
import { SortedRuns } from '../sorted-runs.ts';
import { MESSAGE, NO_TOUCH, RESP_BITS, RESULT, RUN, TRUNCATED } from './ring-messages.ts';
import type { RingTransport } from './ring-transport.ts';

/** Replies up to this total size are part of the result message. */
const MAX_INLINE_BYTES = 64 * 1024;
const MAX_RESULT_BYTES = RESULT.lengths + 4 * MAX_PIPELINE_COMMANDS + MAX_INLINE_BYTES;

export interface RunServerDeps {
  server: ServerContext;
  calls: CallStatistics;
  transport: RingTransport;
  /** An executor that nothing else uses. */
  executor: Executor;
  /** The context of this worker's own commands, which has the latest clock reading and settings. */
  main: OperationContext;
}

/** The client of a run, whose shared record is read only if SLOWLOG or COMMANDLOG needs it. */
class RemoteClient implements SlowLogClient {
  record = -1;
  private readonly clients: ServerContext['clients'];

  constructor(clients: ServerContext['clients']) {
    this.clients = clients;
  }

  get addr(): string {
    return this.clients.read(this.record)?.addr ?? '';
  }

  get name(): string {
    return this.clients.read(this.record)?.name ?? '';
  }
}

/** Executes RUN messages on one worker. */
export class RunServer {
  private readonly executor: Executor;
  private readonly main: OperationContext;
  private readonly transport: RingTransport;
  private readonly reply = new ReplyWriter();
  private readonly reader = new RequestReader();
  private readonly pipeline: PipelineReader;
  private readonly runner: PipelineBatchRunner;
  private readonly runs: SortedRuns;
  private readonly client: RemoteClient;
  private readonly calls: CallStatistics;
  private readonly rings = new LastView();

  constructor({ server, calls, transport, executor, main }: RunServerDeps) {
    this.main = main;
    this.calls = calls;
    this.executor = executor;
    this.transport = transport;
    this.pipeline = new PipelineReader(executor);
    this.runner = new PipelineBatchRunner({ executor, reply: this.reply, calls });
    this.runs = new SortedRuns(executor, this.reply, this.runner);
    this.client = new RemoteClient(server.clients);
    this.reader.authenticated = true;
  }

  /** Executes the RUN in ring[start, end) from the worker `sender`, unless the sender has taken it back. */
  onRun(sender: number, ring: Buffer, start: number, end: number): void {
    const { executor, reply, pipeline, runner, runs } = this;
    const { ctx } = executor;
    const view = this.rings.of(ring);
    const shard = view.getInt32(start + RUN.shard, true);
    const offer = view.getInt32(start + RUN.offer, true);
    if (!this.transport.hasSpace(sender, MAX_RESULT_BYTES)) return;
    if (Atomics.compareExchange(ctx.headerWords[shard], SHARD.offeredRun, offer, 0) !== offer) return;
    const db = view.getInt32(start + RUN.db, true);
    const flags = view.getInt32(start + RUN.flags, true);
    const ks = ctx.spaces[shard];
    ks.arena.pool.follow();
    ks.clock = executor.time.usageBits();
    this.parse(ring, start + RUN.commands, end, db);
    reply.resp = (flags & RESP_BITS) as 2 | 3;
    reply.max = view.getFloat64(start + RUN.maxReplyBytes, true);
    ctx.monotonicMs = this.main.monotonicMs;
    ctx.keyChanges.isOn = this.main.keyChanges.isOn;
    ctx.commandShards.setOne(shard);
    ctx.begin(pipeline.args[0], reply, db, view.getFloat64(start + RUN.nowMs, true), (flags & NO_TOUCH) !== 0);
    this.client.record = view.getInt32(start + RUN.record, true);
    // The duration of a large call that is not timed is estimated from the last clock reading.
    this.calls.timing.tick(this.calls.server.uptimeMs());
    executor.latched.beginBorrowing(shard);
    runner.setUp(SORTED, ctx.process[PROCESS.state]);
    runs.begin(pipeline);
    runner.beginHold();
    runs.run(pipeline, shard);
    runner.endHold();
    this.answer(sender, shard);
    executor.latched.endBorrowing();
    // A client that has its replies must find its commands in SLOWLOG.
    runner.batchedCalls.flush(this.client);
    this.transport.publish();
  }

  /** Parses and routes the commands of a run, and makes them the plan. The sender executes any that are left out. */
  private parse(ring: Buffer, start: number, end: number, db: number): void {
    const { pipeline, executor } = this;
    const { keys, plan } = this.runner;
    pipeline.read(this.reader, ring, start, end, db);
    keys.clear();
    for (let i = 0; i < pipeline.count; i++) {
      const command = pipeline.commands[i]!;
      const args = pipeline.args[i];
      if (!command.oneKey) keys.add(i, command, args, db);
      else if (args.located === 0) executor.router.locateAhead(args, command.firstKey);
    }
    executor.router.prefetch();
    plan.selectExclusive(pipeline, 0, pipeline.count);
  }

  /** Writes the RESULT. Once it is published, the sender may release the latch. */
  private answer(sender: number, shard: number): void {
    const { executor, reply, transport, runs } = this;
    const { replies, end: count } = runs;
    const isInline = replies.bytes <= MAX_INLINE_BYTES;
    const isComplete = replies.insertLargeValues();
    const block = isComplete && !isInline ? this.copyToBlock(shard) : 0;
    const bytes = isComplete && (isInline || block !== 0) ? reply.pos : TRUNCATED;
    const inlineBytes = isInline ? Math.max(bytes, 0) : 0;
    const start = transport.reserve(sender, MESSAGE.result, RESULT.lengths + 4 * count + inlineBytes);
    const view = this.rings.of(transport.reservedIn);
    view.setInt32(start + RESULT.shard, shard, true);
    view.setInt32(start + RESULT.count, count, true);
    view.setInt32(start + RESULT.bytes, bytes, true);
    view.setInt32(start + RESULT.block, block, true);
    view.setInt32(start + RESULT.waits, executor.batch.waits[shard], true);
    view.setFloat64(start + RESULT.shown, executor.batch.shown[shard], true);
    view.setFloat64(start + RESULT.grownBytes, runs.grownBytes, true);
    for (let i = 0; i < count; i++)
      view.setInt32(
        start + RESULT.lengths + 4 * i,
        replies.wrote[i] === 0 ? replies.lengths[i] : ~replies.lengths[i],
        true,
      );
    reply.buf.copy(transport.reservedIn, start + RESULT.lengths + 4 * count, 0, inlineBytes);
    reply.rewind(0);
    executor.batch.clear();
  }

  /** Copies the replies into a private block of the shard, which the sender frees. Returns 0 if there is no memory. */
  private copyToBlock(shard: number): Handle {
    const { buf, pos } = this.reply;
    const { arena } = this.executor.ctx.spaces[shard];
    const block = arena.allocatePrivate(pos);
    if (block !== 0) buf.copy(arena.bytesOf(block, pos), 0, 0, pos);
    return block;
  }
}
