/**
 * Applies a backlog of the master's single-key commands on several workers. Each chunk (chunk-queue.ts) runs as a
 * sorted batch, whose bytes enter this server's stream in its last stage. The chunks take their tickets in the
 * order of the stream, so readers, the AOF and sub-replicas see a prefix of the master's history.
 *
 * The first command that fits no sorted batch ends the round, and MasterCommands applies that command.
 *
 * Invariant: if a write fails, later commands may have run already. The stream then ends before the failed write, and
 *            gets a new replication id before any ticket ends, so no server resynchronizes partially with that data
 *            (rule "a replica that differs says so").
 */

import { heldByMe } from '../../../../native-free-shm/sync/latch-watch.ts';
import type { Command } from '../../../engine/api/command.ts';
import { FROM_SERVER } from '../../../engine/api/origin.ts';
import type { MasterInput } from '../../../engine/api/records/stream-sink.ts';
import { Session } from '../../../engine/api/session/session.ts';
import { fitsBatch } from '../../../engine/dispatch/pipeline/batch-plan.ts';
import type { Upstream } from '../../../engine/dispatch/pipeline/last-stage.ts';
import { PipelineReader } from '../../../engine/dispatch/pipeline/pipeline-reader.ts';
import { RecordApplier } from '../../../engine/dispatch/run/record-applier.ts';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import type { Args } from '../../../resp/args.ts';
import { RequestReader } from '../../../resp/request-reader.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { newHistoryId } from '../../../storage/backlog/history-id.ts';
import { LINK } from '../../../storage/backlog/replication-memory.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import { STATE, WAIT_BITS } from '../../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { ChunkQueue } from './chunk-queue.ts';
import { errorAt, type MasterErrors } from './master-errors.ts';

/** Commands with longer arguments are not batched, because they hold the latches longer. */
const MAX_BATCHED_BYTES = 4096;

/** Returns true if a command of the master may run in a pipeline batch. */
export function isBatchable(command: Command | null, args: Args): boolean {
  return fitsBatch(command, args, MAX_BATCHED_BYTES) && command!.arityFits(args.count);
}

/** Returns true for a command such as DEL with one key, as which a master sends each expiry and eviction. */
export function isMultiKeyWithOneKey(command: Command | null, args: Args): boolean {
  return command?.joinsPipelineBatch === true && args.count === 2 && command.arityFits(2);
}

/** Returns true if the master's commands may run in the server state `bits`. */
export function mayApply(log: StreamLog, bits: number): boolean {
  const isReplica = (bits & STATE.replica) !== 0 && log.link.state === LINK.connected;
  return isReplica && (bits & (WAIT_BITS | STATE.loading)) === 0;
}

/** One worker's part in the rounds. Only worker 0 calls `run`. */
export class ParallelApply implements MasterInput, Upstream {
  readonly bytes: Buffer;
  appliedEnd = 0;
  relayedEnd = 0;
  /** True if the last call of `run` that opened a round applied nothing, for example because of blocked clients. */
  wasFruitless = false;
  private readonly worker: WorkerThread;
  private readonly queue: ChunkQueue;
  private readonly session: Session;
  private readonly reader = new RequestReader();
  private readonly pipeline: PipelineReader;
  /** The number of the running chunk's commands before its first error, and that error with the command's name. */
  private appliedCount = 0;
  private errorText = '';

  constructor(worker: WorkerThread, queue: ChunkQueue) {
    const { executor, server } = worker;
    this.worker = worker;
    this.queue = queue;
    this.bytes = queue.input;
    this.session = new Session(server, 0);
    this.session.user = server.users.server;
    const table = { lookup: (args: Args) => executor.commands.lookupForeign(args) };
    this.pipeline = new PipelineReader(executor, table, THRESHOLDS.pipelineCommands, THRESHOLDS.pipelineCommands);
  }

  get db(): number {
    return this.queue.db;
  }

  /**
   * Applies commands from the start of `input` for the master's `session`, at most until the uptime `endMs`. Returns
   * the number of bytes applied. A failed command is added to `errors`.
   */
  run(input: Buffer, session: Session, errors: MasterErrors, endMs: number): number {
    const { queue, worker } = this;
    let pos = 0;
    while (this.openRound(input, pos, session.db)) {
      this.work();
      queue.awaitEnd();
      pos += queue.appliedBytes;
      this.wasFruitless = pos === 0;
      session.newCommands += queue.appliedCommands;
      const [, name, error] = /^(\S+) (.*)$/s.exec(queue.errorText) ?? [];
      if (name !== undefined) errors.add(name, error, true);
      worker.evictor.ensureCapacity();
      if (queue.isClosed || queue.appliedBytes === 0 || worker.server.uptimeMs() > endMs) break;
    }
    return pos;
  }

  /** Returns false if there is too little input from `pos` on, or no other worker. */
  private openRound(input: Buffer, pos: number, db: number): boolean {
    const { access, executor } = this.worker;
    const worthwhile = Math.floor((input.length - pos) / FEATURE_THRESHOLDS.parallelBytesPerWorker);
    const workers = Math.min(worthwhile, access.owners.inService, executor.ctx.shards);
    if (workers < 2) return false;
    this.queue.open(input, pos, db);
    for (let helper = 1; helper < workers; helper++) access.wakeWorker(helper);
    return true;
  }

  /** Applies chunks until none is left. */
  work(): void {
    const { queue, session, worker } = this;
    const { executor, reply, dispatcher } = worker;
    session.nowMs = worker.readClock();
    session.addr = worker.settings.text('replicaof').replace(' ', ':');
    dispatcher.calls.timing.tick(worker.server.uptimeMs());
    while (queue.claim()) {
      const applier = new RecordApplier(executor, { ...FROM_SERVER, ...worker.replication.link.writer });
      const mark = reply.mark();
      session.db = queue.db;
      this.appliedEnd = this.relayedEnd = queue.start;
      applier.beginTurn(session, this);
      try {
        this.applyChunk(this.parseChunk());
      } catch (error) {
        // The other workers would wait for this chunk forever.
        worker.control.die(error);
      }
      applier.endTurn();
      reply.rewind(mark);
      queue.release();
    }
    dispatcher.notifyThreads();
  }

  /** Parses the claimed chunk, and returns how many of its first commands can run in a sorted batch. */
  private parseChunk(): number {
    const { queue, pipeline, reader } = this;
    const { router } = this.worker.executor;
    try {
      reader.forget();
      if (pipeline.read(reader, queue.input, queue.start, queue.end, queue.db) < 0) return 0;
    } catch (error) {
      // MasterCommands parses the command again, and reports the failure if it recurs.
      if (isAllocationFailure(error) && heldByMe(this.worker.access.latches) < 0) return 0;
      throw error;
    }
    let count = 0;
    router.forgetSaved();
    while (count < pipeline.count && this.route(count)) count++;
    router.prefetch();
    return count;
  }

  /** Routes the command at `index` of the chunk. Returns false if it must be applied serially. */
  private route(index: number): boolean {
    const command = this.pipeline.commands[index];
    const args = this.pipeline.args[index];
    // RESTORE fails for a value that this server does not support, and a full sync would fail for that value too.
    if (isBatchable(command, args)) return command!.payloadArg === 0;
    if (!isMultiKeyWithOneKey(command, args)) return false;
    return this.worker.executor.router.save(command!, args, this.queue.db);
  }

  /** Runs the first `count` commands of the claimed chunk. Closes the round unless all its commands run. */
  private applyChunk(count: number): void {
    const { queue, pipeline, session, worker } = this;
    const { pipelineBatch: batch, calls } = worker.dispatcher;
    const isPlanned = count > 0 && calls.allowsBatches && batch.plan.selectChunk(pipeline, count, this);
    if (!queue.awaitTurn()) return;
    const bits = worker.access.stateBits();
    if (!isPlanned || !mayApply(worker.replication, bits) || !batch.acquire(session, pipeline, bits))
      return queue.close();
    const isSorted = batch.plan.order === 'sorted';
    if (isSorted && pipeline.ends[count - 1] === queue.end) queue.passTurn();
    else queue.close();
    this.appliedCount = count;
    this.errorText = '';
    batch.finish(session, pipeline, isSorted ? batch.runSorted(session, pipeline) : 0);
  }

  // ---- Upstream

  checkReply(index: number, replyAt: number): void {
    const error = errorAt(this.worker.reply, replyAt);
    if (error === null || index > this.appliedCount) return;
    this.appliedCount = index;
    this.errorText = `${this.pipeline.commands[index]!.fullName} ${error}`;
    this.queue.close();
  }

  endBatch(): void {
    const { queue, appliedCount, errorText } = this;
    const { replication, counters, host } = this.worker;
    if (queue.errorText !== '') return;
    if (appliedCount > 0) this.appliedEnd = this.pipeline.ends[appliedCount - 1];
    if (errorText !== '') replication.resetReplicationIds(newHistoryId(host.random));
    queue.recordApplied(this.appliedEnd, appliedCount, errorText);
    counters[COUNTER.parallelMasterCommands] += appliedCount;
  }
}
