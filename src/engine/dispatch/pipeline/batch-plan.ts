/**
 * Decides, without a latch, which commands of a pipeline form the next pipeline batch, and how the batch runs.
 *
 * Only commands that take the gate's fast path and have short arguments *qualify*, and whole transactions of such
 * commands. They are admitted once, against one server state. The plan then has three parts:
 *
 *   mode          shared      reads                                                 they run beside other reads
 *                 queued      all other commands, and reads of several shards       tickets
 *                             that have a queue
 *                 exclusive   commands that are known to be slow, and commands      other threads give up on a holder,
 *                             on a shard with blocked clients                       and only a holder may add latches
 *   order         sorted by shard, with a last stage if a stream or a push shows the order (last-stage.ts), or else
 *                 program order and the reason for it
 *   publication   once for each latch hold if nothing observes the single commands, otherwise after each command.
 *                 With a ReplyLedger, only the writes that the placement joins are published once
 */

import type { Latch } from '../../../../native-free-shm/sync/latch.ts';
import type { Args } from '../../../resp/args.ts';
import { ShardList } from '../../../storage/shard/shard-list.ts';
import { ShardSet } from '../../../storage/shard/shard-set.ts';
import { INTEREST, PROCESS, SHARD } from '../../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { Command } from '../../api/command.ts';
import type { Session } from '../../api/session/session.ts';
import { passesGate } from '../admit/gate.ts';
import { SEVERAL_SHARDS } from '../admit/shard-router.ts';
import type { Executor, Publication } from '../run/executor.ts';
import { isSplittable } from './command-parts.ts';
import type { LastStage, Upstream } from './last-stage.ts';
import type { PipelineReader } from './pipeline-reader.ts';

/** `borrowed` is the mode of a run from another worker, which holds the ticket (run-server.ts). */
export type LatchMode = 'shared' | 'queued' | 'exclusive' | 'borrowed';

/** `sorted`, or the reason for program order. With `unsorted`, sorting would gain nothing. */
export type Order = 'sorted' | 'unsorted' | 'consensus' | 'crossShard' | 'longCommands' | 'waiters';

/** Commands whose arguments exceed this size run individually, because they hold the latch longer. */
const MAX_BYTES = 1024;
const WAITERS = INTEREST.waiters;

/** Returns true if a command has one key whose shard is already computed, and at most `maxBytes` of arguments. */
export function fitsBatch(command: Command | null, args: Args, maxBytes: number): boolean {
  return command?.fitsPipelineBatch === true && args.located !== 0 && isShort(args, maxBytes);
}

const isShort = ({ starts, ends, count }: Args, maxBytes: number): boolean => ends[count - 1] - starts[0] <= maxBytes;

/** Describes the next pipeline batch: the commands from index `from` to `end` - 1. */
export class BatchPlan {
  from = 0;
  end = 0;
  /** The size of the commands' input. */
  bytes = 0;
  /** The shards of the commands, in ascending order. */
  readonly shards: ShardList;
  /** True if some command is not a read. */
  writes = false;
  /** True if the commands are whole transactions. */
  hasTransactions = false;
  mode: LatchMode = 'queued';
  order: Order = 'unsorted';
  /** True if the batch is sorted, and defers its records for the stream and its pushes. */
  hasLastStage = false;
  publication: Publication = 'afterCommand';
  /** Null unless the commands are those of a master. */
  upstream: Upstream | null = null;
  /** True if some command uses several shards, and is split into parts if the batch is sorted (command-parts.ts). */
  hasParts = false;
  /** True if some other command uses several shards. */
  private isCrossShard = false;
  /** True if some command is known to be slow, which may also be a command after an exclusive batch. */
  private isSlow = false;
  /** True if some command may pad a string to a large size. */
  private padsToLarge = false;
  private readonly executor: Executor;
  private readonly latches: readonly Latch[];
  private readonly headerWords: readonly Int32Array[];
  private readonly slowCalls: Uint8Array;
  private readonly lastStage: LastStage;
  private readonly collected = new ShardSet();

  /** See CommandTiming for `slowCalls`. */
  constructor(executor: Executor, slowCalls: Uint8Array, lastStage: LastStage) {
    this.executor = executor;
    this.latches = executor.latched.latches;
    this.headerWords = executor.ctx.headerWords;
    this.slowCalls = slowCalls;
    this.lastStage = lastStage;
    this.shards = new ShardList(executor.ctx.shards);
  }

  // ---- which commands qualify

  /**
   * Returns true if the next command may join a batch as well. A single command is worth a batch only if its latch has
   * a queue: as an ordinary holder it would stop all batches on that shard until the queue is empty.
   */
  isWorthBatch({ commands, args, count }: PipelineReader, from: number): boolean {
    const command = commands[from];
    if (command === null) return false;
    if (!(command.fitsPipelineBatch || command.joinsPipelineBatch)) return command.opensTransaction && from + 2 < count;
    const next = from + 1 < count ? commands[from + 1] : null;
    if (next !== null && (next.fitsPipelineBatch || next.joinsPipelineBatch)) return true;
    if (!command.oneKey) return this.latches.some(isQueued);
    const { router } = this.executor;
    const shard = args[from].located === 0 ? router.locateAhead(args[from], command.firstKey) : args[from].keyShard;
    return shard >= 0 && this.latches[shard].isQueued;
  }

  /**
   * Routes the commands of a plain session from index `from` on. Returns the index of the first that does not qualify.
   */
  qualify(session: Session, pipeline: PipelineReader, from: number, bits: number): number {
    const { router } = this.executor;
    router.forgetSaved();
    const end = pipeline.commands[from]!.opensTransaction
      ? this.endOfTransactions(session, pipeline, from, bits)
      : this.endOfCommands(session, pipeline, from, bits);
    router.prefetch();
    return end;
  }

  private endOfCommands(
    session: Session,
    { commands, args: all, count }: PipelineReader,
    from: number,
    bits: number,
  ): number {
    const { placement } = this.executor.ctx;
    for (let i = from; i < count; i++) {
      const command = commands[i]!;
      const args = all[i];
      if (fitsBatch(command, args, MAX_BYTES)) {
        if (!passesGate(session, command, args, bits)) return i;
        if (placement !== null && !placement.admitsBatch(session, command, args.keySlot)) return i;
        continue;
      }
      // A placement decides about several keys together, so such commands go through the dispatcher.
      const mayJoin = placement === null && command?.joinsPipelineBatch === true && isShort(args, MAX_BYTES);
      if (!mayJoin || !passesGate(session, command, args, bits)) return i;
      if (!this.executor.router.save(command, args, session.db)) return i;
    }
    return count;
  }

  /**
   * Returns the index after the last of the consecutive transactions at `from` that qualify, or `from`. Transactions
   * that each use one shard do not share an acquisition across shards, because they can run beside each other.
   */
  private endOfTransactions(session: Session, pipeline: PipelineReader, from: number, bits: number): number {
    if (this.executor.ctx.placement !== null || session.watched.length > 0) return from;
    const { commands, args, count } = pipeline;
    let end = from;
    let batchShard = SEVERAL_SHARDS;
    while (end < count && commands[end]?.opensTransaction && passesGate(session, commands[end]!, args[end], bits)) {
      const exec = this.endOfCommands(session, pipeline, end + 1, bits);
      const isExec = exec > end + 1 && exec < count && commands[exec]?.runsTransaction === true;
      if (!isExec || !passesGate(session, commands[exec]!, args[exec], bits)) break;
      args[end].keyShard = args[exec].keyShard = SEVERAL_SHARDS;
      const shard = onlyShardOf(pipeline, end + 1, exec);
      if (shard >= 0 && batchShard >= 0 && shard !== batchShard) break;
      if (end === from || shard < 0) batchShard = shard;
      end = exec + 1;
    }
    return end;
  }

  // ---- the commands and the mode of the next batch

  /**
   * Selects the next batch from the qualified commands [from, limit). `mayShare` is false if reads need exclusive
   * latches. Returns false for transactions that cannot run with tickets.
   */
  select(pipeline: PipelineReader, from: number, limit: number, mayShare: boolean): boolean {
    if (pipeline.commands[from]!.opensTransaction) return this.selectTransactions(pipeline, from, limit);
    const latchedEnd = Math.min(limit, from + THRESHOLDS.latchedBatchCommands);
    if (mayShare && this.selectReads(pipeline, from, latchedEnd)) return true;
    const to = Math.max(from + 1, this.firstWithWaiters(pipeline, from, limit));
    this.collect(pipeline, from, to, 'queued');
    if (this.isSlow || this.hasAnyWaiters()) {
      const { isSlow } = this;
      this.selectExclusive(pipeline, from, latchedEnd);
      this.isSlow = isSlow;
      return true;
    }
    const end = this.isCrossShard ? endOfSameReach(pipeline, from, to) : to;
    if (end < to) this.collect(pipeline, from, end, 'queued');
    return true;
  }

  private selectTransactions(pipeline: PipelineReader, from: number, to: number): boolean {
    this.collect(pipeline, from, to, 'queued');
    this.writes = false;
    for (let i = from; i < to; i++) this.writes ||= pipeline.commands[i]!.isWrite;
    return !this.isSlow && !this.hasAnyWaiters();
  }

  /** Selects the reads at the beginning of [from, to). Returns false if they should not get a shared batch. */
  private selectReads(pipeline: PipelineReader, from: number, to: number): boolean {
    let end = from;
    while (end < to && pipeline.commands[end]!.readsOnlyKeys) end++;
    if (end < to && end - from < THRESHOLDS.ownBatchCommands) return false;
    this.collect(pipeline, from, end, 'shared');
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
  selectExclusive(pipeline: PipelineReader, from: number, to: number, mode: LatchMode = 'exclusive'): void {
    const { args } = pipeline;
    const first = args[from].keyShard;
    const isAlone = first < 0 || this.hasWaiters(first);
    let end = from + 1;
    for (; end < to; end++) {
      const shard = args[end].keyShard;
      if (shard < 0 || (shard !== first && (isAlone || this.hasWaiters(shard)))) break;
    }
    this.collect(pipeline, from, end, mode);
  }

  /** Selects the first `count` commands, each routed to one shard, as a chunk. Returns false if one is slow. */
  selectChunk(pipeline: PipelineReader, count: number, upstream: Upstream): boolean {
    this.collect(pipeline, 0, count, 'queued');
    // All chunks have a latch in common, which orders their last stages.
    this.collected.add(0);
    this.shards.copySet(this.collected);
    this.upstream = upstream;
    return !this.isSlow;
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

  private collect(pipeline: PipelineReader, from: number, end: number, mode: LatchMode): void {
    const { commands, args } = pipeline;
    const { collected, slowCalls } = this;
    let writes = false;
    let slow = 0;
    this.isCrossShard = this.hasParts = this.padsToLarge = false;
    collected.clear();
    for (let i = from; i < end; i++) {
      const command = commands[i]!;
      const shard = args[i].keyShard;
      writes ||= !command.readsOnlyKeys;
      slow |= slowCalls[command.id];
      if (command.padsValue) this.padsToLarge ||= command.spec.paddedBytes!(args[i]) > THRESHOLDS.latchedCopyBytes;
      if (shard >= 0) collected.add(shard);
      else {
        if (command.hasDataHandler) this.executor.router.addSaved(args[i], collected);
        if (isSplittable(command, args[i]) && this.maySplit) this.hasParts = true;
        else this.isCrossShard = true;
      }
    }
    this.shards.copySet(collected);
    this.from = from;
    this.end = end;
    this.bytes = pipeline.bytesOf(from, end);
    this.writes = writes;
    this.isSlow = slow !== 0;
    this.hasTransactions = commands[from]!.opensTransaction;
    this.mode = mode;
    this.upstream = null;
  }

  /** Durability rules and key versions need each command as one operation, and events show the order of its keys. */
  private get maySplit(): boolean {
    const { rules, process, shards } = this.executor.ctx;
    return (
      shards >= THRESHOLDS.minSplitShards &&
      rules === null &&
      process[PROCESS.versioning] === 0 &&
      !this.lastStage.hasEvents
    );
  }

  // ---- its order and its publication

  /**
   * Decides in which order the commands run, and when their records are published. Call it after `ctx.begin`, because
   * observers register under the latches. `session` is null for a borrowed run.
   */
  decide(session: Session | null, pipeline: PipelineReader): void {
    const { ctx, dependencies } = this.executor;
    const needsLastStage = this.mode === 'queued' && (this.lastStage.isNeeded() || this.upstream !== null);
    this.order = this.chooseOrder(session, pipeline, needsLastStage);
    this.hasLastStage = needsLastStage && this.order === 'sorted';
    // Durability rules need each command as an operation of its own. So do listeners and the stream, unless deferred.
    const hasListeners = ctx.listening !== 0 && !(this.hasLastStage && this.lastStage.hasPushes);
    const isObserved = hasListeners || ctx.rules !== null || (ctx.records.isStreaming && !this.hasLastStage);
    let isJoined: boolean;
    if (isObserved || this.hasTransactions) isJoined = false;
    else if (dependencies.ledger !== null)
      isJoined = this.hasOnlyWrites(pipeline) && !!ctx.placement?.joinsWrites(session!);
    // Records in several journals are published as one transaction, which only cross-shard commands are worth.
    else isJoined = this.order === 'sorted' || this.isCrossShard || this.hasParts || this.shards.count === 1;
    this.publication = this.mode === 'shared' ? 'never' : isJoined ? 'beforeRelease' : 'afterCommand';
  }

  private chooseOrder(session: Session | null, pipeline: PipelineReader, needsLastStage: boolean): Order {
    const { executor, mode, shards } = this;
    if (mode === 'borrowed') return 'sorted';
    if (mode === 'exclusive') return this.isSlow ? 'longCommands' : 'waiters';
    const count = this.end - this.from;
    const isSent = count > 1 && !needsLastStage && executor.runSender?.isRemote(shards.ids[0]) === true;
    if (mode === 'shared' || (shards.count === 1 && !isSent && this.upstream === null)) return 'unsorted';
    if (executor.dependencies.ledger !== null) return 'consensus';
    if (this.isCrossShard) return 'crossShard';
    if (this.hasParts && !(this.maySplit && executor.reservation.admitsParts(shards))) return 'crossShard';
    // Only a batch in program order can stop after any command, which keeps long replies from piling up.
    if (session!.hasLongReplies || pipeline.hasLargeValues) return 'longCommands';
    // It also stops for evictions once it has allocated much.
    if (this.padsToLarge && executor.memory.isLimited && this.upstream === null) return 'longCommands';
    return !needsLastStage || this.lastStage.reserve(count, this.bytes) ? 'sorted' : 'longCommands';
  }

  private hasOnlyWrites({ commands }: PipelineReader): boolean {
    for (let i = this.from; i < this.end; i++) if (!commands[i]!.isWrite) return false;
    return true;
  }
}

const isQueued = (latch: Latch): boolean => latch.isQueued;

/** Returns the shard of the qualified commands [from, end), or SEVERAL_SHARDS. */
function onlyShardOf({ args }: PipelineReader, from: number, end: number): number {
  for (let i = from + 1; i < end; i++) if (args[i].keyShard !== args[from].keyShard) return SEVERAL_SHARDS;
  return args[from].keyShard;
}

/** Returns the index that separates the first long run of single-shard commands, which can be sorted, from the rest. */
function endOfSameReach({ args }: PipelineReader, from: number, to: number): number {
  let start = from;
  for (let i = from; i < to; i++) {
    if (args[i].keyShard >= 0) {
      if (start > from && i + 1 - start === THRESHOLDS.ownBatchCommands) return start;
    } else if (i - start >= THRESHOLDS.ownBatchCommands) return i;
    else start = i + 1;
  }
  return to;
}
