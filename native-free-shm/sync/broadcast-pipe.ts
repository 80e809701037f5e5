/**
 * A pipe from one thread to several readers, each of which gets all bytes. The slowest reader sets the pace.
 *
 *   Int32   | written | ended | progress | for each reader: read, gone |      counts of bytes wrap at 2^32
 *   bytes   a ring; its size is a power of two
 *
 * Invariant: bytes are overwritten only after all readers have read them or are gone.
 */
import { beginChange, isUnchanged } from './memory-order.ts';

const WRITTEN = 0;
const ENDED = 1;
/** Counts reads and departures; the writer sleeps on it. */
const PROGRESS = 2;
const FIRST_READER = 3;
const READER_WORDS = 2;
const READ = 0;
/** The version of the reader's bytes. Its change begins when the reader is removed, and never ends. */
const GONE = 1;

/** Results of `read` besides a number of bytes. */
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

  /** Blocks until a reader has read or gone, for at most `ms`. Call it after `write` found the pipe full. */
  awaitCapacity(ms: number): void {
    Atomics.wait(this.words, PROGRESS, this.progress, ms);
  }

  /** Tells the readers that nothing more will be written. */
  end(): void {
    Atomics.store(this.words, ENDED, 1);
  }

  /** Copies the reader's next bytes into `to`. Returns how many, or one of the PIPE results. */
  read(reader: number, to: Buffer): number {
    const { words, ring } = this;
    const hasEnded = Atomics.load(words, ENDED) !== 0;
    const start = words[wordOf(reader) + READ] & (ring.length - 1);
    const bytes = ring.copy(to, 0, start, Math.min(start + (this.unread(reader) >>> 0), ring.length));
    // This check follows the copy: the bytes of a reader that was removed meanwhile may be overwritten.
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
