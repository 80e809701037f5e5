/**
 * Parses the next commands of a pipeline and prefetches the memory of their keys, before the first of them runs.
 *
 * Invariant 1: commands behind the first are parsed only if no command can change how they are parsed: the client is
 *              authenticated. An incomplete or malformed command is parsed again when its turn comes.
 */

import { Args } from '../../resp/args.ts';
import type { RequestReader } from '../../resp/request-reader.ts';
import { Prefetcher } from '../../storage/keyspace/prefetcher.ts';
import type { Command, CommandTable } from '../api/command.ts';
import type { Executor } from './executor.ts';

/** Somewhat more than the loads that a core can have outstanding. */
export const MAX_COMMANDS = 16;
/** Hashing a longer key costs no more than comparing it. */
const MAX_COMPARED_BYTES = 64;
const KEPT_ARGUMENTS = 256;

/** Holds the parsed commands of one client. */
export class PipelineReader {
  /** Arguments, Command and end of each command, in the first `count` elements. */
  readonly args: Args[];
  readonly commands: (Command | null)[];
  readonly ends: Int32Array;
  count = 0;
  private readonly executor: Executor;
  private readonly prefetcher: Prefetcher;
  private readonly table: Pick<CommandTable, 'lookup'>;

  /** Readers of one thread may share a `prefetcher`. */
  constructor(
    executor: Executor,
    table: Pick<CommandTable, 'lookup'> = executor.commands,
    max = MAX_COMMANDS,
    prefetcher = new Prefetcher(max),
  ) {
    this.args = [new Args()];
    this.commands = new Array(max).fill(null);
    this.ends = new Int32Array(max);
    this.prefetcher = prefetcher;
    this.table = table;
    this.executor = executor;
  }

  /** Frees the room for very many arguments. No command that was read may be in use. */
  dropLongArgs(): void {
    const { args } = this;
    for (let i = 0; i < args.length; i++) if (args[i].starts.length > KEPT_ARGUMENTS) args[i] = new Args();
  }

  /** Lets go of the long buffers of commands that have run. See Args.dropLongBuffer. */
  dropLongBuffers(): void {
    for (const args of this.args) args.dropLongBuffer();
  }

  /**
   * Parses the first command in buf[pos, end) and, if it is complete, as many more as fit. `db` is the client's
   * database. Returns the result of RequestReader.read for the first.
   */
  read(reader: RequestReader, buf: Buffer, pos: number, end: number, db: number): number {
    const first = this.args[0];
    first.located = this.count = 0;
    const next = reader.read(buf, pos, end, first);
    if (next < 0) return next;
    this.commands[0] = first.count === 0 ? null : this.table.lookup(first);
    this.ends[0] = next;
    this.count = 1;
    if (next < end && reader.authenticated) this.readOthers(reader, buf, next, end, db);
    return next;
  }

  private readOthers(reader: RequestReader, buf: Buffer, pos: number, end: number, db: number): void {
    const { args, commands, ends, table } = this;
    let count = 1;
    this.locate(0, db);
    while (count < ends.length && pos < end) {
      if (count === args.length) args.push(new Args());
      const own = args[count];
      own.located = 0;
      pos = reader.read(buf, pos, end, own);
      if (pos < 0) {
        reader.forget();
        break;
      }
      commands[count] = own.count === 0 ? null : table.lookup(own);
      ends[count] = pos;
      this.locate(count++, db);
    }
    this.count = count;
    this.prefetcher.run();
  }

  /** Finds the shard of command `i` if it has one key, and gives that key to the prefetcher. */
  locate(i: number, db: number): void {
    const command = this.commands[i];
    if (command === null || !command.oneKey) return;
    const args = this.args[i];
    if (i > 0 && this.repeatsKey(args, command.firstKey, this.args[i - 1])) return;
    const shard = this.executor.router.locateAhead(args, command.firstKey);
    if (shard >= 0) this.prefetcher.add(this.executor.ctx.spaces[shard], db, args.keyHash);
  }

  /** Takes hash and shard from the previous command if the key is the same, which is common in pipelines. */
  private repeatsKey(args: Args, arg: number, before: Args): boolean {
    const at = before.located;
    if (at === 0 || arg >= args.count) return false;
    const start = args.starts[arg];
    const length = args.ends[arg] - start;
    const from = before.starts[at];
    if (before.ends[at] - from !== length || length > MAX_COMPARED_BYTES) return false;
    const { buf } = args;
    const beforeBuf = before.buf;
    // Keys mostly differ at their ends.
    for (let i = length - 1; i >= 0; i--) if (buf[start + i] !== beforeBuf[from + i]) return false;
    args.keyHash = before.keyHash;
    args.keyShard = before.keyShard;
    args.keySlot = before.keySlot;
    args.located = arg;
    return true;
  }
}
