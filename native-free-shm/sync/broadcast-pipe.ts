/**
 * A byte pipe from one writer thread to several readers, each of which receives all bytes. The slowest reader applies
 * backpressure to the writer.
 *
 *   Int32   | written | ended | progress | for each reader: read, gone |      byte counts wrap at 2^32
 *   bytes   a ring buffer; its size is a power of two
 *
 * Invariant: bytes are overwritten only after every reader has read them or has been removed.
 */

import { beginChange, isUnchanged } from './memory-order.ts';
import type { Scheduler } from './scheduler.ts';

const WRITTEN = 0;
const ENDED = 1;
/** Incremented on every read and every removal of a reader. A blocked writer waits on this word. */
const PROGRESS = 2;
const FIRST_READER = 3;
const READER_WORDS = 2;
const READ = 0;
/**
 * Non-zero once the reader has been removed. It acts as a seqlock version (memory-order.ts) that removal makes odd
 * permanently, which invalidates a read in progress.
 */
const GONE = 1;

/** Special results of `read`: the writer has finished and all bytes were read, or this reader has been removed. */
export const PIPE = { ended: -1, gone: -2 } as const;

export interface PipeMemory {
  control: SharedArrayBuffer;
  bytes: SharedArrayBuffer;
}

/** Creates the memory of a pipe. `bytes` must be a power of two. */
export function createPipeMemory(readers: number, bytes: number): PipeMemory {
  const control = new SharedArrayBuffer((FIRST_READER + readers * READER_WORDS) * 4);
  return { control, bytes: new SharedArrayBuffer(bytes) };
}

function wordOf(reader: number): number {
  return FIRST_READER + reader * READER_WORDS;
}

/** One thread's access to a pipe, as its writer or as a reader. Readers are numbered from 0. */
export class BroadcastPipe {
  private readonly words: Int32Array;
  private readonly ring: Buffer;
  /** The value of PROGRESS before the last `write`. */
  private progress = 0;

  constructor({ control, bytes }: PipeMemory) {
    this.words = new Int32Array(control);
    this.ring = Buffer.from(bytes);
  }

  isGone(reader: number): boolean {
    return Atomics.load(this.words, wordOf(reader) + GONE) !== 0;
  }

  private unread(reader: number): number {
    return (Atomics.load(this.words, WRITTEN) - Atomics.load(this.words, wordOf(reader) + READ)) | 0;
  }

  /** Returns the reader with the most unread bytes, and their number. `reader` is -1 if all are gone. */
  slowest(): { reader: number; unread: number } {
    let slowest = { reader: -1, unread: 0 };
    for (let reader = 0; wordOf(reader) < this.words.length; reader++) {
      const unread = this.unread(reader);
      if (!this.isGone(reader) && unread >= slowest.unread) slowest = { reader, unread };
    }
    return slowest;
  }

  /** Writes some bytes of `from`, from index `start` on. Returns how many, or 0 if the pipe is full. */
  write(from: Buffer, start: number): number {
    const { words, ring } = this;
    this.progress = Atomics.load(words, PROGRESS);
    const end = Math.min(from.length, start + ring.length - this.slowest().unread);
    const bytes = from.copy(ring, words[WRITTEN] & (ring.length - 1), start, end);
    Atomics.add(words, WRITTEN, bytes);
    return bytes;
  }

  /** Blocks for at most `ms` until a reader has read bytes or has been removed. Call it after `write` returned 0. */
  awaitCapacity(scheduler: Pick<Scheduler, 'wait'>, ms: number): void {
    scheduler.wait(this.words, PROGRESS, this.progress, ms);
  }

  /** Signals end of data to the readers. */
  end(): void {
    Atomics.store(this.words, ENDED, 1);
  }

  /** Copies the reader's next bytes into `to`. Returns how many, or one of the PIPE results. */
  read(reader: number, to: Buffer): number {
    const { words, ring } = this;
    const hasEnded = Atomics.load(words, ENDED) !== 0;
    const start = words[wordOf(reader) + READ] & (ring.length - 1);
    const bytes = ring.copy(to, 0, start, Math.min(start + (this.unread(reader) >>> 0), ring.length));
    // Check for removal after the copy, because the writer may overwrite the unread bytes of a removed reader.
    if (!isUnchanged(words, wordOf(reader) + GONE, 0)) return PIPE.gone;
    if (bytes === 0) return hasEnded ? PIPE.ended : 0;
    Atomics.add(words, wordOf(reader) + READ, bytes);
    this.wakeWriter();
    return bytes;
  }

  /** Removes a reader, so that the writer no longer waits for it. Any thread may call it. */
  remove(reader: number): void {
    beginChange(this.words, wordOf(reader) + GONE);
    this.wakeWriter();
  }

  removeAll(first = 0): void {
    for (let reader = first; wordOf(reader) < this.words.length; reader++) this.remove(reader);
  }

  /** Resets the pipe to its initial state. No other thread may be using it. */
  reset(): void {
    this.words.fill(0);
  }

  private wakeWriter(): void {
    Atomics.add(this.words, PROGRESS, 1);
    Atomics.notify(this.words, PROGRESS);
  }
}
