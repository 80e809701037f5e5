/** A HyperLogLog in private memory: commands change it here and then store it. One per thread. */
import {
  DENSE_BYTES,
  denseRegister,
  HEADER_BYTES,
  HLL_ENCODING,
  invalidateCachedCardinality,
  isDense,
  REGISTERS,
  setDenseRegister,
  setEncoding,
  writeHeader,
} from './hyper-log-log.ts';
import { MAX_SPARSE_BYTES, RAISE, SparseEditor, writeEmptyBody } from './hyper-log-log-sparse.ts';
import { HyperLogLogUnion } from './hyper-log-log-union.ts';

const CAPACITY_BYTES = MAX_SPARSE_BYTES + 16;

/** A private, editable HyperLogLog. Start with `clear` or `load`; the result is buf[0, length). */
export class HyperLogLogScratch {
  /** The value is buf[0, length). */
  readonly buf = Buffer.alloc(CAPACITY_BYTES);
  length = 0;
  private readonly editor = new SparseEditor();
  /** Holds the registers during the conversion to the dense encoding. */
  private readonly converted = new HyperLogLogUnion();

  /** Resets the value to an empty, sparse one. */
  clear(): void {
    writeHeader(this.buf, 0, HLL_ENCODING.sparse);
    this.length = writeEmptyBody(this.buf);
    this.editor.rewind();
  }

  /** Copies a value. Returns false if it is longer than any valid one. */
  load(bytes: Buffer, start: number, end: number): boolean {
    if (end - start > MAX_SPARSE_BYTES) return false;
    bytes.copy(this.buf, 0, start, end);
    this.length = end - start;
    this.editor.rewind();
    return true;
  }

  get isDense(): boolean {
    return isDense(this.buf, 0);
  }

  /**
   * Sets register `index` to `height` if that is greater than its value. Converts to the dense encoding if the sparse
   * one would exceed `maxSparseBytes`. Returns one of RAISE, never tooLong.
   */
  raise(index: number, height: number, maxSparseBytes: number): number {
    if (!this.isDense) {
      const max = Math.min(maxSparseBytes, MAX_SPARSE_BYTES);
      const outcome = this.editor.raise(this.buf, this.length, index, height, max);
      this.length = this.editor.length;
      if (outcome !== RAISE.tooLong) return outcome;
      if (!this.makeDense()) return RAISE.damaged;
    }
    if (denseRegister(this.buf, 0, index) >= height) return RAISE.kept;
    setDenseRegister(this.buf, 0, index, height);
    return RAISE.raised;
  }

  /** Changes the encoding to dense. Returns false if the value is damaged. */
  makeDense(): boolean {
    if (this.isDense) return true;
    this.converted.clear();
    if (!this.converted.addSparse(this.buf, 0, this.length)) return false;
    this.copyRegisters(this.converted);
    return true;
  }

  /**
   * Raises all registers to those of `union`, which must include this value and has therefore validated it. As in
   * Redis, the result is sparse only if all inputs are sparse and no intermediate result exceeds `maxSparseBytes`.
   */
  raiseToUnion(union: HyperLogLogUnion, maxSparseBytes: number): void {
    if (!union.hasDense) {
      for (let i = union.nextUsed(0); i < REGISTERS && !this.isDense; i = union.nextUsed(i + 1))
        this.raise(i, denseRegister(union.buf, 0, i), maxSparseBytes);
    }
    if (union.hasDense || this.isDense) this.copyRegisters(union);
  }

  private copyRegisters(union: HyperLogLogUnion): void {
    union.buf.copy(this.buf, HEADER_BYTES, HEADER_BYTES);
    setEncoding(this.buf, 0, HLL_ENCODING.dense);
    this.length = DENSE_BYTES;
  }

  invalidateCachedCardinality(): void {
    invalidateCachedCardinality(this.buf, 0);
  }
}
