/**
 * Estimates the distances between rows, from copies in the *slots* of the kernel. They only lead the way in a graph.
 *
 * A row stands for k × c + r, where c is the centre and k is 1 for a centred row, else 0. For L2 and COSINE the
 * estimate is the squared distance of the rounded vectors, and for IP their negated product. The first is better for
 * near vectors, because its error shrinks with their distance.
 */
import { OFFSET_MASK, SEGMENT_SHIFT } from '../../../native-free-shm/memory/arena-layout.ts';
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
import { roundRow } from './row-writer.ts';
import type { VectorRows } from './vector-rows.ts';

const LINE_WORDS = 16;
/** `Buffer.copy` takes 40 ns to begin, in which a loop copies about this much. */
const MAX_LOOPED_BYTES = 416;
const NANOS = { row: 70, code: 0.25, codeInJavaScript: 1.5 } as const;

/** V8 turns this loop into plain moves, without a BigInt. Doubles would not keep the bits of a NaN in every engine. */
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

/** Serves one table. Each step begins with `open`, and finds the slots empty, because all work shares them. */
export class RowDistances {
  /** About the time of a load and a distance. */
  readonly nanos: number;
  /** The sum of the words that were only read to fetch them, so that the compiler keeps those reads. */
  fetched = 0;
  private readonly kernel: Kernel;
  private readonly rows: VectorRows;
  private readonly rowBytes: number;
  private readonly rowsPerBlock: number;
  private readonly isProduct: boolean;
  private readonly isCosine: boolean;
  private root = 0;
  private blocks: Int32Array;
  private blocksAt = 0;
  /** The centre as a plain row, once it was needed. A table with centred rows never changes it. */
  private centre: Buffer | null = null;
  private hasCentre = false;

  constructor(kernel: Kernel, rows: VectorRows, root: number) {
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

  open(root: number): void {
    const directory = this.rows.directory(root);
    this.root = root;
    this.blocks = this.rows.arena.i32[directory >>> SEGMENT_SHIFT];
    this.blocksAt = (directory & OFFSET_MASK) << 2;
    this.hasCentre = false;
  }

  private startOf(slot: number): number {
    return SLOTS_AT + slot * this.rowBytes;
  }

  /** Copies a row that is present into a slot. */
  load(slot: number, row: number): void {
    const index = (row / this.rowsPerBlock) | 0;
    const block = this.blocks[this.blocksAt + index];
    const start = ((block & OFFSET_MASK) << 4) + BLOCK_HEADER_BYTES + (row - index * this.rowsPerBlock) * this.rowBytes;
    const segment = block >>> SEGMENT_SHIFT;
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

  /** Writes the distances of the first `count` of `rows`, which are present, from the row in a slot. */
  measure(slot: number, rows: Int32Array, count: number, distances: Float64Array): void {
    const { rowBytes, rowsPerBlock, blocks, blocksAt } = this;
    const segments = this.rows.arena.i32;
    // This short loop lets the processor fetch many rows at once. The copies would wait for one after the other.
    let fetched = 0;
    for (let i = 0; i < count; i++) {
      const index = (rows[i] / rowsPerBlock) | 0;
      const block = blocks[blocksAt + index];
      const words = segments[block >>> SEGMENT_SHIFT];
      const first =
        ((block & OFFSET_MASK) << 2) + ((BLOCK_HEADER_BYTES + (rows[i] - index * rowsPerBlock) * rowBytes) >> 2);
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

  /** Returns the estimate for the rows in two slots. */
  between(a: number, b: number): number {
    return this.isProduct
      ? -this.product(this.startOf(a), this.startOf(b))
      : this.squares(this.startOf(a), this.startOf(b));
  }

  /** Returns true if the rounding of two rows hides how far they are apart. */
  areTwins(a: number, b: number): boolean {
    const { f32 } = this.kernel;
    const errors = f32[(this.startOf(a) + ROW.error) >> 2] + f32[(this.startOf(b) + ROW.error) >> 2];
    return this.squares(this.startOf(a), this.startOf(b)) <= errors * errors;
  }

  /** Returns false if the estimates say nothing of a row: it is too long to be rounded, or has no direction. */
  isMeasurable(slot: number): boolean {
    const at = this.startOf(slot);
    const isZero = this.kernel.i32[(at + ROW.kind) >> 2] === KIND.plain;
    return Number.isFinite(this.kernel.f32[(at + ROW.error) >> 2]) && !(this.isCosine && isZero);
  }

  // The methods below take the addresses of slots.

  private isCentred(at: number): boolean {
    return (this.kernel.i32[(at + ROW.kind) >> 2] & KIND_MASK) === KIND.centred;
  }

  /** Returns r·r of two rows. */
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
      this.centre ??= Buffer.from(roundRow('L2', Float64Array.from(this.rows.centre(this.root)), null));
      this.put(SLOT.centre, this.centre);
      this.hasCentre = true;
    }
    return this.startOf(SLOT.centre);
  }
}
