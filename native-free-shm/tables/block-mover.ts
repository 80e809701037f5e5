/**
 * Moves the blocks of structures out of sparse slabs, in steps, so that these slabs become free. The shard's latch must
 * be held during a step.
 *
 * A walk is a nest of loops (`repeat`). When the budget of a step is spent, each loop notes its position and returns.
 * The next step begins at the top again, and each loop continues at its position. The data can change in any way
 * between two steps.
 *
 * Invariant 1: nothing is read through a position. It is a scan cursor, a rank, a count, or a handle that is only
 *              compared. So any number is safe in any loop; a wrong one only leaves blocks where they are.
 * Invariant 2: a move allocates and releases a block of the same size. So it cannot fail, changes no account, and
 *              captures see it like any other change.
 */
import type { Arena } from '../memory/arena.ts';
import { OFFSET_MASK, SEGMENT_SHIFT } from '../memory/arena-layout.ts';
import type { HashTable } from './hash-table.ts';
import type { OrderedTree } from './ordered-tree.ts';

/** Copying this many bytes takes about as long as visiting one block. */
const BYTES_PER_COST = 512;
/** A capture copies the whole block that changes, which for a longer one would make the step long. */
const MAX_CAPTURED_BYTES = 128 * 1024;

/** Moves an entry and updates what refers to it, except the table or tree that is walked. Returns its handle. */
export type EntryMove = (entry: number) => number;
/** Moves the blocks that an entry refers to. Returns true if the next step must continue. */
export type ContentsMove = (entry: number) => boolean;

/**
 * The state of one walk over an arena. The methods that return a boolean return true if the next step must continue.
 */
export class BlockMover {
  /** How many more blocks this step may visit. A step ends soon after it is spent. */
  budget = 0;
  /** The numbers of blocks that were moved, and of those that were left in their place. */
  hits = 0;
  misses = 0;
  private readonly arena: Arena;
  /** The positions of the interrupted loops, the outermost last. */
  private readonly positions: number[] = [];

  constructor(arena: Arena) {
    this.arena = arena;
  }

  // ---- single blocks

  /**
   * Returns a copy of the block if it should move, else the block itself. The caller releases the old one after it has
   * been replaced.
   */
  copy(handle: number): number {
    const { arena } = this;
    this.budget--;
    if (!arena.isInSparseSlab(handle)) {
      this.misses++;
      return handle;
    }
    const bytes = arena.blockBytes(handle);
    const next = arena.allocate(bytes);
    const start = (handle & OFFSET_MASK) << 4;
    arena.buf[handle >>> SEGMENT_SHIFT].copy(
      arena.buf[next >>> SEGMENT_SHIFT],
      (next & OFFSET_MASK) << 4,
      start,
      start + bytes,
    );
    this.budget -= 1 + Math.floor(bytes / BYTES_PER_COST);
    this.hits++;
    return next;
  }

  /** Moves the block if it should move, and returns its handle. The caller updates everything that refers to it. */
  readonly move = (handle: number): number => {
    const next = this.copy(handle);
    if (next !== handle) this.arena.release(handle);
    return next;
  };

  /**
   * Moves the block whose handle is in word `word` of `owner`, and updates that word. Returns the handle, which is 0 if
   * there is no block.
   */
  moveAt(owner: number, word: number): number {
    const words = this.arena.i32[owner >>> SEGMENT_SHIFT];
    const at = ((owner & OFFSET_MASK) << 2) + word;
    const handle = words[at];
    if (handle === 0 || !this.mayChange(owner)) return handle;
    const next = this.move(handle);
    if (next === handle) return handle;
    this.arena.willChange(owner);
    words[at] = next;
    return next;
  }

  /** Returns false if a change of this block would take too long now. The handle may be 0. */
  mayChange(handle: number): boolean {
    return handle === 0 || !this.arena.capturing() || this.arena.blockBytes(handle) <= MAX_CAPTURED_BYTES;
  }

  // ---- loops

  /**
   * Calls `step` with 0, and then with each position that it returns, until that is 0. It returns null if an inner loop
   * was interrupted.
   */
  repeat(step: (position: number) => number | null): boolean {
    let position = this.positions.pop() ?? 0;
    do {
      const next = step(position);
      if (next === null) break;
      this.forgetInnerLoops();
      if (next === 0) return false;
      position = next;
    } while (--this.budget > 0);
    this.positions.push(position);
    return true;
  }

  /** Runs the parts of a structure one after the other. */
  inTurn(...parts: (() => boolean)[]): boolean {
    return this.repeat((part) => {
      if (parts[part] === undefined) return 0;
      return parts[part]() ? null : (part + 1) % parts.length;
    });
  }

  /** Drops the positions that no loop has taken, because the structure that they were for is gone. */
  private forgetInnerLoops(): void {
    if (this.positions.length > 0) this.positions.length = 0;
  }

  /**
   * Moves the nodes of a tree, but not its root. Without `moveEntry` the entries stay. Root 0 means that there is no
   * tree.
   */
  moveTree(tree: OrderedTree, root: number, moveEntry?: EntryMove): boolean {
    return root !== 0 && this.repeat((cursor) => tree.moveLeaf(root, cursor, this, moveEntry));
  }

  /**
   * Moves the blocks of a table, but not its root. Without `moveEntry` the entries stay. Root 0 means that there is no
   * table.
   */
  moveTable(table: HashTable, root: number, moveEntry?: EntryMove, moveContents?: ContentsMove): boolean {
    if (root !== 0) table.moveDirectory(root, this);
    return this.moveChains(table, root, moveEntry, moveContents);
  }

  /** Works like `moveTable`, but leaves the directory and the pages in their place. */
  moveChains(table: HashTable, root: number, moveEntry?: EntryMove, moveContents?: ContentsMove): boolean {
    if (root === 0) return false;
    return this.repeat((cursor) => {
      table.moveOverflows(root, cursor, this);
      const entries: number[] = [];
      const next = table.scan(root, cursor, (entry) => entries.push(entry));
      return moveEntry !== undefined && this.moveEntries(table, root, entries, moveEntry, moveContents) ? null : next;
    });
  }

  /** Moves the entries of one scan cursor. The position of this loop is the entry whose contents were interrupted. */
  private moveEntries(
    table: HashTable,
    root: number,
    entries: readonly number[],
    moveEntry: EntryMove,
    moveContents?: ContentsMove,
  ): boolean {
    const interrupted = this.positions.pop();
    const first = interrupted === undefined ? 0 : entries.indexOf(interrupted);
    if (first < 0) return false;
    for (let i = first; i < entries.length; i++) {
      const old = entries[i];
      const entry = old === interrupted ? old : moveEntry(old);
      if (entry !== old)
        table.replace(root, this.arena.i32[entry >>> SEGMENT_SHIFT][(entry & OFFSET_MASK) << 2], old, entry);
      if (moveContents?.(entry)) {
        this.positions.push(entry);
        return true;
      }
      this.forgetInnerLoops();
    }
    return false;
  }
}
