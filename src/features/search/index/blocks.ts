/**
 * Words and doubles in the blocks of an index's arena. Nothing captures that arena, so changes need no announcement.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { OFFSET_MASK, SEGMENT_SHIFT } from '../../../../native-free-shm/memory/arena-layout.ts';

/** Accessors by block handle and index. None checks the bounds of a block, and `resized` does not reserve memory. */
export class Blocks {
  readonly arena: Arena;

  constructor(arena: Arena) {
    this.arena = arena;
  }

  word(block: number, index: number): number {
    return this.arena.i32[block >>> SEGMENT_SHIFT][((block & OFFSET_MASK) << 2) + index];
  }

  setWord(block: number, index: number, value: number): void {
    this.arena.i32[block >>> SEGMENT_SHIFT][((block & OFFSET_MASK) << 2) + index] = value;
  }

  /** `index` counts doubles. */
  double(block: number, index: number): number {
    return this.arena.f64[block >>> SEGMENT_SHIFT][((block & OFFSET_MASK) << 1) + index];
  }

  setDouble(block: number, index: number, value: number): void {
    this.arena.f64[block >>> SEGMENT_SHIFT][((block & OFFSET_MASK) << 1) + index] = value;
  }

  /** Returns the buffer that has the block, from byte `startOf(block)` on. */
  bufferOf(block: number): Buffer {
    return this.arena.buf[block >>> SEGMENT_SHIFT];
  }

  viewOf(block: number): DataView {
    return this.arena.view[block >>> SEGMENT_SHIFT];
  }

  startOf(block: number): number {
    return (block & OFFSET_MASK) << 4;
  }

  /** Returns the number of words in a block, which may be 0. */
  capacity(block: number): number {
    return block === 0 ? 0 : this.arena.blockBytes(block) >> 2;
  }

  /**
   * Moves the contents of a block, which may be 0, to a new one of `words` words, as far as they fit. The rest is zero.
   */
  resized(block: number, words: number): number {
    const next = this.arena.allocateZeroed(words * 4);
    if (block === 0) return next;
    const start = this.startOf(block);
    const bytes = Math.min(words, this.capacity(block)) * 4;
    this.bufferOf(block).copy(this.bufferOf(next), this.startOf(next), start, start + bytes);
    this.arena.release(block);
    return next;
  }
}
