/** Operations on single nodes of an OrderedTree (ordered-tree.ts): searching them and moving slots. */
import type { Arena } from '../memory/arena.ts';
import type { LayoutField } from '../memory/arena-layout.ts';
import { type Handle, type HandleArray, type HandleField, segmentOf, wordIndex } from '../memory/handle.ts';

export const COUNT = 0;
export const TOP = 1 as HandleField;
export const HEIGHT = 2;
export const FIRST_LEAF = 3;
export const LAST_LEAF = 4;
export const LEAVES = 5;
export const INNERS = 6;
export const ROOT_BYTES = 32;

/** Number of elements of a leaf, or children of an inner node. */
export const FILLED = 0;
export const CAPACITY = 1;
export const PREVIOUS = 2;
export const NEXT = 3;
export const HEADER_WORDS = 4;
export const HEADER_F64 = 2;
export const LEAF_CAPACITY = 62;
export const LEAF_HALF = 31;
export const LEAF_MERGE = 46;
export const LEAF_BYTES = 768;
/**
 * The capacities through which a tree's only leaf grows before LEAF_CAPACITY: blocks of 64, 160, 384 and finally 768
 * bytes.
 */
export const FIRST_CAPACITY = 4;
export const SECOND_CAPACITY = 12;
export const THIRD_CAPACITY = 30;

export const INNER_CAPACITY = 50;
export const INNER_HALF = 25;
export const INNER_MERGE = 37;
export const INNER_BYTES = 1024;
export const FIRSTS = HEADER_WORDS + INNER_CAPACITY * 2;
export const CHILDREN = FIRSTS + INNER_CAPACITY;
export const COUNTS = CHILDREN + INNER_CAPACITY;

/**
 * Upper bound on the tree height. Two adjacent inner nodes together have more than 37 children, so each level has at
 * most 1/18 as many nodes as the level below, plus one.
 */
export const MAX_HEIGHT = 16;

export const TREE_ROOT_FIELDS: readonly LayoutField[] = [
  { at: COUNT, name: 'count', text: 'elements' },
  { at: TOP, name: 'top', text: 'handle of the top node, 0 = empty' },
  { at: HEIGHT, name: 'height', text: 'levels of inner nodes above the leaves' },
  { at: FIRST_LEAF, name: 'first leaf', text: 'handle, 0 = empty' },
  { at: LAST_LEAF, name: 'last leaf', text: 'handle, 0 = empty' },
  { at: LEAVES, name: 'leaves', text: 'how many there are' },
  { at: INNERS, name: 'inner nodes', text: 'how many there are' },
];

/**
 * Orders elements with equal keys by comparing them with a *probe*: a value that the tree's owner sets before each tree
 * operation.
 */
export interface TieBreak<Entry = Handle> {
  /**
   * Returns a negative number if `entry` comes before the probe, 0 if it is the probed element, and a positive number
   * if it comes after.
   */
  compare(entry: Entry): number;
}

/** The base class of OrderedTree. It keeps the path of the last descent, which the next descent overwrites. */
export class TreeNodes<Entry extends number> {
  protected readonly arena: Arena;
  protected readonly i32: readonly Int32Array[];
  protected readonly f64: readonly Float64Array[];
  private readonly tie: TieBreak<Entry>;
  /**
   * The path of the last descent. `pathNode` lists the inner nodes from the top, `pathAt` the child slot taken in each,
   * `depth` is the path's length, and `before` is the number of elements that precede the leaf.
   */
  protected readonly pathNode = new Int32Array(MAX_HEIGHT) as HandleArray;
  protected readonly pathAt = new Int32Array(MAX_HEIGHT);
  protected depth = 0;
  protected before = 0;
  /** The first element of a node, set by `readFirst`. */
  private firstKey = Number.NaN;
  private firstEntry = 0;

  constructor(arena: Arena, tie: TieBreak<Entry>) {
    this.arena = arena;
    this.i32 = arena.i32;
    this.f64 = arena.f64;
    this.tie = tie;
  }

  /**
   * Descends to the leaf that contains or would contain (key, probe), records the path, and returns the leaf. The tree
   * must not be empty.
   */
  protected descend(root: Handle, key: number): Handle {
    const { i32, f64, tie, pathNode, pathAt } = this;
    const r = i32[segmentOf(root)];
    const rootAt = wordIndex(root);
    const height = r[rootAt + HEIGHT];
    let node = r[rootAt + TOP] as Handle;
    let before = 0;
    for (let depth = 0; depth < height; depth++) {
      const words = i32[segmentOf(node)];
      const at = wordIndex(node);
      const keys = f64[segmentOf(node)];
      const keysAt = (at >> 1) + HEADER_F64;
      // Find the last child whose first element is not after the probe, or else the first child.
      let low = 1;
      let high = words[at + FILLED];
      while (low < high) {
        const middle = (low + high) >>> 1;
        const k = keys[keysAt + middle];
        if (k < key || (k === key && tie.compare(words[at + FIRSTS + middle] as Entry) <= 0)) low = middle + 1;
        else high = middle;
      }
      const child = low - 1;
      for (let i = 0; i < child; i++) before += words[at + COUNTS + i];
      pathNode[depth] = node;
      pathAt[depth] = child;
      node = words[at + CHILDREN + child] as Handle;
    }
    this.depth = height;
    this.before = before;
    return node;
  }

  /** Descends to the leaf with the element of this rank, 0 … count - 1, and sets the path. */
  protected descendToRank(root: Handle, rank: number): Handle {
    const { i32, pathNode, pathAt } = this;
    const r = i32[segmentOf(root)];
    const rootAt = wordIndex(root);
    const height = r[rootAt + HEIGHT];
    let node = r[rootAt + TOP] as Handle;
    let left = rank;
    for (let depth = 0; depth < height; depth++) {
      const words = i32[segmentOf(node)];
      const at = wordIndex(node);
      let child = 0;
      while (left >= words[at + COUNTS + child]) left -= words[at + COUNTS + child++];
      pathNode[depth] = node;
      pathAt[depth] = child;
      node = words[at + CHILDREN + child] as Handle;
    }
    this.depth = height;
    this.before = rank - left;
    return node;
  }

  /** Returns the last leaf of a tree that is not empty, and records the descent path. */
  protected descendToLast(root: Handle): Handle {
    const { i32, pathNode, pathAt } = this;
    const r = i32[segmentOf(root)];
    const rootAt = wordIndex(root);
    let node = r[rootAt + TOP] as Handle;
    this.depth = r[rootAt + HEIGHT];
    for (let depth = 0; depth < this.depth; depth++) {
      const words = i32[segmentOf(node)];
      const at = wordIndex(node);
      pathNode[depth] = node;
      pathAt[depth] = words[at + FILLED] - 1;
      node = words[at + CHILDREN + pathAt[depth]] as Handle;
    }
    return node;
  }

  /**
   * Binary search in a leaf: returns the number of elements that sort before (key, probe), including an equal element
   * if `after` is true.
   */
  protected indexIn(leaf: Handle, key: number, after: boolean): number {
    const words = this.i32[segmentOf(leaf)];
    const at = wordIndex(leaf);
    const keys = this.f64[segmentOf(leaf)];
    const keysAt = (at >> 1) + HEADER_F64;
    const entriesAt = at + HEADER_WORDS + words[at + CAPACITY] * 2;
    let low = 0;
    let high = words[at + FILLED];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const k = keys[keysAt + middle];
      let isBefore = k < key;
      if (k === key) {
        const order = this.tie.compare(words[entriesAt + middle] as Entry);
        isBefore = order < 0 || (after && order === 0);
      }
      if (isBefore) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  protected isProbe(leaf: Handle, index: number, key: number): boolean {
    const words = this.i32[segmentOf(leaf)];
    const at = wordIndex(leaf);
    if (index >= words[at + FILLED] || this.f64[segmentOf(leaf)][(at >> 1) + HEADER_F64 + index] !== key) return false;
    return this.tie.compare(words[at + HEADER_WORDS + words[at + CAPACITY] * 2 + index] as Entry) === 0;
  }

  /** Adds `change` to the subtree element counts along the descent path. */
  protected addToCounts(change: number): void {
    const { arena, i32, pathNode, pathAt } = this;
    for (let depth = 0; depth < this.depth; depth++) {
      const node = pathNode[depth];
      arena.willChange(node);
      i32[segmentOf(node)][wordIndex(node) + COUNTS + pathAt[depth]] += change;
    }
  }

  /**
   * Updates the first element that the inner node at `depth` stores for its child on the descent path, and propagates
   * it upwards while that child is its parent's first.
   */
  protected setFirsts(depth: number, key: number, entry: Entry): void {
    const { arena, i32, f64, pathNode, pathAt } = this;
    for (; depth >= 0; depth--) {
      const node = pathNode[depth];
      const at = wordIndex(node);
      arena.willChange(node);
      f64[segmentOf(node)][(at >> 1) + HEADER_F64 + pathAt[depth]] = key;
      i32[segmentOf(node)][at + FIRSTS + pathAt[depth]] = entry;
      if (pathAt[depth] !== 0) return;
    }
  }

  protected readFirst(node: Handle, height: number): void {
    const words = this.i32[segmentOf(node)];
    const at = wordIndex(node);
    this.firstKey = this.f64[segmentOf(node)][(at >> 1) + HEADER_F64];
    this.firstEntry = words[height === 0 ? at + HEADER_WORDS + words[at + CAPACITY] * 2 : at + FIRSTS];
  }

  protected newLeaf(capacity: number): Handle {
    const leaf = this.arena.allocate((HEADER_WORDS + capacity * 3) * 4);
    const words = this.i32[segmentOf(leaf)];
    const at = wordIndex(leaf);
    words[at + FILLED] = 0;
    words[at + CAPACITY] = capacity;
    words[at + PREVIOUS] = 0;
    words[at + NEXT] = 0;
    return leaf;
  }

  protected elementsOf(node: Handle, height: number): number {
    const words = this.i32[segmentOf(node)];
    const at = wordIndex(node);
    const filled = words[at + FILLED];
    if (height === 0) return filled;
    let sum = 0;
    for (let i = 0; i < filled; i++) sum += words[at + COUNTS + i];
    return sum;
  }

  /** Moves the children from slot `keep` on to the new node `sibling`. */
  protected moveChildren(node: Handle, keep: number, sibling: Handle): void {
    const words = this.i32[segmentOf(node)];
    const at = wordIndex(node);
    this.i32[segmentOf(sibling)][wordIndex(sibling) + FILLED] = 0;
    this.appendChildren(node, keep, sibling);
    words[at + FILLED] = keep;
  }

  protected appendChildren(node: Handle, from: number, to: Handle): void {
    const words = this.i32[segmentOf(node)];
    const at = wordIndex(node);
    const keys = this.f64[segmentOf(node)];
    const toWords = this.i32[segmentOf(to)];
    const toAt = wordIndex(to);
    const toKeys = this.f64[segmentOf(to)];
    let slot = toWords[toAt + FILLED];
    for (let i = from; i < words[at + FILLED]; i++, slot++) {
      toKeys[(toAt >> 1) + HEADER_F64 + slot] = keys[(at >> 1) + HEADER_F64 + i];
      toWords[toAt + FIRSTS + slot] = words[at + FIRSTS + i];
      toWords[toAt + CHILDREN + slot] = words[at + CHILDREN + i];
      toWords[toAt + COUNTS + slot] = words[at + COUNTS + i];
    }
    toWords[toAt + FILLED] = slot;
  }

  /**
   * Inserts `child`, which is `height` levels above the leaves, at `slot` of an inner node that is not full. The caller
   * must have called willChange for `node`.
   */
  protected putChild(node: Handle, slot: number, child: Handle, height: number): void {
    const words = this.i32[segmentOf(node)];
    const at = wordIndex(node);
    const keys = this.f64[segmentOf(node)];
    const keysAt = (at >> 1) + HEADER_F64;
    for (let i = words[at + FILLED]; i > slot; i--) {
      keys[keysAt + i] = keys[keysAt + i - 1];
      words[at + FIRSTS + i] = words[at + FIRSTS + i - 1];
      words[at + CHILDREN + i] = words[at + CHILDREN + i - 1];
      words[at + COUNTS + i] = words[at + COUNTS + i - 1];
    }
    this.readFirst(child, height);
    keys[keysAt + slot] = this.firstKey;
    words[at + FIRSTS + slot] = this.firstEntry;
    words[at + CHILDREN + slot] = child;
    words[at + COUNTS + slot] = this.elementsOf(child, height);
    words[at + FILLED]++;
  }

  protected copyElements(from: Handle, start: number, end: number, to: Handle, toStart: number): void {
    const words = this.i32[segmentOf(from)];
    const at = wordIndex(from);
    const keys = this.f64[segmentOf(from)];
    const keysAt = (at >> 1) + HEADER_F64;
    const entriesAt = at + HEADER_WORDS + words[at + CAPACITY] * 2;
    const toWords = this.i32[segmentOf(to)];
    const toAt = wordIndex(to);
    const toKeys = this.f64[segmentOf(to)];
    const toKeysAt = (toAt >> 1) + HEADER_F64 + toStart - start;
    const toEntriesAt = toAt + HEADER_WORDS + toWords[toAt + CAPACITY] * 2 + toStart - start;
    for (let i = start; i < end; i++) {
      toKeys[toKeysAt + i] = keys[keysAt + i];
      toWords[toEntriesAt + i] = words[entriesAt + i];
    }
  }

  protected putElement(leaf: Handle, index: number, key: number, entry: Entry): void {
    const words = this.i32[segmentOf(leaf)];
    const at = wordIndex(leaf);
    const keys = this.f64[segmentOf(leaf)];
    const keysAt = (at >> 1) + HEADER_F64;
    const entriesAt = at + HEADER_WORDS + words[at + CAPACITY] * 2;
    this.arena.willChange(leaf);
    for (let i = words[at + FILLED]; i > index; i--) {
      keys[keysAt + i] = keys[keysAt + i - 1];
      words[entriesAt + i] = words[entriesAt + i - 1];
    }
    keys[keysAt + index] = key;
    words[entriesAt + index] = entry;
    words[at + FILLED]++;
  }

  protected removeElement(leaf: Handle, index: number): Entry {
    const words = this.i32[segmentOf(leaf)];
    const at = wordIndex(leaf);
    const keys = this.f64[segmentOf(leaf)];
    const keysAt = (at >> 1) + HEADER_F64;
    const entriesAt = at + HEADER_WORDS + words[at + CAPACITY] * 2;
    const entry = words[entriesAt + index] as Entry;
    this.arena.willChange(leaf);
    const last = --words[at + FILLED];
    for (let i = index; i < last; i++) {
      keys[keysAt + i] = keys[keysAt + i + 1];
      words[entriesAt + i] = words[entriesAt + i + 1];
    }
    return entry;
  }

  protected closeSlot(node: Handle, slot: number): void {
    const words = this.i32[segmentOf(node)];
    const at = wordIndex(node);
    const keys = this.f64[segmentOf(node)];
    const keysAt = (at >> 1) + HEADER_F64;
    this.arena.willChange(node);
    const last = --words[at + FILLED];
    for (let i = slot; i < last; i++) {
      keys[keysAt + i] = keys[keysAt + i + 1];
      words[at + FIRSTS + i] = words[at + FIRSTS + i + 1];
      words[at + CHILDREN + i] = words[at + CHILDREN + i + 1];
      words[at + COUNTS + i] = words[at + COUNTS + i + 1];
    }
  }

  /**
   * Returns the filled slots of the children `slot` and `slot` + 1 together, or Infinity if the second does not exist.
   */
  protected filledBoth(parent: Handle, slot: number): number {
    const words = this.i32[segmentOf(parent)];
    const at = wordIndex(parent);
    if (slot + 1 >= words[at + FILLED]) return Number.POSITIVE_INFINITY;
    const left = words[at + CHILDREN + slot] as Handle;
    const right = words[at + CHILDREN + slot + 1] as Handle;
    return this.i32[segmentOf(left)][wordIndex(left) + FILLED] + this.i32[segmentOf(right)][wordIndex(right) + FILLED];
  }
}
