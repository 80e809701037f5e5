/** Throws on a broken invariant of an OrderedTree (ordered-tree.ts). For tests and DEBUG. */
import type { Arena } from '../memory/arena.ts';
import { doubleIndex, type Handle, segmentOf, type WordIn } from '../memory/handle.ts';
import {
  CAPACITY,
  CHILDREN,
  COUNT,
  COUNTS,
  FILLED,
  FIRST_LEAF,
  FIRSTS,
  HEADER_F64,
  HEADER_WORDS,
  HEIGHT,
  INNER_CAPACITY,
  INNERS,
  LAST_LEAF,
  LEAVES,
  NEXT,
  PREVIOUS,
  TOP,
} from './tree-nodes.ts';

/** Checks the tree at `root`, and calls `visit` with each of its elements. Throws at the first broken invariant. */
export function checkTree(arena: Arena, root: Handle, visit: (key: number, entry: number) => void): void {
  new TreeCheck(arena, visit).run(root);
}

class TreeCheck {
  private readonly arena: Arena;
  private readonly visit: (key: number, entry: number) => void;
  private leaves = 0;
  private inners = 0;
  private firstLeaf: Handle = 0;
  private lastLeaf: Handle = 0;
  private lastKey = Number.NEGATIVE_INFINITY;

  constructor(arena: Arena, visit: (key: number, entry: number) => void) {
    this.arena = arena;
    this.visit = visit;
  }

  run(root: Handle): void {
    const word = <Field extends number>(at: Field): WordIn<Field> => this.arena.word(root, at);
    const top = word(TOP);
    const height = word(HEIGHT);
    const count = top === 0 ? 0 : this.node(top, height);
    if (count !== word(COUNT)) throw new Error(`tree: ${count} elements, root has ${word(COUNT)}`);
    if (top !== 0 && height > 0 && this.arena.word(top, FILLED) < 2)
      throw new Error('tree: the top inner node has only one child');
    if (top === 0 && height !== 0) throw new Error('tree: an empty tree has a non-zero height');
    if (this.firstLeaf !== word(FIRST_LEAF)) throw new Error('tree: the root points to the wrong first leaf');
    if (this.lastLeaf !== word(LAST_LEAF)) throw new Error('tree: the root points to the wrong last leaf');
    if (this.lastLeaf !== 0 && this.arena.word(this.lastLeaf, NEXT) !== 0)
      throw new Error('tree: the last leaf has a next one');
    if (this.leaves !== word(LEAVES) || this.inners !== word(INNERS)) throw new Error('tree: nodes miscounted');
  }

  private key(node: Handle, slot: number): number {
    return this.arena.f64[segmentOf(node)][doubleIndex(node) + HEADER_F64 + slot];
  }

  private entry(leaf: Handle, slot: number): number {
    return this.arena.word(leaf, HEADER_WORDS + this.arena.word(leaf, CAPACITY) * 2 + slot);
  }

  /** Checks a node and everything below it; returns the number of elements. */
  private node(node: Handle, height: number): number {
    const filled = this.arena.word(node, FILLED);
    if (filled < 1 || filled > (height === 0 ? this.arena.word(node, CAPACITY) : INNER_CAPACITY))
      throw new Error(`tree: node ${node} has ${filled} slots`);
    return height === 0 ? this.leaf(node, filled) : this.inner(node, filled, height);
  }

  private leaf(leaf: Handle, filled: number): number {
    if (this.arena.word(leaf, PREVIOUS) !== this.lastLeaf) throw new Error('tree: broken back link');
    if (this.lastLeaf === 0) this.firstLeaf = leaf;
    else if (this.arena.word(this.lastLeaf, NEXT) !== leaf) throw new Error('tree: broken link');
    this.lastLeaf = leaf;
    this.leaves++;
    for (let i = 0; i < filled; i++) {
      const key = this.key(leaf, i);
      if (!(key >= this.lastKey)) throw new Error(`tree: key ${key} is out of order after ${this.lastKey}`);
      this.lastKey = key;
      this.visit(key, this.entry(leaf, i));
    }
    return filled;
  }

  private inner(node: Handle, filled: number, height: number): number {
    this.inners++;
    let count = 0;
    for (let i = 0; i < filled; i++) {
      const child = this.arena.word(node, CHILDREN + i) as Handle;
      const entry = height === 1 ? this.entry(child, 0) : this.arena.word(child, FIRSTS);
      if (this.key(child, 0) !== this.key(node, i) || entry !== this.arena.word(node, FIRSTS + i))
        throw new Error(`tree: node ${node} stores the wrong first element for child ${i}`);
      const below = this.node(child, height - 1);
      if (below !== this.arena.word(node, COUNTS + i)) throw new Error(`tree: node ${node} miscounts child ${i}`);
      count += below;
    }
    return count;
  }
}
