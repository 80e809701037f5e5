/**
 * Runs a *pipeline batch*: consecutive commands of one client, under one acquisition of the latches of all their
 * shards. When a latch moves to another core, the shard's cache lines move as well, so a batch should contain many
 * commands without keeping other workers waiting. batch-plan.ts plans the batch; this file runs it, and stops early if
 * it must.
 *
 *   acquire ──► for each command: run and publish (executor.ts), account ──► release
 *
 * With tickets (rule "tickets keep the order"), the batch is one atomic unit from the moment that it takes them. A
 * *sorted batch* then runs shard by shard, so the batches of several workers overlap:
 *
 *   pipeline   SET →1  SET →0  GET →1  SET →0        worker A   │ shard 0 │ shard 1 │
 *   runs       shard 0: 2nd, 4th   shard 1: 1st, 3rd  worker B             │ shard 0 │ shard 1 │
 *
 * Invariant 1: no client can observe a command of a pipeline without the commands before it.
 * Invariant 2: what could make a command wait is checked once, while the latches or the tickets are taken, and cannot
 *              change afterwards (rule "decide under the latch"). The state word is the exception, since a command can
 *              exhaust the snapshot memory, so it is checked after each command.
 * Invariant 3: all commands see the same time, which is set while the tickets are taken, so times rise with tickets.
 * Invariant 4: each command reserves memory in the arena and writes records as if it ran alone. The records are
 *              published before a latch is released. A sorted batch appends them to the stream later (last-stage.ts).
 * Invariant 5: a batch with tickets publishes all its records in one epoch, so a crash keeps all of them or none.
 */

import { NO_LATCH } from '../../../../native-free-shm/sync/latch-queue.ts';
import { ASSERTS_LATCHES } from '../../../env/runtime.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { INTEREST, SHARD, SHARD_F64 } from '../../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { Command } from '../../api/command.ts';
import { NOTHING_PREPARED } from '../../api/command-steps.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { Session } from '../../api/session/session.ts';
import { DONE, NEEDS_LATCHES, WROTE } from '../../api/session/verdict.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { SlowLogClient } from '../../stats/slow-log.ts';
import type { CallStatistics } from '../account/call-statistics.ts';
import { CALLER, LARGE_CALL_BYTES, UNTIMED } from '../account/command-timing.ts';
import { FIRST_ATTEMPT } from '../acquire/attempt.ts';
import type { Transactions } from '../atomic/transactions.ts';
import { HAS_JOURNAL_SPACE, IS_ADMITTED, IS_PART } from '../memory/write-reservation.ts';
import type { Executor } from '../run/executor.ts';
import { BatchPlan, type Order } from './batch-plan.ts';
import { CommandParts, type WholeCommand } from './command-parts.ts';
import { LastStage } from './last-stage.ts';
import type { PipelineReader } from './pipeline-reader.ts';
import { SortedRuns } from './sorted-runs.ts';

const WAITERS = INTEREST.waiters;
const NEEDS_HOLDER = INTEREST.waiters | INTEREST.settling | INTEREST.locks;
const BATCHED = CALLER.batched;
const NO_OPEN_CALL = -1;
/** One in this many batches measures how long it holds its latches. A prime does not resonate with pipeline lengths. */
const BATCHES_PER_SAMPLE = 7;
/**
 * With a memory limit, a batch in program order stops once it has allocated this much, because keys are evicted only
 * between batches. It is twice the longest input of a batch, so it takes commands that expand or pad a value.
 */
const MAX_GROWTH_BYTES = 256 * 1024;

/** The counters of INFO for the orders. */
const COUNTER_OF_ORDER: Record<Exclude<Order, 'unsorted'>, number> = {
  sorted: COUNTER.sortedBatches,
  consensus: COUNTER.orderedForConsensus,
  crossShard: COUNTER.orderedForCrossShard,
  longCommands: COUNTER.orderedForLongCommands,
  waiters: COUNTER.orderedForWaiters,
};

/** A call that is recorded after the latches are released. `ms` is NaN for a large call that was not timed. */
interface KeptCall {
  command: Command;
  args: Args;
  ms: number;
  isExact: boolean;
  replyBytes: number;
}

export interface PipelineBatchDeps {
  executor: Executor;
  reply: ReplyWriter;
  calls: CallStatistics;
  transactions: Transactions;
}

/** Runs the pipeline batches of one executor, one at a time. */
export class PipelineBatch {
  readonly plan: BatchPlan;
  readonly runs: SortedRuns;
  /** With `cross-shard ring`, executes the runs of a sorted batch together with the owners of their shards. */
  sender: { runAll(session: Session, pipeline: PipelineReader): void } | null = null;
  /** True if the last batch held shared latches and stopped at a read that needs an exclusive latch. */
  needsExclusive = false;
  /** The total duration of the timed calls of the current or last batch. */
  timedMs = 0;
  private readonly executor: Executor;
  private readonly ctx: OperationContext;
  private readonly reply: ReplyWriter;
  private readonly calls: CallStatistics;
  private readonly transactions: Transactions;
  private readonly lastStage: LastStage;
  private readonly commandParts: CommandParts;
  /** `commandParts` if the current batch is sorted and has parts, otherwise null. */
  private parts: CommandParts | null = null;
  private gateBits = 0;
  /** The time that the batch got with its tickets. */
  private queuedMs = 0;
  private firstReplyAt = 0;
  /** The offset of the last command's reply in the reply buffer. */
  private lastReplyAt = 0;
  /** HAS_JOURNAL_SPACE if the journals of the held latches have space for the batch, otherwise 0. */
  private journalBit = 0;
  /** The time that timed commands may take before the batch stops, which is as long as other threads spin, in ms. */
  private maxTimedMs = 0;
  /** The start time of the last command if it has yet to copy large values, otherwise NO_OPEN_CALL. */
  private openCallBegan = NO_OPEN_CALL;
  /** True if the last transaction has changed data. */
  private hasChanged = false;
  /** The timed and the large calls of the batch, in the first `keptCount` elements. */
  private readonly kept: KeptCall[] = [];
  private keptCount = 0;
  /** True if the last call was timed, so that the next call can reuse the clock reading as its start time. */
  private followsTimed = false;
  /** The batch measures its holds if this is 0. */
  private untilSample = 1;
  private holdBeganMs = 0;
  /** The total duration of the exactly timed calls since `beginHold`. */
  private exactMs = 0;

  constructor({ executor, reply, calls, transactions }: PipelineBatchDeps) {
    this.executor = executor;
    this.ctx = executor.ctx;
    this.reply = reply;
    this.calls = calls;
    this.transactions = transactions;
    this.lastStage = new LastStage(executor.ctx, calls.server.pushes.changes, executor.latching.queue);
    this.plan = new BatchPlan(executor, calls.timing.slowCalls, this.lastStage);
    this.commandParts = new CommandParts(executor.router);
    this.runs = new SortedRuns(reply, executor.large, executor.dependencies);
  }

  /**
   * Runs the plan, whose commands were admitted in the state `gateBits`. May stop early, for example once the reply
   * buffer position exceeds `stopAt`. Returns the index of the first command that did not run.
   */
  run(session: Session, pipeline: PipelineReader, stopAt: number, gateBits: number): number {
    const { plan, reply } = this;
    if (!this.acquire(session, pipeline, gateBits)) return plan.from;
    const { order, mode } = plan;
    if (order !== 'unsorted' && plan.upstream === null && (mode === 'exclusive' || plan.shards.count > 1))
      this.ctx.counters[COUNTER_OF_ORDER[order]]++;
    let next: number;
    if (order === 'sorted') next = this.runSorted(session, pipeline);
    else if (plan.hasTransactions) next = this.runTransactions(session, pipeline, stopAt);
    else next = this.runInOrder(session, pipeline, stopAt);
    this.finish(session, pipeline, next);
    // In program order the batch may have stopped early, so extrapolate to a full batch.
    if (mode === 'queued')
      session.hasLongReplies =
        (reply.pos - this.firstReplyAt) / (next - plan.from) >
        THRESHOLDS.sortedOutputBytes / THRESHOLDS.pipelineCommands;
    return next;
  }

  // ---- acquire

  /**
   * Acquires the latches of the plan, or for a sorted batch its first latch. Returns false, with no latch held, if the
   * commands may have to wait or the state has changed. Otherwise the caller must call `finish`.
   */
  acquire(session: Session, pipeline: PipelineReader, gateBits: number): boolean {
    const { executor, plan } = this;
    const { latching } = executor;
    const args = pipeline.args[plan.from];
    this.gateBits = gateBits;
    this.needsExclusive = false;
    if (plan.mode === 'queued') {
      if (!latching.takeTickets(plan.shards, plan.writes, this.admitsTickets)) return false;
      this.ctx.begin(args, this.reply, session.db, this.queuedMs, session.noTouch, plan.shards);
    } else if (!this.acquireAsHolder(session, args)) return false;
    plan.decide(session, pipeline);
    if (plan.mode === 'queued' && !latching.awaitTickets(plan.shards, plan.order !== 'sorted', plan.hasLastStage)) {
      executor.leaveEpoch();
      return false;
    }
    this.begin();
    if (plan.order !== 'sorted') this.beginHold();
    return true;
  }

  /** Checks the conditions of invariant 2 while the tickets are taken, and sets the batch's time and epoch. */
  private readonly admitsTickets = (): boolean => {
    const { executor, ctx } = this;
    const { ids, count } = this.plan.shards;
    if (!executor.latching.isStateUnchanged(this.gateBits)) return false;
    for (let i = 0; i < count; i++) if ((ctx.headerWords[ids[i]][SHARD.interest] & NEEDS_HOLDER) !== 0) return false;
    this.queuedMs = executor.time.enterQueued(this.plan.shards);
    if (executor.time.isOperationAhead) return false;
    executor.enterEpoch(this.plan.shards);
    return true;
  };

  private acquireAsHolder({ db, noTouch }: Session, args: Args): boolean {
    const { executor, ctx, gateBits } = this;
    const { shards, writes, mode, upstream } = this.plan;
    const isShared = mode === 'shared';
    // A master's batch enters the stream at its end, and no client may be served before the write that unblocks it.
    const mayServeWaiters = shards.count === 1 && upstream === null;
    const result = isShared
      ? executor.latching.acquireShared(shards, gateBits, FIRST_ATTEMPT)
      : executor.latching.acquire(shards, writes, gateBits, FIRST_ATTEMPT);
    if (result !== DONE) return false;
    const mayRun =
      executor.begin(shards, isShared, writes, args, this.reply, db, noTouch) === DONE &&
      !executor.time.isOperationAhead &&
      !ctx.hasSettlingOrKeyLocks &&
      (isShared || mayServeWaiters || (ctx.listening & WAITERS) === 0);
    if (!mayRun) executor.latched.release();
    return mayRun;
  }

  private begin(): void {
    const { mode, order, hasParts, upstream } = this.plan;
    const { spinLimits } = this.executor.latching;
    // The stream gets the master's bytes at the end of the batch, so the single commands need not call its sink.
    if (upstream !== null) this.ctx.records.follow(false);
    this.parts = hasParts && order === 'sorted' ? this.commandParts : null;
    this.maxTimedMs = mode === 'shared' || mode === 'exclusive' ? spinLimits.holderMs : spinLimits.ticketWorkMs;
    this.timedMs = 0;
    this.firstReplyAt = this.reply.pos;
    if (mode !== 'shared') this.untilSample = (this.untilSample || BATCHES_PER_SAMPLE) - 1;
  }

  /** Must be called once the latches for the next commands are in the LatchSet. */
  private beginHold(): void {
    const { executor, plan } = this;
    const { shards } = executor.latched;
    if (this.ctx.rules === null || plan.hasTransactions)
      for (let i = 0; i < shards.count; i++) executor.shown.touch(shards.ids[i]);
    const reserves = plan.writes && !plan.hasTransactions;
    this.journalBit = reserves && executor.reservation.reserveJournals(shards, plan.bytes) ? HAS_JOURNAL_SPACE : 0;
    this.followsTimed = false;
    this.exactMs = 0;
    if (this.untilSample === 0 && plan.mode !== 'shared') this.holdBeganMs = this.calls.timing.now();
  }

  // ---- run

  /** Runs a command of the plan. `bits` is IS_ADMITTED, 0, or IS_PART for a routed part. See `runAndPublish`. */
  private runCommand(command: Command, args: Args, bits: number): number {
    const { executor, ctx, plan } = this;
    if (bits !== IS_PART) executor.router.restore(args);
    ctx.beginNext(args);
    if (ctx.rules !== null) executor.shown.touchByDurabilityRule(command, args);
    return executor.runAndPublish(
      command,
      args,
      this.reply,
      NOTHING_PREPARED,
      plan.publication,
      bits | this.journalBit,
    );
  }

  /**
   * Runs the commands in program order. Stops after a reply that is an error or large, and after MAX_GROWTH_BYTES.
   * Returns the index of the first command that did not run.
   */
  private runInOrder(session: Session, { commands, args: all }: PipelineReader, stopAt: number): number {
    const { executor, reply, calls } = this;
    const { from, end, writes } = this.plan;
    const countsGrowth = writes && executor.memory.isLimited;
    let grownBytes = 0;
    for (let i = from; ;) {
      const command = commands[i]!;
      const args = all[i];
      if (countsGrowth) grownBytes -= this.liveBytesOf(args);
      const start = (this.lastReplyAt = reply.pos);
      const began = calls.timing.begin(command.id, this.followsTimed);
      const result = this.runCommand(command, args, 0);
      if (result === WROTE) executor.dependencies.markWrite(command, start);
      else if (result === NEEDS_LATCHES) {
        this.needsExclusive = true;
        return i;
      }
      i++;
      if (!this.endInOrder(session, command, args, began)) {
        this.plan.upstream?.checkReply(i - 1, start);
        return i;
      }
      if (i === end || reply.pos > stopAt || this.mustStop || this.mustYield()) return i;
      if (countsGrowth && (grownBytes += this.liveBytesOf(args)) > MAX_GROWTH_BYTES) return i;
    }
  }

  /** Returns the used bytes of the shards that a command of the plan may change. */
  private liveBytesOf({ keyShard }: Args): number {
    const { spaces } = this.ctx;
    if (keyShard >= 0) return spaces[keyShard].arena.liveBytes();
    const { ids, count } = this.plan.shards;
    let bytes = 0;
    for (let i = 0; i < count; i++) bytes += spaces[ids[i]].arena.liveBytes();
    return bytes;
  }

  /** Works like `runInOrder` for whole transactions, and stops only between two of them. */
  private runTransactions(session: Session, pipeline: PipelineReader, stopAt: number): number {
    const { reply, transactions } = this;
    const { commands, args } = pipeline;
    const { memory } = this.executor;
    for (let multi = this.plan.from; ;) {
      const exec = transactions.skipQueue(session, pipeline, multi);
      const began = this.calls.beginCall(session, commands[exec]!, args[exec]);
      this.lastReplyAt = reply.pos;
      this.hasChanged = transactions.runParsed(session, pipeline, multi, exec);
      multi = exec + 1;
      if (!this.endInOrder(session, commands[exec]!, args[exec], began)) return multi;
      if (multi === this.plan.end || reply.pos > stopAt || this.mustStop) return multi;
      // Each transaction is admitted as a whole, so the next one must not start beyond a memory limit.
      if (memory.isLimited && (memory.isExceeded() || memory.rules.hasFullLimit())) return multi;
    }
  }

  /** Returns true if another thread is waiting for the latch of the last command, or its shard has changed. */
  private mustYield(): boolean {
    const { executor, ctx, plan } = this;
    const shard = ctx.commandShards.ids[0];
    if (executor.latched.latches[shard].isContended()) return true;
    if ((ctx.listening & WAITERS) === 0 || plan.mode === 'shared') return false;
    // Serving blocked clients can advance the time of the shard, and add interest flags.
    const hasNewInterest = (ctx.headerWords[shard][SHARD.interest] & ~ctx.listening) !== 0;
    return hasNewInterest || ctx.headerTimes[shard][SHARD_F64.newestMs] !== ctx.nowMs;
  }

  /**
   * True once the server state has changed, or the timed commands, which include all slow ones, have had their time.
   */
  private get mustStop(): boolean {
    return this.timedMs > this.maxTimedMs || !this.executor.latching.isStateUnchanged(this.gateBits);
  }

  /** Runs the commands of each shard when the shard's ticket is served. Returns the index after the last command. */
  runSorted(session: Session, pipeline: PipelineReader): number {
    const { plan, runs, lastStage, parts } = this;
    const { queue } = this.executor.latching;
    runs.begin(plan, pipeline, parts);
    if (plan.hasLastStage) lastStage.begin();
    // Another worker could neither defer the output of a run nor complete a whole command.
    if (this.sender !== null && !plan.hasLastStage && parts === null) this.sender.runAll(session, pipeline);
    else for (let shard = queue.next(); shard !== NO_LATCH; shard = queue.next()) this.runAndRelease(pipeline, shard);
    this.executor.leaveEpoch();
    if (plan.hasLastStage) lastStage.append(plan.from, runs.end, plan.upstream);
    return parts === null ? runs.end : parts.indexes[runs.end - 1] + 1;
  }

  /** Executes the run of a shard whose ticket is served, and releases the latch. */
  runAndRelease(pipeline: PipelineReader, shard: number): void {
    this.executor.latched.add(shard);
    this.runShard(pipeline, shard);
    this.executor.latched.release();
  }

  /**
   * Executes the plan as the run of a shard whose latch is borrowed from another worker, after `ctx.begin`.
   * `recordCalls` must follow.
   */
  runBorrowed(pipeline: PipelineReader, shard: number, gateBits: number): void {
    this.gateBits = gateBits;
    this.plan.decide(null, pipeline);
    this.begin();
    this.runs.begin(this.plan, pipeline, null);
    this.runShard(pipeline, shard);
  }

  private runShard(pipeline: PipelineReader, shard: number): void {
    const { runs, parts, executor } = this;
    const { commands, args } = parts ?? pipeline;
    const { memory } = executor;
    const { arena } = this.ctx.spaces[shard];
    this.beginHold();
    if (parts !== null) executor.reservation.reserveForParts(shard);
    let hasWrittenPart = false;
    const liveBefore = memory.isLimited ? arena.liveBytes() - runs.grownBytes : 0;
    for (let i = runs.firsts[shard]; i < runs.end; i = runs.successors[i]) {
      const whole = parts === null ? null : parts.wholes[i];
      if (whole !== null) {
        hasWrittenPart = this.runPart(commands[i]!, whole, i) || hasWrittenPart;
        continue;
      }
      const outputBytes = this.runInRun(commands[i]!, args[i], i);
      if (memory.isLimited) runs.grownBytes = arena.liveBytes() - liveBefore;
      if (this.plan.upstream !== null) continue;
      if (
        outputBytes > THRESHOLDS.sortedOutputBytes ||
        runs.grownBytes > THRESHOLDS.admittedBatchBytes ||
        this.mustStop
      )
        runs.end = runs.latest + 1;
    }
    if (hasWrittenPart) executor.markTransaction(shard);
    if (this.plan.publication === 'beforeRelease') executor.publish();
    this.countHold();
  }

  /** Runs a single-shard command of a sorted batch. Returns the size of the batch's replies and deferred records. */
  private runInRun(command: Command, args: Args, index: number): number {
    const { runs, plan } = this;
    const start = this.reply.pos;
    const began = this.calls.timing.begin(command.id, this.followsTimed);
    const admittedBit = runs.grownBytes > THRESHOLDS.admittedBatchBytes ? 0 : IS_ADMITTED;
    const replyBytes = runs.addLast(index, this.runCommand(command, args, admittedBit) === WROTE);
    if (!this.endCall(command, args, start, replyBytes, began)) plan.upstream?.checkReply(index, start);
    if (index > runs.latest) runs.latest = index;
    return runs.bytes + (plan.hasLastStage ? this.lastStage.endCommand(index) : 0);
  }

  /** Runs a part, and returns true if it has written records. The part that runs last completes the whole command. */
  private runPart(command: Command, whole: WholeCommand, entry: number): boolean {
    const { reply, runs, commandParts } = this;
    const { timing } = this.calls;
    const start = reply.pos;
    let began = UNTIMED;
    if (whole.partsLeft === whole.parts) {
      began = timing.begin(command.id, this.followsTimed);
      whole.ms = began === UNTIMED ? Number.NaN : 0;
      if (whole.entry > runs.latest) runs.latest = whole.entry;
    } else if (!Number.isNaN(whole.ms)) began = timing.beginAttempt(command);
    const hasWritten = this.runCommand(command, commandParts.route(entry), IS_PART) === WROTE;
    this.followsTimed = began !== UNTIMED;
    if (began !== UNTIMED) whole.ms += this.stopTiming(command, began);
    reply.rewind(start);
    runs.add(entry, 0, false);
    if (this.plan.hasLastStage) this.lastStage.endCommand(entry);
    whole.changes += this.ctx.dirty;
    whole.hasWritten ||= hasWritten;
    if (--whole.partsLeft === 0) this.completeWhole(command, commandParts.args[entry], whole);
    return hasWritten;
  }

  private completeWhole(command: Command, args: Args, { entry, changes, hasWritten, ms }: WholeCommand): void {
    const { reply, lastStage } = this;
    const start = reply.pos;
    command.spec.replyToParts!(reply, changes);
    const replyBytes = this.runs.addLast(entry, hasWritten);
    this.calls.countReply(command, reply, start);
    if (!Number.isNaN(ms)) this.keep(command, args, replyBytes, ms);
    if (!this.plan.hasLastStage) return;
    this.ctx.beginNext(args);
    if (changes > 0) lastStage.takeWhole(command);
    lastStage.endCommand(entry);
  }

  // ---- release and account

  /** Publishes what is staged, releases the latches, and completes the commands before index `next`. */
  finish(session: Session, { commands, args }: PipelineReader, next: number): void {
    const { executor, plan, reply, openCallBegan } = this;
    const last = commands[Math.max(next - 1, plan.from)]!;
    if (plan.order !== 'sorted') {
      if (plan.publication === 'beforeRelease')
        executor.publishRequest(last, reply, this.lastReplyAt, this.firstReplyAt);
      // A chunk that cannot be sorted runs no command, and must not count as applied.
      if (plan.upstream !== null && next > plan.from) this.lastStage.endUpstream(plan.upstream, next);
      executor.leaveEpoch();
      if (plan.mode !== 'shared') this.countHold();
      executor.latched.release();
    }
    if (plan.mode === 'queued') executor.latching.queue.end();
    if (ASSERTS_LATCHES) executor.latched.assertNone('after a pipeline batch');
    if (plan.order === 'sorted') {
      // The replies of a chunk are discarded, but their large values must be unpinned.
      if (plan.upstream !== null) this.runs.insertLargeValues();
      else this.runs.restoreOrder(this.parts?.commands ?? commands, plan.from);
    }
    this.parts?.dropLongBuffer();
    if (openCallBegan !== NO_OPEN_CALL) {
      // The duration of the last command includes copying its large values.
      this.openCallBegan = NO_OPEN_CALL;
      if (executor.large.active)
        executor.finishLarge(reply, this.lastReplyAt, last, plan.hasTransactions ? this.hasChanged : last.isWrite);
      this.endInOrder(session, last, args[next - 1], openCallBegan);
    }
    this.recordCalls(session);
    if (next > plan.from && !plan.hasTransactions) this.calls.countProcessed(session, next - plan.from, last);
  }

  /**
   * Completes the last command of a batch in program order. Returns false if the batch must stop: the reply is an error
   * or large, or the command has large values to copy after the release, in which case `finish` completes the command.
   */
  private endInOrder(session: Session, command: Command, args: Args, began: number): boolean {
    const { executor, reply, lastReplyAt } = this;
    if (executor.large.active && executor.latched.shards.count > 0) {
      this.openCallBegan = began;
      return false;
    }
    executor.dependencies.ledger?.add(session, lastReplyAt, reply.pos, args.keyShard, args, null);
    return this.endCall(command, args, lastReplyAt, reply.pos - lastReplyAt, began);
  }

  /**
   * Counts a call and stops its timing. Everything else waits for `recordCalls`, so that other workers wait less.
   * Returns false if the reply is an error or large.
   */
  private endCall(command: Command, args: Args, start: number, replyBytes: number, began: number): boolean {
    const failed = this.calls.countReply(command, this.reply, start);
    this.followsTimed = began !== UNTIMED;
    if (began !== UNTIMED) this.keep(command, args, replyBytes, this.stopTiming(command, began));
    else if (replyBytes >= LARGE_CALL_BYTES) this.keep(command, args, replyBytes, Number.NaN);
    return !failed && replyBytes < LARGE_CALL_BYTES;
  }

  /** Returns the time since `began` in ms, and adds that time to the totals of the batch. */
  private stopTiming(command: Command, began: number): number {
    const { timing } = this.calls;
    const ms = timing.stop(began);
    this.timedMs += ms;
    if (timing.isExact(command.id)) this.exactMs += ms;
    return ms;
  }

  private keep(command: Command, args: Args, replyBytes: number, ms: number): void {
    const call = (this.kept[this.keptCount++] ??= { command, args, ms: Number.NaN, isExact: false, replyBytes });
    call.command = command;
    call.args = args;
    call.replyBytes = replyBytes;
    call.ms = ms;
    call.isExact = this.calls.timing.isExact(command.id);
  }

  /** Records the timed and the large calls of the batch. Their arguments must still be valid. */
  recordCalls(client: SlowLogClient): void {
    const { timing } = this.calls;
    for (let i = 0; i < this.keptCount; i++) {
      const { command, args, ms, isExact, replyBytes } = this.kept[i];
      // A sorted batch copies large values after its last command, so each large reply gets its share of that time.
      const isCopied = replyBytes >= LARGE_CALL_BYTES && this.plan.order === 'sorted';
      const copyMs = isCopied ? (timing.msSinceReading() * replyBytes) / this.runs.bytes : 0;
      if (Number.isNaN(ms)) timing.end(command, args, UNTIMED, client, replyBytes, BATCHED);
      // The time of a cross-shard command counts for all shards of its batch.
      else timing.record(command, args, ms + copyMs, isExact, client, replyBytes, BATCHED, this.plan.shards);
    }
    this.keptCount = 0;
  }

  /**
   * Adds the time since `beginHold` to the utilization of the latches. Exactly timed calls count in every batch, so
   * that a rare slow command is neither missed nor multiplied.
   */
  private countHold(): void {
    const { ids, count } = this.executor.latched.shards;
    let ms = this.exactMs;
    if (this.untilSample === 0) ms += BATCHES_PER_SAMPLE * (this.calls.timing.now() - this.holdBeganMs - ms);
    for (let i = 0; ms > 0 && i < count; i++) this.calls.server.shardLoads.addHeld(ids[i], ms * 1000);
  }
}
