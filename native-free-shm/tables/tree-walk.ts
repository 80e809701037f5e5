/**
 * Iterates over the elements of an OrderedTree in order, through a BlockView. The tree, as seen through that view, must
 * not change during the iteration.
 */

import type { Handle } from '../memory/handle.ts';
import type { BlockView } from '../snapshots/block-view.ts';
import { CAPACITY, COUNT, FILLED, FIRST_LEAF, HEADER_WORDS, NEXT } from './tree-nodes.ts';

/** Iterates over a tree in ascending order. Call `start`, then `next` until it returns 0. */
export class TreeWalk {
  /** Number of elements. */
  count = 0;
  private readonly blocks: BlockView;
  private leaf: Handle = 0;
  private index = 0;

  /** `blocks` must not be shared with other readers. */
  constructor(blocks: BlockView) {
    this.blocks = blocks;
  }

  /** Starts a walk; root 0 is an empty tree. */
  start(root: Handle): void {
    this.count = 0;
    this.leaf = 0;
    this.index = 0;
    if (root === 0) return;
    this.blocks.open(root);
    const at = this.blocks.byte >> 2;
    this.count = this.blocks.i32[at + COUNT];
    this.leaf = this.blocks.i32[at + FIRST_LEAF] as Handle;
  }

  /** Returns the next entry, or 0 at the end. */
  next(): Handle {
    const blocks = this.blocks;
    while (this.leaf !== 0) {
      blocks.open(this.leaf);
      const { i32 } = blocks;
      const at = blocks.byte >> 2;
      const index = this.index;
      if (index < i32[at + FILLED]) {
        this.index = index + 1;
        return i32[at + HEADER_WORDS + (i32[at + CAPACITY] << 1) + index] as Handle;
      }
      this.leaf = i32[at + NEXT] as Handle;
      this.index = 0;
    }
    return 0;
  }
}
