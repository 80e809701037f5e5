/**
 * With `cross-shard ring`, sends each run of a sorted batch to the worker that owns its shard
 * (rule "runs use the ticket of the sender"). This worker sends a run once its ticket is served, and ends the ticket
 * once the result has arrived.
 *
 *   this worker   ticket served ──► offer ── RUN ──► claim, execute    the owner (run-server.ts)
 *                 end the ticket ◄───────── RESULT ──┘
 *
 * Invariant 1: the word SHARD.offeredRun decides who executes a run. The owner claims the run, and this worker takes it
 *              back, by the same compare-exchange. So the batch does not depend on an owner that is busy or stuck.
 * Invariant 2: while this worker waits, it executes the runs that it is sent. It handles no other message.
 */

import { copyByView, LastView, MAX_VIEW_COPY } from '../../../../native-free-shm/bytes.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { NO_LATCH } from '../../../../native-free-shm/sync/latch-queue.ts';
import { spinPause } from '../../../../native-free-shm/sync/spin-pause.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { ShardList } from '../../../storage/shard/shard-list.ts';
import { SHARD } from '../../../storage/shard/shared-memory.ts';
import type { Session } from '../../api/session/session.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { PipelineBatch } from '../pipeline/pipeline-batch.ts';
import type { PipelineReader } from '../pipeline/pipeline-reader.ts';
import type { SortedRuns } from '../pipeline/sorted-runs.ts';
import type { Executor } from '../run/executor.ts';
import { MESSAGE, NO_TOUCH, RESULT, type RingTransport, RUN, TRUNCATED } from './ring-transport.ts';

/** An offer is a sequence number, followed by the worker's number in this many bits. */
const WORKER_BITS = 6;
/** A shard with less free memory counts as full. A write reserves about as much. */
const MIN_FREE_BYTES = 2 << 20;

export interface RunSenderDeps {
  executor: Executor;
  reply: ReplyWriter;
  batch: PipelineBatch;
  transport: RingTransport;
  /** The worker that owns each shard. */
  ownerOf: Int32Array;
  /** Executes the runs in this worker's rings, and passes the results in them to `onResult`. */
  receiveRuns: () => void;
}

/** Executes the sorted batches of one worker together with the owners of their shards. */
export class RunSender {
  private readonly deps: RunSenderDeps;
  private readonly runs: SortedRuns;
  /** The shards whose ticket is served, and whose remaining commands this worker executes. */
  private readonly ready: ShardList;
  /** For each shard: the offer of a run that has been sent and has no result yet, or 0. */
  private readonly offers: Int32Array;
  private offerCount = 0;
  private lastOffer: number;
  /** The time at which unclaimed runs are taken back, or 0 if this worker has not waited since its last own run. */
  private takeBackMs = 0;
  private readonly sources = new LastView();
  private readonly rings = new LastView();

  constructor(deps: RunSenderDeps) {
    this.deps = deps;
    this.runs = deps.batch.runs;
    this.ready = new ShardList(deps.executor.ctx.shards);
    this.offers = new Int32Array(deps.executor.ctx.shards);
    this.lastOffer = deps.transport.worker + 1;
  }

  /** Returns true if another worker should execute the runs of this shard. */
  isRemote(shard: number): boolean {
    return this.deps.ownerOf[shard] !== this.deps.transport.worker;
  }

  /** Executes all runs of a sorted batch, of which at least one ticket is served. */
  runAll(session: Session, pipeline: PipelineReader): void {
    const { ready } = this;
    const { executor, transport, receiveRuns, batch } = this.deps;
    const { queue } = executor.latching;
    while (queue.hasTickets || this.offerCount > 0 || ready.count > 0) {
      for (let shard = queue.nextServed(); shard !== NO_LATCH; shard = queue.nextServed())
        this.sendOrKeep(session, pipeline, shard);
      transport.publish();
      receiveRuns();
      if (ready.count > 0) {
        batch.runAndRelease(pipeline, ready.ids[--ready.count]);
        this.takeBackMs = 0;
      } else if (this.offerCount > 0) this.awaitResults();
      else if (queue.hasTickets) this.sendOrKeep(session, pipeline, queue.next());
    }
  }

  /** Sends the run of a shard whose ticket is served to the shard's owner, or else adds the shard to `ready`. */
  private sendOrKeep(session: Session, pipeline: PipelineReader, shard: number): void {
    if (!this.isRemote(shard) || !this.send(session, pipeline, shard)) this.ready.add(shard);
  }

  /** Waits for a moment. Once the owners have had their time, takes back the runs that they have not claimed. */
  private awaitResults(): void {
    const { spinLimits } = this.deps.executor.latching;
    if (this.takeBackMs === 0) this.takeBackMs = spinLimits.nowMs() + spinLimits.ticketWorkMs;
    else if (spinLimits.nowMs() < this.takeBackMs) spinPause();
    else if (!this.takeBackOffers()) spinLimits.scheduler.sleep(spinLimits.holderMs);
  }

  /** Offers the run of a shard to its owner. Returns false if the run is empty or cannot be sent now. */
  private send(session: Session, { args }: PipelineReader, shard: number): boolean {
    const { executor, transport, reply, ownerOf } = this.deps;
    const { firsts, successors, end } = this.runs;
    // Long replies need a block of the shard, and the client is disconnected if there is none.
    if (!executor.ctx.spaces[shard].reserve(MIN_FREE_BYTES)) return false;
    let bytes: number = RUN.commands;
    for (let i = firsts[shard]; i < end; i = successors[i]) {
      if (args[i].frameStart < 0) return false;
      bytes += args[i].frameEnd - args[i].frameStart;
    }
    const start = bytes === RUN.commands ? -1 : transport.reserve(ownerOf[shard], MESSAGE.run, bytes);
    if (start < 0) return false;
    const ring = transport.reservedIn;
    const view = this.rings.of(ring);
    view.setInt32(start + RUN.offer, this.offer(shard), true);
    view.setInt32(start + RUN.shard, shard, true);
    view.setInt32(start + RUN.db, session.db, true);
    view.setInt32(start + RUN.flags, reply.resp | (session.noTouch ? NO_TOUCH : 0), true);
    view.setInt32(start + RUN.record, session.record, true);
    view.setInt32(start + RUN.epoch, executor.ctx.epoch, true);
    view.setFloat64(start + RUN.nowMs, executor.ctx.nowMs, true);
    view.setFloat64(start + RUN.maxReplyBytes, reply.max - reply.pos, true);
    for (let i = firsts[shard], at = start + RUN.commands; i < end; i = successors[i]) {
      const { buf, frameStart, frameEnd } = args[i];
      if (frameEnd - frameStart > MAX_VIEW_COPY) buf.copy(ring, at, frameStart, frameEnd);
      else copyByView(view, at, this.sources.of(buf), frameStart, frameEnd - frameStart);
      at += frameEnd - frameStart;
      if (i > this.runs.latest) this.runs.latest = i;
    }
    return true;
  }

  /** Stores a new offer in the shard's header, and returns it. It is never 0. */
  private offer(shard: number): number {
    const offer = (this.lastOffer = (this.lastOffer + (1 << WORKER_BITS)) | 0);
    Atomics.store(this.deps.executor.ctx.headerWords[shard], SHARD.offeredRun, offer);
    this.offers[shard] = offer;
    this.offerCount++;
    return offer;
  }

  /** Takes back the runs that their owners have not claimed. Returns false if there were none. */
  private takeBackOffers(): boolean {
    const { offers, offerCount } = this;
    const { headerWords } = this.deps.executor.ctx;
    for (let shard = 0; shard < offers.length; shard++) {
      const offer = offers[shard];
      if (offer !== 0 && Atomics.compareExchange(headerWords[shard], SHARD.offeredRun, offer, 0) === offer)
        this.endOffer(shard);
    }
    return this.offerCount < offerCount;
  }

  private endOffer(shard: number): void {
    this.offers[shard] = 0;
    this.offerCount--;
    this.ready.add(shard);
  }

  /** Handles a RESULT. The commands that the owner has not executed are left to this worker. */
  onResult(ring: Buffer, start: number): void {
    const { executor, reply } = this.deps;
    const { firsts, successors } = this.runs;
    const view = this.rings.of(ring);
    const shard = view.getInt32(start + RESULT.shard, true);
    const count = view.getInt32(start + RESULT.count, true);
    const bytes = view.getInt32(start + RESULT.bytes, true);
    const block = view.getInt32(start + RESULT.block, true) as Handle;
    const { arena } = executor.ctx.spaces[shard];
    const repliesAt = start + RESULT.lengths + 4 * count;
    arena.pool.follow();
    if (bytes === TRUNCATED) reply.truncate(1);
    else if (block === 0) reply.rawOrTruncate(ring, repliesAt, repliesAt + bytes);
    else {
      reply.rawOrTruncate(arena.bytesOf(block, bytes));
      arena.unpin(block);
      // The block counts as used memory until it is freed, which could evict keys.
      arena.freeOrphans();
    }
    for (let at = start + RESULT.lengths; at < repliesAt; at += 4, firsts[shard] = successors[firsts[shard]]) {
      const length = view.getInt32(at, true);
      this.runs.add(firsts[shard], length < 0 ? ~length : length, length < 0);
    }
    this.runs.grownBytes += view.getFloat64(start + RESULT.grownBytes, true);
    executor.dependencies.mark(shard, view.getFloat64(start + RESULT.shown, true));
    executor.dependencies.waits[shard] |= view.getInt32(start + RESULT.waits, true);
    executor.ctx.counters[COUNTER.forwardedCommands] += count;
    this.endOffer(shard);
  }
}
