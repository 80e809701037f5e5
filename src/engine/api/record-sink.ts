/**
 * A record is a change, written as a command that makes the same change in every replay. All sinks get the same records. The journals are
 * one sink, the replication stream is another.
 *
 *   handler ─► CommandContext: an effect, or the command itself ─► Records ─┬─► JournalSink ─► journals of the shards
 *                                                                           └─► other sinks
 *
 * To add a sink, extend RecordSink and add it to `recordSinks` (src/engine/dispatch/create-worker.ts); see README.md.
 *
 * Invariant 1: a sink gets the records of a shard in the order of execution, under the latch of that shard.
 * Invariant 2: after the first record of an operation, a sink gets only records of this operation until `publish` or `discard`.
 */

import type { Args } from '../../resp/args.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import type { Command } from './command.ts';
import type { CommandContext } from './command-context.ts';

/** Gets the arguments of one record, in order. It must copy the bytes. */
export interface RecordWriter {
  arg(buf: Buffer, start: number, end: number): void;
  argText(latin1: string): void;
  argNumber(n: number): void;
  argBig(n: bigint): void;
}

/** Ignores the arguments of a record. */
export const NO_WRITER: RecordWriter = { arg() {}, argText() {}, argNumber() {}, argBig() {} };

export abstract class RecordSink {
  /** Starts a record on keys of `ks` in database `db`. The caller writes exactly `argc` arguments. */
  abstract start(ctx: CommandContext, ks: Keyspace, db: number, argc: number): RecordWriter;

  /** The operation ends: publishes its records as one transaction. True: the reply must wait for the journals of the operation's shards. */
  abstract publish(ctx: CommandContext): boolean;

  /** The operation was undone (a script that starts again): drops its records. */
  abstract discard(): void;

  /** Does this sink want records of this shard? If not, none of the methods below that start or take records is called for it. */
  wants(_shard: number): boolean {
    return true;
  }

  /** As `start`, for one record that applies to every shard, such as FLUSHALL. The operation holds all latches. */
  startForAll(ctx: CommandContext, db: number, argc: number): RecordWriter {
    return this.wants(0) ? this.start(ctx, ctx.spaces[0], db, argc) : NO_WRITER;
  }

  /** The running command is its own record: it uses one shard, and does the same in every replay. */
  takeCommand(ctx: CommandContext, command: Command): void {
    writeCommand(this.start(ctx, ctx.spaces[ctx.held[0]], ctx.db, ctx.args.count), command, ctx.args);
  }

  /** Before SWAPDB changes anything: does what `swapped` will record for this shard fit? */
  hasCapacityForSwap(_ctx: CommandContext, _ks: Keyspace, _a: number, _b: number): boolean {
    return true;
  }

  /** SWAPDB has been recorded, and has exchanged databases `a` and `b` of this shard. A sink that leaves out keys corrects its copy. */
  swapped(_ctx: CommandContext, _ks: Keyspace, _a: number, _b: number): void {}

  /** The running command has ended; the operation may have more. Called only while durability rules exist. */
  endCommand(_ctx: CommandContext): void {}

  /** True: the sink is too slow, and commands that write to this shard must wait. Also read without latches. The time is monotonic. */
  isBehind(_shard: number, _nowMs: number): boolean {
    return false;
  }

  /** Called without latches before a command waits for `isBehind`: the sink can reduce its backlog on this thread. */
  catchUp(_shard: number): void {}

  /** A long record will come later. The sink can get the memory for its bytes [start, end) now. Under the latch. */
  prepare(_shard: number, _start: number, _end: number): void {}

  /** Before the first change of a command: do records of `bytes` bytes fit? `isEstimate`: the records may become longer. */
  hasCapacity(_shard: number, _bytes: number, _isEstimate: boolean): boolean {
    return true;
  }
}

/** Writes a command with its original name, because clients may have used another (rename-command). */
export function writeCommand(to: RecordWriter, command: Command, args: Args): void {
  to.arg(command.ownName, 0, command.ownName.length);
  for (let i = 1; i < args.count; i++) to.arg(args.buf, args.starts[i], args.ends[i]);
}
