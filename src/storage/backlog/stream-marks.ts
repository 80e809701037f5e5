/**
 * Positions of the stream at which a transaction is known to begin, each with the database in force there. The stream
 * itself cannot tell: a value may look like commands. The change feed parses from the last mark to a client's position,
 * and so checks it.
 *
 *   memory (Float64)   feed-backlog-size │ marks ever made │ position of the next │ ring of: position, database
 *
 * Invariant: marks are read and changed under the lock of the stream.
 */
import { doublesOf, sparseBytes } from '../../../native-free-shm/shared-bytes.ts';

/** The min distance of two marks. */
const SPACING_BYTES = 32 * 1024;
const FEED_BYTES = 0;
const COUNT = 1;
const NEXT = 2;
const RING = 3;

export interface StreamMark {
  readonly offset: number;
  /** The database in force, or -1 if a SELECT comes before the next change. */
  readonly db: number;
}

/** The part of the history that the change feed can read at one moment. */
export interface KeptHistory {
  readonly id: string;
  readonly secondId: string;
  readonly secondOffset: number;
  /** The first mark whose bytes are kept, or the head. */
  readonly oldest: number;
  readonly head: number;
}

/** Returns zeroed memory for the marks of a stream that keeps up to `streamBytes`. */
export function createMarksMemory(streamBytes: number): SharedArrayBuffer {
  return sparseBytes((RING + 2 * (Math.ceil(streamBytes / SPACING_BYTES) + 1)) * 8);
}

/** One thread's view of the marks. They are at least SPACING_BYTES apart, and new ones overwrite the oldest. */
export class StreamMarks {
  private readonly words: Float64Array;
  private readonly capacity: number;

  constructor(memory: SharedArrayBuffer) {
    this.words = doublesOf(memory);
    this.capacity = Math.floor((this.words.length - RING) / 2);
  }

  /** The bytes that the stream keeps for the change feed, or 0 if it is off. */
  get feedBytes(): number {
    return this.words[FEED_BYTES];
  }

  /** Sets how much the feed keeps. A position needs the mark before it, so somewhat more than `bytes` is kept. */
  keepForFeed(bytes: number): void {
    this.words[FEED_BYTES] = bytes === 0 ? 0 : bytes + SPACING_BYTES;
  }

  /** Notes that a transaction begins at `offset`. */
  record(offset: number, db: number): void {
    const { words } = this;
    if (offset < words[NEXT]) return;
    const at = this.indexOf(words[COUNT]++);
    words[at] = offset;
    words[at + 1] = db;
    words[NEXT] = offset + SPACING_BYTES;
  }

  clear(): void {
    this.words[COUNT] = this.words[NEXT] = 0;
  }

  /** Returns the first mark at or behind `offset`. */
  from(offset: number): StreamMark | null {
    return this.mark(this.search(offset));
  }

  /** Returns the last mark at or before `offset`. */
  upTo(offset: number): StreamMark | null {
    return this.mark(this.search(offset + 1) - 1);
  }

  private indexOf(number: number): number {
    return RING + 2 * (number % this.capacity);
  }

  private get firstNumber(): number {
    return Math.max(this.words[COUNT] - this.capacity, 0);
  }

  private mark(number: number): StreamMark | null {
    if (number < this.firstNumber || number >= this.words[COUNT]) return null;
    const at = this.indexOf(number);
    return { offset: this.words[at], db: this.words[at + 1] };
  }

  /** Returns the number of the first mark that is not before `offset`. */
  private search(offset: number): number {
    let low = this.firstNumber;
    for (let high = this.words[COUNT]; low < high; ) {
      const middle = Math.floor((low + high) / 2);
      if (this.words[this.indexOf(middle)] < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
