/**
 * A record is a change, written as a command that makes the same change in every replay. All sinks get equivalent
 * records. The journals are one sink, the replication stream is another.
 *
 *   handler ─► OperationContext: an effect, or the command itself ─► Records ─┬─► JournalSink ─► journals of the shards
 *                                                                           └─► other sinks
 *
 * To add a sink, extend RecordSink and add it to `recordSinks` (src/engine/dispatch/create-worker.ts); see README.md.
 *
 * Invariant 1: a sink gets the records of a shard in the order of execution, under the latch of that shard.
 * Invariant 2: after the first record of an operation, a sink gets only records of this operation until `publish` or
 *              `discard`.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { Args } from '../../../resp/args.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import type { CommandInfo } from '../spec/command-info.ts';
import type { Operation } from './operation.ts';
import { NO_WRITER, type RecordWriter } from './record-writer.ts';
import { recordValue } from './value-record.ts';

/** Receives the records of each operation under its latches, and publishes or discards them together. */
export abstract class RecordSink {
  /** True while a script keeps its commands from this sink (redis.set_repl). `wants` must obey it. */
  isMuted = false;

  /** Starts a record on keys of `ks` in database `db`. The caller writes exactly `argc` arguments. */
  abstract start(ctx: Operation, ks: Keyspace, db: number, argc: number): RecordWriter;

  /**
   * Publishes the records as one transaction when the operation ends. Returns true if the reply must wait for the
   * journals of its shards.
   */
  abstract publish(ctx: Operation): boolean;

  /** Discards the records of an operation that was rolled back, such as a script that is restarted. */
  abstract discard(): void;

  /** A shard whose journal has staged records of the running operation, or -1. */
  get stagedShard(): number {
    return -1;
  }

  /** Starts a record that changes no data, for Raft. Only the journals accept such a record. */
  startMetadata(_ctx: Operation, _shard: number, _argc: number): RecordWriter {
    return NO_WRITER;
  }

  /**
   * Returns true if this sink wants records of this shard. If not, none of the methods below that start or take records
   * is called for it.
   */
  wants(_shard: number): boolean {
    return true;
  }

  /**
   * Works like `start` for one record that applies to every shard, such as FLUSHALL. The operation holds all latches.
   */
  startForAll(ctx: Operation, db: number, argc: number): RecordWriter {
    return this.wants(0) ? this.start(ctx, ctx.spaces[0], db, argc) : NO_WRITER;
  }

  /** Called after a write command has succeeded while this sink was muted. */
  omitted(_ctx: Operation): void {}

  /** Records the running command verbatim. The command uses a single shard and is deterministic on replay. */
  takeCommand(ctx: Operation, command: CommandInfo): void {
    writeCommand(this.start(ctx, ctx.spaces[ctx.commandShards.ids[0]], ctx.db, ctx.args.count), command, ctx.args);
  }

  /** Records the value of entry `h`. */
  takeValue(ctx: Operation, ks: Keyspace, db: number, h: Handle): void {
    recordValue((argc) => this.start(ctx, ks, db, argc), ks, h, false);
  }

  /**
   * Returns true if there is capacity for the records that `swapped` will write for this shard. Called before SWAPDB
   * changes anything.
   */
  hasCapacityForSwap(_ctx: Operation, _ks: Keyspace, _a: number, _b: number): boolean {
    return true;
  }

  /**
   * Called after SWAPDB has been recorded and has exchanged databases `a` and `b` of this shard. A sink that omits some
   * keys must correct its copy of the data here.
   */
  swapped(_ctx: Operation, _ks: Keyspace, _a: number, _b: number): void {}

  /**
   * Called after each command, but only while durability rules are configured. More commands of the same operation may
   * follow.
   */
  endCommand(_ctx: Operation): void {}

  /**
   * Returns true if the sink has fallen behind, so that writes to this shard must wait (backpressure). May be called
   * without latches. `nowMs` is monotonic time.
   */
  isBehind(_shard: number, _nowMs: number): boolean {
    return false;
  }

  /**
   * Lets the sink reduce its backlog on this thread. It is called without latches, before a command waits for
   * `isBehind`.
   */
  catchUp(_shard: number): void {}

  /**
   * Lets the sink commit memory in advance for bytes [start, end) of an upcoming long record. The shard's latch is
   * held.
   */
  prepare(_shard: number, _start: number, _end: number): void {}

  /**
   * Returns true if the sink has capacity for `bytes` bytes of records. Called before a command's first change. If
   * `isEstimate` is true, the records may turn out to be longer.
   */
  hasCapacity(_shard: number, _bytes: number, _isEstimate: boolean): boolean {
    return true;
  }

  /**
   * Explains a failed `hasCapacity`: returns true if the records exceed a limit of this sink, and false if memory ran
   * out.
   */
  isFull(_shard: number): boolean {
    return false;
  }
}

/**
 * Writes a command under its original name, because the client may have called it by a different name (rename-command).
 */
export function writeCommand(to: RecordWriter, command: CommandInfo, args: Args): void {
  to.arg(command.ownName, 0, command.ownName.length);
  for (let i = 1; i < args.count; i++) to.arg(args.buf, args.starts[i], args.ends[i]);
}
