/**
 * Applies committed rounds. Records run as in a replay: at time 0, so no key expires for them, and without a journal.
 *
 * Invariant 1: a round runs under one hold of its latches, so readers see a prefix of the log.
 */
import type { Command } from '../../../engine/api/command.ts';
import type { Executor } from '../../../engine/dispatch/executor.ts';
import { PipelineReader } from '../../../engine/dispatch/pipeline-reader.ts';
import {
  describeFailedRecord,
  HalfAppliedError,
  routeRecord,
  takeReplyError,
} from '../../../engine/dispatch/record-errors.ts';
import type { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { RequestReader } from '../../../resp/request-reader.ts';
import type { ShardRange } from '../../../storage/shard/shard-range.ts';
import { SHARD_F64 } from '../../../storage/shard/shared-memory.ts';
import { BadRoundError, partsOfRound, type RoundPart, timeOfRound } from '../data-round.ts';

/** A shard's time follows the leader's clock by at most this much. Else one wrong clock would stop time in the whole group. */
export const MAX_AHEAD_MS = 5000;

export class RoundApplier {
  private readonly executor: Executor;
  private readonly pipeline: PipelineReader;
  private readonly reader = new RequestReader();
  private readonly reply = new ReplyWriter();
  private readonly onBadRecord: (error: BadRoundError) => void;

  /**
   * `executor`: its context has no sinks, and only this object uses it. `onBadRecord` is called for a record that cannot be applied, under
   * the latches of what the round has changed. If it returns, the record is skipped. If it throws, `apply` ends with that error.
   */
  constructor(executor: Executor, onBadRecord: (error: BadRoundError) => void) {
    this.onBadRecord = onBadRecord;
    const { ctx, commands } = executor;
    this.executor = executor;
    this.pipeline = new PipelineReader(executor, { lookup: (args) => commands.lookupOwn(args) });
    ctx.replaysRecords = ctx.obeysMaster = true;
    ctx.mayBlock = false;
    ctx.maxBulkBytes = this.reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;
  }

  /**
   * Applies the parts for `shards`. False: a latch is busy, nothing has happened, and the doorbell will ring. `priority` as in
   * Executor.executeWaiting.
   */
  apply(round: Buffer, shards: ShardRange, nowMs: number, priority = false): boolean {
    const { executor } = this;
    const { ctx, latching } = executor;
    const parts = this.partsOf(round)?.filter(({ shard }) => shard >= shards.first && shard < shards.end);
    if (parts === undefined) return true;
    this.hold(parts);
    if (!latching.acquireWaiting(priority)) return false;
    ctx.loadedMs = this.enterShards(timeOfRound(round), shards, nowMs);
    ctx.begin(ctx.args, this.reply, 0, 0, false);
    try {
      for (const part of parts) this.applyPart(part, part.records.byteOffset - round.byteOffset);
    } catch (error) {
      // After any other error the latches stay taken (rule "half a change ends the process").
      if (error instanceof BadRoundError) this.release(parts);
      throw error;
    }
    this.release(parts);
    return true;
  }

  /**
   * Moves the held shards to the leader's time, and returns their time. If this node leads next, what has expired for the last leader stays
   * expired (rule "time per shard").
   */
  private enterShards(leaderMs: number, { first, end }: ShardRange, nowMs: number): number {
    const { executor } = this;
    const { ctx, f64s } = executor;
    const offsetMs = Math.min(Math.max(leaderMs - nowMs, 0), MAX_AHEAD_MS);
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

  /** Returns null if the round is malformed, and has been skipped. */
  private partsOf(round: Buffer): RoundPart[] | null {
    try {
      return partsOfRound(round);
    } catch (error) {
      if (!(error instanceof BadRoundError)) throw error;
      this.onBadRecord(error);
      return null;
    }
  }

  private release(parts: readonly RoundPart[]): void {
    this.hold(parts);
    this.executor.publish();
    this.executor.latching.release();
  }

  private hold(parts: readonly RoundPart[]): void {
    const { ctx } = this.executor;
    ctx.heldCount = 0;
    for (const { shard } of parts) ctx.held[ctx.heldCount++] = shard;
  }

  /** `start`: where the records begin in their round. */
  private applyPart({ shard, records }: RoundPart, start: number): void {
    const { pipeline } = this;
    let db = 0;
    for (let at = 0; at < records.length; ) {
      if (pipeline.read(this.reader, records, at, records.length, this.isDatabase(db) ? db : 0) < 0) {
        this.reader.forget();
        return this.onBadRecord(
          new BadRoundError(`the rest of the records of shard ${shard} is malformed`, start + at),
        );
      }
      for (let i = 0; i < pipeline.count; at = pipeline.ends[i++]) {
        const command = pipeline.commands[i];
        const args = pipeline.args[i];
        if (command?.fullName === 'select' && args.count === 2) db = Number(args.text(1));
        else this.run(command, args, shard, db, start + at);
      }
    }
  }

  private isDatabase(db: number): boolean {
    return Number.isInteger(db) && db >= 0 && db < this.executor.ctx.spaces[0].databases;
  }

  private run(command: Command | null, args: Args, shard: number, db: number, offset: number): void {
    const { executor } = this;
    const error = routeRecord(executor, command, args, db, shard) ?? this.runRouted(command!, args, db);
    if (error !== null)
      this.onBadRecord(new BadRoundError(describeFailedRecord(executor, command, args, db, error), offset));
  }

  /** Returns the error of the record, or null. */
  private runRouted(command: Command, args: Args, db: number): string | null {
    const { executor, reply } = this;
    executor.ctx.beginNextOfBatch(args, db, false);
    try {
      executor.runCommand(command, args, reply);
    } catch (error) {
      if (error instanceof HalfAppliedError)
        error.message = describeFailedRecord(executor, command, args, db, error.message);
      throw error;
    }
    if (executor.large.active) executor.large.finish(reply);
    return takeReplyError(reply);
  }
}
