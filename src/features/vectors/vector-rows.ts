/**
 * Tables of vectors that are quantized to int8 and addressed by row number, in the blocks of an arena (row-layout.ts).
 * The owner (a vector set or an index) assigns the row numbers and stores the exact vectors. A large table can have an
 * HNSW graph, which this module updates on each write.
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { byteIndex, doubleIndex, type Handle, segmentOf } from '../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../native-free-shm/snapshots/block-view.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import { FEATURE_THRESHOLDS } from '../thresholds.ts';
import { MAX_DIMENSIONS, METRICS, type Metric } from './distances.ts';
import { type GraphOptions, MAX_EF_CONSTRUCTION } from './graph-layout.ts';
import { maxMFor } from './kernel.ts';
import { OpenGraph } from './open-graph.ts';
import { RowGraphs } from './row-graphs.ts';
import {
  BLOCK,
  BLOCK_HEADER_BYTES,
  CENTRE_SAMPLES,
  FINGERPRINT_BYTES,
  KIND,
  ROOT,
  ROOT_BLOCK_BYTES,
  ROOT_HEADER_BYTES,
  ROW,
  rowBytesFor,
  rowsPerBlockFor,
} from './row-layout.ts';
import { quantizeRow, rowOfCodes } from './row-writer.ts';

const MIN_DIRECTORY_BYTES = 16;
const MIN_M = 2;

/**
 * Operates on all row tables of one arena; a table is identified by its root handle. The shard's latch must be held.
 */
export class VectorRows {
  readonly arena: Arena;
  readonly graphs: RowGraphs;
  private readonly longViews: (BigInt64Array | undefined)[] = [];

  constructor(arena: Arena) {
    this.arena = arena;
    this.graphs = new RowGraphs(arena);
  }

  /** Returns the bytes that `create` allocates. */
  static createBytes(dimensions: number): number {
    return ROOT_HEADER_BYTES + dimensions * 4;
  }

  /**
   * Returns an upper bound for the bytes that `set` allocates for `row` or a lower row. Root 0 stands for a table that
   * is yet to be created with these dimensions and this M. M is 0 for a table without a graph.
   */
  growthBytes(root: Handle, dimensions: number, m: number, row: number): number {
    const rows = rowsPerBlockFor(dimensions);
    const own = BLOCK_HEADER_BYTES + rows * rowBytesFor(dimensions) + directoryBytesFor(Math.floor(row / rows));
    const graph = root && this.arena.word(root, ROOT.graph);
    if (m === 0 || (graph === 0 && row < FEATURE_THRESHOLDS.minGraphRows)) return own;
    return own + this.graphs.growthBytes(graph, clampM(dimensions, m), row);
  }

  /**
   * Creates an empty table, and returns its root. With `graph` options, the table gets an HNSW graph once it is large
   * enough. Throws a RangeError unless there are 1 to MAX_DIMENSIONS dimensions.
   */
  create(dimensions: number, metric: Metric, graph: GraphOptions | null = null): Handle {
    if (!(dimensions >= 1 && dimensions <= MAX_DIMENSIONS))
      throw new RangeError(`vectors: invalid number of dimensions: ${dimensions}`);
    const root = this.arena.allocateZeroed(VectorRows.createBytes(dimensions));
    this.arena.changeWord(root, ROOT.dimensions, dimensions);
    this.arena.changeWord(root, ROOT.metric, METRICS.indexOf(metric));
    if (graph === null) return root;
    this.arena.changeWord(root, ROOT.m, clampM(dimensions, graph.m));
    this.setEfConstruction(root, graph.efConstruction);
    return root;
  }

  /** Sets efConstruction for the rows that are inserted into the graph from now on. */
  setEfConstruction(root: Handle, efConstruction: number): void {
    if (this.arena.word(root, ROOT.efConstruction) === Math.min(efConstruction, MAX_EF_CONSTRUCTION)) return;
    this.arena.changeWord(root, ROOT.efConstruction, Math.min(efConstruction, MAX_EF_CONSTRUCTION));
    if (this.arena.word(root, ROOT.graph) !== 0)
      this.graphs.setEfConstruction(this.arena.word(root, ROOT.graph), efConstruction);
  }

  /** Returns the table's graph, valid until the latch is released, or null if the table has no graph. */
  openGraph(root: Handle): OpenGraph | null {
    const graph = this.arena.word(root, ROOT.graph);
    return graph === 0 ? null : new OpenGraph(this.arena, graph);
  }

  /** Returns a cached view of an arena segment as 64-bit words. */
  longWords(segment: number): BigInt64Array {
    const known = this.longViews[segment];
    if (known !== undefined) return known;
    const { buffer, byteOffset, length } = this.arena.f64[segment];
    return (this.longViews[segment] = new BigInt64Array(buffer, byteOffset, length));
  }

  dimensions(root: Handle): number {
    return this.arena.word(root, ROOT.dimensions);
  }

  metric(root: Handle): Metric {
    return METRICS[this.arena.word(root, ROOT.metric)];
  }

  /** Returns the number of rows that contain a vector. */
  count(root: Handle): number {
    return this.arena.word(root, ROOT.count);
  }

  /** Returns an exclusive upper bound for the table's block indexes. */
  blocks(root: Handle): number {
    return this.arena.word(root, ROOT.blocks);
  }

  /** Returns the handle of the directory, which contains the handles of the blocks, or 0. */
  directory(root: Handle): Handle {
    return this.arena.word(root, ROOT.directory);
  }

  /** Returns the handle of the block with this index, or 0 if that block contains no vector. */
  block(root: Handle, index: number): Handle {
    return index < this.blocks(root) ? (this.arena.word(this.arena.word(root, ROOT.directory), index) as Handle) : 0;
  }

  /** Returns the number of rows in a block, including empty rows. */
  capacity(block: Handle): number {
    return block === 0 ? 0 : this.arena.word(block, BLOCK.capacity);
  }

  /** Returns a view of the table's centre (row-layout.ts). */
  centre(root: Handle): Float32Array {
    const start = byteIndex(root) + ROOT_HEADER_BYTES;
    const segment = this.arena.u8[segmentOf(root)];
    return new Float32Array(segment.buffer, segment.byteOffset + start, this.dimensions(root));
  }

  has(root: Handle, row: number): boolean {
    const rows = rowsPerBlockFor(this.dimensions(root));
    const block = this.block(root, Math.floor(row / rows));
    if (row % rows >= this.capacity(block)) return false;
    return this.arena.word(block, this.offsetOf(root, row) >> 2) !== KIND.empty;
  }

  /**
   * Stores or replaces the vector of a row. `vector` must have the table's dimensions and only finite components, and
   * is not modified.
   */
  set(root: Handle, row: number, vector: Float64Array): void {
    const dimensions = this.dimensions(root);
    if (vector.length !== dimensions)
      throw new RangeError(`vectors: expected ${dimensions} dimensions, got ${vector.length}`);
    const samples = this.arena.word(root, ROOT.samples);
    if (samples === CENTRE_SAMPLES) return this.put(root, row, this.rowFor(root, vector));
    this.arena.willChange(root);
    const bytes = quantizeRow(this.metric(root), vector, this.centre(root), samples);
    if (Number.isFinite(bytes.readFloatLE(ROW.error))) this.arena.changeWord(root, ROOT.samples, samples + 1);
    this.put(root, row, bytes);
  }

  /**
   * Like `set`, for the already quantized vector `step` × `codes`, in a table with the metric IP. The method `codes`
   * returns the int8 codes unchanged, so the owner needs no copy of them.
   */
  setCodes(root: Handle, row: number, codes: Buffer, step: number): void {
    this.put(root, row, rowOfCodes(codes, step));
  }

  /** Returns a view of the int8 codes of a row that is present. */
  codes(root: Handle, row: number): Buffer {
    const dimensions = this.dimensions(root);
    const block = this.block(root, Math.floor(row / rowsPerBlockFor(dimensions)));
    const start = byteIndex(block) + this.offsetOf(root, row) + ROW.codes;
    return this.arena.buf[segmentOf(block)].subarray(start, start + dimensions);
  }

  /** Fills `vector` with the codes of a row, multiplied by `step`. Unlike `codes`, it creates no view. */
  dequantize(root: Handle, row: number, step: number, vector: Float64Array): void {
    const block = this.block(root, Math.floor(row / rowsPerBlockFor(vector.length)));
    const buf = this.arena.buf[segmentOf(block)];
    const start = byteIndex(block) + this.offsetOf(root, row) + ROW.codes;
    for (let i = 0; i < vector.length; i++) vector[i] = ((buf[start + i] << 24) >> 24) * step;
  }

  /** Copies the fingerprint of a row that is present to `out[2 * row]` and `out[2 * row + 1]`. */
  copyFingerprint(root: Handle, row: number, out: Int32Array): void {
    const dimensions = this.dimensions(root);
    const block = this.block(root, Math.floor(row / rowsPerBlockFor(dimensions)));
    const at = (this.offsetOf(root, row) + rowBytesFor(dimensions) - FINGERPRINT_BYTES) >> 2;
    out[2 * row] = this.arena.word(block, at);
    out[2 * row + 1] = this.arena.word(block, at + 1);
  }

  /** Encodes a vector as a row of this table without storing it. Returns the scratch buffer of row-writer.ts. */
  rowFor(root: Handle, vector: Float64Array): Buffer {
    const hasCentre = this.arena.word(root, ROOT.samples) === CENTRE_SAMPLES;
    return quantizeRow(this.metric(root), vector, hasCentre ? this.centre(root) : null);
  }

  /** Removes the vector of a row. Returns false if the row was empty. Allocates nothing. */
  delete(root: Handle, row: number): boolean {
    if (!this.has(root, row)) return false;
    const index = Math.floor(row / rowsPerBlockFor(this.dimensions(root)));
    const block = this.block(root, index);
    this.arena.changeWord(block, this.offsetOf(root, row) >> 2, KIND.empty);
    this.addToCounts(root, block, -1);
    if (this.arena.word(block, BLOCK.vectors) === 0) this.replaceBlock(root, index, 0);
    if (this.arena.word(root, ROOT.graph) !== 0) this.graphs.delete(this.arena.word(root, ROOT.graph), row);
    return true;
  }

  /** Returns the bytes of all blocks of the table, including its graph. */
  bytes(root: Handle): number {
    const { arena } = this;
    const blockBytes = arena.f64[segmentOf(root)][doubleIndex(root) + ROOT_BLOCK_BYTES];
    const graph = this.arena.word(root, ROOT.graph);
    return arena.blockBytes(root) + this.directorySlots(root) * 4 + blockBytes + (graph && this.graphs.bytes(graph));
  }

  /**
   * Stops insertions and repairs in the graph of a table that is no longer used. The owner calls this first, because it
   * may need many steps to free its other data before it frees the table.
   */
  stopLinking(root: Handle): void {
    if (this.arena.word(root, ROOT.graph) !== 0) this.graphs.unlist(this.arena.word(root, ROOT.graph));
  }

  /**
   * Frees up to `budget` blocks of a table that is no longer used. Returns true if blocks remain. The last call frees
   * the root.
   */
  releaseStep(root: Handle, budget: number): boolean {
    if (this.arena.word(root, ROOT.graph) !== 0) {
      if (this.graphs.releaseStep(this.arena.word(root, ROOT.graph), budget)) return true;
      this.arena.changeWord(root, ROOT.graph, 0);
    }
    let blocks = this.blocks(root);
    for (; blocks > 0 && budget > 0; budget--) {
      const block = this.block(root, --blocks);
      if (block !== 0) this.arena.release(block);
    }
    if (blocks > 0) {
      this.arena.changeWord(root, ROOT.blocks, blocks);
      return true;
    }
    if (this.directorySlots(root) > 0) this.arena.release(this.arena.word(root, ROOT.directory));
    this.arena.release(root);
    return false;
  }

  /**
   * Moves the blocks out of sparse slabs. The owner moves the root, in the same step and before this call. Returns true
   * if the next step must continue.
   */
  defragment(root: Handle, mover: BlockMover): boolean {
    const graph = this.arena.word(root, ROOT.graph);
    if (graph !== 0) this.graphs.setTable(graph, root);
    const directory = mover.moveAt(root, ROOT.directory);
    const moveBlock = (index: number): number => {
      if (!(index >= 0 && index < this.blocks(root))) return 0;
      mover.moveAt(directory, index);
      return index + 1;
    };
    return mover.inSequence(
      () => mover.repeat(moveBlock),
      () => graph !== 0 && this.graphs.defragment(graph, mover),
    );
  }

  /**
   * Stores the bytes of a row. If the bytes are unchanged, as when only another field of the document was modified, the
   * row keeps its links.
   */
  private put(root: Handle, row: number, bytes: Buffer): void {
    const block = this.ensureBlockFor(root, row);
    const offset = this.offsetOf(root, row);
    const buf = this.arena.buf[segmentOf(block)];
    const start = byteIndex(block) + offset;
    if (this.arena.word(block, offset >> 2) === KIND.empty) this.addToCounts(root, block, 1);
    else if (bytes.compare(buf, start, start + bytes.length) === 0) return;
    this.arena.willChangePart(block, offset, bytes.length);
    bytes.copy(buf, start);
    if (this.arena.word(root, ROOT.graph) !== 0) this.graphs.put(this.arena.word(root, ROOT.graph), row);
    else if (row >= FEATURE_THRESHOLDS.minGraphRows && this.arena.word(root, ROOT.m) !== 0) this.createGraph(root, row);
  }

  /**
   * Creates the graph, and adds all rows as pending. `row` is the first written row whose number is at least
   * FEATURE_THRESHOLDS.minGraphRows.
   */
  private createGraph(root: Handle, row: number): void {
    const options = { m: this.arena.word(root, ROOT.m), efConstruction: this.arena.word(root, ROOT.efConstruction) };
    const graph = this.graphs.create(root, options, row);
    this.arena.changeWord(root, ROOT.graph, graph);
    for (let earlier = 0; earlier < FEATURE_THRESHOLDS.minGraphRows; earlier++)
      if (this.has(root, earlier)) this.graphs.put(graph, earlier);
    this.graphs.put(graph, row);
  }

  /** Returns the block of a row, which is created or enlarged if necessary. */
  private ensureBlockFor(root: Handle, row: number): Handle {
    const { arena } = this;
    const rowBytes = rowBytesFor(this.dimensions(root));
    const rows = rowsPerBlockFor(this.dimensions(root));
    const index = Math.floor(row / rows);
    const old = this.block(root, index);
    if (row % rows < this.capacity(old)) return old;
    const capacity = Math.min(rows, 2 * row + 1);
    const block = arena.allocateZeroed(BLOCK_HEADER_BYTES + capacity * rowBytes);
    if (old !== 0) this.copy(old, block, BLOCK_HEADER_BYTES + this.capacity(old) * rowBytes);
    this.arena.changeWord(block, BLOCK.capacity, capacity);
    if (index >= this.directorySlots(root)) this.growDirectory(root, index);
    if (index >= this.blocks(root)) this.arena.changeWord(root, ROOT.blocks, index + 1);
    this.replaceBlock(root, index, block);
    return block;
  }

  private growDirectory(root: Handle, index: number): void {
    const old = this.arena.word(root, ROOT.directory);
    const directory = this.arena.allocateZeroed(directoryBytesFor(index));
    if (old !== 0) {
      this.copy(old, directory, this.blocks(root) * 4);
      this.arena.release(old);
    }
    this.arena.changeWord(root, ROOT.directory, directory);
  }

  /** Stores a block, or 0, in the directory, and frees the previous block. */
  private replaceBlock(root: Handle, index: number, block: Handle): void {
    const { arena } = this;
    const old = this.block(root, index);
    const growth = (block === 0 ? 0 : arena.blockBytes(block)) - (old === 0 ? 0 : arena.blockBytes(old));
    arena.willChangePart(root, ROOT_BLOCK_BYTES << 3, 8);
    arena.f64[segmentOf(root)][doubleIndex(root) + ROOT_BLOCK_BYTES] += growth;
    this.arena.changeWord(this.arena.word(root, ROOT.directory), index, block);
    if (old !== 0) arena.release(old);
  }

  private addToCounts(root: Handle, block: Handle, change: number): void {
    this.arena.changeWord(root, ROOT.count, this.count(root) + change);
    this.arena.changeWord(block, BLOCK.vectors, this.arena.word(block, BLOCK.vectors) + change);
  }

  private directorySlots(root: Handle): number {
    const directory = this.arena.word(root, ROOT.directory);
    return directory === 0 ? 0 : this.arena.blockBytes(directory) >> 2;
  }

  /** Returns the offset of a row in its block, in bytes. */
  private offsetOf(root: Handle, row: number): number {
    const dimensions = this.dimensions(root);
    return BLOCK_HEADER_BYTES + (row % rowsPerBlockFor(dimensions)) * rowBytesFor(dimensions);
  }

  private copy(from: Handle, to: Handle, bytes: number): void {
    const start = byteIndex(from);
    this.arena.buf[segmentOf(from)].copy(this.arena.buf[segmentOf(to)], byteIndex(to), start, start + bytes);
  }
}

/**
 * Like `VectorRows.codes`, but reads through a BlockView, which may show a snapshot. Returns the offset of the codes in
 * `view.buf`.
 */
export function openCodes(view: BlockView, root: Handle, row: number): number {
  const dimensions = view.word(root, ROOT.dimensions);
  const rows = rowsPerBlockFor(dimensions);
  view.open(view.word(view.word(root, ROOT.directory), Math.floor(row / rows)) as Handle);
  return view.byte + BLOCK_HEADER_BYTES + (row % rows) * rowBytesFor(dimensions) + ROW.codes;
}

function clampM(dimensions: number, m: number): number {
  return Math.max(MIN_M, Math.min(m, maxMFor(dimensions)));
}

/** Returns the bytes of a directory with capacity for 2 × `index` blocks, but at least MIN_DIRECTORY_BYTES. */
function directoryBytesFor(index: number): number {
  return Math.max(MIN_DIRECTORY_BYTES, index * 8);
}
