/**
 * A *hold*: neighbouring commands of a pipeline run under one acquisition of the latches of all their shards.
 *
 * The latches and the beginning of an operation are paid once, because what `begin` reads cannot change while a latch
 * is held (rule "decide under the latch"). The state word is the exception: a command can use up the snapshot memory.
 * It is checked after each command.
 *
 * Invariant 1: each command uses one shard, and reserves memory, writes records and publishes as if it were alone. All
 *              commands of a hold see the same time.
 * Invariant 2: a hold ends after a command whose latch another thread wants, or whose long value must be copied. With
 *              slow commands, all of which are timed, it ends after the one that passes MAX_MS.
 * Invariant 3: a shard with blocked clients is written in a hold of its own, because serving them takes more latches.
 */

import type { Latch } from '../../../native-free-shm/sync/latch.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { INTEREST } from '../../storage/shard/shared-memory.ts';
import type { Command } from '../api/command.ts';
import type { CommandContext } from '../api/command-context.ts';
import type { Session } from '../api/session/session.ts';
import type { CommandStats } from '../stats/command-stats.ts';
import { COUNTER } from '../stats/server-counters.ts';
import type { SlowLogClient } from '../stats/slow-log.ts';
import { SPIN_MICROS } from './command-latches.ts';
import type { CommandTiming } from './command-timing.ts';
import type { Executor } from './executor.ts';
import { MAX_COMMANDS, type PipelineReader } from './pipeline-reader.ts';
import type { CommandReplies } from './replies/command-replies.ts';

/** Milliseconds for which timed commands keep the latches: no longer than other threads spin for them. */
const MAX_MS = SPIN_MICROS / 1000;
const COMMANDS_PROCESSED = COUNTER.commandsProcessed;
const WAITERS = INTEREST.waiters;
const MINUS = 45;

export interface HoldDeps {
  executor: Executor;
  reply: ReplyWriter;
  /** This thread's counters. */
  counters: Float64Array;
  commandStats: CommandStats;
  timing: CommandTiming;
  replies: CommandReplies;
}

/** A call that was timed under the latches, and is recorded after the release. */
interface TimedCall {
  index: number;
  ms: number;
  /** See CommandTiming.isExact. */
  isExact: boolean;
  replyBytes: number;
}

/** One worker's hold. After `begin` has returned true, `run` must follow. */
export class Hold {
  /** False if the last hold has ended for a reason that the dispatcher must see before the next command. */
  continues = false;
  /** True if the last hold has ended because its next read needs a latch of its own. */
  needsExclusive = false;
  /** Where the reply of the last command begins. */
  lastReplyAt = 0;
  private readonly deps: HoldDeps;
  private readonly executor: Executor;
  private readonly ctx: CommandContext;
  private readonly reply: ReplyWriter;
  private readonly latches: readonly Latch[];
  private readonly commandStats: CommandStats;
  /** The number of calls until the next timed one, by command id (CommandTiming). */
  private readonly untimedCalls: Int32Array;
  /** Its shards. `ctx.held` has only that of the running command. */
  private readonly shards = new Int32Array(MAX_COMMANDS);
  private shardCount = 0;
  private isShared = false;
  private hasFailed = false;
  private readonly timed: TimedCall[] = [];
  private timedCount = 0;
  /** When its first timed command began, and when its last timed command ended. */
  private firstBeganMs = 0;
  private lastEndedMs = 0;

  constructor(deps: HoldDeps) {
    this.deps = deps;
    this.executor = deps.executor;
    this.ctx = deps.executor.ctx;
    this.reply = deps.reply;
    this.latches = deps.executor.latching.latches;
    this.commandStats = deps.commandStats;
    this.untimedCalls = deps.timing.countdown;
  }

  /**
   * Takes or shares the latches of `ctx.held`. `args` is the first command. Returns false, with no latch, if one is
   * busy, if the state is no longer `executor.gateBits`, or if the commands may have to wait.
   */
  begin(session: Session, args: Args, isShared: boolean): boolean {
    const { executor, ctx } = this;
    if (!executor.latching.acquire(isShared) || !executor.checkState()) return false;
    if (!this.beginOperation(session, args, isShared)) {
      executor.latching.release();
      return false;
    }
    ctx.reads?.begin(session, false);
    for (let i = 0; i < ctx.heldCount; i++) {
      this.shards[i] = ctx.held[i];
      if (ctx.rules === null) executor.touch(ctx.held[i]);
    }
    this.shardCount = ctx.heldCount;
    ctx.heldCount = 1;
    this.isShared = isShared;
    this.needsExclusive = this.hasFailed = false;
    return true;
  }

  private beginOperation({ db, noTouch }: Session, args: Args, isShared: boolean): boolean {
    const { executor, ctx, reply } = this;
    if (isShared) return executor.sharedReads.begin(args, reply, db, noTouch);
    ctx.begin(args, reply, db, executor.enterShards(), noTouch);
    return !executor.isAhead && !executor.hasObstacles && (ctx.heldCount === 1 || (ctx.listening & WAITERS) === 0);
  }

  /**
   * Runs the commands from index `from` to `end` - 1, or fewer, and releases the latches. It stops when the replies
   * have passed `stopAt`. Returns the index of the next command. SLOWLOG names `client`.
   */
  run(
    session: Session,
    pipeline: PipelineReader,
    from: number,
    end: number,
    stopAt: number,
    client: SlowLogClient,
  ): number {
    const { commands, args: all } = pipeline;
    const { executor, ctx, reply } = this;
    let i = from;
    let continues = true;
    while (continues && i < end) {
      const command = commands[i]!;
      const args = all[i];
      const start = reply.pos;
      const isTimed = --this.untimedCalls[command.id] < 0;
      if (!(isTimed ? this.stepTimed(command, args, i) : this.step(command, args))) break;
      i++;
      this.lastReplyAt = start;
      if (!ctx.large.active) executor.batch.replies?.add(session, start, reply.pos);
      this.hasFailed = reply.pos > start && reply.buf[start] === MINUS;
      if (!this.hasFailed) this.commandStats.called(command.id, 0, false);
      continues =
        !this.hasFailed &&
        !ctx.large.active &&
        !this.latches[args.keyShard].isSought() &&
        executor.isStateUnchanged() &&
        ((ctx.listening & WAITERS) === 0 || this.outlastsWaiters(session)) &&
        (!isTimed || this.lastEndedMs - this.firstBeganMs <= MAX_MS) &&
        reply.pos <= stopAt;
    }
    for (let k = 0; k < this.shardCount; k++) this.latches[this.shards[k]].release();
    this.continues = continues;
    if (i > from) this.finish(session, pipeline, from, i, client);
    return i;
  }

  /** Runs one command. Returns false if it is a read that needs a latch of its own. */
  private step(command: Command, args: Args): boolean {
    const { executor, ctx, reply } = this;
    ctx.held[0] = ctx.shardOfArg[command.firstKey] = args.keyShard;
    ctx.hashes[command.firstKey] = args.keyHash;
    ctx.beginNext(args);
    if (ctx.rules !== null) executor.touchRuled(command, args);
    if (this.isShared) return !(this.needsExclusive = !executor.sharedReads.run(command, args, reply));
    const start = reply.pos;
    executor.runCommand(command, args, reply);
    if (executor.publish()) executor.batch.markWrite(command, start);
    return true;
  }

  /** Works like `step` for a timed command, which has this index in its pipeline. */
  private stepTimed(command: Command, args: Args, index: number): boolean {
    const { timed, timedCount, reply } = this;
    const { timing } = this.deps;
    timing.recount(command.id);
    const isExact = timing.isExact(command.id);
    const beganMs = timedCount > 0 && timed[timedCount - 1].index === index - 1 ? this.lastEndedMs : timing.now();
    if (timedCount === 0) this.firstBeganMs = beganMs;
    const start = reply.pos;
    if (!this.step(command, args)) return false;
    this.lastEndedMs = timing.now();
    const call = (timed[this.timedCount++] ??= { index, ms: Number.NaN, isExact, replyBytes: 0 });
    call.index = index;
    call.ms = this.lastEndedMs - beganMs;
    call.isExact = isExact;
    call.replyBytes = reply.pos - start;
    return true;
  }

  /** Returns true if the hold can go on after a command that may have served blocked clients. */
  private outlastsWaiters(session: Session): boolean {
    // Such a client has left its own name there.
    this.ctx.reads?.begin(session, false);
    return this.isShared || this.executor.isShardUnchanged(this.shards[0]);
  }

  /** Does what had to wait for the release, after the commands from index `from` to `to` - 1 have run. */
  private finish(
    session: Session,
    { commands, args }: PipelineReader,
    from: number,
    to: number,
    client: SlowLogClient,
  ): void {
    const { counters, replies, timing } = this.deps;
    const last = commands[to - 1]!;
    counters[COMMANDS_PROCESSED] += to - from;
    session.newCommands += to - from;
    session.lastCommand = last.id;
    if (this.ctx.large.active) {
      this.executor.finishLarge(this.reply, this.lastReplyAt, last);
      // The ledger would have taken the reply for an empty one before.
      this.executor.batch.replies?.add(session, this.lastReplyAt, this.reply.pos);
    }
    if (this.hasFailed) replies.countFailure(last, this.lastReplyAt);
    for (let i = 0; i < this.timedCount; i++) {
      const { index, ms, isExact, replyBytes } = this.timed[i];
      // The time is charged to this shard.
      this.ctx.held[0] = args[index].keyShard;
      timing.ended(commands[index]!, args[index], ms, isExact, client, replyBytes);
    }
    this.timedCount = 0;
  }
}
