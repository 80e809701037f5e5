/**
 * The accounting of call-statistics.ts for pipeline batches. Under the latches, it only increments counters and reads
 * the clock. `flush` records the durations after the latches are released, so that other workers wait less.
 */

import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { ReadonlyShardList } from '../../storage/shard/shard-list.ts';
import type { CommandInfo } from '../api/spec/command-info.ts';
import type { CommandStats } from '../stats/command-stats.ts';
import type { ShardLoads } from '../stats/shard-loads.ts';
import type { SlowLogClient } from '../stats/slow-log.ts';
import { type CallStatistics, isErrorReply, UNTIMED } from './call-statistics.ts';
import { CALLER, type CommandTiming, LARGE_CALL_BYTES } from './command-timing.ts';

const CLIENT = CALLER.client;
/** One in this many batches measures how long it holds its latches. A prime does not resonate with pipeline lengths. */
const BATCHES_PER_SAMPLE = 7;

/** A call that is recorded after the latches are released. `ms` is NaN for a large call that was not timed. */
interface KeptCall {
  command: CommandInfo;
  args: Args;
  ms: number;
  isExact: boolean;
  replyBytes: number;
}

/** Counts and times the calls of one pipeline batch at a time, and the time for which it holds exclusive latches. */
export class BatchedCalls {
  /** The total duration of the timed calls of the current or last batch. */
  timedMs = 0;
  private readonly calls: CallStatistics;
  private readonly timing: CommandTiming;
  private readonly commandStats: CommandStats;
  private readonly shardLoads: ShardLoads;
  private readonly latched: ReadonlyShardList;
  private readonly countdown: Int32Array;
  private readonly kept: KeptCall[] = [];
  private keptCount = 0;
  /** True if the last call was timed, so that the next call can reuse the clock reading as its start time. */
  private followsTimed = false;
  private isShared = false;
  /** The batch measures its holds if this is 0. */
  private untilSample = 1;
  private holdBeganMs = 0;
  /** The total duration of the exactly timed calls since `beginHold`. */
  private exactMs = 0;

  /** `latched` lists the shards that are latched at any moment. */
  constructor(calls: CallStatistics, latched: ReadonlyShardList) {
    this.calls = calls;
    this.timing = calls.timing;
    this.commandStats = calls.server.commandStats;
    this.shardLoads = calls.server.shardLoads;
    this.latched = latched;
    this.countdown = calls.timing.countdown;
  }

  beginBatch(isShared: boolean): void {
    this.timedMs = 0;
    this.isShared = isShared;
    if (!isShared) this.untilSample = (this.untilSample || BATCHES_PER_SAMPLE) - 1;
  }

  beginHold(): void {
    this.followsTimed = false;
    this.exactMs = 0;
    if (this.untilSample === 0 && !this.isShared) this.holdBeganMs = this.timing.now();
  }

  /**
   * Adds the time since `beginHold` to the utilization of the latches. Exactly timed calls count in every batch, so
   * that a rare slow command is neither missed nor multiplied.
   */
  endHold(): void {
    if (this.isShared) return;
    let ms = this.exactMs;
    if (this.untilSample === 0) ms += BATCHES_PER_SAMPLE * (this.timing.now() - this.holdBeganMs - ms);
    for (let i = 0; ms > 0 && i < this.latched.count; i++) this.shardLoads.addHeld(this.latched.ids[i], ms * 1000);
  }

  /** Starts timing a command, if it is due. Returns `began` for `endCall` or `endAnyCall`. */
  beginCall(command: CommandInfo): number {
    if (--this.countdown[command.id] < 0) return this.timing.begin(command.id, this.followsTimed);
    this.followsTimed = false;
    return UNTIMED;
  }

  /** Counts a completed command. Returns false and counts nothing if the reply is an error or large. */
  endCall(command: CommandInfo, args: Args, reply: ReplyWriter, start: number, began: number): boolean {
    const replyBytes = reply.pos - start;
    if (replyBytes >= LARGE_CALL_BYTES || isErrorReply(reply, start)) return false;
    this.commandStats.called(command.id, false);
    if (began !== UNTIMED) this.keep(command, args, replyBytes, began);
    return true;
  }

  /** Works like `endCall` for any reply. `replyBytes` includes large values that are not in the reply buffer yet. */
  endAnyCall(
    command: CommandInfo,
    args: Args,
    reply: ReplyWriter,
    start: number,
    replyBytes: number,
    began: number,
  ): void {
    this.calls.countReply(command, reply, start);
    if (began !== UNTIMED || replyBytes >= LARGE_CALL_BYTES) this.keep(command, args, replyBytes, began);
  }

  private keep(command: CommandInfo, args: Args, replyBytes: number, began: number): void {
    const call = (this.kept[this.keptCount++] ??= { command, args, ms: Number.NaN, isExact: false, replyBytes });
    call.command = command;
    call.args = args;
    call.replyBytes = replyBytes;
    call.ms = Number.NaN;
    if (began === UNTIMED) return;
    call.ms = this.timing.stop(began);
    call.isExact = this.timing.isExact(command.id);
    this.timedMs += call.ms;
    if (call.isExact) this.exactMs += call.ms;
    this.followsTimed = true;
  }

  /** Records the timed and the large calls of the batch. Their arguments must still be valid. */
  flush(client: SlowLogClient): void {
    for (let i = 0; i < this.keptCount; i++) {
      const { command, args, ms, isExact, replyBytes } = this.kept[i];
      if (Number.isNaN(ms)) this.timing.endLarge(command, args, client, replyBytes, CLIENT);
      else this.timing.record(command, args, ms, isExact, client, replyBytes, CLIENT, args.keyShard, true);
    }
    this.keptCount = 0;
  }
}
