/**
 * Access to 32-bit words and doubles in the blocks of an index arena. Snapshots never capture that arena, so writes
 * need no copy-on-write notification (`willChange`).
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle, WordIn } from '../../../../native-free-shm/memory/handle.ts';
import { byteIndex, doubleIndex, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';

/** Accessors by block handle and index. None checks the bounds of a block, and `resized` does not reserve memory. */
export class Blocks {
  readonly arena: Arena;

  constructor(arena: Arena) {
    this.arena = arena;
  }

  word<Field extends number>(block: Handle, index: Field): WordIn<Field> {
    return this.arena.i32[segmentOf(block)][wordIndex(block) + index] as WordIn<Field>;
  }

  setWord(block: Handle, index: number, value: number): void {
    this.arena.i32[segmentOf(block)][wordIndex(block) + index] = value;
  }

  /** `index` counts doubles. */
  double(block: Handle, index: number): number {
    return this.arena.f64[segmentOf(block)][doubleIndex(block) + index];
  }

  setDouble(block: Handle, index: number, value: number): void {
    this.arena.f64[segmentOf(block)][doubleIndex(block) + index] = value;
  }

  /** Returns the segment buffer that contains the block. The block starts at byte `startOf(block)`. */
  bufferOf(block: Handle): Buffer {
    return this.arena.buf[segmentOf(block)];
  }

  viewOf(block: Handle): DataView {
    return this.arena.view[segmentOf(block)];
  }

  startOf(block: Handle): number {
    return byteIndex(block);
  }

  /** Returns the capacity of a block in 32-bit words, or 0 for the null handle 0. */
  capacity(block: Handle): number {
    return block === 0 ? 0 : this.arena.blockBytes(block) >> 2;
  }

  /**
   * Reallocates a block (0 means none) to `words` words, truncating or zero-padding its contents. Returns the new
   * handle.
   */
  resized(block: Handle, words: number): Handle {
    const next = this.arena.allocateZeroed(words * 4);
    if (block === 0) return next;
    const start = this.startOf(block);
    const bytes = Math.min(words, this.capacity(block)) * 4;
    this.bufferOf(block).copy(this.bufferOf(next), this.startOf(next), start, start + bytes);
    this.arena.release(block);
    return next;
  }
}
