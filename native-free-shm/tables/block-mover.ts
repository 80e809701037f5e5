/**
 * Incremental defragmentation: moves the blocks of data structures out of sparsely used slabs, so that those slabs
 * become free. The shard's latch must be held during a step.
 *
 * A traversal consists of nested loops (`repeat`). When a step's budget is exhausted, each loop saves its position and
 * returns. The next step starts again at the outermost loop, and each loop resumes at its saved position. The data may
 * change arbitrarily between two steps.
 *
 * Invariant 1: a position is never dereferenced. It is a scan cursor, a rank, a count, or a handle that is only
 *              compared. So any value is safe in any loop; a stale position only leaves some blocks unmoved.
 * Invariant 2: a move allocates and releases blocks of the same size. So it cannot fail, changes no account, and
 *              captures see it like any other change.
 */
import type { Arena } from '../memory/arena.ts';
import { byteIndex, type Handle, segmentOf, wordIndex } from '../memory/handle.ts';
import type { HashTable } from './hash-table.ts';
import type { OrderedTree } from './ordered-tree.ts';

/** Copying this many bytes takes about as long as visiting one block. */
const BYTES_PER_COST = 512;
/**
 * During a capture, blocks above this size are not modified, because the capture would copy the whole block and make
 * the step too long.
 */
const MAX_CAPTURED_BYTES = 128 * 1024;

/**
 * Moves an entry and updates all references to it, except the reference in the table or tree that is being traversed.
 * Returns the entry's new handle.
 */
export type EntryMove = (entry: Handle) => Handle;
/**
 * Moves the blocks that an entry refers to. Returns true if it was interrupted and must be resumed in the next step.
 */
export type ContentsMove = (entry: Handle) => boolean;

/**
 * The state of one defragmentation pass over an arena. The traversal methods return true if they were interrupted and
 * must be resumed in the next step.
 */
export class BlockMover {
  /** The number of blocks that this step may still visit. The step stops soon after the budget reaches 0. */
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
   * If the block is in a sparse slab, copies it and returns the copy's handle; otherwise returns `handle`. The caller
   * must update the references and then release the old block.
   */
  copy(handle: Handle): Handle {
    const { arena } = this;
    this.budget--;
    if (!arena.isInSparseSlab(handle)) {
      this.misses++;
      return handle;
    }
    const bytes = arena.blockBytes(handle);
    const next = arena.allocate(bytes);
    const start = byteIndex(handle);
    arena.buf[segmentOf(handle)].copy(arena.buf[segmentOf(next)], byteIndex(next), start, start + bytes);
    this.budget -= 1 + Math.floor(bytes / BYTES_PER_COST);
    this.hits++;
    return next;
  }

  /**
   * Moves the block if it is in a sparse slab, and returns its current handle. The caller must update all references to
   * it.
   */
  readonly move = (handle: Handle): Handle => {
    const next = this.copy(handle);
    if (next !== handle) this.arena.release(handle);
    return next;
  };

  /**
   * Moves the block whose handle is in word `word` of `owner`, and updates that word. Returns the handle, which is 0 if
   * there is no block.
   */
  moveAt(owner: Handle, word: number): Handle {
    const words = this.arena.i32[segmentOf(owner)];
    const at = wordIndex(owner) + word;
    const handle = words[at] as Handle;
    if (handle === 0 || !this.mayChange(owner)) return handle;
    const next = this.move(handle);
    if (next === handle) return handle;
    this.arena.willChange(owner);
    words[at] = next;
    return next;
  }

  /**
   * Returns false if modifying this block would make an active capture copy more than MAX_CAPTURED_BYTES. `handle` may
   * be 0.
   */
  mayChange(handle: Handle): boolean {
    return handle === 0 || !this.arena.capturing() || this.arena.blockBytes(handle) <= MAX_CAPTURED_BYTES;
  }

  // ---- loops

  /**
   * Runs a resumable loop: calls `step` with the saved position (initially 0), and then with each position that `step`
   * returns, until it returns 0. `step` returns null if an inner loop was interrupted. Returns true if this loop was
   * interrupted.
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

  /** Runs the given traversals one after another, resuming at the one that was interrupted. */
  inSequence(...parts: (() => boolean)[]): boolean {
    return this.repeat((part) => {
      if (parts[part] === undefined) return 0;
      return parts[part]() ? null : (part + 1) % parts.length;
    });
  }

  /**
   * Discards saved positions that no inner loop has consumed, because the structure that they refer to no longer
   * exists.
   */
  private forgetInnerLoops(): void {
    if (this.positions.length > 0) this.positions.length = 0;
  }

  /**
   * Moves the nodes of a tree, but not its root. Without `moveEntry` the entries stay. Root 0 means that there is no
   * tree.
   */
  moveTree(tree: OrderedTree, root: Handle, moveEntry?: EntryMove): boolean {
    return root !== 0 && this.repeat((cursor) => tree.moveLeaf(root, cursor, this, moveEntry));
  }

  /**
   * Moves the blocks of a table, but not its root. Without `moveEntry` the entries stay. Root 0 means that there is no
   * table.
   */
  moveTable(table: HashTable, root: Handle, moveEntry?: EntryMove, moveContents?: ContentsMove): boolean {
    if (root !== 0) table.moveDirectory(root, this);
    return this.moveChains(table, root, moveEntry, moveContents);
  }

  /** Works like `moveTable`, but leaves the directory and the pages in their place. */
  moveChains(table: HashTable, root: Handle, moveEntry?: EntryMove, moveContents?: ContentsMove): boolean {
    if (root === 0) return false;
    return this.repeat((cursor) => {
      table.moveOverflows(root, cursor, this);
      const entries: Handle[] = [];
      const next = table.scan(root, cursor, (entry) => entries.push(entry));
      return moveEntry !== undefined && this.moveEntries(table, root, entries, moveEntry, moveContents) ? null : next;
    });
  }

  /**
   * Moves the entries found at one scan cursor. If moving an entry's contents is interrupted, that entry's handle is
   * saved as this loop's position.
   */
  private moveEntries(
    table: HashTable,
    root: Handle,
    entries: readonly Handle[],
    moveEntry: EntryMove,
    moveContents?: ContentsMove,
  ): boolean {
    const interrupted = this.positions.pop();
    const first = interrupted === undefined ? 0 : entries.indexOf(interrupted as Handle);
    if (first < 0) return false;
    for (let i = first; i < entries.length; i++) {
      const old = entries[i];
      const entry = old === interrupted ? old : moveEntry(old);
      if (entry !== old) table.replace(root, this.arena.i32[segmentOf(entry)][wordIndex(entry)], old, entry);
      if (moveContents?.(entry)) {
        this.positions.push(entry);
        return true;
      }
      this.forgetInnerLoops();
    }
    return false;
  }
}
