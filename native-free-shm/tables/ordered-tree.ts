/**
 * A counted (order-statistic) B+ tree in an arena. Elements are pairs (key f64, entry int32), ordered by key; the
 * owner's TieBreak orders elements with equal keys. Supports lookup by key and by rank, and computing an element's
 * rank.
 *
 *   root (32 bytes)      count, top node, height, first and last leaf, node counts               TREE_ROOT_FIELDS
 *   inner (1024 bytes)   | n - - - | 50 first keys f64 | 50 first entries | 50 child handles | 50 element counts |
 *   leaf (768 bytes)     | n capacity previous next | `capacity` keys f64 | `capacity` entries |
 *                        the capacity is 62, except that a tree's only leaf starts at 4
 *
 * An element takes 12 bytes in a full leaf. In total it takes 12.7 bytes after ascending or descending inserts (a split
 * at either end of the tree leaves the full node full), and about 18.5 bytes after random inserts.
 *
 * A tree is identified by its root handle; all state except the cursor is in the arena and protected by the shard's
 * latch. The tree never dereferences an entry. Instead, before each call that takes a key, the owner sets its *probe*:
 * the value that TieBreak.compare compares entries with. The cursor is valid until its tree is modified, or until the
 * next seek in any tree through this object.
 *
 * Invariant 1: there are `height` levels of inner nodes above every leaf. The leaves are doubly linked in order, with 0
 *              at both ends. No node is empty; an empty tree has top 0. If the top is an inner node, it has at least
 *              two children.
 * Invariant 2: slot i of an inner node stores child i, the number of elements in that subtree, and the key and entry of
 *              the subtree's first element.
 * Invariant 3: elements are strictly ascending by (key, tie-break).
 * Invariant 4: a removal merges its leaf (then the parent, and so on) with an adjacent sibling if both together fill at
 *              most three quarters of a node. So two adjacent siblings fill more than that, unless nothing has been
 *              removed from them.
 * Invariant 5: only create and insert allocate, at most growthBytes(n, root) for n inserts. Every modification of a
 *              block is announced with willChange.
 */

import { type Handle, type HandleArray, segmentOf, wordIndex } from '../memory/handle.ts';
import type { BlockMover, EntryMove } from './block-mover.ts';
import { checkTree } from './tree-check.ts';
import {
  CAPACITY,
  CHILDREN,
  COUNT,
  COUNTS,
  FILLED,
  FIRST_CAPACITY,
  FIRST_LEAF,
  FIRSTS,
  HEADER_F64,
  HEADER_WORDS,
  HEIGHT,
  INNER_BYTES,
  INNER_CAPACITY,
  INNER_HALF,
  INNER_MERGE,
  INNERS,
  LAST_LEAF,
  LEAF_BYTES,
  LEAF_CAPACITY,
  LEAF_HALF,
  LEAF_MERGE,
  LEAVES,
  MAX_HEIGHT,
  NEXT,
  PREVIOUS,
  ROOT_BYTES,
  SECOND_CAPACITY,
  THIRD_CAPACITY,
  TOP,
  TreeNodes,
} from './tree-nodes.ts';

export type { TieBreak } from './tree-nodes.ts';

/**
 * Operates on the counted B+ trees of one arena. Each tree is identified by its root handle; all share this object's
 * cursor. `Entry` is the type of the int32 that each element stores beside its key.
 */
export class OrderedTree<Entry extends number = Handle> extends TreeNodes<Entry> {
  /** The cursor's state: the current leaf, the index in it, the element's rank, and cached views of the leaf. */
  private leaf: Handle = 0;
  private index = 0;
  private filled = 0;
  private position = 0;
  private keys: Float64Array = new Float64Array(0);
  private keysAt = 0;
  private entries: Int32Array = new Int32Array(0);
  private entriesAt = 0;

  /** Creates an empty tree; returns its root. */
  create(): Handle {
    return this.arena.allocateZeroed(ROOT_BYTES);
  }

  count(root: Handle): number {
    return this.i32[segmentOf(root)][wordIndex(root) + COUNT];
  }

  /**
   * Inserts the element (key, entry). The owner must have set its probe to this entry's value. Throws if the element
   * already exists, or if the key is NaN.
   */
  insert(root: Handle, key: number, entry: Entry): void {
    if (Number.isNaN(key)) throw new RangeError('tree: NaN is not a key');
    if (this.count(root) === 0) return this.insertAt(root, 0, 0, key, entry);
    const leaf = this.descend(root, key);
    const index = this.indexIn(leaf, key, false);
    if (this.isProbe(leaf, index, key)) throw new Error('tree: the element exists already');
    this.insertAt(root, leaf, index, key, entry);
  }

  /**
   * Appends an element that the caller knows to sort after all others. Needs no probe, because it compares no entries.
   * Throws if `key` is less than the last key.
   */
  append(root: Handle, key: number, entry: Entry): void {
    if (this.count(root) === 0) return this.insert(root, key, entry);
    const leaf = this.descendToLast(root);
    const at = wordIndex(leaf);
    const index = this.i32[segmentOf(leaf)][at + FILLED];
    if (!(key >= this.f64[segmentOf(leaf)][(at >> 1) + HEADER_F64 + index - 1]))
      throw new Error('tree: not the last key');
    this.insertAt(root, leaf, index, key, entry);
  }

  /** Works like `append` for each of the sorted `entries`, but updates the inner nodes only once per leaf. */
  appendAll(this: OrderedTree, root: Handle, entries: HandleArray, keyOf: (entry: Handle) => number): void {
    for (let next = 0; next < entries.length;) {
      // `append` adds a leaf if necessary, and announces the changes of the root and the last leaf.
      this.append(root, keyOf(entries[next]), entries[next++]);
      const leaf = this.descendToLast(root);
      const words = this.i32[segmentOf(leaf)];
      const keys = this.f64[segmentOf(leaf)];
      const at = wordIndex(leaf);
      const filled = words[at + FILLED];
      const capacity = words[at + CAPACITY];
      const count = Math.min(capacity - filled, entries.length - next);
      for (let i = filled; i < filled + count; i++, next++) {
        keys[(at >> 1) + HEADER_F64 + i] = keyOf(entries[next]);
        words[at + HEADER_WORDS + capacity * 2 + i] = entries[next];
      }
      words[at + FILLED] += count;
      this.i32[segmentOf(root)][wordIndex(root) + COUNT] += count;
      this.addToCounts(count);
    }
  }

  /**
   * Inserts an element at `index` of `leaf`, which must be the leaf that the last descent reached, or 0 if the tree is
   * empty.
   */
  private insertAt(root: Handle, leaf: Handle, index: number, key: number, entry: Entry): void {
    const { arena, i32 } = this;
    const r = i32[segmentOf(root)];
    const rootAt = wordIndex(root);
    arena.willChange(root);
    r[rootAt + COUNT]++;
    if (leaf === 0) leaf = this.openFirstLeaf(r, rootAt);
    this.addToCounts(1);
    const at = wordIndex(leaf);
    const words = i32[segmentOf(leaf)];
    if (words[at + FILLED] === words[at + CAPACITY]) {
      if (words[at + CAPACITY] === LEAF_CAPACITY) {
        this.splitLeaf(root, leaf, index, key, entry);
        return;
      }
      leaf = this.growOnlyLeaf(r, rootAt, leaf);
    }
    this.putElement(leaf, index, key, entry);
    if (index === 0) this.setFirsts(this.depth - 1, key, entry);
  }

  /** Removes the element that matches `key` and the owner's probe. Returns its entry, or 0 if there is none. */
  remove(root: Handle, key: number): Entry | 0 {
    if (this.count(root) === 0) return 0;
    const leaf = this.descend(root, key);
    const index = this.indexIn(leaf, key, false);
    return this.isProbe(leaf, index, key) ? this.removeAt(root, leaf, index) : 0;
  }

  /** Removes the element with this rank, 0 … count - 1; returns its entry. Needs no probe. */
  removeRank(root: Handle, rank: number): Entry {
    const leaf = this.descendToRank(root, rank);
    return this.removeAt(root, leaf, rank - this.before);
  }

  /**
   * Removes the element at `index` of `leaf`, which must be the leaf that the last descent reached. Returns its entry.
   */
  private removeAt(root: Handle, leaf: Handle, index: number): Entry {
    const { arena, i32 } = this;
    const r = i32[segmentOf(root)];
    const rootAt = wordIndex(root);
    arena.willChange(root);
    r[rootAt + COUNT]--;
    this.addToCounts(-1);
    const entry = this.removeElement(leaf, index);
    const words = i32[segmentOf(leaf)];
    const at = wordIndex(leaf);
    if (words[at + FILLED] === 0) {
      this.dropLeaf(r, rootAt, leaf);
      this.mergeUpwards(r, rootAt, this.removeChild(r, rootAt, this.depth - 1));
      return entry;
    }
    if (index === 0) {
      const first = words[at + HEADER_WORDS + words[at + CAPACITY] * 2] as Entry;
      this.setFirsts(this.depth - 1, this.f64[segmentOf(leaf)][(at >> 1) + HEADER_F64], first);
    }
    if (words[at + FILLED] <= LEAF_HALF) this.mergeUpwards(r, rootAt, this.depth);
    return entry;
  }

  /**
   * Replaces the entry handle of the element that matches `key` and the owner's probe. The old entry must still be
   * readable by the tie-break. Throws if there is no such element.
   */
  replaceEntry(root: Handle, key: number, entry: Entry): void {
    const leaf = this.count(root) === 0 ? 0 : this.descend(root, key);
    const index = leaf === 0 ? 0 : this.indexIn(leaf, key, false);
    if (leaf === 0 || !this.isProbe(leaf, index, key)) throw new Error('tree: no such element');
    const words = this.i32[segmentOf(leaf)];
    const at = wordIndex(leaf);
    this.arena.willChange(leaf);
    words[at + HEADER_WORDS + words[at + CAPACITY] * 2 + index] = entry;
    if (index === 0) this.setFirsts(this.depth - 1, this.f64[segmentOf(leaf)][(at >> 1) + HEADER_F64], entry);
  }

  // ---- cursor: each method returns false, and leaves the cursor unchanged, if there is no such element

  /** Moves to the first element >= (key, probe), or > (key, probe) if `after` is true. */
  seek(root: Handle, key: number, after: boolean): boolean {
    if (this.count(root) === 0) return false;
    const leaf = this.descend(root, key);
    const index = this.indexIn(leaf, key, after);
    const words = this.i32[segmentOf(leaf)];
    const at = wordIndex(leaf);
    if (index < words[at + FILLED]) this.setCursor(leaf, index, this.before + index);
    else if (words[at + NEXT] !== 0) this.setCursor(words[at + NEXT] as Handle, 0, this.before + index);
    else return false;
    return true;
  }

  /** Moves to the element with this rank, 0 … count - 1. */
  seekRank(root: Handle, rank: number): boolean {
    const r = this.i32[segmentOf(root)];
    const rootAt = wordIndex(root);
    if (!(rank >= 0 && rank < r[rootAt + COUNT])) return false;
    let node = r[rootAt + TOP] as Handle;
    let left = rank;
    for (let level = r[rootAt + HEIGHT]; level > 0; level--) {
      const words = this.i32[segmentOf(node)];
      const at = wordIndex(node);
      let child = 0;
      while (left >= words[at + COUNTS + child]) left -= words[at + COUNTS + child++];
      node = words[at + CHILDREN + child] as Handle;
    }
    this.setCursor(node, left, rank);
    return true;
  }

  rank(_root: Handle): number {
    return this.position;
  }

  first(root: Handle): boolean {
    const leaf = this.i32[segmentOf(root)][wordIndex(root) + FIRST_LEAF] as Handle;
    if (leaf === 0) return false;
    this.setCursor(leaf, 0, 0);
    return true;
  }

  last(root: Handle): boolean {
    const r = this.i32[segmentOf(root)];
    const rootAt = wordIndex(root);
    const leaf = r[rootAt + LAST_LEAF] as Handle;
    if (leaf === 0) return false;
    this.setCursor(leaf, this.i32[segmentOf(leaf)][wordIndex(leaf) + FILLED] - 1, r[rootAt + COUNT] - 1);
    return true;
  }

  /** Moves to the next element, if there is one. */
  next(): boolean {
    if (this.index + 1 < this.filled) {
      this.index++;
      this.position++;
      return true;
    }
    const next = this.i32[segmentOf(this.leaf)][wordIndex(this.leaf) + NEXT] as Handle;
    if (next === 0) return false;
    this.setCursor(next, 0, this.position + 1);
    return true;
  }

  /** Moves to the previous element, if there is one. */
  prev(): boolean {
    if (this.index > 0) {
      this.index--;
      this.position--;
      return true;
    }
    const previous = this.i32[segmentOf(this.leaf)][wordIndex(this.leaf) + PREVIOUS] as Handle;
    if (previous === 0) return false;
    const filled = this.i32[segmentOf(previous)][wordIndex(previous) + FILLED];
    this.setCursor(previous, filled - 1, this.position - 1);
    return true;
  }

  entry(): Entry {
    return this.entries[this.entriesAt + this.index] as Entry;
  }

  key(): number {
    return this.keys[this.keysAt + this.index];
  }

  // ---- the whole tree

  /**
   * Frees a tree that is no longer in use, up to `budget` leaves per call, without reading entries. Returns false when
   * everything is freed, including the root.
   */
  releaseStep(root: Handle, budget: number): boolean {
    const { arena, i32, pathNode } = this;
    const r = i32[segmentOf(root)];
    const rootAt = wordIndex(root);
    for (; budget > 0 && r[rootAt + TOP] !== 0; budget--) {
      let node = r[rootAt + TOP] as Handle;
      let depth = 0;
      for (; depth < r[rootAt + HEIGHT]; depth++) {
        const at = wordIndex(node);
        pathNode[depth] = node;
        node = i32[segmentOf(node)][at + CHILDREN + i32[segmentOf(node)][at + FILLED] - 1] as Handle;
      }
      for (;;) {
        arena.release(node);
        if (--depth < 0) break;
        node = pathNode[depth];
        arena.willChange(node);
        if (--i32[segmentOf(node)][wordIndex(node) + FILLED] > 0) break;
      }
      if (depth >= 0) continue;
      arena.willChange(root);
      r[rootAt + TOP] = 0;
    }
    if (r[rootAt + TOP] !== 0) return true;
    arena.release(root);
    return false;
  }

  /** Returns the bytes of root and nodes. */
  bytes(root: Handle): number {
    const r = this.i32[segmentOf(root)];
    const rootAt = wordIndex(root);
    if (r[rootAt + TOP] === 0) return ROOT_BYTES;
    if (r[rootAt + HEIGHT] === 0) return ROOT_BYTES + this.arena.blockBytes(r[rootAt + TOP] as Handle);
    return ROOT_BYTES + r[rootAt + LEAVES] * LEAF_BYTES + r[rootAt + INNERS] * INNER_BYTES;
  }

  /**
   * Returns an upper bound on the bytes that `inserts` inserts allocate in the tree `root`, where 0 means a new tree.
   * Without `root`, the bound holds for any tree, but is much larger for many inserts, because each insert might split
   * a different full leaf.
   */
  growthBytes(inserts: number, root?: Handle): number {
    let fullNodes = inserts;
    if (root === 0) {
      fullNodes = 0;
    } else if (root !== undefined) {
      const r = this.i32[segmentOf(root)];
      const rootAt = wordIndex(root);
      fullNodes = Math.min(inserts, r[rootAt + LEAVES] + r[rootAt + INNERS]);
    }
    // After a split, a node absorbs half its capacity in inserts before it splits again. A split at an end of the tree
    // leaves two such nodes.
    const splits = fullNodes + Math.ceil(inserts / (LEAF_HALF / 2));
    return (
      ROOT_BYTES + 64 + 160 + 384 + 2 * LEAF_BYTES + splits * (LEAF_BYTES + INNER_BYTES) + MAX_HEIGHT * INNER_BYTES
    );
  }

  /** Throws on a broken invariant; `visit` gets the elements in order. For tests and DEBUG. */
  check(root: Handle, visit: (key: number, entry: Entry) => void = () => {}): void {
    checkTree(this.arena, root, visit as (key: number, entry: number) => void);
  }

  private setCursor(leaf: Handle, index: number, position: number): void {
    const words = this.i32[segmentOf(leaf)];
    const at = wordIndex(leaf);
    this.leaf = leaf;
    this.index = index;
    this.position = position;
    this.filled = words[at + FILLED];
    this.keys = this.f64[segmentOf(leaf)];
    this.keysAt = (at >> 1) + HEADER_F64;
    this.entries = words;
    this.entriesAt = at + HEADER_WORDS + words[at + CAPACITY] * 2;
  }

  // ---- defragmentation

  /**
   * Moves one leaf, its ancestors and its entries out of sparse slabs. Start with `cursor` 0; returns the next cursor,
   * or 0 when done. It proceeds from the last entry to the first, so that appends cannot prolong the traversal, and
   * stops within the leaf when the mover's budget is exhausted. `moveEntry` must not use this object.
   */
  moveLeaf(this: OrderedTree, root: Handle, cursor: number, mover: BlockMover, moveEntry?: EntryMove): number {
    const count = this.count(root);
    if (count === 0) return 0;
    const rank = (cursor > 0 && cursor < count ? cursor : count) - 1;
    const old = this.descendToRank(root, rank);
    const { pathNode, pathAt } = this;
    let node = mover.moveAt(root, TOP);
    for (let depth = 0; depth < this.depth; depth++) {
      pathNode[depth] = node;
      node = mover.moveAt(node, CHILDREN + pathAt[depth]);
    }
    if (node !== old) this.relinkLeaf(root, node);
    const { before } = this;
    return moveEntry === undefined ? before : before + this.moveEntries(node, rank - before, mover, moveEntry);
  }

  /**
   * Updates the references to a leaf that has moved: in its neighbours, or in the root if it is the first or last leaf.
   */
  private relinkLeaf(root: Handle, leaf: Handle): void {
    const words = this.i32[segmentOf(leaf)];
    const at = wordIndex(leaf);
    if (words[at + PREVIOUS] === 0) this.changeWord(root, FIRST_LEAF, leaf);
    else this.changeWord(words[at + PREVIOUS] as Handle, NEXT, leaf);
    if (words[at + NEXT] === 0) this.changeWord(root, LAST_LEAF, leaf);
    else this.changeWord(words[at + NEXT] as Handle, PREVIOUS, leaf);
  }

  /**
   * Moves the entries of the leaf that the last descent reached, from index `last` downwards, until the budget is
   * exhausted; always processes at least one. Returns the number of entries that remain.
   */
  private moveEntries(this: OrderedTree, leaf: Handle, last: number, mover: BlockMover, moveEntry: EntryMove): number {
    const words = this.i32[segmentOf(leaf)];
    const at = wordIndex(leaf);
    const first = HEADER_WORDS + words[at + CAPACITY] * 2;
    for (let index = last; index >= 0; index--) {
      if (index < last && mover.budget <= 0) return index + 1;
      const entry = moveEntry(words[at + first + index] as Handle);
      if (entry === words[at + first + index]) continue;
      this.changeWord(leaf, first + index, entry);
      if (index === 0) this.setFirsts(this.depth - 1, this.f64[segmentOf(leaf)][(at >> 1) + HEADER_F64], entry);
    }
    return 0;
  }

  private changeWord(block: Handle, word: number, value: Handle): void {
    this.arena.willChange(block);
    this.i32[segmentOf(block)][wordIndex(block) + word] = value;
  }

  // ---- growth

  private openFirstLeaf(r: Int32Array, rootAt: number): Handle {
    const leaf = this.newLeaf(FIRST_CAPACITY);
    r[rootAt + TOP] = leaf;
    r[rootAt + FIRST_LEAF] = leaf;
    r[rootAt + LAST_LEAF] = leaf;
    r[rootAt + LEAVES] = 1;
    this.depth = 0;
    return leaf;
  }

  private growOnlyLeaf(r: Int32Array, rootAt: number, leaf: Handle): Handle {
    const capacity = this.i32[segmentOf(leaf)][wordIndex(leaf) + CAPACITY];
    const wide = this.newLeaf(
      capacity < SECOND_CAPACITY ? SECOND_CAPACITY : capacity < THIRD_CAPACITY ? THIRD_CAPACITY : LEAF_CAPACITY,
    );
    this.copyElements(leaf, 0, capacity, wide, 0);
    this.i32[segmentOf(wide)][wordIndex(wide) + FILLED] = capacity;
    this.arena.release(leaf);
    r[rootAt + TOP] = wide;
    r[rootAt + FIRST_LEAF] = wide;
    r[rootAt + LAST_LEAF] = wide;
    return wide;
  }

  /**
   * Splits a full leaf and inserts the new element at `index`. An insert at either end of the tree leaves the existing
   * elements together in one full leaf, so that sorted inserts fill leaves completely.
   */
  private splitLeaf(root: Handle, leaf: Handle, index: number, key: number, entry: Entry): void {
    const { arena, i32 } = this;
    const right = this.newLeaf(LEAF_CAPACITY);
    const words = i32[segmentOf(leaf)];
    const at = wordIndex(leaf);
    const rightWords = i32[segmentOf(right)];
    const rightAt = wordIndex(right);
    const next = words[at + NEXT] as Handle;
    const isAscending = next === 0 && index === LEAF_CAPACITY;
    const isDescending = words[at + PREVIOUS] === 0 && index === 0;
    const keep = isAscending ? LEAF_CAPACITY : isDescending ? 0 : LEAF_HALF;
    this.copyElements(leaf, keep, LEAF_CAPACITY, right, 0);
    arena.willChange(leaf);
    words[at + FILLED] = keep;
    rightWords[rightAt + FILLED] = LEAF_CAPACITY - keep;
    words[at + NEXT] = right;
    rightWords[rightAt + PREVIOUS] = leaf;
    rightWords[rightAt + NEXT] = next;
    const r = i32[segmentOf(root)];
    const rootAt = wordIndex(root);
    if (next === 0) {
      r[rootAt + LAST_LEAF] = right;
    } else {
      arena.willChange(next);
      i32[segmentOf(next)][wordIndex(next) + PREVIOUS] = right;
    }
    r[rootAt + LEAVES]++;
    if (index > keep || index === LEAF_CAPACITY) this.putElement(right, index - keep, key, entry);
    else this.putElement(leaf, index, key, entry);
    if (index === 0) this.setFirsts(this.depth - 1, key, entry);
    this.addChild(r, rootAt, leaf, right, isAscending, isDescending);
  }

  /**
   * Inserts `right`, which was split off `left`, into their parent on the descent path, splitting full ancestors as
   * needed.
   */
  private addChild(
    r: Int32Array,
    rootAt: number,
    left: Handle,
    right: Handle,
    isAscending: boolean,
    isDescending: boolean,
  ): void {
    const { arena, i32, pathNode, pathAt } = this;
    let height = 0;
    for (let depth = this.depth - 1; depth >= 0; depth--, height++) {
      const node = pathNode[depth];
      const words = i32[segmentOf(node)];
      const at = wordIndex(node);
      const slot = pathAt[depth] + 1;
      arena.willChange(node);
      words[at + COUNTS + slot - 1] = this.elementsOf(left, height);
      if (words[at + FILLED] < INNER_CAPACITY) {
        this.putChild(node, slot, right, height);
        return;
      }
      const sibling = arena.allocate(INNER_BYTES);
      r[rootAt + INNERS]++;
      const keep = isAscending ? INNER_CAPACITY : isDescending ? 1 : INNER_HALF;
      this.moveChildren(node, keep, sibling);
      if (slot > keep || slot === INNER_CAPACITY) this.putChild(sibling, slot - keep, right, height);
      else this.putChild(node, slot, right, height);
      left = node;
      right = sibling;
    }
    if (height >= MAX_HEIGHT) throw new Error('tree: maximum height exceeded');
    const top = arena.allocate(INNER_BYTES);
    i32[segmentOf(top)][wordIndex(top) + FILLED] = 0;
    this.putChild(top, 0, left, height);
    this.putChild(top, 1, right, height);
    r[rootAt + INNERS]++;
    r[rootAt + TOP] = top;
    r[rootAt + HEIGHT] = height + 1;
  }

  // ---- shrinking

  /** Unlinks a leaf and frees it. */
  private dropLeaf(r: Int32Array, rootAt: number, leaf: Handle): void {
    const { arena, i32 } = this;
    const at = wordIndex(leaf);
    const previous = i32[segmentOf(leaf)][at + PREVIOUS] as Handle;
    const next = i32[segmentOf(leaf)][at + NEXT] as Handle;
    if (previous === 0) {
      r[rootAt + FIRST_LEAF] = next;
    } else {
      arena.willChange(previous);
      i32[segmentOf(previous)][wordIndex(previous) + NEXT] = next;
    }
    if (next === 0) {
      r[rootAt + LAST_LEAF] = previous;
    } else {
      arena.willChange(next);
      i32[segmentOf(next)][wordIndex(next) + PREVIOUS] = previous;
    }
    r[rootAt + LEAVES]--;
    arena.release(leaf);
  }

  /**
   * Removes the child on the descent path from the inner node at `depth`, and frees ancestors that become empty.
   * Returns the depth of the first non-empty node that lost a child, or -1 if the tree is now empty.
   */
  private removeChild(r: Int32Array, rootAt: number, depth: number): number {
    const { arena, i32, f64, pathNode, pathAt } = this;
    for (; depth >= 0; depth--) {
      const node = pathNode[depth];
      const words = i32[segmentOf(node)];
      const at = wordIndex(node);
      this.closeSlot(node, pathAt[depth]);
      if (words[at + FILLED] > 0) {
        if (pathAt[depth] === 0)
          this.setFirsts(depth - 1, f64[segmentOf(node)][(at >> 1) + HEADER_F64], words[at + FIRSTS] as Entry);
        return depth;
      }
      arena.release(node);
      r[rootAt + INNERS]--;
    }
    r[rootAt + TOP] = 0;
    r[rootAt + HEIGHT] = 0;
    return -1;
  }

  /**
   * Merges the node at `depth` of the descent path with a sibling if both fit into one, repeats that for its ancestors,
   * and removes top nodes that have a single child. The leaf's depth equals the path's length.
   */
  private mergeUpwards(r: Int32Array, rootAt: number, depth: number): void {
    const { arena, i32, pathNode, pathAt } = this;
    for (; depth > 0; depth--) {
      const parent = pathNode[depth - 1];
      const index = pathAt[depth - 1];
      const isLeaf = depth === r[rootAt + HEIGHT];
      const max = isLeaf ? LEAF_MERGE : INNER_MERGE;
      if (index > 0 && this.filledBoth(parent, index - 1) <= max) this.merge(r, rootAt, parent, index - 1, isLeaf);
      else if (this.filledBoth(parent, index) <= max) this.merge(r, rootAt, parent, index, isLeaf);
      else break;
    }
    while (r[rootAt + HEIGHT] > 0) {
      const top = r[rootAt + TOP] as Handle;
      const at = wordIndex(top);
      if (i32[segmentOf(top)][at + FILLED] > 1) return;
      r[rootAt + TOP] = i32[segmentOf(top)][at + CHILDREN];
      r[rootAt + HEIGHT]--;
      r[rootAt + INNERS]--;
      arena.release(top);
    }
  }

  /** Merges child `slot` + 1 into child `slot`. */
  private merge(r: Int32Array, rootAt: number, parent: Handle, slot: number, isLeaf: boolean): void {
    const { arena, i32 } = this;
    const words = i32[segmentOf(parent)];
    const at = wordIndex(parent);
    const left = words[at + CHILDREN + slot] as Handle;
    const right = words[at + CHILDREN + slot + 1] as Handle;
    const leftAt = wordIndex(left);
    arena.willChange(left);
    arena.willChange(parent);
    words[at + COUNTS + slot] += words[at + COUNTS + slot + 1];
    if (isLeaf) {
      const filled = i32[segmentOf(left)][leftAt + FILLED];
      const moving = i32[segmentOf(right)][wordIndex(right) + FILLED];
      this.copyElements(right, 0, moving, left, filled);
      i32[segmentOf(left)][leftAt + FILLED] = filled + moving;
      this.dropLeaf(r, rootAt, right);
    } else {
      this.appendChildren(right, 0, left);
      arena.release(right);
      r[rootAt + INNERS]--;
    }
    this.closeSlot(parent, slot + 1);
  }
}
