/**
 * Buffers for unparsed input. One short and one long buffer are reused by all connections of a worker: a client that sends a long pipeline
 * leaves something over with every read.
 */

/** The size of the short buffer, which fits the rest of a usual frame. */
const SHORT_BYTES = 512;
/** The size of the long buffer, which fits everything that a batch can leave over. */
const LONG_BYTES = 512 * 1024;
const LONG_FROM_BYTES = 8 * 1024;

/** Lends out buffers with `take`, and keeps one short and one long buffer that come back through `give`. */
export class InputBuffers {
  private short: Buffer | null = null;
  private long: Buffer | null = null;
  /** This function gets the size of each lasting buffer that is allocated for a huge frame. */
  readonly onLasting: (bytes: number) => void;

  constructor(onLasting: (bytes: number) => void = () => {}) {
    this.onLasting = onLasting;
  }

  /** Returns a buffer of at least `bytes` bytes. `isBrief` means that it will be released soon, so it may be much longer than necessary. */
  take(bytes: number, isBrief: boolean): Buffer {
    if (bytes <= SHORT_BYTES) {
      const { short } = this;
      this.short = null;
      return short ?? Buffer.allocUnsafeSlow(SHORT_BYTES);
    }
    if (!isBrief || bytes < LONG_FROM_BYTES || bytes > LONG_BYTES) return Buffer.allocUnsafeSlow(bytes);
    const { long } = this;
    this.long = null;
    return long ?? Buffer.allocUnsafeSlow(LONG_BYTES);
  }

  give(buffer: Buffer): void {
    if (buffer.length === SHORT_BYTES) this.short = buffer;
    else if (buffer.length === LONG_BYTES) this.long = buffer;
  }
}
