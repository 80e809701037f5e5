/**
 * The entries of each database that have an expiry time, the earliest first: one ExpiryHeap per database of a shard.
 *
 * Root word per database: root of its heap, 0 = no entry has had an expiry time yet.
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { ExpiryHeap } from '../../../native-free-shm/tables/expiry-heap.ts';
import { NO_KEY } from './key-accounts.ts';

/** Needs the shard's latch, except for `bytes`. Times are unix ms, and entries are handles in the arena. */
export class DatabaseExpiries {
  protected readonly arena: Arena;
  protected readonly heap: ExpiryHeap;
  protected readonly roots: Int32Array;
  protected readonly firstRoot: number;

  /**
   * `positionWord` is the word of an entry that holds its position in the heap. `firstRoot` is the index of database
   * 0's root word.
   */
  constructor(arena: Arena, positionWord: number, roots: Int32Array, firstRoot: number) {
    this.arena = arena;
    this.heap = new ExpiryHeap(arena, positionWord);
    this.roots = roots;
    this.firstRoot = firstRoot;
  }

  count(db: number): number {
    const root = this.roots[this.firstRoot + db];
    return root === 0 ? 0 : this.heap.count(root);
  }

  /** Returns the earliest expiry time in unix ms, or Infinity. */
  firstExpiry(db: number): number {
    const root = this.roots[this.firstRoot + db];
    return root === 0 ? Number.POSITIVE_INFINITY : this.heap.firstExpiry(root);
  }

  /** Returns the entry with the earliest expiry time, or 0. */
  firstEntry(db: number): number {
    const root = this.roots[this.firstRoot + db];
    return root === 0 ? 0 : this.heap.firstEntry(root);
  }

  /**
   * Returns the expiry time at a position below `count`, for sampling: a smaller position is likely to have an earlier
   * one.
   */
  expiryAt(db: number, position: number): number {
    return this.heap.expiryAtPosition(this.roots[this.firstRoot + db], position);
  }

  /** Returns the entry at a position below `count`, for sampling. */
  entryAt(db: number, position: number): number {
    return this.heap.entryAtPosition(this.roots[this.firstRoot + db], position);
  }

  add(db: number, expiry: number, entry: number): void {
    const at = this.firstRoot + db;
    const { account } = this.arena;
    this.arena.account = NO_KEY;
    if (this.roots[at] === 0) this.roots[at] = this.heap.create();
    this.heap.push(this.roots[at], expiry, entry);
    this.arena.account = account;
  }

  update(db: number, position: number, expiry: number): void {
    this.heap.update(this.roots[this.firstRoot + db], position, expiry);
  }

  /** Records that an entry of the heap has moved to the block `entry`. */
  moved(db: number, entry: number): void {
    this.heap.moved(this.roots[this.firstRoot + db], this.heap.positionOf(entry), entry);
  }

  remove(db: number, position: number): void {
    const { account } = this.arena;
    this.arena.account = NO_KEY;
    this.heap.remove(this.roots[this.firstRoot + db], position);
    this.arena.account = account;
  }

  /** Exchanges two databases. */
  swap(a: number, b: number): void {
    const { roots, firstRoot } = this;
    const root = roots[firstRoot + a];
    roots[firstRoot + a] = roots[firstRoot + b];
    roots[firstRoot + b] = root;
  }

  /** Forgets all expiry times of a database. */
  clear(db: number): void {
    const at = this.firstRoot + db;
    const root = this.roots[at];
    // The root word is cleared first, so that `bytes` notices the release.
    this.roots[at] = 0;
    if (root !== 0) this.heap.releaseAll(root);
  }

  /**
   * Returns the size of the database's heap in bytes. It needs no latch: a heap that is dropped during the read counts
   * as 0.
   */
  bytes(db: number): number {
    const root = this.roots[this.firstRoot + db];
    const bytes = root === 0 ? 0 : this.heap.bytes(root);
    return this.roots[this.firstRoot + db] === root ? bytes : 0;
  }

  /** Throws on a broken invariant. Tests and DEBUG use it. */
  check(db: number): void {
    const root = this.roots[this.firstRoot + db];
    if (root !== 0) this.heap.check(root);
  }
}
