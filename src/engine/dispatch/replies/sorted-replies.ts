/**
 * Puts the replies of a sorted batch into the order of the pipeline. The commands write their replies to the reply
 * buffer in the order in which they run, and `restoreOrder` permutes them once no latch is held.
 */

import { newBuffer, tryAllocate } from '../../../../native-free-shm/available-memory.ts';
import { LastView, MAX_VIEW_COPY } from '../../../../native-free-shm/bytes.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { LargeValues } from '../../api/large-values.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import { MAX_PIPELINE_COMMANDS } from '../pipeline-reader.ts';
import type { BatchEffects } from './batch-effects.ts';

/** The size of the buffer that is kept for copies of the replies. */
const KEPT_BYTES = 64 * 1024;
/** A reply of up to MAX_VIEW_COPY bytes is copied in words of this size, even if that copies more than the reply. */
const WORD_BYTES = 8;
const MAX_REPLIES_BYTES = 2 ** 31 - 1;

/** The replies of one sorted batch at a time. A command is identified by its index in the pipeline. */
export class SortedReplies {
  /** The total size of the replies, including large values that have yet to be inserted. */
  bytes = 0;
  private readonly reply: ReplyWriter;
  private readonly large: LargeValues;
  private readonly batch: BatchEffects;
  /** The offset of the first reply in the reply buffer. */
  private start = 0;
  /** The offset of each reply from `start`, and its length. They are invalid if the output is truncated. */
  private readonly offsets = new Int32Array(MAX_PIPELINE_COMMANDS);
  readonly lengths = new Int32Array(MAX_PIPELINE_COMMANDS);
  /** A flag for each command: 1 if it has written records. */
  readonly wrote = new Uint8Array(MAX_PIPELINE_COMMANDS);
  private kept: Buffer | null = null;
  private readonly views = new LastView();

  constructor(reply: ReplyWriter, large: LargeValues, batch: BatchEffects) {
    this.reply = reply;
    this.large = large;
    this.batch = batch;
  }

  begin(): void {
    this.start = this.reply.pos;
    this.bytes = 0;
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
  restoreOrder(commands: readonly (CommandInfo | null)[], from: number, end: number): void {
    const { reply, lengths, wrote } = this;
    const copy = this.insertLargeValues() ? this.bufferForCopy() : null;
    if (copy === null) reply.truncate(1);
    else this.permute(copy, from, end);
    for (let i = from, at = this.start; i < end; at += lengths[i++])
      if (wrote[i] !== 0) this.batch.markWrite(commands[i]!, at);
  }

  /** Returns a buffer for all replies and one more word, or null if there is no memory. */
  private bufferForCopy(): Buffer | null {
    const bytes = this.bytes + WORD_BYTES;
    if (bytes <= KEPT_BYTES) return (this.kept ??= Buffer.allocUnsafeSlow(KEPT_BYTES));
    let buffer: Buffer | null = null;
    tryAllocate(() => (buffer = newBuffer(bytes)));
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
