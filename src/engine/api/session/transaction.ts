/**
 * The commands that a client has queued since MULTI: their bytes, and the positions of their arguments.
 *
 *   chunks   | frame | frame | frame … |   | frame … |       4 KiB, then each twice as large; a frame is never split
 *   words    chunk, arguments, frame's start and end, key argument, its hash, its shard, starts …, ends …   for each command
 *
 * Queueing creates no object per command, and hashes the key only once.
 *
 * Invariant 1: chunks never move, so a loaded command stays valid while others are queued.
 * Invariant 2: after `endTransaction` the caller keeps no reference to the transaction or its bytes, because both are
 *              reused.
 */

import { newArray, newBuffer, requireMemoryToGrow } from '../../../../native-free-shm/available-memory.ts';
import { copyByView, LastView, MAX_VIEW_COPY } from '../../../../native-free-shm/bytes.ts';
import { Args, FIRST_CAPACITY } from '../../../resp/args.ts';
import { ShardSet } from '../../../storage/shard/shard-set.ts';
import type { CommandInfo } from '../spec/command-info.ts';
import { FLAG } from '../spec/spec.ts';

/** If any queued command has one of these flags, the gate treats EXEC as having that flag. */
const SUMMED_FLAGS = FLAG.write | FLAG.denyoom | FLAG.may_replicate;
/** The per-command overhead that Redis counts for a queued command, in addition to its arguments. */
const QUEUED_BYTES = 64;
/**
 * The estimated heap memory per queued command: its entries in the command and change lists, including slack while
 * those lists grow.
 */
export const QUEUED_HEAP_BYTES = 40;
const FIRST_CHUNK_BYTES = 4096;
const MAX_CHUNK_BYTES = 1 << 20;
const FIRST_WORDS = 512;
/** `clear` frees a `words` array that is longer than this instead of reusing it. */
const KEPT_WORDS = 8192;
/** The max number of unused transactions that a thread keeps for reuse. */
const MAX_SPARE = 64;

const CHUNK = 0;
const COUNT = 1;
const FRAME_START = 2;
const FRAME_END = 3;
const LOCATED = 4;
const HASH = 5;
const KEY_SHARD = 6;
const RANGES = 7;

// Cached DataViews for copying from the read buffer into a chunk. Caching works because the read buffer is always the
// same object.
const sources = new LastView();
const targets = new LastView();

/** The command queue of one MULTI. Obtain it from `newTransaction` and return it with `endTransaction`. */
export class Transaction {
  commands: CommandInfo[] = [];
  /** The shards that the queued commands use. */
  readonly shards = new ShardSet();
  /** True if a command was rejected while being queued, so EXEC fails with EXECABORT. */
  aborted = false;
  /**
   * The errors of commands that the node to which the client is connected has already rejected, by index in `commands`.
   * These commands are not run; they are only placeholders.
   */
  rejected: Map<number, string> | null = null;
  /** The database of the last queued SELECT, or -1. */
  db = -1;
  /** The memory used by the queued commands, in bytes. */
  bytes = 0;
  /** The number of bytes reserved for this transaction in its session's heap account. */
  reservedBytes = 0;
  private readonly chunks: Buffer[] = [Buffer.allocUnsafeSlow(FIRST_CHUNK_BYTES)];
  /** Used bytes of the last chunk. */
  private used = 0;
  private words = new Int32Array(FIRST_WORDS);
  private wordsUsed = 0;
  /** The index in `words` of the last command's descriptor. */
  private lastAt = 0;
  private flagBits = 0;
  /**
   * The flags among `loading` and `stale` that at least one queued command does not have. EXEC then loses those flags
   * at the gate.
   */
  private lackedFlags = 0;
  runsScripts = false;
  /**
   * Space for the arguments of the widest command, or null if any Args has enough. It is allocated when that command is
   * queued, because EXEC holds latches and can no longer be refused.
   */
  wideArgs: Args | null = null;

  /**
   * Queues a copy of a command. `flags` combines the command's flags with the flags of the script that it runs, if any.
   */
  queue(command: CommandInfo, args: Args, flags: number): void {
    // As in Redis, a command that will never run is not stored.
    if (this.aborted) return;
    const { count, frameStart } = args;
    const base = frameStart >= 0 ? frameStart : args.starts[0];
    const length = (frameStart >= 0 ? args.frameEnd : args.ends[count - 1]) - base;
    requireMemoryToGrow(this.bytes, length + QUEUED_BYTES);
    if (count > FIRST_CAPACITY) (this.wideArgs ??= new Args()).grow(count);
    const at = this.allocate(length);
    const chunk = this.chunks[this.chunks.length - 1];
    if (length > MAX_VIEW_COPY) args.buf.copy(chunk, at, base, base + length);
    else copyByView(targets.of(chunk), at, sources.of(args.buf), base, length);
    this.describe(args, at - base, frameStart >= 0);
    this.commands.push(command);
    this.bytes += length + QUEUED_BYTES;
    this.flagBits |= flags;
    if (command.isScript) this.runsScripts = true;
    this.lackedFlags |= ~command.flagBits & (FLAG.loading | FLAG.stale);
  }

  /** Removes the command that has just been queued. Its bytes, shards and flags still count. */
  dropLast(): void {
    this.commands.pop();
    this.wordsUsed = this.lastAt;
  }

  /** Prepares for commands that are not known before EXEC runs: they may use any shard, and may write. */
  expectAnyCommand(shards: number): void {
    for (let shard = 0; shard < shards; shard++) this.shards.add(shard);
    this.flagBits |= FLAG.may_replicate;
    this.lackedFlags |= FLAG.loading | FLAG.stale;
    this.runsScripts = true;
  }

  /** Finds space for a frame, and returns its start in the last chunk. */
  private allocate(length: number): number {
    const last = this.chunks[this.chunks.length - 1];
    let at = this.used;
    if (at + length > last.length) {
      this.chunks.push(newBuffer(Math.max(length, Math.min(last.length * 2, MAX_CHUNK_BYTES))));
      at = 0;
    }
    this.used = at + length;
    return at;
  }

  /** Appends a command's descriptor to `words`. `shift` converts offsets in `args.buf` to offsets in the chunk. */
  private describe(args: Args, shift: number, framed: boolean): void {
    const { count, starts, ends } = args;
    const at = (this.lastAt = this.wordsUsed);
    const end = at + RANGES + 2 * count;
    if (end > this.words.length) this.growWords(end);
    const { words } = this;
    words[at + CHUNK] = this.chunks.length - 1;
    words[at + COUNT] = count;
    words[at + FRAME_START] = framed ? args.frameStart + shift : -1;
    words[at + FRAME_END] = framed ? args.frameEnd + shift : -1;
    words[at + LOCATED] = args.located;
    words[at + HASH] = args.keyHash;
    words[at + KEY_SHARD] = args.keyShard;
    for (let i = 0, to = at + RANGES; i < count; i++, to++) {
      words[to] = starts[i] + shift;
      words[to + count] = ends[i] + shift;
    }
    this.wordsUsed = end;
  }

  private growWords(needed: number): void {
    const bigger = newArray(Int32Array, Math.max(needed, this.words.length * 2));
    bigger.set(this.words);
    this.words = bigger;
  }

  /**
   * Loads the command whose descriptor starts at `words[at]` (0 for the first command) into `args`. Returns the index
   * of the next descriptor. It allocates nothing if `args` is `wideArgs`, or if that is null.
   */
  load(at: number, args: Args): number {
    const { words } = this;
    const count = words[at + COUNT];
    if (count > args.starts.length) args.grow(count);
    const { starts, ends } = args;
    args.buf = this.chunks[words[at + CHUNK]];
    args.count = count;
    args.frameStart = words[at + FRAME_START];
    args.frameEnd = words[at + FRAME_END];
    args.located = words[at + LOCATED];
    args.keyHash = words[at + HASH];
    args.keyShard = words[at + KEY_SHARD];
    for (let i = 0, from = at + RANGES; i < count; i++, from++) {
      starts[i] = words[from];
      ends[i] = words[from + count];
    }
    return at + RANGES + 2 * count;
  }

  /** Yields the queued commands. Their arguments are valid until the next one is yielded. */
  *calls(): Generator<[CommandInfo, Args]> {
    const args = this.wideArgs ?? new Args();
    let at = 0;
    for (const command of this.commands) {
      at = this.load(at, args);
      yield [command, args];
    }
  }

  get count(): number {
    return this.commands.length;
  }

  get writes(): boolean {
    return this.runsScripts || (this.flagBits & FLAG.write) !== 0;
  }

  /** Returns the flags that the gate checks for EXEC: its own and those of the queued commands. */
  gateFlags(exec: CommandInfo): number {
    const flags = exec.flagBits | (this.flagBits & SUMMED_FLAGS);
    return flags & ~this.lackedFlags;
  }

  clear(): void {
    // Setting the length of an array calls into the runtime, which costs more than a new array.
    this.commands = [];
    this.shards.clear();
    if (this.chunks.length > 1) this.chunks.length = 1;
    if (this.words.length > KEPT_WORDS) this.words = new Int32Array(FIRST_WORDS);
    this.used = this.wordsUsed = this.bytes = this.reservedBytes = this.flagBits = 0;
    this.aborted = this.runsScripts = false;
    this.lackedFlags = 0;
    this.rejected = null;
    this.db = -1;
  }
}

const spare: Transaction[] = [];

/** Returns an empty transaction, a reused one if possible. */
export function newTransaction(): Transaction {
  return spare.pop() ?? new Transaction();
}

/** Clears the transaction and returns it to the pool of spares, unless the pool is full. */
export function endTransaction(transaction: Transaction): void {
  if (spare.length >= MAX_SPARE) return;
  transaction.clear();
  spare.push(transaction);
}
