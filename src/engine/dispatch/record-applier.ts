/**
 * Applies records: commands that were already executed earlier or on another server, and that the gate must therefore
 * not reject. They come from journals, Redis's files, a master's replication stream, a durability provider's log, or an
 * imported slot.
 *
 * The caller reads the records, interprets error replies, and decides when to retry.
 */

import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { PayloadBuild } from '../../storage/keyspace/rdb/payload-build.ts';
import type { Command } from '../api/command.ts';
import { NOTHING_PREPARED } from '../api/command-steps.ts';
import type { Origin } from '../api/origin.ts';
import type { Session } from '../api/session/session.ts';
import type { ExecutionResult } from '../api/session/verdict.ts';
import type { Attempt } from './attempt.ts';
import type { Executor } from './executor.ts';
import { NO_SUCH_DATABASE } from './record-errors.ts';
import { routeError, SEVERAL_SHARDS } from './shard-router.ts';

/** The shard number of a record that may use any shard. */
export const ANY_SHARD = -1;

/** Routes and runs the records of one origin on an executor, without the gate. */
export class RecordApplier {
  private readonly executor: Executor;
  private readonly origin: Origin;

  /**
   * If `origin.replaysRecords`, `executor` is dedicated to records from now on. Otherwise it applies records only
   * between `beginTurn` and `endTurn`.
   */
  constructor(executor: Executor, origin: Origin) {
    this.executor = executor;
    this.origin = origin;
    if (origin.replaysRecords) executor.ctx.dedicateTo(origin);
  }

  /** `session` represents the server that sends the records, or is null. */
  beginTurn(session: Session | null): void {
    this.executor.ctx.enter(session, false, this.origin);
  }

  /**
   * Switches the executor back to client commands. Clears the batch effects, so that no reply waits for the records.
   */
  endTurn(): void {
    this.executor.ctx.exit();
    this.executor.batch.clear();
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
    return this.executor.execute(command, args, reply, db, !this.origin.obeysUpstream, gateBits, attempt);
  }

  /**
   * Begins one operation for the records of a log entry, under latches that the caller holds. The records run at time
   * 0, and `usedMs` becomes the access time of their keys.
   */
  beginHeld(reply: ReplyWriter, usedMs: number): void {
    const { ctx } = this.executor;
    ctx.loadedMs = usedMs;
    ctx.begin(ctx.args, reply, 0, 0, false, this.executor.latched.shards);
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
