/**
 * Estimates distances between quantized rows, from copies in the *slots* of the kernel's memory. The estimates only
 * guide graph construction and traversal, and never appear in results.
 *
 * A row represents k × c + r, where c is the table's centre and k is 1 for a centred row, otherwise 0. For L2 and
 * COSINE the estimate is the squared Euclidean distance of the quantized vectors, and for IP their negated inner
 * product. The Euclidean form is more accurate for close vectors, because its error shrinks with their distance.
 */
import { byteIndex, type Handle, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import { type Kernel, SLOT, SLOTS_AT } from './kernel.ts';
import {
  BLOCK_HEADER_BYTES,
  FINGERPRINT_BYTES,
  KIND,
  KIND_BITS,
  KIND_MASK,
  ROW,
  rowBytesFor,
  rowsPerBlockFor,
} from './row-layout.ts';
import { quantizeRow } from './row-writer.ts';
import type { VectorRows } from './vector-rows.ts';

const LINE_WORDS = 16;
/** Rows up to this size are copied by a loop, which finishes within the 40 ns call overhead of `Buffer.copy`. */
const MAX_LOOPED_BYTES = 416;
const NANOS = { row: 70, code: 0.25, codeInJavaScript: 1.5 } as const;

/**
 * Copies 64-bit words. V8 compiles this loop to plain moves, without allocating BigInts. A Float64Array would not
 * preserve the bits of a NaN in every engine.
 */
function copyWords(from: BigInt64Array, start: number, to: BigInt64Array, at: number, count: number): void {
  const end = start + count;
  for (; start + 4 <= end; start += 4, at += 4) {
    to[at] = from[start];
    to[at + 1] = from[start + 1];
    to[at + 2] = from[start + 2];
    to[at + 3] = from[start + 3];
  }
  while (start < end) to[at++] = from[start++];
}

/**
 * Computes distances within one table. Each step must begin with `open` and load its slots again, because all work of a
 * thread shares the slots.
 */
export class RowDistances {
  /** The estimated nanoseconds for loading one row and computing one distance. */
  readonly nanos: number;
  /**
   * Depends on the words that `measure` reads only for prefetching, so that the compiler does not eliminate those
   * reads.
   */
  fetched = 0;
  private readonly kernel: Kernel;
  private readonly rows: VectorRows;
  private readonly rowBytes: number;
  private readonly rowsPerBlock: number;
  private readonly isProduct: boolean;
  private readonly isCosine: boolean;
  private root: Handle = 0;
  private blocks: Int32Array;
  private blocksAt = 0;
  /** The centre, quantized as a plain row on first use. The centre of a table with centred rows never changes. */
  private centre: Buffer | null = null;
  private hasCentre = false;

  constructor(kernel: Kernel, rows: VectorRows, root: Handle) {
    const dimensions = rows.dimensions(root);
    this.kernel = kernel;
    this.rows = rows;
    this.rowBytes = rowBytesFor(dimensions);
    this.rowsPerBlock = rowsPerBlockFor(dimensions);
    this.isProduct = rows.metric(root) === 'IP';
    this.isCosine = rows.metric(root) === 'COSINE';
    this.nanos = NANOS.row + dimensions * (kernel.fallbackReason === null ? NANOS.code : NANOS.codeInJavaScript);
    this.blocks = rows.arena.i32[0];
  }

  open(root: Handle): void {
    const directory = this.rows.directory(root);
    this.root = root;
    this.blocks = this.rows.arena.i32[segmentOf(directory)];
    this.blocksAt = wordIndex(directory);
    this.hasCentre = false;
  }

  private startOf(slot: number): number {
    return SLOTS_AT + slot * this.rowBytes;
  }

  /** Copies a row that is present into a slot. */
  load(slot: number, row: number): void {
    const index = (row / this.rowsPerBlock) | 0;
    const block = this.blocks[this.blocksAt + index] as Handle;
    const start = byteIndex(block) + BLOCK_HEADER_BYTES + (row - index * this.rowsPerBlock) * this.rowBytes;
    const segment = segmentOf(block);
    const { kernel, rowBytes, rows } = this;
    if (rowBytes > MAX_LOOPED_BYTES)
      rows.arena.buf[segment].copy(kernel.bytes, this.startOf(slot), start, start + rowBytes);
    else copyWords(rows.longWords(segment), start >> 3, kernel.i64, this.startOf(slot) >> 3, rowBytes >> 3);
  }

  /** Copies the bytes of a row into a slot. */
  put(slot: number, row: Buffer): void {
    row.copy(this.kernel.bytes, this.startOf(slot));
  }

  /** Returns a copy of the bytes in a slot. */
  copyOf(slot: number): Buffer {
    return Buffer.from(this.kernel.bytes.subarray(this.startOf(slot), this.startOf(slot + 1)));
  }

  /**
   * Writes to `distances` the distance from the row in `slot` to each of the first `count` of `rows`, which must be
   * present. Overwrites SLOT.other.
   */
  measure(slot: number, rows: Int32Array, count: number, distances: Float64Array): void {
    const { rowBytes, rowsPerBlock, blocks, blocksAt } = this;
    const segments = this.rows.arena.i32;
    // Prefetches by reading one word per cache line, so that the CPU loads many rows in parallel. Otherwise each copy
    // would wait for its own cache misses.
    let fetched = 0;
    for (let i = 0; i < count; i++) {
      const index = (rows[i] / rowsPerBlock) | 0;
      const block = blocks[blocksAt + index] as Handle;
      const words = segments[segmentOf(block)];
      const first = wordIndex(block) + ((BLOCK_HEADER_BYTES + (rows[i] - index * rowsPerBlock) * rowBytes) >> 2);
      const last = first + (rowBytes >> 2) - 1;
      for (let at = first; at < last; at += LINE_WORDS) fetched ^= words[at];
      fetched ^= words[last];
    }
    this.fetched = fetched & 1;
    for (let i = 0; i < count; i++) {
      this.load(SLOT.other, rows[i]);
      distances[i] = this.between(slot, SLOT.other);
    }
  }

  /** Returns the estimated distance between the rows in two slots. */
  between(a: number, b: number): number {
    return this.isProduct
      ? -this.product(this.startOf(a), this.startOf(b))
      : this.squares(this.startOf(a), this.startOf(b));
  }

  /** Returns true if the distance between the rows in two slots is within their quantization errors. */
  areNearDuplicates(a: number, b: number): boolean {
    const { f32 } = this.kernel;
    const errors = f32[(this.startOf(a) + ROW.error) >> 2] + f32[(this.startOf(b) + ROW.error) >> 2];
    return this.squares(this.startOf(a), this.startOf(b)) <= errors * errors;
  }

  /**
   * Returns false if distance estimates are meaningless for the row in a slot: its norm is too large for quantization,
   * or it is a zero vector under COSINE.
   */
  isMeasurable(slot: number): boolean {
    const at = this.startOf(slot);
    const isZero = this.kernel.i32[(at + ROW.kind) >> 2] === KIND.plain;
    return Number.isFinite(this.kernel.f32[(at + ROW.error) >> 2]) && !(this.isCosine && isZero);
  }

  // The methods below take byte addresses of slots, not slot numbers.

  private isCentred(at: number): boolean {
    return (this.kernel.i32[(at + ROW.kind) >> 2] & KIND_MASK) === KIND.centred;
  }

  /** Returns the inner product of the quantized parts (r) of two rows, without the centre. */
  private ownProduct(a: number, b: number): number {
    const { f32 } = this.kernel;
    const codes = this.rowBytes - ROW.codes - FINGERPRINT_BYTES;
    return this.kernel.product(a, b, codes) * f32[(a + ROW.scale) >> 2] * f32[(b + ROW.scale) >> 2];
  }

  private ownSquares(at: number): number {
    const scale = this.kernel.f32[(at + ROW.scale) >> 2];
    return (this.kernel.i32[(at + ROW.kind) >> 2] >>> KIND_BITS) * scale * scale;
  }

  private squares(a: number, b: number): number {
    const squares = this.ownSquares(a) + this.ownSquares(b) - 2 * this.ownProduct(a, b);
    if (this.isCentred(a) === this.isCentred(b)) return squares;
    const centre = this.centreAt();
    const cross = 2 * (this.ownProduct(centre, a) - this.ownProduct(centre, b));
    return squares + this.ownSquares(centre) + (this.isCentred(a) ? cross : -cross);
  }

  private product(a: number, b: number): number {
    const product = this.ownProduct(a, b);
    if (!this.isCentred(a)) return this.isCentred(b) ? product + this.ownProduct(this.centreAt(), a) : product;
    if (!this.isCentred(b)) return product + this.ownProduct(this.centreAt(), b);
    const { f64 } = this.kernel;
    return product - f64[(a + ROW.term) >> 3] - f64[(b + ROW.term) >> 3] + this.ownSquares(this.centreAt());
  }

  private centreAt(): number {
    if (!this.hasCentre) {
      this.centre ??= Buffer.from(quantizeRow('L2', Float64Array.from(this.rows.centre(this.root)), null));
      this.put(SLOT.centre, this.centre);
      this.hasCentre = true;
    }
    return this.startOf(SLOT.centre);
  }
}
