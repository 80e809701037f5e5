/**
 * Parses the next commands of a pipeline and prefetches the memory of their keys, before the first command runs.
 *
 * Invariant 1: commands after the first are parsed ahead only if the client is authenticated, because then no command
 *              can change how they are parsed. An incomplete or malformed command is parsed again when it is next to
 *              run.
 */

import { Args } from '../../../resp/args.ts';
import { STAR } from '../../../resp/ascii.ts';
import { RequestReader } from '../../../resp/request-reader.ts';
import { Prefetcher } from '../../../storage/keyspace/prefetcher.ts';
import type { Command, CommandTable } from '../../api/command.ts';
import type { Executor } from '../run/executor.ts';

/** The maximum number of commands parsed ahead, and thus of a pipeline batch. */
export const MAX_PIPELINE_COMMANDS = 128;
/**
 * Beyond this many commands, parsing stops at a command that cannot join a pipeline batch. Such a command may park the
 * client, and the commands after it are then parsed again.
 */
const MAX_UNBATCHED_COMMANDS = 32;
/** The initial capacity of each Args. Arrays of up to 64 bytes are stored inside their objects. */
const FEW_ARGUMENTS = 16;
/**
 * `expect` skips longer input: it is either a pipeline, which does its own prefetching, or a large value, for which the
 * key lookup is a minor cost.
 */
const MAX_EXPECTED_BYTES = 256;
/** The maximum number of commands that `expect` parses ahead in one event loop turn. */
const MAX_EXPECTED = 64;
export const NOT_EXPECTED = MAX_EXPECTED;

/** A command that `expect` has parsed ahead of its execution, from the range [start, end) of `args.buf`. */
interface Expected {
  args: Args;
  command: Command | null;
  start: number;
  end: number;
}

/** Stores the parsed commands of one batch. Acquire it with `take`, and return it with `release`. */
export class PipelineReader {
  /** The arguments, Command and end offset of each parsed command, in the first `count` elements. */
  readonly args: Args[];
  readonly commands: (Command | null)[];
  readonly ends: Int32Array;
  count = 0;
  /** The offset of the first command. */
  private start = 0;
  /** After a pipeline batch has failed to start, the commands before this index run individually. */
  nextBatchAt = 0;
  private readonly executor: Executor;
  private readonly prefetcher: Prefetcher;
  private readonly table: Pick<CommandTable, 'lookup'>;
  private readonly expectedReader = new RequestReader();
  private readonly expected: Expected[] = [];
  private expectedCount = 0;
  private inUse = false;
  private spare: PipelineReader | null = null;

  constructor(
    executor: Executor,
    table: Pick<CommandTable, 'lookup'> = executor.commands,
    max = MAX_PIPELINE_COMMANDS,
  ) {
    this.args = Array.from({ length: max }, () => new Args(FEW_ARGUMENTS));
    this.commands = new Array(max).fill(null);
    this.ends = new Int32Array(max);
    this.prefetcher = new Prefetcher(max);
    this.table = table;
    this.executor = executor;
  }

  /**
   * Returns a reader for one batch: this reader, or a spare one if this reader is in use. That happens when a command
   * of the current batch resumes another client.
   */
  take(): PipelineReader {
    if (this.inUse) return (this.spare ??= new PipelineReader(this.executor, this.table)).take();
    this.inUse = true;
    return this;
  }

  release(): void {
    this.inUse = false;
  }

  /** Drops the references to large buffers of commands that have run. See Args.dropLongBuffer. */
  dropLongBuffers(): void {
    for (const args of this.args) args.dropLongBuffer();
    for (const { args } of this.expected) args.dropLongBuffer();
    this.spare?.dropLongBuffers();
  }

  /** True if the key of some command probably has a large string value. */
  get hasLargeValues(): boolean {
    return this.prefetcher.hasSeenLarge;
  }

  /** Returns the size of the input of the commands from index `from` to `end` - 1, in bytes. */
  bytesOf(from: number, end: number): number {
    return this.ends[end - 1] - (from === 0 ? this.start : this.ends[from - 1]);
  }

  /**
   * Parses the first command in buf[pos, end) and, if it is complete, as many further commands as fit. `db` is the
   * client's database. Returns the result of RequestReader.read for the first command. `expected` is the last index
   * that `expect` returned for this client, and may be stale.
   */
  read(reader: RequestReader, buf: Buffer, pos: number, end: number, db: number, expected = NOT_EXPECTED): number {
    const { args, commands, ends, table } = this;
    this.count = 1;
    this.start = pos;
    this.nextBatchAt = 0;
    if (expected >= this.expectedCount || !reader.authenticated || !this.takeExpected(expected, buf, pos)) {
      args[0].located = 0;
      ends[0] = reader.read(buf, pos, end, args[0]);
      if (ends[0] < 0) return ends[0];
      commands[0] = args[0].count === 0 ? null : table.lookup(args[0]);
    }
    const next = ends[0];
    if (next < end && reader.authenticated) this.readOthers(reader, buf, next, end, db);
    return next;
  }

  /**
   * Uses the pre-parsed command at `index` as the first command, if it was parsed from buf[pos]. Else returns false.
   */
  private takeExpected(index: number, buf: Buffer, pos: number): boolean {
    const expected = this.expected[index];
    const { args } = expected;
    if (expected.start !== pos || args.buf !== buf) return false;
    expected.start = -1;
    expected.args = this.args[0];
    this.args[0] = args;
    this.commands[0] = expected.command;
    this.ends[0] = expected.end;
    return true;
  }

  /**
   * Pre-parses a command in buf[start, end) that will run in this event loop turn, and queues its key for
   * `prefetchExpected`. The bytes may be invalid, but must not change until the command has run or `forgetExpected` is
   * called. Returns the index to pass to `read`, or NOT_EXPECTED.
   */
  expect(buf: Buffer, start: number, end: number, db: number): number {
    const { expectedReader: reader, expectedCount: index, executor } = this;
    if (end - start > MAX_EXPECTED_BYTES || buf[start] !== STAR || index === MAX_EXPECTED) return NOT_EXPECTED;
    if (index === this.expected.length) this.expected.push({ args: new Args(), command: null, start: -1, end: 0 });
    const expected = this.expected[index];
    const { args } = expected;
    args.located = 0;
    expected.end = reader.read(buf, start, end, args);
    if (expected.end < 0) {
      reader.forget();
      return NOT_EXPECTED;
    }
    expected.start = start;
    const command = (expected.command = args.count === 0 ? null : this.table.lookup(args));
    const shard = command?.oneKey === true ? executor.router.locateAhead(args, command.firstKey) : -1;
    if (shard >= 0) this.prefetcher.add(executor.ctx.spaces[shard], db, args.keyHash);
    return this.expectedCount++;
  }

  /** Prefetches the keys of all pre-parsed commands in one pass, even though they belong to different clients. */
  prefetchExpected(): void {
    if (this.expectedCount > 0) this.prefetcher.run();
  }

  forgetExpected(): void {
    this.expectedCount = 0;
  }

  private readOthers(reader: RequestReader, buf: Buffer, pos: number, end: number, db: number): void {
    const { args, commands, ends, table } = this;
    let count = 1;
    this.prefetcher.hasSeenLarge = false;
    this.locate(0, db);
    while (count < ends.length && pos < end) {
      const own = args[count];
      own.located = 0;
      pos = reader.read(buf, pos, end, own);
      if (pos < 0) {
        reader.forget();
        break;
      }
      const command = (commands[count] = own.count === 0 ? null : table.lookup(own));
      ends[count] = pos;
      this.locate(count++, db);
      if (count >= MAX_UNBATCHED_COMMANDS && command?.fitsPipelineBatch !== true) break;
    }
    this.count = count;
    this.prefetcher.run();
  }

  private locate(i: number, db: number): void {
    const command = this.commands[i];
    if (command === null || !command.oneKey) return;
    const args = this.args[i];
    const shard = this.executor.router.locateAhead(args, command.firstKey);
    if (shard >= 0 && this.executor.runSender?.isRemote(shard) !== true)
      this.prefetcher.add(this.executor.ctx.spaces[shard], db, args.keyHash);
  }
}
