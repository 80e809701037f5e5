/**
 * A log of bytes in shared memory: a chain of blocks, which are used again when nobody needs their bytes.
 *
 * A position counts the bytes since the log began and needs 53 bits. The byte at position p lies in block
 * table[floor(p / blockBytes) mod blocks], at offset p mod blockBytes: readers find any byte without a cursor.
 *
 *                     floor                     kept from           published      end
 *   blocks  ───────────┬────────────────────────────┬───────────────────┬──────────┬──────────────
 *           reusable   │ not needed, not yet reused │ readers need them │ appended │ free
 *
 * Invariant 1: one thread appends at a time, under a lock of the owner. Only it changes the words of the chain.
 * Invariant 2: a block whose bytes are at or behind `keptFrom()` is neither reused nor changed.
 * Invariant 3: appended bytes are plain stores. The owner publishes its head by an atomic store behind them, and readers load it atomically.
 */
import { PAGE_BYTES } from './arena-layout.ts';
import { bufferOf, dataViewOf } from './shared-bytes.ts';

/** Indexes of the words in control memory. */
export interface ChainWords {
  readonly i32: Int32Array;
  readonly f64: Float64Array;
  // Int32 words: the block in each slot of the table, the free blocks, how many are free, and how many were ever used.
  readonly blockTable: number;
  readonly freeBlocks: number;
  readonly freeCount: number;
  readonly freshCount: number;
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

/** Empties a chain. Its next byte will be at `position`. */
export function resetChain({ i32, f64, ...words }: ChainWords, { blockBytes }: ChainShape, position: number): void {
  const block = Math.floor(position / blockBytes);
  f64[words.floorBlock] = block;
  f64[words.topBlock] = block - 1;
  i32[words.freeCount] = 0;
  i32[words.freshCount] = 0;
}

/** Reads the bytes of a chain by position. The caller must ensure that they are published and still kept. */
export class ChainReader {
  private readonly segments: readonly Buffer[];
  private readonly words: ChainWords;
  private readonly blockBytes: number;
  private readonly blocks: number;
  private readonly blocksPerSegment: number;

  constructor(segments: readonly SharedArrayBuffer[], { blockBytes, blocks }: ChainShape, words: ChainWords) {
    this.segments = segments.map((segment) => bufferOf(segment));
    this.words = words;
    this.blockBytes = blockBytes;
    this.blocks = blocks;
    this.blocksPerSegment = segments[0].byteLength / blockBytes;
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
      const segment = Math.floor(block / this.blocksPerSegment);
      const base = (block - segment * this.blocksPerSegment) * this.blockBytes + inBlock;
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
      const segment = Math.floor(block / this.blocksPerSegment);
      const base = (block - segment * this.blocksPerSegment) * this.blockBytes + inBlock;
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
  private readonly chain: ChainWords;
  private readonly segments: readonly Buffer[];
  private readonly segmentViews: readonly DataView[];
  protected readonly blockBytes: number;
  private readonly blocks: number;

  // The block that is appended to; the position of the next byte is offset + bias.
  protected bytes: Buffer;
  private view: DataView;
  protected offset = 0;
  protected limit = 0;
  private bias = 0;
  private blockNumber = -1;

  // Views of the last two sources of bytes.
  private source: Uint8Array | null = null;
  private sourceView: DataView;
  private source2: Uint8Array | null = null;
  private source2View: DataView;

  constructor(segments: readonly SharedArrayBuffer[], { blockBytes, blocks }: ChainShape, words: ChainWords) {
    this.chain = words;
    this.segments = segments.map((segment) => bufferOf(segment));
    this.segmentViews = segments.map((segment) => dataViewOf(segment));
    this.blockBytes = blockBytes;
    this.blocks = blocks;
    this.bytes = this.segments[0];
    this.view = this.segmentViews[0];
    this.sourceView = this.view;
    this.source2View = this.view;
  }

  /** Returns the position from which readers still need the bytes. */
  protected abstract keptFrom(): number;

  /** Returns the position after the last appended byte. */
  end(): number {
    return this.offset + this.bias;
  }

  /**
   * Writes to the unused pages that bytes [start, end) of a coming long record would get. Otherwise the system would provide them during
   * the append, which takes many times as long as the copy. The caller holds the owner's lock.
   */
  touchPages(start: number, end: number): void {
    const { i32, f64, floorBlock, topBlock, freshCount } = this.chain;
    const { blockBytes, segments } = this;
    const firstKept = Math.max(Math.floor(this.keptFrom() / blockBytes), f64[floorBlock]);
    const takenBytes = (f64[topBlock] + 1 - firstKept) * blockBytes;
    const last = Math.min(takenBytes + end, this.blocks * blockBytes);
    const segmentBytes = segments[0].length;
    for (let at = Math.max(takenBytes + start, i32[freshCount] * blockBytes); at < last; at += PAGE_BYTES)
      segments[Math.floor(at / segmentBytes)][at % segmentBytes] = 0;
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
    const from = buf === this.source ? this.sourceView : this.otherSource(buf);
    const to = this.view;
    const last = length - 8;
    for (let i = 0; i < last; i += 8) to.setBigInt64(at + i, from.getBigInt64(start + i));
    to.setBigInt64(at + last, from.getBigInt64(start + last));
  }

  /** Makes `buf` the first of the two remembered sources. */
  private otherSource(buf: Buffer): DataView {
    const view = buf === this.source2 ? this.source2View : new DataView(buf.buffer, buf.byteOffset, buf.byteLength);
    this.source2 = this.source;
    this.source2View = this.sourceView;
    this.source = buf;
    this.sourceView = view;
    return view;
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
    const index = this.chain.i32[this.chain.blockTable + (number % this.blocks)];
    const perSegment = this.segments[0].length / this.blockBytes;
    const segment = Math.floor(index / perSegment);
    const base = (index - segment * perSegment) * this.blockBytes;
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
      i32[blockTable + (number % this.blocks)] = this.takeBlock();
      f64[topBlock] = number;
    }
    this.useBlock(number, position - number * this.blockBytes);
  }

  private takeBlock(): number {
    const { i32, freeCount, freeBlocks, freshCount } = this.chain;
    if (i32[freeCount] === 0) this.recycle();
    if (i32[freeCount] > 0) return i32[freeBlocks + --i32[freeCount]];
    if (i32[freshCount] < this.blocks) return i32[freshCount]++;
    throw new Error('the log is full: more was appended than reserved');
  }

  private recycle(): void {
    const { i32, f64, blockTable, freeBlocks, freeCount, floorBlock, topBlock } = this.chain;
    const keptFrom = this.keptFrom();
    let floor = f64[floorBlock];
    while ((floor + 1) * this.blockBytes <= keptFrom && floor <= f64[topBlock]) {
      i32[freeBlocks + i32[freeCount]++] = i32[blockTable + (floor % this.blocks)];
      floor++;
    }
    f64[floorBlock] = floor;
  }
}
