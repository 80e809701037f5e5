/**
 * A sparse index of the replication stream. A *mark* is a position at which a transaction is known to begin, together
 * with the database selected there. Such boundaries cannot be found from the bytes alone, because a value may look like
 * commands. The change feed validates a client's position by parsing from the preceding mark up to it.
 *
 *   memory (Float64)   feed-backlog-size │ total marks │ position of the next mark │ ring of (position, database)
 *
 * Invariant: marks are read and changed under the stream's lock.
 */
import { doublesOf, sparseBytes } from '../../../native-free-shm/shared-bytes.ts';

/** The minimum distance between two marks. */
const SPACING_BYTES = 32 * 1024;
const FEED_BYTES = 0;
const COUNT = 1;
const NEXT = 2;
const RING = 3;

export interface StreamMark {
  readonly offset: number;
  /** The database selected at this position, or -1 if a SELECT precedes the next change. */
  readonly db: number;
}

/** The range of the replication history that the change feed can currently read. */
export interface KeptHistory {
  readonly id: string;
  readonly secondId: string;
  readonly secondOffset: number;
  /** The offset of the first mark whose bytes are still retained, or the head if there is none. */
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

  /** How many bytes the stream retains for the change feed, or 0 if the feed is disabled. */
  get feedBytes(): number {
    return this.words[FEED_BYTES];
  }

  /**
   * Sets how many bytes are retained for the change feed. SPACING_BYTES is added, because reading from a position
   * requires the mark before it.
   */
  keepForFeed(bytes: number): void {
    this.words[FEED_BYTES] = bytes === 0 ? 0 : bytes + SPACING_BYTES;
  }

  /**
   * Adds a mark for a transaction that begins at `offset`, unless the previous mark is less than SPACING_BYTES away.
   */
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

  /** Returns the first mark at or after `offset`, or null. */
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

  /** Returns the sequence number of the first mark at or after `offset`, by binary search. */
  private search(offset: number): number {
    let low = this.firstNumber;
    for (let high = this.words[COUNT]; low < high;) {
      const middle = Math.floor((low + high) / 2);
      if (this.words[this.indexOf(middle)] < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
