/**
 * Divides the qualified commands of a pipeline into pipeline batches, and chooses how each batch gets its latches.
 *
 *   shared      reads                                                            they run beside other reads
 *   queued      all other commands, and reads of several shards that have        tickets (queued-batch.ts)
 *               a queue
 *   exclusive   commands that are known to be slow, and commands on a shard      other threads give up on a holder,
 *               with blocked clients                                             and only a holder may add latches
 */

import type { Latch } from '../../../native-free-shm/sync/latch.ts';
import { ShardList } from '../../storage/shard/shard-list.ts';
import { ShardSet } from '../../storage/shard/shard-set.ts';
import { INTEREST, SHARD } from '../../storage/shard/shared-memory.ts';
import type { BatchKeys } from './batch-keys.ts';
import type { Executor } from './executor.ts';
import type { PipelineReader } from './pipeline-reader.ts';

export const SHARED = 0;
export const QUEUED = 1;
export const EXCLUSIVE = 2;
export type LatchMode = typeof SHARED | typeof QUEUED | typeof EXCLUSIVE;
/** A queued batch that holds one latch at a time. QueuedBatch chooses this mode once it has the tickets. */
export const SORTED = 3;
export type BatchMode = LatchMode | typeof SORTED;

/** The maximum length of a shared or exclusive batch, which must end while other threads still spin for its latches. */
const MAX_LATCHED_COMMANDS = 32;
/** This many consecutive reads, or single-shard commands, are worth a latch acquisition of their own. */
const MIN_OWN_BATCH = 16;
const WAITERS = INTEREST.waiters;

/** Describes the next pipeline batch: the commands from index `from` to `end` - 1. It needs no latch. */
export class BatchPlan {
  from = 0;
  end = 0;
  /** The size of the commands' input. */
  bytes = 0;
  /** The shards of the commands, in ascending order. */
  readonly shards: ShardList;
  /** True if some command is not a read. */
  writes = false;
  /** True if some command uses several shards. */
  isCrossShard = false;
  /** True if some command is known to be slow, which may also be a command after an exclusive batch. */
  isSlow = false;
  private readonly keys: BatchKeys;
  private readonly latches: readonly Latch[];
  private readonly headerWords: readonly Int32Array[];
  private readonly slowCalls: Uint8Array;
  private readonly collected = new ShardSet();

  /** See CommandTiming for `slowCalls`. */
  constructor({ ctx, latched }: Executor, keys: BatchKeys, slowCalls: Uint8Array) {
    this.keys = keys;
    this.latches = latched.latches;
    this.headerWords = ctx.headerWords;
    this.slowCalls = slowCalls;
    this.shards = new ShardList(ctx.shards);
  }

  /** Selects the next batch from the commands [from, limit). `mayShare` is false if reads need exclusive latches. */
  select(pipeline: PipelineReader, from: number, limit: number, mayShare: boolean): LatchMode {
    const latchedEnd = Math.min(limit, from + MAX_LATCHED_COMMANDS);
    if (mayShare && this.selectReads(pipeline, from, latchedEnd)) return SHARED;
    const to = Math.max(from + 1, this.firstWithWaiters(pipeline, from, limit));
    this.collect(pipeline, from, to);
    if (this.isSlow || this.hasAnyWaiters()) {
      const { isSlow } = this;
      this.selectExclusive(pipeline, from, latchedEnd);
      this.isSlow = isSlow;
      return EXCLUSIVE;
    }
    let end = to;
    if (this.isCrossShard) end = endOfSameReach(pipeline, from, to);
    else if (mayShare && this.shards.count === 1) end = startOfReads(pipeline, from, to);
    if (end < to) this.collect(pipeline, from, end);
    return QUEUED;
  }

  /** Selects the transactions [from, to) as one batch with tickets. Returns false if they need exclusive latches. */
  selectTransactions(pipeline: PipelineReader, from: number, to: number): boolean {
    this.collect(pipeline, from, to);
    this.writes = false;
    for (let i = from; i < to; i++) this.writes ||= pipeline.commands[i]!.isWrite;
    return !this.isSlow && !this.hasAnyWaiters();
  }

  /** Selects the reads at the beginning of [from, to). Returns false if they should not get a shared batch. */
  private selectReads(pipeline: PipelineReader, from: number, to: number): boolean {
    let end = from;
    while (end < to && pipeline.commands[end]!.readsOnlyKeys) end++;
    if (end < to && end - from < MIN_OWN_BATCH) return false;
    this.collect(pipeline, from, end);
    const { ids, count } = this.shards;
    // Reads of one shard wait for its queue to end. With tickets they would keep the queue alive, and never overlap.
    if (this.isSlow || (count === 1 && end - from > 1)) return true;
    for (let i = 0; i < count; i++) if (this.latches[ids[i]].isQueued) return false;
    return end === to;
  }

  /**
   * Selects commands from [from, to) for exclusive latches. A shard with blocked clients gets a batch of its own,
   * because serving those clients can require more latches.
   */
  selectExclusive(pipeline: PipelineReader, from: number, to: number): void {
    const { args } = pipeline;
    const first = args[from].keyShard;
    const isAlone = first < 0 || this.hasWaiters(first);
    let end = from + 1;
    for (; end < to; end++) {
      const shard = args[end].keyShard;
      if (shard < 0 || (shard !== first && (isAlone || this.hasWaiters(shard)))) break;
    }
    this.collect(pipeline, from, end);
  }

  /** Returns the index of the first single-shard command in [from, to) whose shard has blocked clients, or `to`. */
  private firstWithWaiters({ args }: PipelineReader, from: number, to: number): number {
    for (let i = from; i < to; i++) if (args[i].keyShard >= 0 && this.hasWaiters(args[i].keyShard)) return i;
    return to;
  }

  /** Returns true if clients are blocked on keys of the shard. Without the shard's latch this is only a hint. */
  private hasWaiters(shard: number): boolean {
    return (this.headerWords[shard][SHARD.interest] & WAITERS) !== 0;
  }

  private hasAnyWaiters(): boolean {
    for (let i = 0; i < this.shards.count; i++) if (this.hasWaiters(this.shards.ids[i])) return true;
    return false;
  }

  private collect(pipeline: PipelineReader, from: number, end: number): void {
    const { commands, args } = pipeline;
    const { collected, slowCalls } = this;
    let writes = false;
    let slow = 0;
    this.isCrossShard = false;
    collected.clear();
    for (let i = from; i < end; i++) {
      const command = commands[i]!;
      const shard = args[i].keyShard;
      writes ||= !command.readsOnlyKeys;
      slow |= slowCalls[command.id];
      if (shard >= 0) collected.add(shard);
      else {
        this.keys.collect(i, collected);
        this.isCrossShard = true;
      }
    }
    this.shards.copySet(collected);
    this.from = from;
    this.end = end;
    this.bytes = pipeline.bytesOf(from, end);
    this.writes = writes;
    this.isSlow = slow !== 0;
  }
}

/** Returns the index at which the first long run of reads after `from` begins, or `to`. */
function startOfReads({ commands }: PipelineReader, from: number, to: number): number {
  for (let i = from + 1, reads = 0; i < to; i++) {
    reads = commands[i]!.readsOnlyKeys ? reads + 1 : 0;
    if (reads === MIN_OWN_BATCH) return i + 1 - reads;
  }
  return to;
}

/** Returns the index that separates the first long run of single-shard commands, which can be sorted, from the rest. */
function endOfSameReach({ args }: PipelineReader, from: number, to: number): number {
  let start = from;
  for (let i = from; i < to; i++) {
    if (args[i].keyShard >= 0) {
      if (start > from && i + 1 - start === MIN_OWN_BATCH) return start;
    } else if (i - start >= MIN_OWN_BATCH) return i;
    else start = i + 1;
  }
  return to;
}
