/**
 * Vectors by row number, rounded to int8, in the blocks of an arena (row-layout.ts). The owner chooses the numbers, and
 * keeps the true vectors.
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { OFFSET_MASK, SEGMENT_SHIFT } from '../../../native-free-shm/memory/arena-layout.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import { MAX_DIMENSIONS, METRICS, type Metric, normalize, normalizingFactor } from './distances.ts';
import { MAX_ROUNDED_SQUARES, round, roundedUp, subtract } from './rounding.ts';
import {
  BLOCK,
  BLOCK_HEADER_BYTES,
  CENTRE_SAMPLES,
  KIND,
  MAX_ROW_CODE,
  ROOT,
  ROOT_BLOCK_BYTES,
  ROOT_HEADER_BYTES,
  ROW,
  rowBytesFor,
  rowsPerBlockFor,
} from './row-layout.ts';

const MIN_DIRECTORY_BYTES = 16;

/** Room for two vectors, which all objects of a thread share. */
let scratch = new Float64Array(0);

/** Works on all tables of rows in one arena; each is a root handle. The shard's latch must be held. */
export class VectorRows {
  readonly arena: Arena;

  constructor(arena: Arena) {
    this.arena = arena;
  }

  /** Returns the bytes that `create` allocates. */
  static createBytes(dimensions: number): number {
    return ROOT_HEADER_BYTES + dimensions * 4;
  }

  /** Returns the most bytes that `set` allocates for `row` in any table with these dimensions. */
  static maxGrowthBytes(dimensions: number, row: number): number {
    const rows = rowsPerBlockFor(dimensions);
    return BLOCK_HEADER_BYTES + rows * rowBytesFor(dimensions) + directoryBytesFor(Math.floor(row / rows));
  }

  /**
   * Creates an empty table, and returns its root. Throws a RangeError unless there are 1 to MAX_DIMENSIONS dimensions.
   */
  create(dimensions: number, metric: Metric): number {
    if (!(dimensions >= 1 && dimensions <= MAX_DIMENSIONS)) throw new RangeError(`vectors: ${dimensions} dimensions`);
    const root = this.arena.allocateZeroed(VectorRows.createBytes(dimensions));
    this.setWord(root, ROOT.dimensions, dimensions);
    this.setWord(root, ROOT.metric, METRICS.indexOf(metric));
    return root;
  }

  dimensions(root: number): number {
    return this.word(root, ROOT.dimensions);
  }

  metric(root: number): Metric {
    return METRICS[this.word(root, ROOT.metric)];
  }

  /** Returns the number of rows that have a vector. */
  count(root: number): number {
    return this.word(root, ROOT.count);
  }

  /** Returns a number that is greater than those of all blocks. */
  blocks(root: number): number {
    return this.word(root, ROOT.blocks);
  }

  /** Returns the handle of a block, or 0 if it has no vector. */
  block(root: number, index: number): number {
    return index < this.blocks(root) ? this.word(this.word(root, ROOT.directory), index) : 0;
  }

  /** Returns the number of rows in a block, with the empty ones. */
  capacity(block: number): number {
    return block === 0 ? 0 : this.word(block, BLOCK.capacity);
  }

  /** Returns a view of the centre. */
  centre(root: number): Float32Array {
    const start = ((root & OFFSET_MASK) << 4) + ROOT_HEADER_BYTES;
    const segment = this.arena.u8[root >>> SEGMENT_SHIFT];
    return new Float32Array(segment.buffer, segment.byteOffset + start, this.dimensions(root));
  }

  has(root: number, row: number): boolean {
    const rows = rowsPerBlockFor(this.dimensions(root));
    const block = this.block(root, Math.floor(row / rows));
    if (row % rows >= this.capacity(block)) return false;
    return this.word(block, this.offsetOf(root, row) >> 2) !== KIND.empty;
  }

  /**
   * Stores or replaces the vector of a row. It must have the table's dimensions and only finite numbers, and is not
   * changed.
   */
  set(root: number, row: number, vector: Float64Array): void {
    const dimensions = this.dimensions(root);
    if (vector.length !== dimensions) throw new RangeError(`vectors: ${vector.length} numbers, not ${dimensions}`);
    const block = this.blockWithRoom(root, row);
    const offset = this.offsetOf(root, row);
    if (this.word(block, offset >> 2) === KIND.empty) this.addToCounts(root, block, 1);
    this.arena.willChangePart(block, offset, rowBytesFor(dimensions));
    if (scratch.length < 2 * dimensions) scratch = new Float64Array(2 * dimensions);
    const factor = this.metric(root) === 'COSINE' ? normalizingFactor(vector) : 1;
    const point = factor === null ? normalize(vector, scratch.subarray(0, dimensions)) : vector;
    this.writeRow(
      root,
      this.arena.view[block >>> SEGMENT_SHIFT],
      ((block & OFFSET_MASK) << 4) + offset,
      point,
      factor ?? 1,
    );
  }

  /** Removes the vector of a row, and returns false if it has none. Allocates nothing. */
  delete(root: number, row: number): boolean {
    if (!this.has(root, row)) return false;
    const index = Math.floor(row / rowsPerBlockFor(this.dimensions(root)));
    const block = this.block(root, index);
    this.setWord(block, this.offsetOf(root, row) >> 2, KIND.empty);
    this.addToCounts(root, block, -1);
    if (this.word(block, BLOCK.vectors) === 0) this.replaceBlock(root, index, 0);
    return true;
  }

  /** Returns the bytes of all blocks of the table. */
  bytes(root: number): number {
    const { arena } = this;
    const blockBytes = arena.f64[root >>> SEGMENT_SHIFT][((root & OFFSET_MASK) << 1) + ROOT_BLOCK_BYTES];
    return arena.blockBytes(root) + this.directorySlots(root) * 4 + blockBytes;
  }

  /**
   * Frees up to `budget` blocks of a table that is no longer used. Returns true if there are more. The last call frees
   * the root.
   */
  releaseStep(root: number, budget: number): boolean {
    let blocks = this.blocks(root);
    for (; blocks > 0 && budget > 0; budget--) {
      const block = this.block(root, --blocks);
      if (block !== 0) this.arena.release(block);
    }
    if (blocks > 0) {
      this.setWord(root, ROOT.blocks, blocks);
      return true;
    }
    if (this.directorySlots(root) > 0) this.arena.release(this.word(root, ROOT.directory));
    this.arena.release(root);
    return false;
  }

  /** Moves the blocks, but not the root, out of sparse slabs. Returns true if the next step must continue. */
  defragment(root: number, mover: BlockMover): boolean {
    const directory = mover.moveAt(root, ROOT.directory);
    return mover.repeat((index) => {
      if (!(index >= 0 && index < this.blocks(root))) return 0;
      mover.moveAt(directory, index);
      return index + 1;
    });
  }

  /** The row stands for `factor` times `point`. */
  private writeRow(root: number, view: DataView, at: number, point: Float64Array, factor: number): void {
    const dimensions = point.length;
    const centre = this.centre(root);
    const centred = scratch.subarray(dimensions, 2 * dimensions);
    const { centreProduct, plainSquares, centredSquares, plainLargest, centredLargest } = subtract(
      point,
      factor,
      centre,
      centred,
    );
    const samples = this.word(root, ROOT.samples);
    // The shorter difference has the smaller error. So a centre that outliers have spoilt does no harm.
    const isCentred = samples === CENTRE_SAMPLES && centredSquares < plainSquares;
    const squares = isCentred ? centredSquares : plainSquares;
    view.setInt32(at + ROW.kind, isCentred ? KIND.centred : KIND.plain, true);
    if (squares > MAX_ROUNDED_SQUARES) {
      view.setFloat32(at + ROW.error, Number.POSITIVE_INFINITY, true);
      view.setFloat32(at + ROW.length, Number.POSITIVE_INFINITY, true);
      return;
    }
    const codes = new Int8Array(view.buffer, view.byteOffset + at + ROW.codes, dimensions);
    const largest = isCentred ? centredLargest : plainLargest;
    const { scale, error } = round(isCentred ? centred : point, isCentred ? 1 : factor, largest, MAX_ROW_CODE, codes);
    const productTerm = isCentred ? -centreProduct : 0;
    view.setFloat32(at + ROW.scale, scale, true);
    view.setFloat32(at + ROW.error, roundedUp(error), true);
    view.setFloat32(at + ROW.length, roundedUp(Math.sqrt(squares)), true);
    view.setFloat64(at + ROW.term, this.metric(root) === 'L2' ? squares : productTerm, true);
    if (samples === CENTRE_SAMPLES) return;
    this.arena.willChange(root);
    for (let i = 0; i < dimensions; i++) centre[i] += centred[i] / (samples + 1);
    this.setWord(root, ROOT.samples, samples + 1);
  }

  /** Returns the block of a row, which is created or enlarged if necessary. */
  private blockWithRoom(root: number, row: number): number {
    const { arena } = this;
    const rowBytes = rowBytesFor(this.dimensions(root));
    const rows = rowsPerBlockFor(this.dimensions(root));
    const index = Math.floor(row / rows);
    const old = this.block(root, index);
    if (row % rows < this.capacity(old)) return old;
    const capacity = Math.min(rows, 2 * row + 1);
    const block = arena.allocateZeroed(BLOCK_HEADER_BYTES + capacity * rowBytes);
    if (old !== 0) this.copy(old, block, BLOCK_HEADER_BYTES + this.capacity(old) * rowBytes);
    this.setWord(block, BLOCK.capacity, capacity);
    if (index >= this.directorySlots(root)) this.growDirectory(root, index);
    if (index >= this.blocks(root)) this.setWord(root, ROOT.blocks, index + 1);
    this.replaceBlock(root, index, block);
    return block;
  }

  private growDirectory(root: number, index: number): void {
    const old = this.word(root, ROOT.directory);
    const directory = this.arena.allocateZeroed(directoryBytesFor(index));
    if (old !== 0) {
      this.copy(old, directory, this.blocks(root) * 4);
      this.arena.release(old);
    }
    this.setWord(root, ROOT.directory, directory);
  }

  /** Puts a block, or 0, into the directory, and frees the one that was there. */
  private replaceBlock(root: number, index: number, block: number): void {
    const { arena } = this;
    const old = this.block(root, index);
    const growth = (block === 0 ? 0 : arena.blockBytes(block)) - (old === 0 ? 0 : arena.blockBytes(old));
    arena.willChangePart(root, ROOT_BLOCK_BYTES << 3, 8);
    arena.f64[root >>> SEGMENT_SHIFT][((root & OFFSET_MASK) << 1) + ROOT_BLOCK_BYTES] += growth;
    this.setWord(this.word(root, ROOT.directory), index, block);
    if (old !== 0) arena.release(old);
  }

  private addToCounts(root: number, block: number, change: number): void {
    this.setWord(root, ROOT.count, this.count(root) + change);
    this.setWord(block, BLOCK.vectors, this.word(block, BLOCK.vectors) + change);
  }

  private directorySlots(root: number): number {
    const directory = this.word(root, ROOT.directory);
    return directory === 0 ? 0 : this.arena.blockBytes(directory) >> 2;
  }

  /** Returns the offset of a row in its block, in bytes. */
  private offsetOf(root: number, row: number): number {
    const dimensions = this.dimensions(root);
    return BLOCK_HEADER_BYTES + (row % rowsPerBlockFor(dimensions)) * rowBytesFor(dimensions);
  }

  private copy(from: number, to: number, bytes: number): void {
    const start = (from & OFFSET_MASK) << 4;
    this.arena.buf[from >>> SEGMENT_SHIFT].copy(
      this.arena.buf[to >>> SEGMENT_SHIFT],
      (to & OFFSET_MASK) << 4,
      start,
      start + bytes,
    );
  }

  private word(block: number, index: number): number {
    return this.arena.i32[block >>> SEGMENT_SHIFT][((block & OFFSET_MASK) << 2) + index];
  }

  private setWord(block: number, index: number, value: number): void {
    this.arena.willChangePart(block, index << 2, 4);
    this.arena.i32[block >>> SEGMENT_SHIFT][((block & OFFSET_MASK) << 2) + index] = value;
  }
}

/** Returns the bytes of a directory that has room for twice as many blocks as `index` needs. */
function directoryBytesFor(index: number): number {
  return Math.max(MIN_DIRECTORY_BYTES, index * 8);
}
