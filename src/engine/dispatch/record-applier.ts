/**
 * Applies records: commands that were already executed earlier or on another server, and that the gate must therefore
 * not reject. They come from journals, Redis's files, a master's replication stream, a durability provider's log, or an
 * imported slot. Only this class sets the CommandContext flags that mark a command as a record.
 *
 * The caller reads the records, interprets error replies, and decides when to retry.
 */

import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { PayloadBuild } from '../../storage/keyspace/rdb/payload-build.ts';
import type { Command } from '../api/command.ts';
import { NOTHING_PREPARED } from '../api/command-steps.ts';
import type { ExecutionResult } from '../api/session/verdict.ts';
import type { Attempt } from './attempt.ts';
import type { Executor } from './executor.ts';
import { NO_SUCH_DATABASE } from './record-errors.ts';
import { routeError, SEVERAL_SHARDS } from './shard-router.ts';

/** The origin of records. It determines which clock they run with, and whether they are passed on to the sinks. */
export interface RecordSource {
  /**
   * True if the records are already persisted: they run on a dedicated executor without sinks or clients. If false,
   * they run on the executor that also serves clients.
   */
  readonly isStored: boolean;
  /** True if another server decides when keys expire. If false, no key expires, because the records run at time 0. */
  readonly isFollowed: boolean;
}

/** A file that is loaded while no command runs. */
export const FROM_FILE: RecordSource = { isStored: true, isFollowed: false };
/** A replicated log that is applied while clients read. */
export const FROM_LOG: RecordSource = { isStored: true, isFollowed: true };
/** Records from another server. They are also written to this server's journals. */
export const FROM_SERVER: RecordSource = { isStored: false, isFollowed: true };

/** The shard number of a record that may use any shard. */
export const ANY_SHARD = -1;

/** Routes and runs the records of one source on an executor, without the gate. */
export class RecordApplier {
  private readonly executor: Executor;
  private readonly source: RecordSource;
  private readonly redisVersion: number;

  /**
   * If `source.isStored`, `executor` is dedicated to records from now on. Otherwise it applies records only between
   * `beginTurn` and `endTurn`. For `redisVersion`, see CommandContext.
   */
  constructor(executor: Executor, source: RecordSource, redisVersion = 0) {
    this.executor = executor;
    this.source = source;
    this.redisVersion = redisVersion;
    if (source.isStored) this.beginTurn();
  }

  beginTurn(): void {
    const { ctx } = this.executor;
    ctx.replaysRecords = this.source.isStored;
    ctx.obeysUpstream = this.source.isFollowed;
    ctx.redisVersion = this.redisVersion;
  }

  /**
   * Switches the executor back to client commands. Clears the batch effects, so that no reply waits for the records.
   */
  endTurn(): void {
    const { ctx, batch } = this.executor;
    ctx.obeysUpstream = false;
    ctx.redisVersion = 0;
    batch.clear();
  }

  /**
   * Validates a record and finds its shards. `command` is null if it is unknown. `shard` is the shard whose journal
   * contains the record, or ANY_SHARD. Returns null if the record can run, otherwise the reason why it cannot.
   */
  route(command: Command | null, args: Args, db: number, shard: number): string | null {
    const { ctx, router } = this.executor;
    if (command === null || command.run === null) return 'this version does not know such a record';
    if (!command.arityFits(args.count)) return 'wrong number of arguments';
    if (!(Number.isInteger(db) && db >= 0 && db < ctx.spaces[0].databases)) return NO_SUCH_DATABASE;
    if (shard !== ANY_SHARD)
      return router.routeReplay(command, args, db, shard) === shard ? null : `it names a key outside of shard ${shard}`;
    const found = router.route(command, args, db);
    return found < SEVERAL_SHARDS ? routeError(found) : null;
  }

  /** Runs a routed record as a single command (`Executor.execute`). Records from a file do not update LRU/LFU data. */
  apply(
    command: Command,
    args: Args,
    db: number,
    reply: ReplyWriter,
    gateBits: number,
    attempt: Attempt,
  ): ExecutionResult {
    return this.executor.execute(command, args, reply, db, !this.source.isFollowed, gateBits, attempt);
  }

  /**
   * Runs a routed record under latches that the caller holds, as the next command of the operation that it has begun.
   */
  applyHeld(command: Command, args: Args, db: number, reply: ReplyWriter, build: PayloadBuild | null): void {
    const { executor } = this;
    executor.ctx.beginNextOfBatch(args, db, false);
    executor.runCommand(command, args, reply, build === null ? NOTHING_PREPARED : { ...NOTHING_PREPARED, build });
    if (executor.large.active) executor.large.finish(reply);
  }
}
