/**
 * Parses the next commands of a pipeline and prefetches the memory of their keys, before the first command runs.
 *
 * Invariant 1: commands after the first are parsed ahead only if the client is authenticated, because then no command
 *              can change how they are parsed. An incomplete or malformed command is parsed again when it is next to
 *              run.
 */

import { Args } from '../../../resp/args.ts';
import type { RequestReader } from '../../../resp/request-reader.ts';
import { Prefetcher } from '../../../storage/keyspace/prefetcher.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { Command, CommandTable } from '../../api/command.ts';
import type { Executor } from '../run/executor.ts';

/** The initial capacity of each Args. Arrays of up to 64 bytes are stored inside their objects. */
const FEW_ARGUMENTS = 16;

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
  private readonly maxUnbatched: number;
  private inUse = false;
  private spare: PipelineReader | null = null;

  constructor(
    executor: Executor,
    table: Pick<CommandTable, 'lookup'> = executor.commands,
    max = THRESHOLDS.pipelineCommands,
    maxUnbatched = THRESHOLDS.unbatchedCommands,
  ) {
    this.maxUnbatched = maxUnbatched;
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
   * client's database. Returns the result of RequestReader.read for the first command.
   */
  read(reader: RequestReader, buf: Buffer, pos: number, end: number, db: number): number {
    const { args, commands, ends, table } = this;
    this.count = 1;
    this.start = pos;
    this.nextBatchAt = 0;
    args[0].located = 0;
    const next = (ends[0] = reader.read(buf, pos, end, args[0]));
    if (next < 0) return next;
    commands[0] = args[0].count === 0 ? null : table.lookup(args[0]);
    if (next < end && reader.authenticated) this.readOthers(reader, buf, next, end, db);
    return next;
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
      if (count >= this.maxUnbatched && command?.fitsPipelineBatch !== true) break;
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
