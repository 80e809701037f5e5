/**
 * Access to the bytes of blocks: as they are now (LiveView), or as they were when a snapshot began (SnapshotView). Code
 * written against BlockView works with both.
 */
import type { Arena } from '../memory/arena.ts';
import { byteIndex, type Handle, segmentOf, type WordIn } from '../memory/handle.ts';

/** A view of one block at a time: `open` selects the block, and the fields give access to its bytes. */
export abstract class BlockView {
  // ---- set by `open`: the block starts at offset `byte` of `buf` and `view`, and at index `byte >> 2` of `i32`
  buf: Buffer;
  view: DataView;
  i32: Int32Array;
  byte = 0;

  protected constructor(arena: Arena) {
    this.buf = arena.buf[0];
    this.view = arena.view[0];
    this.i32 = arena.i32[0];
  }

  /** Points `buf`, `view`, `i32` and `byte` at the block with this handle. */
  abstract open(handle: Handle): void;
  /** Returns an independent view of the same state, so that two blocks can be open at once. */
  abstract another(): BlockView;

  /** Opens a block and returns its 32-bit word with this index. */
  word<Field extends number>(block: Handle, index: Field): WordIn<Field> {
    this.open(block);
    return this.i32[(this.byte >> 2) + index] as WordIn<Field>;
  }
}

/** A view of the current contents of blocks. The caller must hold the shard's latch. */
export class LiveView extends BlockView {
  private readonly arena: Arena;

  constructor(arena: Arena) {
    super(arena);
    this.arena = arena;
  }

  open(handle: Handle): void {
    const segment = segmentOf(handle);
    this.buf = this.arena.buf[segment];
    this.view = this.arena.view[segment];
    this.i32 = this.arena.i32[segment];
    this.byte = byteIndex(handle);
  }

  another(): BlockView {
    return new LiveView(this.arena);
  }
}
