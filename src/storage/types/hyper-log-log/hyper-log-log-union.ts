/** The union of several HyperLogLogs, for PFCOUNT and PFMERGE: the maximum of each register. */
import { reused } from '../../../env/module-state.ts';
import {
  DENSE_BYTES,
  denseRegister,
  HEADER_BYTES,
  HeightHistogram,
  REGISTERS,
  setDenseRegister,
  trailingZeros,
} from './hyper-log-log.ts';
import { RunWalk } from './hyper-log-log-sparse.ts';

const HEADER_WORDS = HEADER_BYTES / 4;
const DENSE_WORDS = DENSE_BYTES / 4;
/** Masks for four packed registers: the top bit of each register, and its other five bits. */
const TOP_BITS = 0x820820;
const LOW_BITS = 0x7df7df;

const walk = reused(new RunWalk());

/**
 * Compares the four registers in the low 24 bits of `a` and `b`, and returns a mask of those that are higher in `b`.
 * There is no branch, because the processor could not predict the outcome.
 */
function higherMask(a: number, b: number): number {
  // The top bit of each difference stays set if the low bits of `a` are at least those of `b`.
  const difference = ((a | TOP_BITS) - (b & LOW_BITS)) | 0;
  const higher = ((~a & b) | ~((a ^ b) | difference)) & TOP_BITS;
  return (higher << 1) - (higher >> 5);
}

/** Keeps the registers in the dense encoding, so dense values are never unpacked. Call `clear` before each use. */
export class HyperLogLogUnion {
  private readonly words = new Int32Array(DENSE_WORDS);
  /** The union as a dense value, with an unused header. */
  readonly buf = Buffer.from(this.words.buffer);
  private readonly view = new DataView(this.words.buffer);
  /** True if a dense value was added. */
  hasDense = false;
  /**
   * Kept up to date as long as only sparse values are added, so that their cardinality needs no pass over all
   * registers.
   */
  private readonly histogram = new HeightHistogram();

  clear(): void {
    this.words.fill(0);
    this.hasDense = false;
    this.histogram.clear();
    this.histogram.registers[0] = REGISTERS;
  }

  /** Adds the sparse value buf[start, end). Returns false if the value is damaged; the union is then undefined. */
  addSparse(buf: Buffer, start: number, end: number): boolean {
    const counts = this.histogram.registers;
    walk.start(buf, start, end);
    while (walk.next()) {
      const { first, length, height } = walk;
      if (first + length > REGISTERS) return false;
      if (height === 0) continue;
      for (let index = first; index < first + length; index++) {
        const old = denseRegister(this.buf, 0, index);
        if (old >= height) continue;
        setDenseRegister(this.buf, 0, index, height);
        counts[old]--;
        counts[height]++;
      }
    }
    return walk.isComplete();
  }

  /** Adds the dense value that begins at buf[start]. `view` covers the same memory with the same offsets. */
  addDense(view: DataView, buf: Buffer, start: number): void {
    const isEmpty = !this.hasDense && this.histogram.registers[0] === REGISTERS;
    if (isEmpty) buf.copy(this.buf, 0, start, start + DENSE_BYTES);
    else this.mergeDense(view, start);
    this.hasDense = true;
  }

  /** Merges three words at a time, which hold four groups of four registers. */
  private mergeDense(view: DataView, start: number): void {
    const { words } = this;
    for (let i = HEADER_WORDS, at = start + HEADER_BYTES; i < DENSE_WORDS; i += 3, at += 12) {
      const a0 = words[i];
      const a1 = words[i + 1];
      const a2 = words[i + 2];
      const b0 = view.getInt32(at, true);
      const b1 = view.getInt32(at + 4, true);
      const b2 = view.getInt32(at + 8, true);
      const mask0 = higherMask(a0, b0);
      const mask1 = higherMask((a0 >>> 24) | (a1 << 8), (b0 >>> 24) | (b1 << 8));
      const mask2 = higherMask((a1 >>> 16) | (a2 << 16), (b1 >>> 16) | (b2 << 16));
      const mask3 = higherMask(a2 >>> 8, b2 >>> 8);
      words[i] = a0 ^ ((a0 ^ b0) & (mask0 | (mask1 << 24)));
      words[i + 1] = a1 ^ ((a1 ^ b1) & ((mask1 >> 8) | (mask2 << 16)));
      words[i + 2] = a2 ^ ((a2 ^ b2) & ((mask2 >> 16) | (mask3 << 8)));
    }
  }

  /** Returns the first register from `index` on that is not zero, or REGISTERS. */
  nextUsed(index: number): number {
    const { words } = this;
    let bit = index * 6;
    for (let i = HEADER_WORDS + (bit >> 5); i < DENSE_WORDS; i++, bit = (bit | 31) + 1) {
      const rest = words[i] >> (bit & 31);
      if (rest !== 0) return Math.floor((bit + trailingZeros(rest)) / 6);
    }
    return REGISTERS;
  }

  /** Returns the estimated number of distinct elements in all added values. */
  cardinality(): number {
    if (this.hasDense) {
      this.histogram.clear();
      this.histogram.addDense(this.view, 0);
    }
    return this.histogram.cardinality();
  }
}
