/**
 * The exact (flat) search: uses the quantized rows to find all rows that may be within a distance of a query.
 *
 * With an origin c (zero or the centre), q' = query - c and r = vector - c, each distance is `base + term - factor ×
 * q'·r`:
 *
 *   L2           base = |q'|²         term = |r|²    factor = 2
 *   IP, COSINE   base = 1 - query·c   term = -c·r    factor = 1
 *
 * The kernel computes q'·r from the quantized q' and r. By the Cauchy-Schwarz inequality, the error is at most |q'| ×
 * (error of r) + (error of q') × (|r| + error of r). This gives a lower bound for the distance, so a row is skipped
 * only if it is certainly too far.
 */

import { byteIndex, type Handle, segmentOf } from '../../../native-free-shm/memory/handle.ts';
import { type Metric, normalize } from './distances.ts';
import { type Kernel, maxQueryCodeFor, queryCodesFor, threadKernel } from './kernel.ts';
import { MAX_QUANTIZED_SQUARES, quantize, subtract } from './quantization.ts';
import { BLOCK_HEADER_BYTES, KIND, KIND_MASK, ROW, rowBytesFor, rowsPerBlockFor } from './row-layout.ts';
import type { TimeSlice } from './time-slice.ts';
import type { VectorRows } from './vector-rows.ts';

/**
 * The relative tolerance for floating-point errors in the terms of a distance. It also covers callers that round
 * distances to float32.
 */
const SLACK = 2 ** -21;
/** The absolute tolerance, because distances below this value may have underflowed. */
const MIN_SLACK = 1e-37;
/** Estimates of the work, in nanoseconds. */
const NANOS = { block: 200, row: 15, code: 0.11, codeInJavaScript: 1.5, visit: 500, visitedNumber: 3 } as const;

export interface ScanVisitor {
  /**
   * Rows whose distance is certainly greater than this are skipped. The scan reads `limit` again after each visit, so
   * `visit` may lower it.
   */
  readonly limit: number;
  /**
   * Called for each row that may be within the limit, to compute its exact distance. That distance is at least
   * `lowerBound`, which may be NaN. The method must not change the rows or run another scan.
   * Returns an estimate of its additional nanoseconds if it can take much longer than one distance computation,
   * otherwise 0.
   */
  visit(row: number, lowerBound: number): number;
}

/**
 * Indexes into the weights of one origin. The lower bound for a row's distance is `base + term` minus the weighted sum
 * of four values of the row: the kernel's product times the scale, the error, the length, and the squared length.
 */
const WEIGHT = { base: 0, product: 1, error: 2, length: 3, squaredLength: 4 } as const;
const WEIGHTS = 5;

/**
 * The scan for one query. It can scan any number of tables with the query's metric and dimensions. Each step must begin
 * with `open`.
 */
export class VectorScan {
  /** The estimated nanoseconds for computing one exact distance. */
  readonly visitNanos: number;
  private readonly metric: Metric;
  private readonly isL2: boolean;
  private readonly query: Float64Array;
  /** The query in the same form as the rows: normalized for COSINE, otherwise unchanged. */
  private readonly point: Float64Array;
  private readonly difference: Float64Array;
  private readonly kernel: Kernel;
  private readonly codes: Int16Array;
  private readonly rowBytes: number;
  /** The weights for plain rows, followed by the weights for centred rows. */
  private readonly weights = new Float64Array(2 * WEIGHTS);
  /** The centre for which the second half of `codes` and of `weights` was computed. */
  private readonly centre: Float32Array;
  private rows!: VectorRows;
  private root: Handle = 0;

  /** `query` must have only finite components, and must not change afterwards. */
  constructor(metric: Metric, query: Float64Array, kernel: Kernel = threadKernel()) {
    this.visitNanos = NANOS.visit + query.length * NANOS.visitedNumber;
    this.metric = metric;
    this.isL2 = metric === 'L2';
    this.query = query;
    this.point = metric === 'COSINE' ? normalize(query, new Float64Array(query.length)) : query;
    this.difference = new Float64Array(query.length);
    this.kernel = kernel;
    this.codes = new Int16Array(2 * queryCodesFor(query.length));
    this.rowBytes = rowBytesFor(query.length);
    this.centre = new Float32Array(query.length);
    this.quantizeQuery(0);
    this.weights.copyWithin(WEIGHTS, 0);
    this.codes.copyWithin(this.codes.length / 2, 0);
  }

  /** Begins a step. The latch must be held or shared during a step, and the table may change between steps. */
  open(rows: VectorRows, root: Handle): void {
    if (rows.dimensions(root) !== this.query.length || rows.metric(root) !== this.metric)
      throw new RangeError('vectors: the query and the table differ in dimensions or metric');
    this.rows = rows;
    this.root = root;
    this.useCentre(rows.centre(root));
    this.kernel.setQueries(this.codes);
  }

  /** Scans rows [row, end) in ascending order. Returns `end`, or the next row to scan if the time slice ends first. */
  scan(row: number, end: number, timeSlice: TimeSlice, visitor: ScanVisitor): number {
    const { rows, root } = this;
    const rowsPerBlock = rowsPerBlockFor(this.query.length);
    while (row < end && row < rows.blocks(root) * rowsPerBlock) {
      const index = Math.floor(row / rowsPerBlock);
      const block = rows.block(root, index);
      const first = index * rowsPerBlock;
      // Only block 0 can be smaller than a full block. Reading the capacity of another block would cost a cache miss.
      const last = Math.min(end, first + (index === 0 || block === 0 ? rows.capacity(block) : rowsPerBlock));
      const count = Math.max(0, last - row);
      row = count === 0 ? first + rowsPerBlock : this.scanRun(block, row - first, row, last, timeSlice, visitor);
      const nanosPerCode = this.kernel.fallbackReason === null ? NANOS.code : NANOS.codeInJavaScript;
      if (timeSlice.isOver(NANOS.block + count * (NANOS.row + this.rowBytes * nanosPerCode))) return Math.min(row, end);
    }
    return end;
  }

  /** Returns the lower bound for a row's distance, which may be NaN, or null if the row is absent. */
  boundOf(row: number): number | null {
    const { rows, root } = this;
    if (!rows.has(root, row)) return null;
    const rowsPerBlock = rowsPerBlockFor(this.query.length);
    this.multiply(rows.block(root, Math.floor(row / rowsPerBlock)), row % rowsPerBlock, 1);
    this.turnProductsIntoBounds(1, 0);
    return this.kernel.products[0];
  }

  private multiply(block: Handle, place: number, count: number): void {
    const start = byteIndex(block) + BLOCK_HEADER_BYTES + place * this.rowBytes;
    this.kernel.multiply(this.rows.arena.buf[segmentOf(block)], start, count, this.rowBytes);
  }

  /**
   * Scans rows [first, end), which start at position `place` of one block. Returns the next row to scan: `end`, unless
   * the visits exhaust the time slice.
   */
  private scanRun(
    block: Handle,
    place: number,
    first: number,
    end: number,
    timeSlice: TimeSlice,
    to: ScanVisitor,
  ): number {
    const { kernel, rowBytes } = this;
    this.multiply(block, place, end - first);
    let { limit } = to;
    if (!this.turnProductsIntoBounds(end - first, limit)) return end;
    for (let row = first; row < end; row++) {
      // An infinite quantization error can make the bound NaN. The comparison is then false, so the row is visited.
      const bound = kernel.products[row - first];
      if (bound > limit || kernel.rows.i32[((row - first) * rowBytes + ROW.kind) >> 2] === KIND.empty) continue;
      if (timeSlice.isOver(to.visit(row, bound) + this.visitNanos)) return row + 1;
      limit = to.limit;
    }
    return end;
  }

  /**
   * Replaces each product of the kernel with the lower bound for its row's distance. Returns false if all bounds exceed
   * the limit.
   */
  private turnProductsIntoBounds(count: number, limit: number): boolean {
    const { rowBytes, weights } = this;
    const { products } = this.kernel;
    const { i32, f32, f64 } = this.kernel.rows;
    let beyond = 0;
    for (let i = 0, at = 0; i < count; i++, at += rowBytes) {
      const own = (i32[(at + ROW.kind) >> 2] & KIND_MASK) === KIND.centred ? WEIGHTS : 0;
      const length = f32[(at + ROW.length) >> 2];
      const bound =
        weights[own + WEIGHT.base] +
        f64[(at + ROW.term) >> 3] -
        weights[own + WEIGHT.product] * products[i] * f32[(at + ROW.scale) >> 2] -
        weights[own + WEIGHT.error] * f32[(at + ROW.error) >> 2] -
        (weights[own + WEIGHT.length] + weights[own + WEIGHT.squaredLength] * length) * length;
      products[i] = bound;
      if (bound > limit) beyond++;
    }
    return beyond < count;
  }

  private useCentre(centre: Float32Array): void {
    let same = 0;
    while (same < centre.length && centre[same] === this.centre[same]) same++;
    if (same === centre.length) return;
    this.centre.set(centre);
    this.quantizeQuery(1);
  }

  /** Quantizes the query minus `this.centre` into the first or the second half of `codes` and `weights`. */
  private quantizeQuery(half: 0 | 1): void {
    const { point, centre, difference, weights } = this;
    const { centredSquares: squares, centredLargest } = subtract(point, 1, centre, difference);
    // If the query's norm is too large for quantization, all lower bounds become -Infinity, so no row is skipped.
    if (squares > MAX_QUANTIZED_SQUARES) return weights.set([Number.NEGATIVE_INFINITY, 0, 0, 0, 0], half * WEIGHTS);
    const codes = this.codes.subarray((half * this.codes.length) / 2);
    const { scale, error } = quantize(difference, 1, centredLargest, maxQueryCodeFor(point.length), codes);
    let originProduct = 0;
    let originSquares = 0;
    for (let i = 0; i < point.length; i++) {
      originProduct += point[i] * centre[i];
      originSquares += centre[i] * centre[i];
    }
    const [length, originLength] = [Math.sqrt(squares), Math.sqrt(originSquares)];
    // The tolerance is SLACK × (|q'| + |r|)² for L2, and otherwise SLACK × (1 + (|q'| + |c|) × (|r| + |c|)).
    const slack = SLACK * (length + originLength);
    weights.set(
      this.isL2
        ? [squares - SLACK * squares - MIN_SLACK, 2 * scale, 2 * (length + error), 2 * (error + SLACK * length), SLACK]
        : [1 - originProduct - SLACK - slack * originLength, scale, length + error, error + slack, 0],
      half * WEIGHTS,
    );
  }
}
