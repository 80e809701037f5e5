/**
 * An append-only byte log in shared memory, stored as a chain of blocks from a pool (page-pool.ts). Blocks are returned
 * to the pool when no reader needs them any more.
 *
 * A position is a 53-bit byte offset from the start of the log. The byte at position p is in the block whose first page
 * is table[floor(p / blockBytes) mod blocks], at offset p mod blockBytes, so readers have random access without a
 * cursor.
 *
 *                     floor                     kept from           published      end
 *   blocks  ───────────┬────────────────────────────┬───────────────────┬──────────┬──────────────
 *           reusable   │ not needed, not yet reused │ readers need them │ appended │ free
 *
 * Invariant 1: one thread appends at a time, under a lock of the log's owner. Only that thread modifies the chain's
 *              control words.
 * Invariant 2: a block with bytes at or after `keptFrom()` is neither reused nor overwritten.
 * Invariant 3: bytes are appended with plain stores. The owner then publishes the new head with an atomic store, and
 *              readers load the head atomically.
 */

import { copyByView, LastView } from '../bytes.ts';
import { PAGE_BYTES, PAGES_PER_SEGMENT } from './arena-layout.ts';
import { createPoolMemory, PagePool, type PoolMemory } from './page-pool.ts';
import { MAX_POOL_BYTES } from './pool-segments.ts';

/** Locates a chain's control words: views of the control memory, and indexes into those views. */
export interface ChainWords {
  readonly i32: Int32Array;
  readonly f64: Float64Array;
  /** Index in `i32` of the block table, whose slots store the first page of each block. */
  readonly blockTable: number;
  // Indexes in `f64` of the numbers of the oldest and the newest block in the block table.
  readonly floorBlock: number;
  readonly topBlock: number;
}

export interface ChainShape {
  /** Bytes of a block, a power of two. */
  readonly blockBytes: number;
  /** The maximum number of blocks in the chain at any time, which is the length of the block table. */
  readonly blocks: number;
}

/** Up to this length a loop over 8-byte words is faster than a call of Buffer.copy. */
const LOOP_COPY_BYTES = 256;

const pagesOf = (blockBytes: number): number => Math.ceil(blockBytes / PAGE_BYTES);
const segmentOf = (page: number): number => Math.floor(page / PAGES_PER_SEGMENT);
const offsetOf = (page: number): number => (page % PAGES_PER_SEGMENT) * PAGE_BYTES;

/** Creates a pool that has just enough space for `chains` chains of this shape. */
export function createChainPool({ blockBytes, blocks }: ChainShape, chains: number): PoolMemory {
  return createPoolMemory(Math.min(chains * blocks * pagesOf(blockBytes) * PAGE_BYTES, MAX_POOL_BYTES));
}

/** Initializes the control words of a new chain, which must be zeroed. The first byte will be at position 0. */
export function initChain({ f64, topBlock }: ChainWords): void {
  f64[topBlock] = -1;
}

/**
 * Empties a chain and returns its blocks to the pool. The next byte will be at `position`; every appender must call
 * `moveTo` before it appends again.
 */
export function resetChain(pool: PoolMemory, shape: ChainShape, words: ChainWords, position: number): void {
  const { f64, floorBlock, topBlock } = words;
  releaseBlocks(PagePool.of(pool), shape, words, f64[topBlock] + 1);
  const block = Math.floor(position / shape.blockBytes);
  f64[floorBlock] = block;
  f64[topBlock] = block - 1;
}

/** Returns all blocks with a number below `end` to the pool. */
function releaseBlocks(pool: PagePool, { blockBytes, blocks }: ChainShape, words: ChainWords, end: number): void {
  const { i32, f64, blockTable, floorBlock } = words;
  for (; f64[floorBlock] < end; f64[floorBlock]++)
    pool.give(i32[blockTable + (f64[floorBlock] % blocks)], pagesOf(blockBytes));
}

/** Reads the bytes of a chain by position. The caller must ensure that they are published and still kept. */
export class ChainReader {
  private readonly segments: readonly Buffer[];
  private readonly words: ChainWords;
  private readonly blockBytes: number;
  private readonly blocks: number;

  constructor(pool: PoolMemory, { blockBytes, blocks }: ChainShape, words: ChainWords) {
    this.segments = PagePool.of(pool).buf;
    this.words = words;
    this.blockBytes = blockBytes;
    this.blocks = blocks;
  }

  private blockAt(position: number): number {
    return this.words.i32[this.words.blockTable + (Math.floor(position / this.blockBytes) % this.blocks)];
  }

  /** Copies the bytes of [start, end) to `to`, from index `at` on. */
  copyOut(start: number, end: number, to: Buffer, at: number): void {
    while (start < end) {
      const inBlock = start % this.blockBytes;
      const length = Math.min(end - start, this.blockBytes - inBlock);
      const block = this.blockAt(start);
      const segment = segmentOf(block);
      const base = offsetOf(block) + inBlock;
      this.segments[segment].copy(to, at, base, base + length);
      at += length;
      start += length;
    }
  }

  /** Returns views of the bytes of [start, end). Adjacent blocks share one view. */
  ranges(start: number, end: number): Buffer[] {
    const ranges: Buffer[] = [];
    let rangeSegment = -1;
    let rangeStart = 0;
    let rangeEnd = 0;
    while (start < end) {
      const inBlock = start % this.blockBytes;
      const length = Math.min(end - start, this.blockBytes - inBlock);
      const block = this.blockAt(start);
      const segment = segmentOf(block);
      const base = offsetOf(block) + inBlock;
      if (segment !== rangeSegment || base !== rangeEnd) {
        if (rangeSegment >= 0) ranges.push(this.segments[rangeSegment].subarray(rangeStart, rangeEnd));
        rangeSegment = segment;
        rangeStart = base;
      }
      rangeEnd = base + length;
      start += length;
    }
    if (rangeSegment >= 0) ranges.push(this.segments[rangeSegment].subarray(rangeStart, rangeEnd));
    return ranges;
  }
}

/**
 * Appends bytes to a chain. Writers of a specific format subclass it, so that their inner loops can access its fields
 * directly.
 */
export abstract class ChainAppender {
  protected readonly pool: PagePool;
  private readonly shape: ChainShape;
  private readonly chain: ChainWords;
  private readonly segments: readonly Buffer[];
  private readonly segmentViews: readonly DataView[];
  protected readonly blockBytes: number;
  private readonly blocks: number;

  // The current block and the write offset in it. The log position of the next byte is offset + bias.
  protected bytes: Buffer;
  protected view: DataView;
  protected offset = 0;
  protected limit = 0;
  private bias = 0;
  private blockNumber = -1;

  private readonly sources = new LastView();
  /**
   * Blocks that `holdBlocksBefore` has reserved for this thread's next appends, resident blocks first. They are not in
   * the block table yet.
   */
  private readonly held: { page: number; isDirty: boolean }[] = [];

  constructor(pool: PoolMemory, { blockBytes, blocks }: ChainShape, words: ChainWords) {
    this.pool = PagePool.of(pool);
    this.shape = { blockBytes, blocks };
    this.chain = words;
    this.segments = this.pool.buf;
    this.segmentViews = this.pool.view;
    this.blockBytes = blockBytes;
    this.blocks = blocks;
    this.bytes = this.segments[0];
    this.view = this.segmentViews[0];
  }

  /** Returns the lowest position that a reader still needs. */
  protected abstract keptFrom(): number;

  /** Returns the position after the last appended byte. */
  end(): number {
    return this.offset + this.bias;
  }

  /**
   * Prefaults pages for bytes [start, end) of a long record that is about to be appended. Page faults during the append
   * would take many times longer than the copy itself. Requires no lock.
   */
  touchPages(start: number, end: number): void {
    const missingBytes = Math.min(end - this.pool.sizes().readyBytes, end - start);
    if (missingBytes > 0) this.pool.prefault(missingBytes);
  }

  /**
   * Returns true if the pool can currently supply blocks for `bytes` bytes, growing the pool if necessary. Reserves
   * nothing.
   */
  protected hasBlocksFor(bytes: number): boolean {
    return this.pool.hasCapacityForLogs(bytes, pagesOf(this.blockBytes));
  }

  /**
   * Reserves blocks for all bytes before position `end`, so that no other thread can take them first. Returns false,
   * and reserves none, if there are too few. Half of the pool's spare pages are left for records that are appended
   * without a reservation. The caller must hold the owner's lock, and must call `releaseHeld` after appending.
   */
  protected holdBlocksBefore(end: number): boolean {
    const { pool, held } = this;
    const pages = pagesOf(this.blockBytes);
    const oldCount = held.length;
    const count = Math.ceil(end / this.blockBytes) - (this.chain.f64[this.chain.topBlock] + 1);
    while (held.length < count) {
      const dirtyPage = pool.takeDirty(pages);
      const page = dirtyPage || pool.take(pages, true);
      if (page === 0) {
        this.releaseHeld(oldCount);
        return false;
      }
      held.push({ page, isDirty: dirtyPage !== 0 });
    }
    return true;
  }

  get holdsBlocks(): boolean {
    return this.held.length > 0;
  }

  /** Returns the unused blocks from `holdBlocksBefore` to the pool, except for the first `kept` blocks. */
  releaseHeld(kept = 0): void {
    for (const { page, isDirty } of this.held.splice(kept)) this.pool.giveAs(page, pagesOf(this.blockBytes), isDirty);
  }

  /** Returns the blocks that no reader needs any more to the pool. The caller must hold the owner's lock. */
  trim(): void {
    releaseBlocks(this.pool, this.shape, this.chain, this.firstKeptBlock());
  }

  /**
   * Empties the chain and restarts it at `position`, like `resetChain`. No reader may still need any of its bytes, and
   * every appender must call `moveTo` before it appends again.
   */
  protected restartAt(position: number): void {
    resetChain(this.pool.memory, this.shape, this.chain, position);
  }

  private firstKeptBlock(): number {
    return Math.min(Math.floor(this.keptFrom() / this.blockBytes), this.chain.f64[this.chain.topBlock] + 1);
  }

  /**
   * Sets the append position. Any bytes that this or another thread has appended after `position` will be overwritten.
   */
  protected moveTo(position: number): void {
    const number = Math.floor(position / this.blockBytes);
    if (number <= this.chain.f64[this.chain.topBlock]) {
      this.useBlock(number, position - number * this.blockBytes);
      return;
    }
    // Defer allocating the block until the first append. `nextBlock` then derives the offset from the position, because
    // a log may start in the middle of a block.
    this.blockNumber = number - 1;
    this.offset = 0;
    this.limit = 0;
    this.bias = position;
  }

  protected append(buf: Buffer, start: number, end: number): void {
    const length = end - start;
    if (length > this.limit - this.offset) this.appendAcross(buf, start, end);
    else if (length > LOOP_COPY_BYTES) {
      buf.copy(this.bytes, this.offset, start, end);
      this.offset += length;
    } else this.appendByLoop(buf, start, length);
  }

  /** Appends a short range in 8-byte words. The final word may overlap the previous word. */
  private appendByLoop(buf: Buffer, start: number, length: number): void {
    const at = this.offset;
    this.offset = at + length;
    if (length < 8) {
      const bytes = this.bytes;
      for (let i = 0; i < length; i++) bytes[at + i] = buf[start + i];
      return;
    }
    copyByView(this.view, at, this.sources.of(buf), start, length);
  }

  private appendAcross(buf: Buffer, start: number, end: number): void {
    while (start < end) {
      if (this.offset === this.limit) this.nextBlock();
      const length = Math.min(end - start, this.limit - this.offset);
      buf.copy(this.bytes, this.offset, start, start + length);
      this.offset += length;
      start += length;
    }
  }

  /** Sets the append position to byte `at` of block `number`, which must be in the block table. */
  private useBlock(number: number, at: number): void {
    const page = this.chain.i32[this.chain.blockTable + (number % this.blocks)];
    const segment = segmentOf(page);
    const base = offsetOf(page);
    this.pool.follow();
    this.blockNumber = number;
    this.bytes = this.segments[segment];
    this.view = this.segmentViews[segment];
    this.offset = base + at;
    this.limit = base + this.blockBytes;
    this.bias = number * this.blockBytes - base;
  }

  /**
   * Advances to the next block. Allocates it, unless it is still in the block table because appended bytes were
   * discarded.
   */
  private nextBlock(): void {
    const { i32, f64, blockTable, topBlock } = this.chain;
    const position = this.offset + this.bias;
    const number = this.blockNumber + 1;
    if (number > f64[topBlock]) {
      // Skipped table slots would later be returned to the pool as if they contained blocks.
      if (number !== f64[topBlock] + 1) throw new Error('the log has a gap: its position was changed without a reset');
      i32[blockTable + (number % this.blocks)] = this.takeBlock();
      f64[topBlock] = number;
    }
    this.useBlock(number, position - number * this.blockBytes);
  }

  /**
   * Returns the first page of a block to append to. Prefers reusing the newest block that no reader needs, which is
   * probably still in the CPU cache, to taking a new block from the pool.
   */
  private takeBlock(): number {
    const { i32, f64, blockTable, floorBlock, topBlock } = this.chain;
    // Keep one unneeded block for reuse, except in a tight pool: there it may consist of spare pages, which must be
    // returned as soon as ordinary pages are available.
    const firstKept = this.firstKeptBlock();
    releaseBlocks(this.pool, this.shape, this.chain, this.pool.isTight ? firstKept : firstKept - 1);
    if (f64[floorBlock] < firstKept) return i32[blockTable + (f64[floorBlock]++ % this.blocks)];
    if (f64[topBlock] + 1 - f64[floorBlock] >= this.blocks)
      throw new Error('the log is full: more was appended than reserved');
    const page = this.takeNewBlock();
    if (page === 0) throw new RangeError('block allocation failed: the pool has no spare pages');
    return page;
  }

  private takeNewBlock(): number {
    const { pool, held } = this;
    const pages = pagesOf(this.blockBytes);
    // Prefer dirty pages to the reserved blocks: the pages of a long value that the command has just replaced are
    // resident, whereas the reserved blocks may not be.
    return held.length === 0 ? pool.takeForLog(pages) : pool.takeDirty(pages) || held.shift()!.page;
  }
}
