/**
 * A log of bytes in shared memory: a chain of blocks from a pool (page-pool.ts), which go back there when nobody needs
 * their bytes.
 *
 * A position counts the bytes since the log began and needs 53 bits. The byte at position p lies in the block whose
 * first page is table[floor(p / blockBytes) mod blocks], at offset p mod blockBytes: readers find any byte without a
 * cursor.
 *
 *                     floor                     kept from           published      end
 *   blocks  ───────────┬────────────────────────────┬───────────────────┬──────────┬──────────────
 *           reusable   │ not needed, not yet reused │ readers need them │ appended │ free
 *
 * Invariant 1: one thread appends at a time, under a lock of the owner. Only it changes the words of the chain.
 * Invariant 2: a block whose bytes are at or behind `keptFrom()` is neither reused nor changed.
 * Invariant 3: appended bytes are plain stores. The owner publishes its head by an atomic store behind them, and
 *              readers load it atomically.
 */

import { copyByView, LastView } from '../bytes.ts';
import { PAGE_BYTES, PAGES_PER_SEGMENT } from './arena-layout.ts';
import { createPoolMemory, PagePool, type PoolMemory } from './page-pool.ts';
import { MAX_POOL_BYTES } from './pool-segments.ts';

/** Indexes of the words in control memory. */
export interface ChainWords {
  readonly i32: Int32Array;
  readonly f64: Float64Array;
  /** The first of the Int32 words that have the first page of the block in each slot of the table. */
  readonly blockTable: number;
  // Float64 words: the first and the last block that the table has.
  readonly floorBlock: number;
  readonly topBlock: number;
}

export interface ChainShape {
  /** Bytes of a block, a power of two. */
  readonly blockBytes: number;
  /** The maximum number of blocks at a time. */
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

/** Prepares the words of a new chain, which are 0. Its first byte will be at position 0. */
export function initChain({ f64, topBlock }: ChainWords): void {
  f64[topBlock] = -1;
}

/** Empties a chain, and gives its blocks back. Its next byte will be at `position`; appenders must move there first. */
export function resetChain(pool: PoolMemory, shape: ChainShape, words: ChainWords, position: number): void {
  const { f64, floorBlock, topBlock } = words;
  releaseBlocks(PagePool.of(pool), shape, words, f64[topBlock] + 1);
  const block = Math.floor(position / shape.blockBytes);
  f64[floorBlock] = block;
  f64[topBlock] = block - 1;
}

/** Gives the blocks before number `end` back to the pool. */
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

/** Appends to a chain. Classes that write a format extend it, so that their loops use its fields directly. */
export abstract class ChainAppender {
  protected readonly pool: PagePool;
  private readonly shape: ChainShape;
  private readonly chain: ChainWords;
  private readonly segments: readonly Buffer[];
  private readonly segmentViews: readonly DataView[];
  protected readonly blockBytes: number;
  private readonly blocks: number;

  // The block that is appended to; the position of the next byte is offset + bias.
  protected bytes: Buffer;
  protected view: DataView;
  protected offset = 0;
  protected limit = 0;
  private bias = 0;
  private blockNumber = -1;

  private readonly sources = new LastView();
  /** Blocks that this thread has taken for its next bytes, the resident ones first. The table does not have them. */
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

  /** Returns the position from which readers still need the bytes. */
  protected abstract keptFrom(): number;

  /** Returns the position after the last appended byte. */
  end(): number {
    return this.offset + this.bias;
  }

  /**
   * Makes pages resident for bytes [start, end) of a coming long record. Otherwise the system would provide them during
   * the append, which takes many times as long as the copy. It needs no lock.
   */
  touchPages(start: number, end: number): void {
    const missingBytes = Math.min(end - this.pool.sizes().readyBytes, end - start);
    if (missingBytes > 0) this.pool.prefault(missingBytes);
  }

  /** Returns true if the pool has blocks for `bytes` bytes now. It grows for that. */
  protected hasBlocksFor(bytes: number): boolean {
    return this.pool.hasRoomForLogs(bytes, pagesOf(this.blockBytes));
  }

  /**
   * Takes blocks for all bytes before position `end`, so that no other thread can get them first. Returns false, and
   * takes none, if there are too few. Half of the spare pages are left to records that do not ask. The caller holds the
   * owner's lock, and calls `releaseHeld` when it has appended.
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

  /** Gives back the blocks from `holdBlocksBefore` that were not used, except the first `kept`. */
  releaseHeld(kept = 0): void {
    for (const { page, isDirty } of this.held.splice(kept)) this.pool.giveAs(page, pagesOf(this.blockBytes), isDirty);
  }

  /** Gives the blocks back that nobody needs any more. The caller holds the owner's lock. */
  trim(): void {
    releaseBlocks(this.pool, this.shape, this.chain, this.firstKeptBlock());
  }

  /**
   * Works like `resetChain`. No reader may need a byte of the chain, and every appender must call `moveTo` before it
   * goes on.
   */
  protected restartAt(position: number): void {
    resetChain(this.pool.memory, this.shape, this.chain, position);
  }

  private firstKeptBlock(): number {
    return Math.min(Math.floor(this.keptFrom() / this.blockBytes), this.chain.f64[this.chain.topBlock] + 1);
  }

  /** Continues at `position`; what this or another thread appended behind it is overwritten. */
  protected moveTo(position: number): void {
    const number = Math.floor(position / this.blockBytes);
    if (number <= this.chain.f64[this.chain.topBlock]) {
      this.useBlock(number, position - number * this.blockBytes);
      return;
    }
    // The block is taken with the first byte. Only then is the offset in it known: a log may begin inside a block.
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

  /** Copies words of 8 bytes, the last of them overlapping. */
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

  /** Continues at byte `at` of block `number`, which the table has. */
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

  /** Moves to the next block. The table has it already if appended bytes were discarded. */
  private nextBlock(): void {
    const { i32, f64, blockTable, topBlock } = this.chain;
    const position = this.offset + this.bias;
    const number = this.blockNumber + 1;
    if (number > f64[topBlock]) {
      // The slots in between would be given to the pool as if they had blocks.
      if (number !== f64[topBlock] + 1) throw new Error('the log has a gap: its position was changed without a reset');
      i32[blockTable + (number % this.blocks)] = this.takeBlock();
      f64[topBlock] = number;
    }
    this.useBlock(number, position - number * this.blockBytes);
  }

  /**
   * Returns the first page of a block: of the newest one that nobody needs, which is likely in the processor's cache,
   * else of a new one.
   */
  private takeBlock(): number {
    const { i32, f64, blockTable, floorBlock, topBlock } = this.chain;
    // The block of a tight pool may be a spare one, which must go back as soon as there are others.
    const firstKept = this.firstKeptBlock();
    releaseBlocks(this.pool, this.shape, this.chain, this.pool.isTight ? firstKept : firstKept - 1);
    if (f64[floorBlock] < firstKept) return i32[blockTable + (f64[floorBlock]++ % this.blocks)];
    const isFull = f64[topBlock] + 1 - f64[floorBlock] >= this.blocks;
    const page = isFull ? 0 : this.takeNewBlock();
    if (page === 0) throw new Error('the log is full: more was appended than reserved');
    return page;
  }

  private takeNewBlock(): number {
    const { pool, held } = this;
    const pages = pagesOf(this.blockBytes);
    // The pages of a long value that the command has just replaced are resident, and the held ones may not be.
    return held.length === 0 ? pool.takeForLog(pages) : pool.takeDirty(pages) || held.shift()!.page;
  }
}
