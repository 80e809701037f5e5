/**
 * Applies committed log entries. Records execute as in an AOF replay: at time 0, so that no key expires, and without
 * being journaled.
 *
 * Invariant 1: a log entry is applied under a single acquisition of its latches, so readers always see a prefix of the
 *              log.
 */

import type { DeferredCleanup } from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import type { Command } from '../../../engine/api/command.ts';
import { FROM_LOG } from '../../../engine/api/origin.ts';
import { isPartRecord, MISSING_PARTS, PartCollector, restoreOf } from '../../../engine/api/records/part-records.ts';
import { DONE, type ExecutionResult } from '../../../engine/api/session/verdict.ts';
import { PipelineReader } from '../../../engine/dispatch/pipeline/pipeline-reader.ts';
import type { Executor } from '../../../engine/dispatch/run/executor.ts';
import {
  describeFailedRecord,
  HalfAppliedError,
  RecordApplier,
  takeReplyError,
} from '../../../engine/dispatch/run/record-applier.ts';
import {
  beginBuild,
  continueBuild,
  endBuild,
  hasLongPayload,
} from '../../../engine/dispatch/waiting/stepped-commands.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { RequestReader } from '../../../resp/request-reader.ts';
import type { PayloadBuild } from '../../../storage/keyspace/rdb/payload-build.ts';
import { ShardList } from '../../../storage/shard/shard-list.ts';
import type { ShardRange } from '../../../storage/shard/shard-range.ts';
import { OPEN_PARTS, SHARD, SHARD_F64 } from '../../../storage/shard/shared-memory.ts';
import { BadEntryError, type EntryPart, partsOfEntry, timeOfEntry } from '../data-entry.ts';
import { isReceipt } from '../failover/receipt-record.ts';

/**
 * A shard's time may run ahead of the local clock by at most this much to follow the leader's clock. Otherwise one
 * wrong clock would freeze time in the whole group.
 */
export const MAX_AHEAD_MS = 5000;

/** Runs the records of committed log entries on the shards, one log entry at a time. */
export class EntryApplier {
  private readonly executor: Executor;
  private readonly applier: RecordApplier;
  /**
   * The prebuilt values of the large RESTORE records in the next log entry, keyed by record offset. Null until
   * `prepare` has scanned the log entry.
   */
  private builds: Map<number, PayloadBuild> | null = null;
  /** The parts of values whose end records are still to come, by shard. */
  private readonly collectors = new Map<number, PartCollector>();
  /** The shards of the log entry that is being applied. */
  private readonly wanted: ShardList;
  private readonly pipeline: PipelineReader;
  private readonly reader = new RequestReader();
  private readonly reply = new ReplyWriter();
  private readonly onBadRecord: (error: BadEntryError) => void;

  /**
   * The context of `executor` must have no sinks, and only this object may use it. `onBadRecord` is called for a record
   * that cannot be applied, while the latches of the log entry's shards are held. If it returns, the record is skipped.
   * If it throws, `apply` throws that error.
   */
  constructor(executor: Executor, onBadRecord: (error: BadEntryError) => void) {
    this.onBadRecord = onBadRecord;
    const { commands } = executor;
    this.executor = executor;
    this.wanted = new ShardList(executor.ctx.shards);
    this.pipeline = new PipelineReader(executor, { lookup: (args) => commands.lookupOwn(args) });
    this.applier = new RecordApplier(executor, FROM_LOG);
    this.reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;
  }

  /**
   * Deserializes the values of a log entry's large RESTORE records in advance, so that `apply` holds its latches only
   * briefly. Returns the result of `continueBuild`. The caller must eventually call `endEntry`.
   */
  prepare(entry: Buffer, shards: ShardRange, priority: boolean, mayGoOn: () => boolean): ExecutionResult {
    for (const build of (this.builds ?? this.findBuilds(entry, shards)).values()) {
      const outcome = continueBuild(this.executor, build, priority, mayGoOn);
      if (outcome !== DONE) return outcome;
    }
    return DONE;
  }

  /** Frees the prebuilt values that were not stored in a key, after the log entry has been applied or abandoned. */
  endEntry(cleanup: DeferredCleanup): void {
    for (const build of this.builds?.values() ?? []) endBuild(this.executor, build, cleanup);
    this.builds = null;
  }

  /** Frees the parts that this node has aborted as a leader, or that a snapshot has replaced. */
  dropStaleParts(): void {
    if (this.builds !== null || this.collectors.size === 0) return;
    const { headerWords } = this.executor.ctx;
    for (const shard of this.collectors.keys())
      if (headerWords[shard][SHARD.openParts] !== OPEN_PARTS.unowned) this.collectors.delete(shard);
  }

  private collectorOf(shard: number): PartCollector {
    if (!this.collectors.has(shard)) this.collectors.set(shard, new PartCollector(this.executor.ctx.spaces[shard]));
    return this.collectors.get(shard)!;
  }

  /**
   * Collects the parts of values in the log entry, and starts a build for each complete value and each large RESTORE
   * record. Must be called once per log entry. Ignores malformed input, which `apply` reports later.
   */
  private findBuilds(entry: Buffer, { first, end }: ShardRange): Map<number, PayloadBuild> {
    const builds = (this.builds = new Map<number, PayloadBuild>());
    // Command names in records are uppercase, so this search avoids parsing most log entries twice.
    if (!entry.includes('RESTORE', 0, 'latin1')) return builds;
    let args = new Args();
    for (const { shard, records } of partsOrEmpty(entry)) {
      if (shard < first || shard >= end) continue;
      const reader = new RequestReader();
      reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;
      for (let at = 0, next = 0; at < records.length; at = next) {
        try {
          next = reader.read(records, at, records.length, args);
        } catch (error) {
          this.failToParse(error, records.byteOffset - entry.byteOffset + at);
        }
        if (next < 0) break;
        const build = args.count === 0 ? null : this.buildOf(args, shard);
        if (build === null) continue;
        builds.set(records.byteOffset - entry.byteOffset + at, build);
        // The build may read its arguments in a later step, so the next record must not overwrite them.
        args = new Args();
      }
    }
    return builds;
  }

  private buildOf(args: Args, shard: number): PayloadBuild | null {
    const command = this.executor.commands.lookupOwn(args);
    if (command === null) return isPartRecord(args) ? this.collectorOf(shard).add(args) : null;
    if (command.payloadArg === 0 || this.applier.route(command, args, 0, shard) !== null) return null;
    return hasLongPayload(command, args) ? beginBuild(this.executor, command, args) : null;
  }

  /**
   * Applies the parts of a prepared log entry that belong to `shards`. Returns false without any effect if a latch is
   * busy; the thread is woken later. `priority` has the same meaning as in an Attempt.
   */
  apply(entry: Buffer, shards: ShardRange, nowMs: number, priority = false): boolean {
    const { executor, wanted } = this;
    const parts = this.partsOf(entry)?.filter(({ shard }) => shard >= shards.first && shard < shards.end);
    if (parts === undefined) return true;
    wanted.count = 0;
    for (const { shard } of parts) wanted.add(shard);
    if (!executor.latching.acquireWaiting(wanted, priority)) return false;
    this.applier.beginHeld(this.reply, this.enterShards(timeOfEntry(entry), shards, nowMs));
    try {
      for (const part of parts) this.applyPart(part, part.records.byteOffset - entry.byteOffset);
    } catch (error) {
      // After any other error the latches remain held (rule "half a change ends the process").
      if (error instanceof BadEntryError) this.release();
      throw error;
    }
    this.release();
    return true;
  }

  /**
   * Advances the time of the latched shards to the leader's time, and returns the resulting time. If this node becomes
   * leader, keys that had expired for the previous leader stay expired (rule "time per shard").
   */
  private enterShards(leaderMs: number, { first, end }: ShardRange, nowMs: number): number {
    const { executor } = this;
    const { ctx } = executor;
    const f64s = ctx.headerTimes;
    const offsetMs = Math.min(Math.max(leaderMs - nowMs, 0), MAX_AHEAD_MS);
    for (let shard = first; shard < end; shard++) f64s[shard][SHARD_F64.leaderOffsetMs] = offsetMs;
    executor.time.quantumClockMs = nowMs;
    const shardsMs = executor.time.enter(this.wanted);
    const entryMs = Math.min(leaderMs, executor.time.quantumClockMs + offsetMs);
    for (const shard of this.wanted) {
      const f64 = f64s[shard];
      f64[SHARD_F64.newestMs] = Math.max(f64[SHARD_F64.newestMs], entryMs);
    }
    return Math.max(shardsMs, entryMs);
  }

  /** Returns the parts of a log entry, or null if it is malformed and has been skipped. */
  private partsOf(entry: Buffer): EntryPart[] | null {
    try {
      return partsOfEntry(entry);
    } catch (error) {
      if (!(error instanceof BadEntryError)) throw error;
      this.onBadRecord(error);
      return null;
    }
  }

  private release(): void {
    this.executor.publish();
    this.executor.latched.release();
  }

  /** Applies the records of one shard. `start` is their offset in the log entry. */
  private applyPart({ shard, records }: EntryPart, start: number): void {
    const { pipeline } = this;
    let db = 0;
    for (let at = 0; at < records.length;) {
      let next: number;
      try {
        next = pipeline.read(this.reader, records, at, records.length, this.isDatabase(db) ? db : 0);
      } catch (error) {
        this.failToParse(error, start + at);
      }
      if (next < 0) {
        this.reader.forget();
        return this.onBadRecord(
          new BadEntryError(`the rest of the records of shard ${shard} is malformed`, start + at),
        );
      }
      for (let i = 0; i < pipeline.count; at = pipeline.ends[i++]) {
        const command = pipeline.commands[i];
        const args = pipeline.args[i];
        if (command?.fullName === 'select' && args.count === 2) db = Number(args.text(1));
        else if (command === null && isReceipt(args)) continue;
        else if (command === null && isPartRecord(args)) this.runPartRecord(args, shard, db, start + at);
        else this.run(command, args, shard, db, start + at);
      }
    }
  }

  /**
   * Throws BadEntryError if the parser could not allocate the offsets of a record's arguments, and rethrows any other
   * error. It throws even if `onBadRecord` returns, because the records are valid and must not be skipped.
   */
  private failToParse(error: unknown, offset: number): never {
    if (!isAllocationFailure(error)) throw error;
    this.reader.forget();
    const failure = new BadEntryError('there is not enough memory for the arguments of a record', offset, true);
    this.onBadRecord(failure);
    throw failure;
  }

  private isDatabase(db: number): boolean {
    return Number.isInteger(db) && db >= 0 && db < this.executor.ctx.spaces[0].databases;
  }

  private run(command: Command | null, args: Args, shard: number, db: number, offset: number): void {
    const { executor } = this;
    const error = this.applier.route(command, args, db, shard) ?? this.runRouted(command!, args, db, offset);
    if (error === null) return;
    const message = describeFailedRecord(executor, command, args, db, error);
    this.onBadRecord(new BadEntryError(message, offset, error.startsWith('OOM ')));
  }

  private runPartRecord(args: Args, shard: number, db: number, offset: number): void {
    const { ctx, commands } = this.executor;
    ctx.headerWords[shard][SHARD.openParts] = this.collectorOf(shard).isOpen ? OPEN_PARTS.unowned : OPEN_PARTS.none;
    const restore = restoreOf(args);
    if (restore === null) return;
    if (this.builds?.has(offset)) this.run(commands.lookupOwn(restore), restore, shard, db, offset);
    else this.onBadRecord(new BadEntryError(MISSING_PARTS, offset));
  }

  /** Runs a record. Returns its error, or null. */
  private runRouted(command: Command, args: Args, db: number, offset: number): string | null {
    const { executor, reply } = this;
    try {
      this.applier.applyHeld(command, args, db, reply, this.builds?.get(offset) ?? null);
    } catch (error) {
      if (error instanceof HalfAppliedError)
        error.message = describeFailedRecord(executor, command, args, db, error.message);
      throw error;
    }
    return takeReplyError(reply);
  }
}

/** Returns the parts of a log entry, or an empty array if it is malformed. */
function partsOrEmpty(entry: Buffer): EntryPart[] {
  try {
    return partsOfEntry(entry);
  } catch (error) {
    if (error instanceof BadEntryError) return [];
    throw error;
  }
}
