/** Totals of the compressed values of one kind in a shard, for INFO. */

const VALUES = 0;
const STORED = 1;
const ORIGINAL = 2;
/** The number of doubles that the totals take. */
export const COMPRESSION_COUNTS = 3;

/** The totals change under the shard's latch, and may be read without it. */
export class CompressionCounts {
  private readonly totals: Float64Array;

  /** `totals` is the shared memory, which the owner restores in an undo. By default the totals are private. */
  constructor(totals: Float64Array = new Float64Array(COMPRESSION_COUNTS)) {
    this.totals = totals;
  }

  get values(): number {
    return this.totals[VALUES];
  }

  /** The memory of the values. */
  get storedBytes(): number {
    return this.totals[STORED];
  }

  /** The memory that they would need without compression. */
  get originalBytes(): number {
    return this.totals[ORIGINAL];
  }

  get savedBytes(): number {
    return this.originalBytes - this.storedBytes;
  }

  /** Counts a value that is added (`sign` is 1) or freed (-1). */
  add(sign: number, storedBytes: number, originalBytes: number): void {
    const { totals } = this;
    totals[VALUES] += sign;
    totals[STORED] += sign * storedBytes;
    totals[ORIGINAL] += sign * originalBytes;
  }
}
