/**
 * Parses the next commands of a pipeline and prefetches the memory of their keys, before the first of them runs.
 *
 * Invariant 1: commands behind the first are parsed only if no command can change how they are parsed: the client is
 *              authenticated. An incomplete or malformed command is parsed again when its turn comes.
 */

import { Args } from '../../resp/args.ts';
import { RequestReader } from '../../resp/request-reader.ts';
import { Prefetcher } from '../../storage/keyspace/prefetcher.ts';
import type { Command, CommandTable } from '../api/command.ts';
import type { Executor } from './executor.ts';

/** This is more than the loads that a core can have outstanding, and their hold is shorter than a spin for a latch. */
const MAX_COMMANDS = 32;
/** Hashing a longer key costs no more than comparing it. */
const MAX_COMPARED_BYTES = 64;
/** Longer input is a pipeline, which prefetches for itself, or a long value, beside which a look-up costs little. */
const MAX_EXPECTED_BYTES = 256;
const STAR = 42;
/** A turn may expect this many commands. */
const MAX_EXPECTED = 64;
export const NOT_EXPECTED = MAX_EXPECTED;

/** A command that was parsed before its turn, from buf[start, end) of its `args`. */
interface Expected {
  args: Args;
  command: Command | null;
  start: number;
  end: number;
}

/** Holds the parsed commands of one batch. Get it with `take`, and give it back with `release`. */
export class PipelineReader {
  /** Arguments, Command and end of each command, in the first `count` elements. */
  readonly args: Args[];
  readonly commands: (Command | null)[];
  readonly ends: Int32Array;
  count = 0;
  /** True once a hold of these commands has failed to begin. The others then run one by one. */
  isHoldRefused = false;
  private readonly executor: Executor;
  private readonly prefetcher: Prefetcher;
  private readonly table: Pick<CommandTable, 'lookup'>;
  private readonly expectedReader = new RequestReader();
  private readonly expected: Expected[] = [];
  private expectedCount = 0;
  private inUse = false;

  constructor(executor: Executor, table: Pick<CommandTable, 'lookup'> = executor.commands, max = MAX_COMMANDS) {
    this.args = Array.from({ length: max }, () => new Args());
    this.commands = new Array(max).fill(null);
    this.ends = new Int32Array(max);
    this.prefetcher = new Prefetcher(max);
    this.table = table;
    this.executor = executor;
  }

  /** Returns a reader for one batch: this one, or another if a command of the batch has another client continue. */
  take(): PipelineReader {
    if (this.inUse) return new PipelineReader(this.executor, this.table).take();
    this.inUse = true;
    return this;
  }

  release(): void {
    this.inUse = false;
  }

  /** Lets go of the long buffers of commands that have run. See Args.dropLongBuffer. */
  dropLongBuffers(): void {
    for (const args of this.args) args.dropLongBuffer();
    for (const { args } of this.expected) args.dropLongBuffer();
  }

  /**
   * Parses the first command in buf[pos, end) and, if it is complete, as many more as fit. `db` is the client's
   * database. Returns the result of RequestReader.read for the first. `expected` is the client's last result of
   * `expect`, which may be out of date.
   */
  read(reader: RequestReader, buf: Buffer, pos: number, end: number, db: number, expected = NOT_EXPECTED): number {
    const { args, commands, ends, table } = this;
    this.count = 1;
    this.isHoldRefused = false;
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

  /** Makes an expected command the first one, if it is the one at buf[pos]. */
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
   * Parses a command in buf[start, end) that will run in this turn, and notes its key for `prefetchExpected`. The bytes
   * may be anything, and must not change until it has run or `forgetExpected` is called. Returns the number for `read`.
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

  /** Loads the memory of the expected keys together, although they belong to different clients. */
  prefetchExpected(): void {
    if (this.expectedCount > 0) this.prefetcher.run();
  }

  forgetExpected(): void {
    this.expectedCount = 0;
  }

  private readOthers(reader: RequestReader, buf: Buffer, pos: number, end: number, db: number): void {
    const { args, commands, ends, table } = this;
    let count = 1;
    this.locate(0, db);
    while (count < ends.length && pos < end) {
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

  private locate(i: number, db: number): void {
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
