/**
 * A histogram of the value sizes in a shard, for INFO keysizes: bytes for strings, and elements for lists, sets, sorted
 * sets and hashes.
 *
 * There is one Int32 per database, type and size class. Class 0 is size 0, and class c covers the sizes from 2^(c - 1)
 * to 2^c - 1. One more word per database counts the internal keys (own-keys.ts).
 *
 * The counts change under the shard's latch, and only when a key is added, is removed or changes its class.
 *
 * Invariant 1: between operations each linked entry of these types is counted once, in the class that
 *              EntryBlocks.sizeClassOf returns.
 */
import { TYPE_HASH } from './entry.ts';
import { UndoableWords } from './undoable-words.ts';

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
  readonly changes: UndoableWords;

  constructor(memory: SharedArrayBuffer) {
    this.counts = new Int32Array(memory);
    this.changes = new UndoableWords(this.counts);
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
    this.changes.set(db * DATABASE_WORDS + INTERNAL_WORD, this.internalKeys(db) + keys);
  }

  /** Counts a key that is added (`keys` is 1) or removed (-1). */
  add(db: number, type: number, sizeClass: number, keys: number): void {
    if (type >= SIZED_TYPES) return;
    const at = db * DATABASE_WORDS + type * SIZE_CLASSES + sizeClass;
    this.changes.set(at, this.counts[at] + keys);
  }

  /** Counts a key whose size has changed, by its old and new class. */
  move(db: number, type: number, from: number, to: number): void {
    if (from === to) return;
    this.add(db, type, from, -1);
    this.add(db, type, to, 1);
  }

  clear(db: number): void {
    for (let at = db * DATABASE_WORDS; at < (db + 1) * DATABASE_WORDS; at++) this.changes.set(at, 0);
  }

  swap(a: number, b: number): void {
    for (let i = 0; i < DATABASE_WORDS; i++) this.changes.swap(a * DATABASE_WORDS + i, b * DATABASE_WORDS + i);
  }
}
