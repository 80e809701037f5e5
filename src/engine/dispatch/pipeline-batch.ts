/**
 * Runs neighbouring commands of a pipeline that use the same shard under one acquisition of its latch. The checks of
 * the gate, the latch and the beginning of a command are done once per batch, because their results cannot change while
 * the latch is held (rule "decide under the latch"). The state word is the exception: a command can use up the snapshot
 * memory. It is checked after each command.
 *
 * Only commands that neither wait nor are refused qualify: plain commands of one key with short arguments, of a client
 * without transaction, subscriptions or tracking, while no client watches keys of the shard, waits for them or
 * subscribes to keyspace events. All others go through `Dispatcher.dispatchCommand` one by one.
 *
 * Invariant 1: each command reserves memory, writes records and publishes as if it were alone. All commands of a batch
 *              see the same time.
 * Invariant 2: the batch ends if another thread wants the latch, if a long value must be copied, or if the journal
 *              falls behind: under the latch nothing is written to a file, copied at length or waited for.
 * Invariant 3: a batch has at most as many commands as PipelineReader parses at once. With slow commands, all of which
 *              are timed, it ends after the one that passes MAX_MS.
 */

import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { GENERATION_BITS, PROCESS_BITS } from '../../storage/shard/shared-memory.ts';
import type { User } from '../acl/user.ts';
import type { Command } from '../api/command.ts';
import type { CommandContext } from '../api/command-context.ts';
import { mayRun } from '../api/session/permission.ts';
import type { Placement } from '../api/session/placement.ts';
import { REPLY_MODE } from '../api/session/reply-mode.ts';
import type { Session } from '../api/session/session.ts';
import type { CommandStats } from '../stats/command-stats.ts';
import { COUNTER } from '../stats/server-counters.ts';
import { SPIN_MICROS } from './command-latches.ts';
import type { CommandTiming } from './command-timing.ts';
import type { Executor } from './executor.ts';
import type { GateFacts } from './gate.ts';
import { MAX_COMMANDS, type PipelineReader } from './pipeline-reader.ts';
import type { CommandReplies } from './replies/command-replies.ts';

const COMMANDS_PROCESSED = COUNTER.commandsProcessed;
/** Commands with longer arguments run alone, because they keep the latch longer. */
const MAX_BYTES = 1024;
/** Milliseconds for which a batch of timed commands keeps the latch: no longer than other threads spin for it. */
const MAX_MS = SPIN_MICROS / 1000;
const MINUS = 45;
/** The time of an untimed command. */
const UNTIMED = -1;

/** What the dispatcher adds. */
export interface PipelineHost {
  /** See Dispatcher. */
  readonly generation: number;
  readonly placement: Placement | null;
  renew(stateBits: number): void;
  countUse(session: Session, shard: number, commands: number): void;
  /**
   * Returns true if commands of this shard may run in batches. They may not while clients use MONITOR, near a memory
   * limit, or if another worker serves the shard.
   */
  admitsBatch(shard: number): boolean;
}

/** One worker's runner of batches. `run` takes and releases the latch itself. */
export class PipelineBatch {
  private readonly executor: Executor;
  private readonly ctx: CommandContext;
  private readonly facts: GateFacts;
  private readonly reply: ReplyWriter;
  private readonly counters: Float64Array;
  private readonly commandStats: CommandStats;
  private readonly timing: CommandTiming;
  /** The number of calls until the next timed one, by command id (CommandTiming). */
  private readonly untimedCalls: Int32Array;
  private readonly replies: CommandReplies;
  private readonly host: PipelineHost;
  /** The time of each command in milliseconds, or UNTIMED, by its index in the pipeline. */
  private readonly took = new Float64Array(MAX_COMMANDS);
  /** The result of CommandTiming.isExact, by index in the pipeline. */
  private readonly exact = new Uint8Array(MAX_COMMANDS);
  /** The size of a timed command's reply, by index in the pipeline. */
  private readonly replyBytes = new Int32Array(MAX_COMMANDS);
  /** Where the reply of the last command begins. */
  lastReplyAt = 0;
  private stateBits = 0;
  /** The client's user, if its rights must be checked. */
  private restricted: User | null = null;
  /** The next command may join. */
  private continues = false;
  /** When the first timed command of the batch began, and when the last command ended, if it was timed; else 0. */
  private firstBeganMs = 0;
  private lastEndedMs = 0;

  constructor(parts: {
    executor: Executor;
    facts: GateFacts;
    reply: ReplyWriter;
    counters: Float64Array;
    commandStats: CommandStats;
    timing: CommandTiming;
    replies: CommandReplies;
    host: PipelineHost;
  }) {
    this.executor = parts.executor;
    this.ctx = parts.executor.ctx;
    this.facts = parts.facts;
    this.reply = parts.reply;
    this.counters = parts.counters;
    this.commandStats = parts.commandStats;
    this.timing = parts.timing;
    this.untimedCalls = parts.timing.countdown;
    this.replies = parts.replies;
    this.host = parts.host;
  }

  /**
   * Runs command `from` of the pipeline and as many of the next ones as possible, until the replies pass `stopAt`.
   * There must be a next one. Returns the number of commands that ran. After 0 the caller dispatches the command.
   */
  run(session: Session, pipeline: PipelineReader, from: number, stopAt: number): number {
    const { commands, args: all, count } = pipeline;
    const first = commands[from];
    const second = commands[from + 1];
    if (
      !this.isBatchable(first, all[from]) ||
      !this.isBatchable(second, all[from + 1]) ||
      !this.sessionAllowsBatch(session)
    )
      return 0;
    this.stateBits = this.facts.stateBits();
    if ((this.stateBits & (first!.gateBits | second!.gateBits)) !== 0) return 0;
    if ((this.stateBits & GENERATION_BITS) !== this.host.generation) this.host.renew(this.stateBits);
    this.restricted = session.user.isUnrestricted ? null : session.user;
    if (this.host.placement?.beginBatch(session, this.stateBits) === false) return 0;
    if (!this.isAllowed(session, first!, all[from])) return 0;
    let i = from;
    do {
      const shard = all[i].keyShard;
      if (!this.host.admitsBatch(shard) || !this.open(session, shard, all[i])) break;
      i = this.underLatch(session, pipeline, i, stopAt, shard);
    } while (this.continues && i < count && this.canJoin(session, commands[i], all[i]));
    return i - from;
  }

  /**
   * Runs the commands from `from` on that use `shard`, whose latch is held, and releases the latch. Returns the index
   * of the next command.
   */
  private underLatch(session: Session, pipeline: PipelineReader, from: number, stopAt: number, shard: number): number {
    const { commands, args: all, count } = pipeline;
    const { executor, ctx, reply, commandStats } = this;
    const latch = executor.latching.latches[shard];
    let i = from;
    let failed = false;
    let continues = false;
    let start = reply.pos;
    this.firstBeganMs = this.lastEndedMs = 0;
    do {
      const command = commands[i]!;
      continues = !command.isWrite || !ctx.records.isBehind(shard, ctx.monotonicMs);
      if (!continues) break;
      start = reply.pos;
      if (--this.untimedCalls[command.id] < 0) {
        this.stepTimed(shard, command, all[i], i);
      } else {
        this.step(shard, command, all[i]);
        this.took[i] = UNTIMED;
        this.lastEndedMs = 0;
      }
      i++;
      executor.batch.replies?.add(session, start, reply.pos);
      failed = reply.pos > start && reply.buf[start] === MINUS;
      if (!failed) commandStats.called(command.id, 0, false);
      continues =
        !failed &&
        !ctx.large.active &&
        !latch.isSought() &&
        executor.isStateUnchanged() &&
        this.lastEndedMs - this.firstBeganMs <= MAX_MS &&
        reply.pos <= stopAt;
    } while (continues && i < count && all[i].keyShard === shard && this.canJoin(session, commands[i], all[i]));
    latch.release();
    this.continues = continues;
    if (i > from) this.finish(session, pipeline, from, i, start, failed);
    return i;
  }

  /**
   * Records the statistics of commands `from` to `to` - 1, after the release. The reply of the last one begins at
   * `start`.
   */
  private finish(
    session: Session,
    pipeline: PipelineReader,
    from: number,
    to: number,
    start: number,
    failed: boolean,
  ): void {
    const { commands, args } = pipeline;
    const last = commands[to - 1]!;
    this.counters[COMMANDS_PROCESSED] += to - from;
    session.newCommands += to - from;
    this.host.countUse(session, args[from].keyShard, to - from);
    session.lastCommand = last.id;
    this.lastReplyAt = start;
    if (this.ctx.large.active) this.executor.finishLarge(this.reply, start, last);
    if (failed) this.replies.countFailure(last, start);
    for (let i = from; i < to; i++) {
      if (this.took[i] !== UNTIMED)
        this.timing.ended(commands[i]!, args[i], this.took[i], this.exact[i] === 1, session, this.replyBytes[i]);
    }
  }

  private canJoin(session: Session, command: Command | null, args: Args): boolean {
    return (
      this.isBatchable(command, args) &&
      (this.stateBits & command!.gateBits) === 0 &&
      this.isAllowed(session, command!, args)
    );
  }

  /**
   * Returns true if the placement and the user's rights allow the command. If not, it is left to the dispatcher, which
   * refuses it.
   */
  private isAllowed(session: Session, command: Command, args: Args): boolean {
    if (this.host.placement?.admitsBatch(session, command, args.keySlot) === false) return false;
    return this.restricted === null || mayRun(this.restricted, command, args, session.db);
  }

  /** Returns true if this command can be part of a batch. */
  private isBatchable(command: Command | null, args: Args): boolean {
    return (
      command?.fitsPipelineBatch === true &&
      args.located !== 0 &&
      args.ends[args.count - 1] - args.starts[0] <= MAX_BYTES &&
      command.arityFits(args.count)
    );
  }

  /** Runs the checks of the gate that depend on the session. */
  private sessionAllowsBatch(session: Session): boolean {
    return (
      session.authenticated &&
      session.multi === null &&
      !session.hasMode &&
      session.tracking === null &&
      !session.isSubscriber &&
      session.replyMode === REPLY_MODE.on
    );
  }

  /**
   * Takes the latch and begins the batch. Returns false if the latch is busy, or the commands need more than a batch
   * does for them.
   */
  private open(session: Session, shard: number, args: Args): boolean {
    const { executor, ctx } = this;
    ctx.held[0] = shard;
    ctx.heldCount = 1;
    executor.gateBits = this.stateBits & PROCESS_BITS;
    if (!executor.latching.latches[shard].tryAcquire()) return false;
    if (!executor.checkState()) return false;
    const now = executor.enterShards();
    ctx.begin(args, this.reply, session.db, now, session.noTouch);
    if (ctx.rules !== null || ctx.listening !== 0 || executor.isAhead) {
      executor.latching.latches[shard].release();
      return false;
    }
    ctx.reads?.begin(session, false);
    executor.touch(shard);
    return true;
  }

  /** Works like `step` for a timed command. `finish` records the time after the latch is released. */
  private stepTimed(shard: number, command: Command, args: Args, index: number): void {
    const { timing } = this;
    timing.recount(command.id);
    this.exact[index] = timing.isExact(command.id) ? 1 : 0;
    const began = this.lastEndedMs === 0 ? timing.now() : this.lastEndedMs;
    if (this.firstBeganMs === 0) this.firstBeganMs = began;
    const start = this.reply.pos;
    this.step(shard, command, args);
    this.replyBytes[index] = this.reply.pos - start;
    this.lastEndedMs = timing.now();
    this.took[index] = this.lastEndedMs - began;
  }

  /** Runs one command under the latch. */
  private step(shard: number, command: Command, args: Args): void {
    const { executor, ctx, reply } = this;
    ctx.hashes[command.firstKey] = args.keyHash;
    ctx.shardOfArg[command.firstKey] = shard;
    ctx.beginNext(args);
    const start = reply.pos;
    executor.runCommand(command, args, reply);
    if (executor.publish()) executor.batch.markWrite(command, start);
  }
}
