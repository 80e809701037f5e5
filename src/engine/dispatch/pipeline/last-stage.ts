/**
 * The *last stage* of a sorted batch (rule "the stream is the last stage"). The batch runs shard by shard, but
 * replicas, the change feed, subscribers and client-side caches must see its commands in program order. So it defers
 * their output, and appends the output after its last run:
 *
 *   worker A   │ shard 0 │ shard 1 │ append │
 *   worker B             │ shard 0 │ shard 1 │ append │
 *
 * Invariant 1: the batch keeps its tickets until it has appended, so no client sees a change that is not in the stream.
 *              The exception is a later batch with a last stage, which appends and replies only after this batch.
 * Invariant 2: a command's output includes the deletions of the expired keys that it has found, in front of its own.
 */

import type { LatchQueue } from '../../../../native-free-shm/sync/latch-queue.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { StreamSink } from '../../api/records/stream-sink.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import type { ChangePushes } from '../../pubsub/change-pushes.ts';

/** The source of a batch of commands that a master has already run. A sorted one, a *chunk*, may not stop early. */
export interface Upstream {
  /** Called under the latch if the reply to the command at `index` is an error or large. */
  checkReply(index: number, replyAt: number): void;
  /**
   * Called when the commands before index `end` have run, just before their bytes enter the stream. Chunks get this
   * call in the order in which they have taken their tickets.
   */
  endBatch(end: number): void;
}

/** How much longer than its command a record typically is, for example because of an absolute expiry time. */
const RECORD_GROWTH_BYTES = 64;
/** SET can cause the most events: expired, new, overwritten, type_changed, set and expire. */
const MAX_EVENTS_PER_KEY = 6;

/** Defers and appends the output of one batch at a time: `begin`, `endCommand` after each command, and `append`. */
export class LastStage {
  private readonly ctx: OperationContext;
  private readonly changes: ChangePushes;
  private readonly queue: LatchQueue;
  /** The stream, if the current batch defers its records. */
  private stream: StreamSink | null = null;
  /** True if the current batch defers its keyspace events and invalidations. */
  hasPushes = false;

  constructor(ctx: OperationContext, changes: ChangePushes, queue: LatchQueue) {
    this.ctx = ctx;
    this.changes = changes;
    this.queue = queue;
  }

  /**
   * Returns true if a sorted batch needs a last stage. Call it after `ctx.begin`, and with the tickets: the stream
   * starts, and a client's key is tracked, only under latches.
   */
  isNeeded(): boolean {
    const { records } = this.ctx;
    this.stream = records.isStreaming ? records.stream : null;
    this.hasPushes = this.hasEvents || this.changes.anyTracking;
    return this.stream !== null || this.hasPushes;
  }

  /** True if keyspace events are enabled. */
  get hasEvents(): boolean {
    return this.changes.eventBits !== 0;
  }

  /**
   * Reserves space for the output of `count` commands whose input has `bytes` bytes, after `isNeeded`. Returns false if
   * there is no memory. A command with a long record reserves that space itself, as it does outside of a batch.
   */
  reserve(count: number, bytes: number): boolean {
    if (this.stream?.reserve(bytes + count * RECORD_GROWTH_BYTES) === false) return false;
    return !this.hasPushes || this.changes.reserve(bytes * MAX_EVENTS_PER_KEY);
  }

  begin(): void {
    this.stream?.defer();
    if (this.hasPushes) this.changes.defer();
  }

  /** Must follow the command at `index` of the pipeline. Returns the size of the records staged so far, in bytes. */
  endCommand(index: number): number {
    const { stream } = this;
    if (this.hasPushes) {
      this.ctx.notifyListeners();
      this.changes.endDeferred(index);
    }
    if (stream === null) return 0;
    stream.endDeferred(this.ctx, index);
    return stream.stagedBytes;
  }

  /** Defers the record of a whole command whose parts have changed data. `ctx.args` must be its arguments. */
  takeWhole(command: CommandInfo): void {
    if (this.stream?.wants() === true) this.stream.takeCommand(this.ctx, command);
  }

  /**
   * Waits for the older batches, and appends the output of the commands [from, end). The stream comes first, so that a
   * subscriber finds the change of an event in the feed.
   */
  append(from: number, end: number, upstream: Upstream | null): void {
    this.queue.awaitLastStage();
    this.stream?.appendDeferred(this.ctx.db, from, end);
    if (upstream !== null) this.endUpstream(upstream, end);
    if (this.hasPushes) this.changes.appendDeferred(from, end);
  }

  /** Publishes a master's batch to the stream, once for all its commands. A batch in program order calls it too. */
  endUpstream(upstream: Upstream, end: number): void {
    upstream.endBatch(end);
    this.ctx.records.stream!.publish(this.ctx);
  }
}
