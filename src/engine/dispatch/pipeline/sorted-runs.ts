/**
 * Sorts a pipeline batch into *runs*, the commands of one shard in program order, and puts their replies back into the
 * order of the pipeline. The commands write their replies to the reply buffer in the order in which they run, and
 * `restoreOrder` permutes them once no latch is held.
 *
 * Invariant: the commands that have run are a prefix of the pipeline when the batch ends. So the batch is admitted as a
 *            whole, and if it has to stop early, it first runs all commands before the latest one that has run.
 */

import { newArray, newBuffer, tryAllocate } from '../../../../native-free-shm/available-memory.ts';
import { LastView, MAX_VIEW_COPY } from '../../../../native-free-shm/bytes.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { LargeValues } from '../../api/large-values.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import type { ReplyDependencies } from '../reply/reply-dependencies.ts';
import type { BatchPlan } from './batch-plan.ts';
import { type CommandParts, MAX_ENTRIES } from './command-parts.ts';
import type { PipelineReader } from './pipeline-reader.ts';

/** The size of the buffer that is kept for copies of the replies. */
const KEPT_BYTES = 64 * 1024;
/** A reply of up to MAX_VIEW_COPY bytes is copied in words of this size, even if that copies more than the reply. */
const WORD_BYTES = 8;
const MAX_REPLIES_BYTES = 2 ** 31 - 1;
/** Ends the list of a shard's commands. */
const NO_COMMAND = MAX_ENTRIES;

/**
 * The runs and the replies of one sorted batch at a time. A command is identified by its index in the pipeline, or in a
 * batch with parts by the index of its entry (command-parts.ts).
 */
export class SortedRuns {
  /** The commands that have not run, as a linked list for each shard: its first command, and each successor. */
  readonly firsts: Int32Array;
  readonly successors = new Int32Array(MAX_ENTRIES);
  /** The index after the last command that the batch will run. */
  end = 0;
  /** The highest index of a command that has run, or that another worker may be running. */
  latest = 0;
  /** The memory that the batch has allocated so far, in bytes. It is measured only with a memory limit. */
  grownBytes = 0;
  /** The total size of the replies, including large values that have yet to be inserted. */
  bytes = 0;
  private readonly reply: ReplyWriter;
  private readonly large: LargeValues;
  private readonly dependencies: ReplyDependencies;
  /** The offset of the first reply in the reply buffer. */
  private start = 0;
  /** The offset of each reply from `start`, and its length. They are invalid if the output is truncated. */
  private readonly offsets = new Int32Array(MAX_ENTRIES);
  readonly lengths = new Int32Array(MAX_ENTRIES);
  /** A flag for each command: 1 if it has written records. */
  readonly wrote = new Uint8Array(MAX_ENTRIES);
  private kept: Buffer | null = null;
  private readonly views = new LastView();

  constructor(reply: ReplyWriter, large: LargeValues, dependencies: ReplyDependencies) {
    this.reply = reply;
    this.large = large;
    this.dependencies = dependencies;
    this.firsts = newArray(Int32Array, dependencies.touched.length);
  }

  /** Sorts the commands of the plan. `parts` is null if they all use a single shard. */
  begin({ shards, from, end }: BatchPlan, pipeline: PipelineReader, parts: CommandParts | null): void {
    const { firsts, successors } = this;
    this.end = parts === null ? end : parts.split(pipeline, from, end);
    for (let i = 0; i < shards.count; i++) firsts[shards.ids[i]] = NO_COMMAND;
    for (let i = this.end - 1; i >= from; i--) {
      const shard = parts === null ? pipeline.args[i].keyShard : parts.shards[i];
      if (shard < 0) continue;
      successors[i] = firsts[shard];
      firsts[shard] = i;
    }
    this.latest = from;
    this.start = this.reply.pos;
    this.bytes = this.grownBytes = 0;
  }

  /** Adds the reply that a handler has just written. Returns its length. */
  addLast(index: number, hasWritten: boolean): number {
    const length = this.reply.pos - this.start + (this.large.active ? this.large.insertedBytes : 0) - this.bytes;
    this.add(index, length, hasWritten);
    return length;
  }

  /** Adds the next `length` bytes of the reply buffer as a reply. */
  add(index: number, length: number, hasWritten: boolean): void {
    this.offsets[index] = this.bytes;
    this.lengths[index] = length;
    this.wrote[index] = hasWritten ? 1 : 0;
    this.bytes += length;
  }

  /** Copies the pinned values into the replies. Returns false if the replies are incomplete or too long. */
  insertLargeValues(): boolean {
    const { reply, large } = this;
    if (large.active && !tryAllocate(() => large.finish(reply))) return false;
    return !reply.isTruncated && this.bytes < MAX_REPLIES_BYTES;
  }

  /**
   * Inserts the large values, and orders the replies of the commands [from, end). If memory runs out, the output is
   * truncated, which closes the connection: the commands have run, so an error reply would be wrong.
   */
  restoreOrder(commands: readonly (CommandInfo | null)[], from: number): void {
    const { reply, lengths, wrote, end } = this;
    const copy = this.insertLargeValues() ? this.bufferForCopy() : null;
    if (copy === null) reply.truncate(1);
    else this.permute(copy, from, end);
    for (let i = from, at = this.start; i < end; at += lengths[i++])
      if (wrote[i] !== 0) this.dependencies.markWrite(commands[i]!, at);
  }

  /** Returns a buffer for all replies and one more word, or null if there is no memory. */
  private bufferForCopy(): Buffer | null {
    const bytes = this.bytes + WORD_BYTES;
    if (bytes <= KEPT_BYTES && this.kept !== null) return this.kept;
    let buffer: Buffer | null = null;
    tryAllocate(() => (buffer = newBuffer(Math.max(bytes, KEPT_BYTES))));
    if (bytes <= KEPT_BYTES) this.kept = buffer;
    return buffer;
  }

  private permute(copy: Buffer, from: number, end: number): void {
    const { offsets, lengths, start } = this;
    const { buf, pos, view } = this.reply;
    const source = this.views.of(copy);
    const wordsEnd = buf.length - WORD_BYTES - MAX_VIEW_COPY;
    buf.copy(copy, 0, start, pos);
    for (let i = from, at = start; i < end; at += lengths[i++]) {
      const offset = offsets[i];
      const length = lengths[i];
      if (length > MAX_VIEW_COPY || at > wordsEnd) copy.copy(buf, at, offset, offset + length);
      else
        for (let done = 0; done < length; done += WORD_BYTES)
          view.setBigInt64(at + done, source.getBigInt64(offset + done, true), true);
    }
    if (copy !== this.kept) this.views.forget();
  }
}
