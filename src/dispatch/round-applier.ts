/**
 * Applies committed rounds. Records run as in a replay: at time 0, so no key expires for them, and without a journal.
 *
 * Invariant 1: a round runs under one hold of its latches, so readers see a prefix of the log.
 */
import type { Command } from '../command-api/command.ts';
import type { ShardRange } from '../raft/core/raft-types.ts';
import { BadRoundError, partsOfRound, type RoundPart, timeOfRound } from '../raft/data-round.ts';
import type { Args } from '../resp/args.ts';
import { ReplyWriter } from '../resp/reply-writer.ts';
import { RequestReader } from '../resp/request-reader.ts';
import { SHARD_F64 } from '../shard/shared-memory.ts';
import type { Executor } from './executor.ts';
import { PipelineReader } from './pipeline-reader.ts';

const MINUS = 45;
/** A shard's time follows the leader's clock by at most this much. Else one wrong clock would stop time in the whole group. */
export const MOST_AHEAD_MS = 5000;

export class RoundApplier {
  private readonly executor: Executor;
  private readonly pipeline: PipelineReader;
  private readonly reader = new RequestReader();
  private readonly reply = new ReplyWriter();

  /** `executor`: its context has no takers, and only this object uses it. */
  constructor(executor: Executor) {
    const { ctx, commands } = executor;
    this.executor = executor;
    this.pipeline = new PipelineReader(executor, { lookup: (args) => commands.lookupOwn(args) });
    ctx.replaysRecords = ctx.obeysMaster = true;
    ctx.mayBlock = false;
    ctx.maxBulkBytes = this.reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;
  }

  /**
   * Applies the parts for `shards`. False: a latch is busy, nothing has happened, and the doorbell will ring. `priority` as in
   * Executor.executeWaiting. If it throws BadRoundError the latches stay taken (rule "half a change ends the process").
   */
  apply(round: Buffer, shards: ShardRange, nowMs: number, priority = false): boolean {
    const { executor } = this;
    const { ctx, latching } = executor;
    const parts = partsOfRound(round).filter(({ shard }) => shard >= shards.first && shard < shards.end);
    this.hold(parts);
    if (!latching.acquireWaiting(priority)) return false;
    ctx.loadedMs = this.enterShards(timeOfRound(round), shards, nowMs);
    ctx.begin(ctx.args, this.reply, 0, 0, false);
    for (const part of parts) this.applyPart(part);
    this.hold(parts);
    executor.publish();
    latching.release();
    return true;
  }

  /**
   * Moves the held shards to the leader's time, and returns their time. If this node leads next, what has expired for the last leader stays
   * expired (rule "time per shard").
   */
  private enterShards(leaderMs: number, { first, end }: ShardRange, nowMs: number): number {
    const { executor } = this;
    const { ctx, f64s } = executor;
    const offsetMs = Math.min(Math.max(leaderMs - nowMs, 0), MOST_AHEAD_MS);
    for (let shard = first; shard < end; shard++) f64s[shard][SHARD_F64.leaderOffsetMs] = offsetMs;
    executor.clockMs = nowMs;
    const shardsMs = executor.enterShards();
    const roundMs = Math.min(leaderMs, executor.clockMs + offsetMs);
    for (let i = 0; i < ctx.heldCount; i++) {
      const f64 = f64s[ctx.held[i]];
      f64[SHARD_F64.newestMs] = Math.max(f64[SHARD_F64.newestMs], roundMs);
    }
    return Math.max(shardsMs, roundMs);
  }

  private hold(parts: readonly RoundPart[]): void {
    const { ctx } = this.executor;
    ctx.heldCount = 0;
    for (const { shard } of parts) ctx.held[ctx.heldCount++] = shard;
  }

  private applyPart({ shard, records }: RoundPart): void {
    const { pipeline } = this;
    let db = 0;
    for (let at = 0; at < records.length; at = pipeline.ends[pipeline.count - 1]) {
      if (pipeline.read(this.reader, records, at, records.length, db) < 0)
        throw new BadRoundError(`a record of shard ${shard} is malformed`);
      for (let i = 0; i < pipeline.count; i++) {
        const command = pipeline.commands[i];
        const args = pipeline.args[i];
        if (command !== null && command.run !== null) this.run(command, args, shard, db);
        else if (command?.fullName === 'select') db = Number(args.text(1));
        else throw new BadRoundError(`this version does not know the command ${args.text(0)}`);
      }
    }
  }

  private run(command: Command, args: Args, shard: number, db: number): void {
    const { executor, reply } = this;
    if (executor.router.routeReplay(command, args, db, shard) !== shard)
      throw new BadRoundError(`a record of shard ${shard} names a key of another shard`);
    executor.ctx.beginNextOfBatch(args, db, false);
    executor.runCommand(command, args, reply);
    if (executor.large.active) executor.large.finish(reply);
    if (reply.pos > 0 && reply.buf[0] === MINUS)
      throw new BadRoundError(
        `${command.fullName} in shard ${shard}: ${reply.buf.toString('latin1', 1, reply.pos - 2)}`,
      );
    reply.rewind(0);
  }
}
