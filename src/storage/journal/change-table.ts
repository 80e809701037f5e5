/**
 * The change table of a shard. For each key it gives an upper bound for the journal position of the key's last change
 * (rule "replies wait for their keys").
 *
 *   Float64 words   covered │ floor │ CHANGE_BUCKETS positions, indexed by the low bits of the key's hash
 *
 * The table stores neither keys nor database numbers, so it also works for deleted keys. Keys that map to the same
 * bucket share the later position. Positions are stored in full: with only their low 32 bits, an old change would look
 * recent again after every 4 GiB of records.
 *
 * Invariant 1: only the holder of the shard's latch uses the table.
 * Invariant 2: each record before `covered` ends at or before `floor`, or at or before the bucket positions of all keys
 *              that it changes.
 * Invariant 3: records published without updating the table count as changes to every key. A thread may therefore stop
 *              and start using the table between any two operations, and code that ignores the table cannot cause a
 *              reply to be sent too early.
 */
import { sparseBytes } from '../../../native-free-shm/shared-bytes.ts';

/**
 * The number of buckets in a table, a power of two. If a shard has 300 changed keys that are not durable yet, 1 % of
 * the reads of other keys wait because of collisions.
 */
export const CHANGE_BUCKETS = 32 * 1024;
const BUCKET_MASK = CHANGE_BUCKETS - 1;
const COVERED = 0;
const FLOOR = 1;
const FIRST_BUCKET = 2;
const TABLE_WORDS = FIRST_BUCKET + CHANGE_BUCKETS;

/** Creates the tables of all shards. */
export function createChangeTables(shards: number): SharedArrayBuffer {
  return sparseBytes(shards * TABLE_WORDS * 8);
}

/** One thread's view of one shard's table, within the shared memory that contains the tables of all shards. */
export class ChangeTable {
  private readonly words: Float64Array;

  constructor(tables: SharedArrayBuffer, shard: number) {
    this.words = new Float64Array(tables, shard * TABLE_WORDS * 8, TABLE_WORDS);
  }

  /**
   * Registers that an operation has published the records [start, end). The caller must then declare the changed keys
   * with `setKey` or `setAll`.
   */
  cover(start: number, end: number): void {
    const { words } = this;
    if (words[COVERED] !== start) words[FLOOR] = start;
    words[COVERED] = end;
  }

  setKey(hash: number): void {
    this.words[FIRST_BUCKET + (hash & BUCKET_MASK)] = this.words[COVERED];
  }

  setAll(): void {
    this.words[FLOOR] = this.words[COVERED];
  }

  /** Returns the position after the last record that may have changed every key. `head` is the journal's head. */
  lastChangeOfAll(head: number): number {
    return this.words[COVERED] === head ? this.words[FLOOR] : head;
  }

  /** Returns the position after the last record that may have changed a key with this hash. */
  lastChange(hash: number, head: number): number {
    return Math.max(this.lastChangeOfAll(head), this.words[FIRST_BUCKET + (hash & BUCKET_MASK)]);
  }
}
