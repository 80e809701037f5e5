/**
 * Runs records: commands that have run elsewhere or earlier, so that no gate may refuse them. Journals, files of Redis,
 * a master's stream, a keeper's log and an imported slot all pass here. Only this class sets the flags that tell the
 * command context so.
 *
 * The caller reads the records, decides what an error reply means, and says when to try again.
 */

import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { PayloadBuild } from '../../storage/keyspace/rdb/payload-build.ts';
import type { Command } from '../api/command.ts';
import { BUSY, DONE, type ExecutionResult, GATE } from '../api/session/verdict.ts';
import type { Attempt } from './attempt.ts';
import type { Executor } from './executor.ts';
import { NO_SUCH_DATABASE } from './record-errors.ts';
import { routeError, SEVERAL_SHARDS } from './shard-router.ts';
import { continueBuild } from './waiting/long-payloads.ts';

/** Where the records come from. It decides which clock they see, and who else gets them. */
export interface RecordSource {
  /**
   * True if they are stored already, so that the executor has no sinks and serves no client. Otherwise it is that of
   * the clients.
   */
  readonly isStored: boolean;
  /** True if another server decides when keys expire. Otherwise none expires, because the clock is at 0. */
  readonly isFollowed: boolean;
}

/** A file that is loaded while no command runs. */
export const FROM_FILE: RecordSource = { isStored: true, isFollowed: false };
/** A replicated log that is applied while clients read. */
export const FROM_LOG: RecordSource = { isStored: true, isFollowed: true };
/** Another server. Its records go to this server's journals, too. */
export const FROM_SERVER: RecordSource = { isStored: false, isFollowed: true };

/** The shard number of a record that may use any shard. */
export const ANY_SHARD = -1;

/** Routes and runs the records of one source on an executor, without the gate. */
export class RecordApplier {
  private readonly executor: Executor;
  private readonly source: RecordSource;
  private readonly redisVersion: number;

  /**
   * With a stored source, `executor` applies records from now on. Otherwise it does so between `beginTurn` and
   * `endTurn`. `redisVersion` is that of CommandContext.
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

  /** Gives the executor back to the clients. No reply waits for what the records have touched. */
  endTurn(): void {
    const { ctx, batch } = this.executor;
    ctx.obeysUpstream = false;
    ctx.redisVersion = 0;
    batch.clear();
  }

  /**
   * Finds the shards of a record, whose command is null if it is unknown. A record of one shard's journal names that
   * `shard`. Returns null if it can run, or else why not.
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

  /** Runs a routed record as a single command. See `Executor.execute`. The records of a file touch no key. */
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
    executor.ctx.build = build;
    executor.runCommand(command, args, reply);
    executor.ctx.build = null;
    if (executor.large.active) executor.large.finish(reply);
  }

  /**
   * Builds the value of a long RESTORE in steps, each under the latch of its shard, so that clients need not wait for
   * all of it. `mayGoOn` is asked after each step. Returns DONE, BUSY (this thread will be woken), or GATE if `mayGoOn`
   * has ended the turn.
   */
  buildAhead(build: PayloadBuild, priority: boolean, mayGoOn: () => boolean): ExecutionResult {
    const { executor } = this;
    for (; !build.isDone; priority = false) {
      executor.ctx.held[0] = build.ks.shard;
      executor.ctx.heldCount = 1;
      if (continueBuild(executor, build, priority) === BUSY) return BUSY;
      if (!mayGoOn()) return GATE;
    }
    return DONE;
  }
}
