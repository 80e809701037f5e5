/**
 * An index of a shard's entries by hash slot, for servers that partition keys by slot: a second hash table per slot,
 * over the same entries as the database's table.
 *
 *   root words   the directory of each database, 0 = none | the first dropped directory | bytes of the index (Float64)
 *   directory    the table of each of the 16 384 slots | if dropped: the next dropped directory, the number of freed
 *                slots
 *
 * Only Keyspace and defragmentation modify the index. Every method except `bytes` requires the shard's latch.
 *
 * Invariant 1: an entry is in the table of its database if and only if it is in the table of its slot.
 *
 * Invariant 2: a slot without keys has no table.
 */

import { newArray } from '../../../native-free-shm/available-memory.ts';
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { type Handle, type HandleArray, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import type { HashTable } from '../../../native-free-shm/tables/hash-table.ts';
import { headerBytesOf, keyBytesOf, WORD_META } from './entry.ts';
import { SLOTS, slotOf } from './slot.ts';

const NEXT_DROPPED = SLOTS;
const FREED_SLOTS = SLOTS + 1;
const DIRECTORY_BYTES = (SLOTS + 2) * 4;
/** The bytes of a table with its first bucket, or of an overflow bucket. */
const SMALL_GROWTH_BYTES = 256;
/** A list of up to this many entries, such as one step of a slot's deletion, is allocated without a check. */
const FEW_ENTRIES = 64;
/** The number of root words in addition to the one per database. One of them may be padding to align the Float64. */
export const SLOT_INDEX_WORDS = 4;

/** Does nothing, because the table of the database frees the entries. */
function keepEntry(): void {}

/** One thread's view of the index. It does not own the entries. Reserve `growthBytes` before `add`. */
export class SlotIndex {
  private readonly arena: Arena;
  private readonly table: HashTable;
  private readonly roots: Int32Array;
  private readonly firstRoot: number;
  private readonly droppedRoot: number;
  private readonly ownAccount: Float64Array;
  private keyAccounts: Float64Array | null = null;
  private keyAccount = 0;

  /** `firstRoot` is the index of database 0's root word. */
  constructor(arena: Arena, table: HashTable, roots: Int32Array, firstRoot: number, databases: number) {
    this.arena = arena;
    this.table = table;
    this.roots = roots;
    this.firstRoot = firstRoot;
    this.droppedRoot = firstRoot + databases;
    this.ownAccount = new Float64Array(roots.buffer, Math.ceil((this.droppedRoot + 1) / 2) * 8, 1);
  }

  /** The bytes of all directories and tables. */
  get bytes(): number {
    return this.ownAccount[0];
  }

  /**
   * Returns an upper bound on the bytes that adding `keys` new keys to any slots allocates. A table at most doubles in
   * size.
   */
  growthBytes(keys: number): number {
    const tables = Math.min(keys * this.table.growthBytes(0, 1), 2 * this.bytes + keys * SMALL_GROWTH_BYTES);
    return DIRECTORY_BYTES + tables;
  }

  /** Returns the root of the slot's HashTable, or 0. A snapshot can walk it like the table of a database. */
  root(db: number, slot: number): Handle {
    const directory = this.roots[this.firstRoot + db] as Handle;
    return directory === 0 ? 0 : (this.arena.word(directory, slot) as Handle);
  }

  /** Returns the number of keys in a slot, including expired ones that are not removed yet. */
  count(db: number, slot: number): number {
    const root = this.root(db, slot);
    return root === 0 ? 0 : this.table.count(root);
  }

  /** Visits one home bucket; the cursor and the result are those of HashTable.scan. */
  scan(db: number, slot: number, cursor: number, visit: (entry: Handle) => void): number {
    const root = this.root(db, slot);
    return root === 0 ? 0 : this.table.scan(root, cursor, visit);
  }

  /**
   * Returns up to `max` entries of a slot, starting at the bucket that `random` selects. If every call started at the
   * first bucket, a caller that repeatedly removes the returned entries would scan more and more empty buckets.
   */
  entries(db: number, slot: number, max: number, random: number): HandleArray {
    const length = Math.min(max, this.count(db, slot));
    const entries = (length <= FEW_ENTRIES ? new Int32Array(length) : newArray(Int32Array, length)) as HandleArray;
    if (entries.length > 0) this.table.sampleEntries(this.root(db, slot), random, entries, entries.length);
    return entries;
  }

  add(db: number, hash: number, h: Handle): void {
    const slot = this.slotOfEntry(h);
    this.beginCharging();
    const directory = (this.roots[this.firstRoot + db] ||= this.arena.allocateZeroed(DIRECTORY_BYTES)) as Handle;
    if (this.arena.word(directory, slot) === 0) this.arena.changeWord(directory, slot, this.table.create());
    this.table.insert(this.arena.word(directory, slot) as Handle, hash, h);
    this.endCharging();
  }

  /** Replaces entry `old` with `h` after a key has moved to another block. */
  replace(db: number, hash: number, old: Handle, h: Handle): void {
    this.table.replace(this.root(db, this.slotOfEntry(h)), hash, old, h);
  }

  remove(db: number, hash: number, h: Handle): void {
    const { table } = this;
    const slot = this.slotOfEntry(h);
    const root = this.root(db, slot);
    this.beginCharging();
    table.remove(root, hash, h);
    if (table.count(root) === 0) {
      table.releaseStep(root, table.bucketCount(root), keepEntry);
      this.arena.changeWord(this.roots[this.firstRoot + db] as Handle, slot, 0);
    } else if (table.rehashing(root)) {
      // Advance the rehashing here, because maintenance does not visit the thousands of per-slot tables.
      table.rehashStep(root, 1);
    }
    this.endCharging();
  }

  /** Exchanges two databases. */
  swap(a: number, b: number): void {
    const { roots, firstRoot } = this;
    [roots[firstRoot + a], roots[firstRoot + b]] = [roots[firstRoot + b], roots[firstRoot + a]];
  }

  /** Empties the index of a database; `freeStep` later frees its tables. */
  clear(db: number): void {
    const { roots } = this;
    const directory = roots[this.firstRoot + db] as Handle;
    if (directory === 0) return;
    roots[this.firstRoot + db] = 0;
    this.arena.changeWord(directory, NEXT_DROPPED, roots[this.droppedRoot]);
    roots[this.droppedRoot] = directory;
  }

  /** The directory of a flushed database that `freeStep` frees next, or 0. */
  get nextDropped(): Handle {
    return this.roots[this.droppedRoot] as Handle;
  }

  /** Frees about `budget` buckets of flushed databases. Returns true while there is more. */
  freeStep(budget: number): boolean {
    const { roots, table } = this;
    const directory = this.nextDropped;
    if (directory === 0) return false;
    this.beginCharging();
    let slot = this.arena.word(directory, FREED_SLOTS);
    for (let left = budget; slot < SLOTS && left > 0; slot++) {
      const root = this.arena.word(directory, slot) as Handle;
      if (root === 0) continue;
      left -= table.bucketCount(root);
      if (table.releaseStep(root, budget, keepEntry)) break;
    }
    this.arena.changeWord(directory, FREED_SLOTS, slot);
    if (slot === SLOTS) {
      roots[this.droppedRoot] = this.arena.word(directory, NEXT_DROPPED);
      this.arena.release(directory);
    }
    this.endCharging();
    return roots[this.droppedRoot] !== 0;
  }

  /**
   * Moves the tables of a database out of sparse slabs, but not their entries. Returns true if the next step must
   * continue.
   */
  defragment(db: number, mover: BlockMover): boolean {
    const directory = this.roots[this.firstRoot + db] as Handle;
    if (directory === 0) return false;
    return mover.repeat((slot) => {
      if (mover.moveTable(this.table, mover.moveAt(directory, slot))) return null;
      let next = slot + 1;
      while (next < SLOTS && this.arena.word(directory, next) === 0) next++;
      return next % SLOTS;
    });
  }

  /** Throws on a broken invariant. `entries` are those of the database's table. Tests and DEBUG use it. */
  check(db: number, entries: Set<Handle>): void {
    for (let slot = 0; slot < SLOTS; slot++) {
      if (this.root(db, slot) === 0) continue;
      this.table.check(this.root(db, slot));
      if (this.count(db, slot) === 0) throw new Error(`slot ${slot} has an empty table`);
      for (const h of this.entries(db, slot, Number.POSITIVE_INFINITY, 0))
        if (!entries.delete(h) || this.slotOfEntry(h) !== slot)
          throw new Error(`slot ${slot} has an entry of another slot or database`);
    }
    if (entries.size > 0) throw new Error(`${entries.size} keys are missing in the index by slot`);
  }

  /**
   * Returns the slot of an entry's key. Avoids Keyspace.key, which would overwrite registers that callers of Keyspace
   * rely on.
   */
  private slotOfEntry(h: Handle): number {
    const meta = this.arena.word(h, WORD_META);
    const w = wordIndex(h);
    const start = (w << 2) + headerBytesOf(meta);
    return slotOf(this.arena.buf[segmentOf(h)], start, start + keyBytesOf(this.arena.i32[segmentOf(h)], w, meta));
  }

  /**
   * Directs the arena's memory accounting to the index's own account (`bytes`) instead of a key's, until `endCharging`.
   */
  private beginCharging(): void {
    const { arena } = this;
    this.keyAccounts = arena.accounts;
    this.keyAccount = arena.account;
    arena.accounts = this.ownAccount;
    arena.account = 0;
  }

  private endCharging(): void {
    this.arena.accounts = this.keyAccounts;
    this.arena.account = this.keyAccount;
  }
}
