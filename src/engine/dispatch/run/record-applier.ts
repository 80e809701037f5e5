/**
 * Applies records: commands that were already executed earlier or on another server, and that the gate must therefore
 * not reject. They come from journals, Redis's files, a master's replication stream, a Raft log, or an
 * imported slot.
 *
 * The caller reads the records, interprets error replies, and decides when to retry.
 */

import { isError, outOfMemoryLine } from '../../../env/thrown.ts';
import type { Args } from '../../../resp/args.ts';
import { hexEscape, MINUS } from '../../../resp/ascii.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { PayloadBuild } from '../../../storage/keyspace/rdb/payload-build.ts';
import type { Command } from '../../api/command.ts';
import { NOTHING_PREPARED } from '../../api/command-steps.ts';
import type { Origin } from '../../api/origin.ts';
import type { MasterInput } from '../../api/records/stream-sink.ts';
import type { Session } from '../../api/session/session.ts';
import type { ExecutionResult } from '../../api/session/verdict.ts';
import { withoutArguments } from '../../stats/user-data.ts';
import type { Attempt } from '../acquire/attempt.ts';
import { routeError, SEVERAL_SHARDS } from '../admit/shard-router.ts';
import type { Executor } from './executor.ts';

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

  /** `session` represents the server that sends the records, or is null. `master` is given on a replica. */
  beginTurn(session: Session | null, master: MasterInput | null = null): void {
    const { ctx } = this.executor;
    ctx.enter(session, false, this.origin);
    ctx.records.stream!.master = master;
  }

  /**
   * Switches the executor back to client commands. Clears the reply dependencies, so that no reply waits for the
   * records.
   */
  endTurn(): void {
    this.executor.ctx.records.stream!.master = null;
    this.executor.ctx.exit();
    this.executor.dependencies.clear();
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
    executor.ctx.beginNextCommand(args, db, false);
    executor.runCommand(command, args, reply, build === null ? NOTHING_PREPARED : { ...NOTHING_PREPARED, build });
    if (executor.large.active) executor.large.finish(reply);
  }
}

// ---- records that fail
//
// Formats the error for a record of a journal or a Raft log that cannot be applied. Startup, followers
// and `skein check` all use this format.

/** Names and errors can contain client-supplied bytes, so they are truncated to this length and escaped for the log. */
const MAX_SHOWN_BYTES = 200;
const MAX_SHOWN_KEYS = 3;

/** The error for a record that runs in, or refers to, a database beyond the setting `databases`. */
export const NO_SUCH_DATABASE = 'DB index is out of range';

/**
 * Thrown when a record fails after its first change. Its latches remain held, and the data in memory is unusable
 * (rule "half a change ends the process"). It has a `cause` only if memory was refused.
 */
export class HalfAppliedError extends Error {}

/**
 * The `fail` callback of an executor that applies records. Throws HalfAppliedError instead of terminating the process,
 * so that the caller can report which record failed.
 */
export function failHalfApplied(cause: unknown): never {
  if (outOfMemoryLine('', cause) !== null) throw new HalfAppliedError('out of memory', { cause });
  const error = new HalfAppliedError(`internal error: ${isError(cause) ? cause.message : String(cause)}`);
  // Keep the original stack trace, so that the crash report shows where the bug is.
  throw isError(cause) ? Object.assign(error, { stack: cause.stack }) : error;
}

/** Returns the error message if the record's reply is an error, otherwise null. Clears `reply`. */
export function takeReplyError(reply: ReplyWriter): string | null {
  const error = reply.pos > 0 && reply.buf[0] === MINUS ? printable(reply.buf, 1, reply.pos - 2) : null;
  reply.rewind(0);
  return error;
}

/**
 * Returns one line such as `LSET "list" in database 1: ERR no such key`. Values are left out, because they may be
 * secret. So are keys, if user data is hidden.
 */
export function describeFailedRecord(
  { router, hidesUserData }: Executor,
  command: Command | null,
  args: Args,
  db: number,
  error: string,
): string {
  const text = (arg: number): string => printable(args.buf, args.starts[arg], args.ends[arg]);
  const hasKeys = command !== null && command.spec.keys.length > 0 && command.arityFits(args.count);
  const keyCount = hasKeys ? Math.max(0, router.keysOf(command, args)) : 0;
  const words = [command?.fullName.replace('|', ' ').toUpperCase() ?? (args.count > 0 ? text(0) : 'an empty record')];
  if (hidesUserData()) return `${words[0]} in database ${db}: ${withoutArguments(error)}`;
  for (let i = 0; i < Math.min(keyCount, MAX_SHOWN_KEYS); i++) words.push(`"${text(router.keyArgs[i])}"`);
  if (keyCount > MAX_SHOWN_KEYS) words.push(`and ${keyCount - MAX_SHOWN_KEYS} more keys`);
  return `${words.join(' ')} in database ${db}: ${error}`;
}

function printable(bytes: Buffer, start: number, end: number): string {
  const text = bytes.toString('latin1', start, Math.min(end, start + MAX_SHOWN_BYTES));
  const escaped = text.replace(/[^ -~]/g, hexEscape);
  return end - start > MAX_SHOWN_BYTES ? `${escaped}...` : escaped;
}
