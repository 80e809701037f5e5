/**
 * Where the replies that acknowledge a change are in the reply buffer. If the disk fails, the records of these changes
 * are in memory only, and would be lost if the process ended: the outbox (src/server/net/outbox.ts) sends an error
 * instead of these replies. Replies to reads are sent unchanged.
 *
 *   offsets | reply | reply | EXEC's reply | -1 | -2 - element | -2 - element | reply |     in ascending order of the position in the
 *           buffer
 *                                            ^ the next entries are elements of EXEC's reply; only these are replaced
 *
 * Invariant: `add` runs for each write, so it is one comparison and one store.
 */
import { replyEnd } from '../../../resp/reply-end.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';

const INITIAL_CAPACITY = 1024;
const ELEMENTS = -1;
const MINUS = 45;
const LF = 10;

/** The list for one reply buffer. Entries stay until `clear`, and `between` copies those of ended batches. */
export class WrittenReplies {
  private offsets = new Int32Array(INITIAL_CAPACITY);
  private count = 0;
  /** The index in `offsets` where the running batch begins. */
  private batch = 0;

  /** Notes that the reply that begins at `start` of the buffer acknowledges a change. */
  add(start: number): void {
    if (this.count === this.offsets.length) this.grow();
    this.offsets[this.count++] = start;
  }

  /** Works like `add` for some elements of EXEC's reply, which begins at `start`. */
  addElements(start: number, elements: readonly number[]): void {
    if (elements.length === 0) return;
    this.add(start);
    this.add(ELEMENTS);
    for (const element of elements) this.add(ELEMENTS - 1 - element);
  }

  /** Adds the running batch of `other`, whose replies move by `offset` bytes. */
  addBatchOf({ offsets, batch, count }: WrittenReplies, offset: number): void {
    for (let i = batch; i < count; i++) this.add(offsets[i] < 0 ? offsets[i] : offsets[i] + offset);
  }

  private grow(): void {
    const { offsets } = this;
    this.offsets = new Int32Array(offsets.length * 2);
    this.offsets.set(offsets);
  }

  /** Removes the last reply, which begins at `start`, from the buffer. */
  takeBack(reply: ReplyWriter, start: number): void {
    reply.rewind(start);
    let at = this.count;
    while (at > this.batch && this.offsets[at - 1] < 0) at--;
    if (at > this.batch && this.offsets[at - 1] === start) this.count = at - 1;
  }

  /** Forgets the running batch, whose output another worker sends. */
  dropBatch(): void {
    this.count = this.batch;
  }

  /** Ends a batch. Returns the index of its first entry, for `between`. */
  endBatch(): number {
    const { batch } = this;
    this.batch = this.count;
    return batch;
  }

  /** Returns a copy of the entries `first` to `end` - 1. */
  between(first: number, end: number): Int32Array {
    return this.offsets.slice(first, end);
  }

  /** The number of entries of the batches that have ended. */
  get ended(): number {
    return this.batch;
  }

  /** Forgets all batches that have ended. */
  clear(): void {
    if (this.batch < this.count) this.offsets.copyWithin(0, this.batch, this.count);
    this.count -= this.batch;
    this.batch = 0;
  }
}

/**
 * Copies the replies `bytes`, which began at `start` of the buffer, and replaces each one that acknowledges a change by
 * the result of `error`. Replies that are errors stay.
 */
export function withErrors(bytes: Buffer, start: number, offsets: Int32Array, error: () => Buffer): Buffer {
  const parts: Buffer[] = [];
  let kept = 0;
  const replace = (at: number): void => {
    if (bytes[at] === MINUS) return;
    parts.push(bytes.subarray(kept, at), error());
    kept = replyEnd(bytes, at);
  };
  for (let i = 0; i < offsets.length; ) {
    const at = offsets[i++] - start;
    if (offsets[i] !== ELEMENTS) {
      replace(at);
      continue;
    }
    let element = 0;
    let pos = bytes.indexOf(LF, at) + 1;
    for (i++; offsets[i] < ELEMENTS; i++) {
      for (; element < ELEMENTS - 1 - offsets[i]; element++) pos = replyEnd(bytes, pos);
      replace(pos);
    }
  }
  parts.push(bytes.subarray(kept));
  return Buffer.concat(parts);
}
