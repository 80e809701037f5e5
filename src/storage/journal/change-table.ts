/**
 * The change table of a shard: for each key, a journal position that is not before its last change
 * (rule "replies wait for their keys").
 *
 *   Float64 words   covered │ floor │ CHANGE_BUCKETS positions, by the low bits of the key's hash
 *
 * The table holds no keys and no databases, so it also answers for keys that are gone. Keys that share an index share
 * the later position. Positions are stored whole: with their low 32 bits, an old change would look new after each 4 GiB
 * of records.
 *
 * Invariant 1: only the holder of the shard's latch uses the table.
 * Invariant 2: each record before `covered` ends at or before `floor`, or at or before the positions of all keys that
 *              it changes.
 * Invariant 3: records that were published without the table count as changes of every key. So a thread may stop and
 *              start using the table between any two operations, and code that does not know the table cannot make a
 *              reply leave early.
 */
import { sparseBytes } from '../../../native-free-shm/shared-bytes.ts';

/**
 * The number of positions in a table, a power of two. With 300 changed keys of a shard that are not durable, 1 % of the
 * reads of other keys wait.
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

/** One thread's view of the table of one shard, in the memory that has those of all shards. */
export class ChangeTable {
  private readonly words: Float64Array;

  constructor(tables: SharedArrayBuffer, shard: number) {
    this.words = new Float64Array(tables, shard * TABLE_WORDS * 8, TABLE_WORDS);
  }

  /**
   * Notes that an operation has published the records [start, end). The caller then names what they change, with
   * `setKey` or `setAll`.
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

  /** Returns the position behind the last record that may have changed every key. `head` is the journal's head. */
  lastChangeOfAll(head: number): number {
    return this.words[COVERED] === head ? this.words[FLOOR] : head;
  }

  /** Returns the position behind the last record that may have changed a key with this hash. */
  lastChange(hash: number, head: number): number {
    return Math.max(this.lastChangeOfAll(head), this.words[FIRST_BUCKET + (hash & BUCKET_MASK)]);
  }
}
