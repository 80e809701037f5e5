/**
 * The hashes of each database whose fields have expiry times (encoding 2), ordered by the earliest expiry time of a
 * field.
 *
 *   root block of a hash   word 2 its position in the heap, -1 = none | word 3 the entry of its key      hash-value.ts
 *
 * The shard's latch must be held. The keyspace calls `attach` and `detach` when an entry is linked, unlinked or moved;
 * commands call `settle` after they have changed expiry times of fields.
 *
 * Invariant 1: between operations every linked hash of encoding 2 is in the heap of its database, under the earliest
 *              expiry time of its fields, and word 3 of its root is the entry of its key.
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import { HASH_ENCODING, type Hashes } from '../types/hashes/hash-value.ts';
import { DatabaseExpiries } from './database-expiries.ts';
import {
  ENCODING_MASK,
  ENCODING_SHIFT,
  TYPE_HASH,
  TYPE_MASK,
  TYPE_SHIFT,
  WORD_CLOCK,
  WORD_META,
  WORD_VALUE,
} from './entry.ts';
import type { UndoableWords } from './undoable-words.ts';

const ROOT_HEAP = 1;
const ROOT_POSITION = 2;
const ROOT_ENTRY = 3;
const TIMED = HASH_ENCODING.timed;

/**
 * The heap stores the root blocks of hashes, but `attach`, `detach`, `moved` and `firstEntry` take or return the
 * entries of their keys.
 */
export class FieldExpiries extends DatabaseExpiries {
  private readonly hashes: Hashes;

  constructor(arena: Arena, hashes: Hashes, roots: UndoableWords, firstRoot: number) {
    super(arena, ROOT_POSITION, roots, firstRoot);
    this.hashes = hashes;
  }

  /** Returns the root of the hash in entry `h` if its fields have expiry times, else 0. */
  private timedRoot(h: Handle): Handle {
    const i32 = this.arena.i32[segmentOf(h)];
    const w = wordIndex(h);
    if (((i32[w + WORD_META] >>> TYPE_SHIFT) & TYPE_MASK) !== TYPE_HASH) return 0;
    return ((i32[w + WORD_CLOCK] >>> ENCODING_SHIFT) & ENCODING_MASK) === TIMED ? (i32[w + WORD_VALUE] as Handle) : 0;
  }

  /** Adds entry `h`, which was just linked into a database, to the heap if it is a hash with expiring fields. */
  attach(db: number, h: Handle): void {
    const root = this.timedRoot(h);
    if (root === 0) return;
    const fieldHeap = this.arena.i32[segmentOf(root)][wordIndex(root) + ROOT_HEAP] as Handle;
    this.addHash(db, h, root, this.hashes.fields.heap.firstExpiry(fieldHeap));
  }

  /** Removes entry `h`, which leaves its database, from the heap if it is there. */
  detach(db: number, h: Handle): void {
    const root = this.timedRoot(h);
    if (root !== 0) this.removeHash(db, root);
  }

  /** Records that entry `h`, or the root of its value, has moved to another block. */
  override moved(db: number, h: Handle): void {
    const root = this.timedRoot(h);
    if (root === 0) return;
    this.arena.willChange(root);
    this.arena.i32[segmentOf(root)][wordIndex(root) + ROOT_ENTRY] = h;
    if (this.heap.positionOf(root) >= 0) super.moved(db, root);
  }

  private addHash(db: number, h: Handle, root: Handle, expiry: number): void {
    this.arena.willChange(root);
    this.arena.i32[segmentOf(root)][wordIndex(root) + ROOT_ENTRY] = h;
    this.add(db, expiry, root);
  }

  private removeHash(db: number, root: Handle): void {
    const i32 = this.arena.i32[segmentOf(root)];
    const at = wordIndex(root) + ROOT_POSITION;
    if (i32[at] < 0) return;
    this.remove(db, i32[at]);
    this.arena.willChange(root);
    i32[at] = -1;
  }

  /**
   * Updates the heap after field expiry times of entry `h` have changed. The hash must be open in `hashes`. If no field
   * has an expiry time any more, the hash is converted to the encoding without expiry times; the caller must store its
   * root and encoding in the entry.
   */
  settle(db: number, h: Handle): void {
    const { hashes } = this;
    if (hashes.encoding !== TIMED) return;
    const { root } = hashes;
    const expiry = hashes.firstExpiry();
    if (expiry === Number.POSITIVE_INFINITY) {
      this.removeHash(db, root);
      hashes.makeUntimed();
      return;
    }
    const position = this.arena.i32[segmentOf(root)][wordIndex(root) + ROOT_POSITION];
    if (position < 0) this.addHash(db, h, root, expiry);
    else if (this.expiryAt(db, position) !== expiry) this.update(db, position, expiry);
  }

  /** Returns the entry of the hash that contains the field with the earliest expiry time, or 0. */
  override firstEntry(db: number): Handle {
    const root = super.firstEntry(db);
    return root === 0 ? 0 : (this.arena.i32[segmentOf(root)][wordIndex(root) + ROOT_ENTRY] as Handle);
  }

  override check(db: number): void {
    super.check(db);
    for (let position = 0; position < this.count(db); position++) {
      const root = this.heap.entryAtPosition(this.roots[this.firstRoot + db] as Handle, position);
      const i32 = this.arena.i32[segmentOf(root)];
      const w = wordIndex(root);
      if (this.timedRoot(i32[w + ROOT_ENTRY] as Handle) !== root)
        throw new Error(`field expiry times: root ${root} is not the value of its entry`);
      if (this.hashes.fields.heap.firstExpiry(i32[w + ROOT_HEAP] as Handle) !== this.expiryAt(db, position))
        throw new Error(`field expiry times: root ${root} is not under the earliest expiry time of its fields`);
    }
  }
}
