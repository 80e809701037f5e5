/**
 * A histogram of the value sizes in a shard, for INFO keysizes: bytes for strings, and elements for lists, sets, sorted
 * sets and hashes.
 *
 * There is one Int32 per database, type and size class. Class 0 is size 0, and class c covers the sizes from 2^(c - 1)
 * to 2^c - 1. One more word per database counts the internal keys (own-keys.ts).
 *
 * The counts change under the shard's latch, and only when a key is added, is removed or changes its class. They are
 * stored separately from the root words, which each script copies for its undo.
 *
 * Invariant 1: between operations each linked entry of these types is counted once, in the class that
 *              EntryBlocks.sizeClassOf returns.
 */
import { TYPE_HASH } from './entry.ts';

export const SIZE_CLASSES = 32;
/** The types with numbers below this are counted. */
export const SIZED_TYPES = TYPE_HASH + 1;
const INTERNAL_WORD = SIZED_TYPES * SIZE_CLASSES;
const DATABASE_WORDS = INTERNAL_WORD + 1;

/** Returns the class of a size in bytes or elements. All sizes from 2^30 on share the last one. */
export function sizeClass(size: number): number {
  return size < 2 ** 30 ? 32 - Math.clz32(size) : SIZE_CLASSES - 1;
}

/** Allocates the counts of one shard with `databases` databases, hidden ones included. */
export function createKeySizes(databases: number): SharedArrayBuffer {
  return new SharedArrayBuffer(databases * DATABASE_WORDS * 4);
}

/** One thread's access to the counts of a shard. */
export class KeySizes {
  private readonly counts: Int32Array;
  private isUndoable = false;
  /**
   * The undo log: before[0, beforeEnd) contains pairs of an index into `counts` and its count at `beginUndoable`. A Map
   * would allocate in every script that creates a key.
   */
  private readonly before: number[] = [];
  private beforeEnd = 0;
  /** A flag per index: 1 if it is in `before`. */
  private readonly isSaved: Uint8Array;

  constructor(memory: SharedArrayBuffer) {
    this.counts = new Int32Array(memory);
    this.isSaved = new Uint8Array(this.counts.length);
  }

  /** Returns the number of keys of a type in a class. It is a plain read, which needs no latch. */
  count(db: number, type: number, sizeClass: number): number {
    return this.counts[db * DATABASE_WORDS + type * SIZE_CLASSES + sizeClass];
  }

  /** Adds the counts of a database to `totals`, at index type * SIZE_CLASSES + class. It needs no latch. */
  addTo(totals: Float64Array, db: number): void {
    const { counts } = this;
    for (let i = 0, at = db * DATABASE_WORDS; i < INTERNAL_WORD; i++, at++) totals[i] += counts[at];
  }

  /** Returns the number of internal keys. It is a plain read, which needs no latch. */
  internalKeys(db: number): number {
    return this.counts[db * DATABASE_WORDS + INTERNAL_WORD];
  }

  /** Counts an internal key that is added (`keys` is 1) or removed (-1). */
  addInternal(db: number, keys: number): void {
    this.set(db * DATABASE_WORDS + INTERNAL_WORD, this.internalKeys(db) + keys);
  }

  /** Counts a key that is added (`keys` is 1) or removed (-1). */
  add(db: number, type: number, sizeClass: number, keys: number): void {
    if (type >= SIZED_TYPES) return;
    const at = db * DATABASE_WORDS + type * SIZE_CLASSES + sizeClass;
    this.set(at, this.counts[at] + keys);
  }

  /** Counts a key whose size has changed, by its old and new class. */
  move(db: number, type: number, from: number, to: number): void {
    if (from === to) return;
    this.add(db, type, from, -1);
    this.add(db, type, to, 1);
  }

  clear(db: number): void {
    for (let at = db * DATABASE_WORDS; at < (db + 1) * DATABASE_WORDS; at++) this.set(at, 0);
  }

  swap(a: number, b: number): void {
    for (let i = 0; i < DATABASE_WORDS; i++) {
      const count = this.counts[a * DATABASE_WORDS + i];
      this.set(a * DATABASE_WORDS + i, this.counts[b * DATABASE_WORDS + i]);
      this.set(b * DATABASE_WORDS + i, count);
    }
  }

  private set(at: number, count: number): void {
    const old = this.counts[at];
    if (old === count) return;
    if (this.isUndoable && this.isSaved[at] === 0) {
      this.isSaved[at] = 1;
      this.before[this.beforeEnd++] = at;
      this.before[this.beforeEnd++] = old;
    }
    this.counts[at] = count;
  }

  // ---- rule "scripts can be undone"

  /** Starts to log the old counts for `undo`. `keep` or `undo` must follow before the latch is released. */
  beginUndoable(): void {
    this.isUndoable = true;
  }

  keep(): void {
    this.isUndoable = false;
    for (let i = 0; i < this.beforeEnd; i += 2) this.isSaved[this.before[i]] = 0;
    this.beforeEnd = 0;
  }

  undo(): void {
    for (let i = 0; i < this.beforeEnd; i += 2) this.counts[this.before[i]] = this.before[i + 1];
    this.keep();
  }
}
