/**
 * Runs the commands of pipelines by shard: one *hold* of a latch serves the next commands of several clients.
 *
 *   lane a   SET →0   SET →1   SET →1   SET →0          hold of shard 0:  a, b, b
 *   lane b   GET →0   GET →0   GET →1   PING            hold of shard 1:  a, a, b
 *                                                       hold of shard 0:  a            PING is left to the dispatcher
 *
 * The gate, the latch and the beginning of an operation are paid once per hold, because their results cannot change
 * while the latch is held (rule "decide under the latch"). The state word is the exception: a command can use up the
 * snapshot memory. It is checked after each command.
 *
 * Only commands that neither wait nor are refused qualify (`canRunNext`). A lane stops at the first other one, and its
 * owner goes on with `Dispatcher.dispatchCommand`.
 *
 * Invariant 1: the commands of a lane run in their order, each after the one before is published. Only different
 *              clients overtake each other, and no client has a reply before its lane is done.
 * Invariant 2: each command reserves memory, writes records and publishes as if it were alone. All commands of a hold
 *              see the same time.
 * Invariant 3: a hold ends if another thread wants the latch, if a long value must be copied, or if the journal falls
 *              behind: under the latch nothing is written to a file, copied at length or waited for.
 * Invariant 4: a hold ends after HOLD_BYTES. With slow commands, all of which are timed, it ends after the one that
 *              passes MAX_MS.
 */

import type { Latch } from '../../../../native-free-shm/sync/latch.ts';
import type { Args } from '../../../resp/args.ts';
import { GENERATION_BITS, PROCESS_BITS } from '../../../storage/shard/shared-memory.ts';
import type { Command } from '../../api/command.ts';
import type { CommandContext } from '../../api/command-context.ts';
import { mayRun } from '../../api/session/permission.ts';
import type { Placement } from '../../api/session/placement.ts';
import { REPLY_MODE } from '../../api/session/reply-mode.ts';
import type { Session } from '../../api/session/session.ts';
import type { CommandStats } from '../../stats/command-stats.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import { SPIN_MICROS } from '../command-latches.ts';
import type { CommandTiming } from '../command-timing.ts';
import type { Executor } from '../executor.ts';
import type { GateFacts } from '../gate.ts';
import type { CommandReplies } from '../replies/command-replies.ts';
import type { Lane } from './lane.ts';

/** A set of lanes is the bits of one word. */
export const MAX_LANES = 32;
/** Commands with longer arguments run alone, because they keep the latch longer. */
export const MAX_COMMAND_BYTES = 1024;
/** A command counts with its arguments and this much more, for its time as for the memory that it may take. */
const BYTES_PER_COMMAND = 256;
/** This allows 16 of the longest commands, or about 64 short ones. */
const HOLD_BYTES = 20 * 1024;
/** With maxmemory, a hold begins only if this much more would fit. */
const HOLD_CAPACITY_BYTES = 32 * 1024;
/** Milliseconds for which timed commands keep the latch: no longer than other threads spin for it. */
const MAX_MS = SPIN_MICROS / 1000;
/** `runSome` returns after this many commands, so that its caller can read the clock. */
const COMMANDS_PER_CALL = 128;
/** Lanes stop running together when they keep this many bytes of replies. */
const MAX_KEPT_BYTES = 2 ** 20;
const COMMANDS_PROCESSED = COUNTER.commandsProcessed;
const MINUS = 45;
const NO_SHARD = -1;

/** What the dispatcher adds. */
export interface SchedulerHost {
  /** See Dispatcher. */
  readonly generation: number;
  readonly placement: Placement | null;
  renew(stateBits: number): void;
  countUse(session: Session, shard: number, commands: number): void;
  /** Returns true if another worker runs the commands of this shard. */
  isForwarded(shard: number): boolean;
  /** Returns false while clients use MONITOR, or if `bytes` more would pass a memory limit. It may evict keys. */
  admitsHold(bytes: number): boolean;
}

export interface ShardSchedulerDeps {
  executor: Executor;
  facts: GateFacts;
  counters: Float64Array;
  commandStats: CommandStats;
  timing: CommandTiming;
  replies: CommandReplies;
  host: SchedulerHost;
}

/** A call that was timed under the latch, and is recorded after the release. */
interface TimedCall {
  lane: Lane;
  index: number;
  ms: number;
  /** See CommandTiming.isExact. */
  isExact: boolean;
  replyBytes: number;
}

/** Returns true if the form of a command lets it run under a latch that is kept over several commands. */
function canShareLatch(command: Command | null, args: Args): boolean {
  return (
    command?.sharesLatch === true &&
    args.located !== 0 &&
    args.ends[args.count - 1] - args.starts[0] <= MAX_COMMAND_BYTES &&
    command.arityFits(args.count)
  );
}

/** One worker's scheduler. Its methods take and release the latches themselves. */
export class ShardScheduler {
  private readonly executor: Executor;
  private readonly ctx: CommandContext;
  private readonly latches: readonly Latch[];
  private readonly facts: GateFacts;
  private readonly counters: Float64Array;
  private readonly commandStats: CommandStats;
  private readonly timing: CommandTiming;
  /** The number of calls until the next timed one, by command id (CommandTiming). */
  private readonly untimedCalls: Int32Array;
  private readonly replies: CommandReplies;
  private readonly host: SchedulerHost;
  /** The state that all checks of clients and commands have seen. */
  private stateBits = 0;

  // The lanes that run together.
  private readonly lanes: Lane[] = [];
  private laneCount = 0;
  /** By shard, the set of lanes whose next command needs it. */
  private readonly waiting: Int32Array;
  private waitingCount = 0;
  private lastShard = 0;
  private keptBytes = 0;
  /** By lane, the number of its commands in the running hold. */
  private readonly ran = new Int32Array(MAX_LANES);

  // The running hold.
  private bytesLeft = 0;
  /** False once it must end. */
  private continues = false;
  /** True if it has ended because writes must wait for a journal. */
  private isJournalBehind = false;
  private hasFailed = false;
  private readonly timed: TimedCall[] = [];
  private timedCount = 0;
  /** When its first timed command began, and when its last command ended, if that was timed; else 0. */
  private firstBeganMs = 0;
  private lastEndedMs = 0;

  constructor(deps: ShardSchedulerDeps) {
    this.executor = deps.executor;
    this.ctx = deps.executor.ctx;
    this.latches = deps.executor.latching.latches;
    this.facts = deps.facts;
    this.counters = deps.counters;
    this.commandStats = deps.commandStats;
    this.timing = deps.timing;
    this.untimedCalls = deps.timing.countdown;
    this.replies = deps.replies;
    this.host = deps.host;
    this.waiting = new Int32Array(this.latches.length);
  }

  // ---- one lane

  /**
   * Runs as many of the parsed commands of a lane as possible, if the next two qualify. Returns their number. After 0
   * the caller dispatches the next command.
   */
  runAlone(lane: Lane): number {
    const { commands, args, count } = lane.pipeline;
    const from = lane.next;
    if (from + 1 >= count || !canShareLatch(commands[from + 1], args[from + 1])) return 0;
    this.readState();
    if (!this.admitsClient(lane.session!)) return 0;
    while (this.canRunNext(lane) && this.host.admitsHold(HOLD_CAPACITY_BYTES)) {
      const shard = args[lane.next].keyShard;
      if (!this.latches[shard].tryAcquire() || !this.beginHold(shard, lane)) break;
      const ran = this.runLane(lane, shard);
      this.endHold(shard, lane);
      this.count(lane, shard, ran);
      if (!this.continues) break;
    }
    return lane.next - from;
  }

  // ---- several lanes

  /** Begins a set of lanes that run together. */
  begin(): void {
    if (this.waitingCount > 0) this.waiting.fill(0);
    this.laneCount = this.waitingCount = this.keptBytes = 0;
    this.readState();
  }

  /**
   * Adds a lane with parsed commands, if the first qualifies. At most MAX_LANES may be added. After true the caller
   * must have it keep its replies before `runSome`.
   */
  add(lane: Lane): boolean {
    if (!this.admitsClient(lane.session!) || !this.canRunNext(lane)) return false;
    this.lanes[this.laneCount] = lane;
    this.enqueue(this.laneCount++);
    return true;
  }

  /** Runs commands of the lanes for a short time. Returns true if it can go on. */
  runSome(): boolean {
    const { counters } = this;
    const until = counters[COMMANDS_PROCESSED] + COMMANDS_PER_CALL;
    while (this.waitingCount > 0 && this.keptBytes < MAX_KEPT_BYTES) {
      if (this.facts.stateBits() !== this.stateBits || !this.host.admitsHold(HOLD_CAPACITY_BYTES)) return false;
      const shard = this.takeLatch();
      if (shard === NO_SHARD) return false;
      this.runShard(shard);
      if (this.isJournalBehind) return false;
      if (counters[COMMANDS_PROCESSED] >= until || this.lastEndedMs - this.firstBeganMs > MAX_MS) return true;
    }
    return false;
  }

  private enqueue(number: number): void {
    const { pipeline, next } = this.lanes[number];
    this.waiting[pipeline.args[next].keyShard] |= 1 << number;
    this.waitingCount++;
  }

  /**
   * Takes the latch of any shard that a lane waits for, and returns the shard. Shards take turns, so that lanes gather
   * at each. If all are busy, it spins as long as the lanes would one by one, and may then return NO_SHARD.
   */
  private takeLatch(): number {
    const { waiting, latches } = this;
    for (let spins = 0; spins < this.waitingCount; spins++) {
      let first = NO_SHARD;
      for (let i = 0, shard = this.lastShard; i < waiting.length; i++) {
        if (++shard === waiting.length) shard = 0;
        if (waiting[shard] === 0) continue;
        // A failed attempt would take the cache line from the holder.
        if (latches[shard].holder() === 0 && latches[shard].tryAcquire()) return (this.lastShard = shard);
        if (first === NO_SHARD) first = shard;
      }
      if (spins === 0) this.counters[COUNTER.latchCollisions]++;
      if (latches[first].acquireSpin(SPIN_MICROS)) return (this.lastShard = first);
    }
    return NO_SHARD;
  }

  /** Runs one hold of a latched shard. If it cannot begin, the lanes that wait for the shard stop. */
  private runShard(shard: number): void {
    const { lanes, waiting, ran } = this;
    const all = waiting[shard];
    let left = all;
    let lane = lanes[lowestOf(all)];
    if (!this.beginHold(shard, lane)) {
      for (; left !== 0; left &= left - 1) this.waitingCount--;
      waiting[shard] = 0;
      return;
    }
    do {
      const number = lowestOf(left);
      left &= left - 1;
      lane = lanes[number];
      this.keptBytes -= lane.reply.pos;
      ran[number] = this.runLane(lane, shard);
      lane.keepEffects();
    } while (left !== 0 && this.continues);
    this.endHold(shard, lane);
    waiting[shard] = left;
    for (let served = all ^ left; served !== 0; served &= served - 1) this.advance(lowestOf(served), shard);
  }

  /** Finds the next shard of a lane that has had its part of a hold, or lets it stop. */
  private advance(number: number, shard: number): void {
    const lane = this.lanes[number];
    this.count(lane, shard, this.ran[number]);
    lane.keptCount += this.ran[number];
    this.keptBytes += lane.reply.pos;
    this.waitingCount--;
    if (lane.next === lane.pipeline.count && lane.pos < lane.end && lane.reply.pos <= lane.stopAt) lane.parse();
    if (this.canRunNext(lane)) this.enqueue(number);
  }

  // ---- what qualifies

  private readState(): void {
    const bits = (this.stateBits = this.facts.stateBits());
    if ((bits & GENERATION_BITS) !== this.host.generation) this.host.renew(bits);
  }

  /** Runs the checks of the gate that depend on the session. No command that qualifies changes their results. */
  private admitsClient(session: Session): boolean {
    return (
      session.authenticated &&
      session.multi === null &&
      !session.hasMode &&
      session.tracking === null &&
      !session.isSubscriber &&
      session.replyMode === REPLY_MODE.on &&
      this.host.placement?.beginBatch(session, this.stateBits) !== false
    );
  }

  /**
   * Returns true if the lane has a parsed command that qualifies. One that the state, the placement or the user's
   * rights forbid is left to the dispatcher, which refuses it.
   */
  private canRunNext({ pipeline, next, session, reply, stopAt }: Lane): boolean {
    if (next === pipeline.count || reply.pos > stopAt) return false;
    const command = pipeline.commands[next];
    const args = pipeline.args[next];
    const { user, db } = session!;
    return (
      canShareLatch(command, args) &&
      (this.stateBits & command!.gateBits) === 0 &&
      !this.host.isForwarded(args.keyShard) &&
      this.host.placement?.admitsBatch(session!, command!, args.keySlot) !== false &&
      (user.isUnrestricted || mayRun(user, command!, args, db))
    );
  }

  // ---- a hold

  /** Begins a hold of a latched shard. Returns false, and releases the latch, if its commands would have to wait. */
  private beginHold(shard: number, { pipeline, next, reply }: Lane): boolean {
    const { executor, ctx } = this;
    ctx.held[0] = shard;
    ctx.heldCount = 1;
    this.firstBeganMs = this.lastEndedMs = 0;
    this.isJournalBehind = this.hasFailed = false;
    executor.gateBits = this.stateBits & PROCESS_BITS;
    if (!executor.checkState()) return false;
    ctx.begin(pipeline.args[next], reply, 0, executor.enterShards(), false);
    if (executor.isAhead || executor.hasObstacles) {
      executor.latching.release();
      return false;
    }
    this.bytesLeft = HOLD_BYTES;
    this.continues = true;
    return true;
  }

  /** Runs the next commands of a lane while they use the latched shard. The first qualifies. Returns their number. */
  private runLane(lane: Lane, shard: number): number {
    const { ctx } = this;
    const { pipeline, next: from } = lane;
    const session = lane.session!;
    ctx.beginClient(lane.reply, session.db, session.noTouch);
    if (ctx.rules === null) this.executor.touch(shard);
    do {
      const command = pipeline.commands[lane.next]!;
      if (command.isWrite && ctx.records.isBehind(shard, ctx.monotonicMs)) {
        this.isJournalBehind = true;
        this.continues = false;
      } else this.runNext(lane, shard, command, pipeline.args[lane.next]);
    } while (
      this.continues &&
      lane.next < pipeline.count &&
      pipeline.args[lane.next].keyShard === shard &&
      this.canRunNext(lane)
    );
    return lane.next - from;
  }

  /** Runs one command under the latch, and decides whether the hold continues. */
  private runNext(lane: Lane, shard: number, command: Command, args: Args): void {
    const { executor, ctx } = this;
    const { reply } = lane;
    const start = reply.pos;
    const call = --this.untimedCalls[command.id] < 0 ? this.beginTimed(lane, command) : null;
    ctx.hashes[command.firstKey] = args.keyHash;
    ctx.shardOfArg[command.firstKey] = shard;
    ctx.beginNext(args);
    // A blocked client that the last command has served has left its own name there.
    ctx.reads?.begin(lane.session!, false);
    if (ctx.rules !== null) executor.touchRuled(command, args);
    executor.runCommand(command, args, reply);
    if (executor.publish()) executor.batch.markWrite(command, start);
    executor.batch.replies?.add(lane.session!, start, reply.pos);
    lane.lastReplyBytes = reply.pos - start;
    lane.next++;
    if (call === null) this.lastEndedMs = 0;
    else this.endTimed(call);
    this.hasFailed = reply.pos > start && reply.buf[start] === MINUS;
    if (!this.hasFailed) this.commandStats.called(command.id, 0, false);
    this.bytesLeft -= args.ends[args.count - 1] - args.starts[0] + BYTES_PER_COMMAND;
    this.continues =
      this.bytesLeft > 0 &&
      !this.hasFailed &&
      !ctx.large.active &&
      !this.latches[shard].isSought() &&
      executor.isStateUnchanged() &&
      (ctx.listening === 0 || executor.isShardUnchanged(shard)) &&
      this.lastEndedMs - this.firstBeganMs <= MAX_MS;
  }

  /** Returns the entry for a call that begins now. Its `ms` is the uptime until `endTimed`. */
  private beginTimed(lane: Lane, { id }: Command): TimedCall {
    const { timing, timed } = this;
    if (this.timedCount === timed.length) timed.push({ lane, index: 0, ms: Number.NaN, isExact: false, replyBytes: 0 });
    const call = timed[this.timedCount++];
    timing.recount(id);
    call.lane = lane;
    call.index = lane.next;
    call.isExact = timing.isExact(id);
    call.ms = this.lastEndedMs === 0 ? timing.now() : this.lastEndedMs;
    if (this.firstBeganMs === 0) this.firstBeganMs = call.ms;
    return call;
  }

  private endTimed(call: TimedCall): void {
    this.lastEndedMs = this.timing.now();
    call.ms = this.lastEndedMs - call.ms;
    call.replyBytes = call.lane.lastReplyBytes;
  }

  /** Releases the latch, and does what had to wait for that. `last` is the lane that ran last. */
  private endHold(shard: number, last: Lane): void {
    this.latches[shard].release();
    if (this.hasFailed || this.ctx.large.active) this.finishReply(last);
    for (let i = 0; i < this.timedCount; i++) {
      const { lane, index, ms, isExact, replyBytes } = this.timed[i];
      const { commands, args } = lane.pipeline;
      this.timing.ended(commands[index]!, args[index], ms, isExact, lane.session!, replyBytes);
    }
    this.timedCount = 0;
  }

  /** Copies the long values into the last reply of a lane, or counts its error. */
  private finishReply(lane: Lane): void {
    const { reply } = lane;
    const command = lane.pipeline.commands[lane.next - 1]!;
    const start = reply.pos - lane.lastReplyBytes;
    if (this.ctx.large.active) this.executor.finishLarge(reply, start, command);
    if (this.hasFailed) this.replies.countFailure(command, reply, start);
    lane.lastReplyBytes = reply.pos - start;
  }

  /** Moves a lane past the commands that it has run in a hold, and counts them. */
  private count(lane: Lane, shard: number, commands: number): void {
    if (commands === 0) return;
    const { pipeline, next } = lane;
    const session = lane.session!;
    lane.pos = pipeline.ends[next - 1];
    this.counters[COMMANDS_PROCESSED] += commands;
    session.newCommands += commands;
    session.lastCommand = pipeline.commands[next - 1]!.id;
    this.host.countUse(session, shard, commands);
  }
}

/** Returns the lowest number in a set of lanes that is not empty. */
function lowestOf(lanes: number): number {
  return 31 - Math.clz32(lanes & -lanes);
}
