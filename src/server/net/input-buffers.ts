/**
 * A pool of buffers for unparsed input, shared by all connections of a worker. A client that sends a long pipeline or
 * large values leaves a remainder after every read, and without reuse V8 would accumulate 64 MB of such buffers before
 * freeing any.
 */
import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import { isLasting, lastingBuffer } from '../../resp/lasting-buffers.ts';

/** The size of the small buffer, which fits the remainder of a typical frame. */
const SHORT_BYTES = 512;
/** A buffer of this size fits any remainder of a quantum. */
const LONG_BYTES = 512 * 1024;
const LONG_FROM_BYTES = 8 * 1024;
const MAX_REUSED_BYTES = 4 * 2 ** 20;
const MAX_SPARE_BYTES = 2 * MAX_REUSED_BYTES;

/**
 * Rounds a size above SHORT_BYTES up to its size class. There are four classes per power of two, so that frames of
 * similar sizes reuse the same buffers.
 */
function capacityFor(bytes: number): number {
  const step = 1 << (29 - Math.clz32(bytes - 1));
  return Math.ceil(bytes / step) * step;
}

/** A buffer pool: `take` returns a buffer, and `give` retains up to 8 MiB of released buffers for reuse. */
export class InputBuffers {
  private short: Buffer | null = null;
  /** The free lists, keyed by buffer capacity. */
  private readonly spare = new Map<number, ArrayBufferLike[]>();
  private spareBytes = 0;
  private wasNeeded = false;
  private readonly onLasting: (bytes: number) => void;

  /** `onLasting` gets the size of each buffer that `takeLasting` allocates. */
  constructor(onLasting: (bytes: number) => void = () => {}) {
    this.onLasting = onLasting;
  }

  /**
   * Returns a buffer of at least `bytes` bytes. `isBrief` means that the buffer will be released soon, so an oversized
   * buffer is acceptable.
   */
  take(bytes: number, isBrief: boolean): Buffer {
    if (bytes <= SHORT_BYTES) {
      const { short } = this;
      this.short = null;
      return short ?? Buffer.allocUnsafeSlow(SHORT_BYTES);
    }
    if (bytes > MAX_REUSED_BYTES) return newBuffer(bytes);
    const length = isBrief && bytes >= LONG_FROM_BYTES ? Math.max(bytes, LONG_BYTES) : bytes;
    const capacity = capacityFor(length);
    const memory = this.spare.get(capacity)?.pop();
    if (memory !== undefined) this.spareBytes -= capacity;
    this.wasNeeded = true;
    return Buffer.from(memory ?? newBuffer(capacity).buffer, 0, length);
  }

  /** Allocates a buffer for a huge frame. Such a *lasting* buffer is never reused (lasting-buffers.ts). */
  takeLasting(bytes: number): Buffer {
    this.onLasting(bytes);
    return lastingBuffer(bytes);
  }

  /**
   * Releases a buffer obtained from `take` or `takeLasting`. Its contents must not be used afterwards, unless it came
   * from `takeLasting`.
   */
  give(buffer: Buffer): void {
    if (buffer.length === SHORT_BYTES) this.short = buffer;
    else if (buffer.length <= MAX_REUSED_BYTES && !isLasting(buffer)) this.keep(buffer.buffer);
  }

  private keep(memory: ArrayBufferLike): void {
    const capacity = memory.byteLength;
    const alike = this.spare.get(capacity) ?? [];
    if ((alike.length + 1) * capacity > MAX_SPARE_BYTES) return;
    // If the pool is full, drop the buffers of all other sizes, because the sizes that clients send change over time.
    if (this.spareBytes + capacity > MAX_SPARE_BYTES) {
      this.spare.clear();
      this.spareBytes = alike.length * capacity;
    }
    alike.push(memory);
    this.spare.set(capacity, alike);
    this.spareBytes += capacity;
  }

  /** Drops the spare buffers if none was needed since the last call. */
  dropUnneeded(): void {
    if (!this.wasNeeded) {
      this.spare.clear();
      this.spareBytes = 0;
    }
    this.wasNeeded = false;
  }
}
