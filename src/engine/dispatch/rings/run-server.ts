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
import { THRESHOLDS } from '../../../thresholds.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { ServerContext } from '../../api/session/session.ts';
import type { SlowLogClient } from '../../stats/slow-log.ts';
import type { CallStatistics } from '../account/call-statistics.ts';
import type { Transactions } from '../atomic/transactions.ts';
import { PipelineBatch } from '../pipeline/pipeline-batch.ts';
import { PipelineReader } from '../pipeline/pipeline-reader.ts';
import type { Executor } from '../run/executor.ts';
import {
  decodeServed,
  MESSAGE,
  NO_TOUCH,
  RESP_BITS,
  RESULT,
  type RingTransport,
  RUN,
  type Served,
  TRUNCATED,
} from './ring-transport.ts';

/** Replies up to this total size are part of the result message. */
const MAX_INLINE_BYTES = 64 * 1024;
const MAX_RESULT_BYTES = RESULT.lengths + 4 * THRESHOLDS.pipelineCommands + MAX_INLINE_BYTES;

export interface RunServerDeps {
  server: ServerContext;
  calls: CallStatistics;
  transactions: Transactions;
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
  private readonly batch: PipelineBatch;
  private readonly client: RemoteClient;
  private readonly calls: CallStatistics;
  private readonly rings = new LastView();

  constructor({ server, calls, transactions, transport, executor, main }: RunServerDeps) {
    this.main = main;
    this.calls = calls;
    this.executor = executor;
    this.transport = transport;
    this.pipeline = new PipelineReader(executor);
    this.batch = new PipelineBatch({ executor, reply: this.reply, calls, transactions });
    this.client = new RemoteClient(server.clients);
    this.reader.authenticated = true;
  }

  /** Executes the RUN in ring[start, end) from the worker `sender`, unless the sender has taken it back. */
  onRun(sender: number, ring: Buffer, start: number, end: number): void {
    const { executor, reply, pipeline } = this;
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
    ctx.epoch = view.getInt32(start + RUN.epoch, true);
    ctx.monotonicMs = this.main.monotonicMs;
    ctx.keyChanges.isOn = this.main.keyChanges.isOn;
    executor.router.selectShard(shard);
    ctx.begin(pipeline.args[0], reply, db, view.getFloat64(start + RUN.nowMs, true), (flags & NO_TOUCH) !== 0);
    this.client.record = view.getInt32(start + RUN.record, true);
    // The duration of a large call that is not timed is estimated from the last clock reading.
    this.calls.timing.tick(this.calls.server.uptimeMs());
    executor.latched.beginBorrowing(shard);
    this.batch.runBorrowed(pipeline, shard, ctx.process[PROCESS.state]);
    this.answer(sender, shard);
    executor.latched.endBorrowing();
    // A client that has its replies must find its commands in SLOWLOG.
    this.batch.recordCalls(this.client);
    this.transport.publish();
  }

  /** Parses and routes the commands of a run, and makes them the plan. The sender executes any that are left out. */
  private parse(ring: Buffer, start: number, end: number, db: number): void {
    const { pipeline, executor } = this;
    const { plan } = this.batch;
    pipeline.read(this.reader, ring, start, end, db);
    executor.router.forgetSaved();
    for (let i = 0; i < pipeline.count; i++) {
      const command = pipeline.commands[i]!;
      const args = pipeline.args[i];
      if (!command.oneKey) executor.router.save(command, args, db);
      else if (args.located === 0) executor.router.locateAhead(args, command.firstKey);
    }
    executor.router.prefetch();
    plan.selectExclusive(pipeline, 0, pipeline.count, 'borrowed');
  }

  /** Writes the RESULT. Once it is published, the sender may release the latch. */
  private answer(sender: number, shard: number): void {
    const { executor, reply, transport } = this;
    const { runs } = this.batch;
    const count = runs.end;
    const isInline = runs.bytes <= MAX_INLINE_BYTES;
    const isComplete = runs.insertLargeValues();
    const block = isComplete && !isInline ? this.copyToBlock(shard) : 0;
    const bytes = isComplete && (isInline || block !== 0) ? reply.pos : TRUNCATED;
    const inlineBytes = isInline ? Math.max(bytes, 0) : 0;
    const start = transport.reserve(sender, MESSAGE.result, RESULT.lengths + 4 * count + inlineBytes);
    const view = this.rings.of(transport.reservedIn);
    view.setInt32(start + RESULT.shard, shard, true);
    view.setInt32(start + RESULT.count, count, true);
    view.setInt32(start + RESULT.bytes, bytes, true);
    view.setInt32(start + RESULT.block, block, true);
    view.setInt32(start + RESULT.waits, executor.dependencies.waits[shard], true);
    view.setFloat64(start + RESULT.shown, executor.dependencies.shown[shard], true);
    view.setFloat64(start + RESULT.grownBytes, runs.grownBytes, true);
    for (let i = 0; i < count; i++)
      view.setInt32(start + RESULT.lengths + 4 * i, runs.wrote[i] === 0 ? runs.lengths[i] : ~runs.lengths[i], true);
    reply.buf.copy(transport.reservedIn, start + RESULT.lengths + 4 * count, 0, inlineBytes);
    reply.rewind(0);
    executor.dependencies.clear();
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

// ---- receiving
//
// Receives the messages of the other workers, and passes each to the component for its kind (ring-transport.ts).

export interface RingInboxDeps {
  server: ServerContext;
  calls: CallStatistics;
  transactions: Transactions;
  transport: RingTransport;
  executor: Executor;
  /** Creates another executor for this thread, with its own context. */
  newExecutor: () => Executor;
  onResult: (ring: Buffer, start: number) => void;
}

/** One worker's incoming messages. */
export class RingInbox {
  /** The SERVED messages that have been received. They must not be handled in the middle of a batch. */
  readonly served: Served[] = [];
  private readonly deps: RingInboxDeps;
  /** Created for the first run, because only `cross-shard ring` sends any. */
  private runServer: RunServer | null = null;

  constructor(deps: RingInboxDeps) {
    this.deps = deps;
  }

  /** Reads the rings. It may be called between the runs of a sorted batch, and while the batch waits for a ticket. */
  readonly receive = (): void => this.deps.transport.receive(this.onMessage);

  private readonly onMessage = (kind: number, ring: Buffer, start: number, end: number): void => {
    const { deps } = this;
    if (kind === MESSAGE.run) this.onRun(ring, start, end);
    else if (kind === MESSAGE.result) deps.onResult(ring, start);
    else {
      this.served.push(decodeServed(deps.transport.worker, ring, start, end));
      deps.transport.pollAgain();
    }
  };

  /** Executes a run if this worker can do so now. Otherwise the sender takes the run back. */
  private onRun(ring: Buffer, start: number, end: number): void {
    const { server, executor, transport, newExecutor } = this.deps;
    // The run must see the sender's settings, but applying new settings can acquire latches.
    if (server.settings.needsRefresh || executor.ctx.inScript || executor.latched.shards.count > 0) return;
    // The sender would have needed a last stage if it had seen that keyspace events are enabled. And the pushes of the
    // run must not join those that this worker's own batch defers.
    if (executor.ctx.settings.eventBits !== 0 || server.pushes.changes.isDeferring) return;
    this.runServer ??= new RunServer({ ...this.deps, executor: newExecutor(), main: executor.ctx });
    this.runServer.onRun(transport.sender, ring, start, end);
  }
}
