/**
 * Buffers for unparsed input, which all connections of a worker reuse. A client that sends a long pipeline or long
 * values leaves something over with every read, and V8 lets 64 MB of such buffers pile up before it frees any.
 */
import { newBuffer } from '../../../native-free-shm/system-room.ts';
import { isLasting, lastingBuffer } from '../../resp/lasting-buffers.ts';

/** The size of the short buffer, which fits the rest of a usual frame. */
const SHORT_BYTES = 512;
/** This size fits everything that a batch can leave over. */
const LONG_BYTES = 512 * 1024;
const LONG_FROM_BYTES = 8 * 1024;
const MAX_REUSED_BYTES = 4 * 2 ** 20;
const MAX_SPARE_BYTES = 2 * MAX_REUSED_BYTES;

/**
 * Rounds a size above SHORT_BYTES up to one of four steps per doubling, so that frames of similar sizes share buffers.
 */
function capacityFor(bytes: number): number {
  const step = 1 << (29 - Math.clz32(bytes - 1));
  return Math.ceil(bytes / step) * step;
}

/** Lends out buffers with `take`, and keeps up to 8 MiB of those that come back through `give`. */
export class InputBuffers {
  private short: Buffer | null = null;
  /** The spare memory, by its length. */
  private readonly spare = new Map<number, ArrayBufferLike[]>();
  private spareBytes = 0;
  private wasNeeded = false;
  private readonly onLasting: (bytes: number) => void;

  /** `onLasting` gets the size of each buffer that `takeLasting` allocates. */
  constructor(onLasting: (bytes: number) => void = () => {}) {
    this.onLasting = onLasting;
  }

  /**
   * Returns a buffer of at least `bytes` bytes. `isBrief` means that it will be released soon, so it may be much longer
   * than necessary.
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

  /** Returns a buffer for a huge frame, which is never reused (lasting-buffers.ts). */
  takeLasting(bytes: number): Buffer {
    this.onLasting(bytes);
    return lastingBuffer(bytes);
  }

  /** Takes back a buffer from `take` or `takeLasting`. Nothing may use its bytes afterwards, unless it is lasting. */
  give(buffer: Buffer): void {
    if (buffer.length === SHORT_BYTES) this.short = buffer;
    else if (buffer.length <= MAX_REUSED_BYTES && !isLasting(buffer)) this.keep(buffer.buffer);
  }

  private keep(memory: ArrayBufferLike): void {
    const capacity = memory.byteLength;
    const alike = this.spare.get(capacity) ?? [];
    if ((alike.length + 1) * capacity > MAX_SPARE_BYTES) return;
    // Buffers of other sizes make room, because the sizes that clients send change.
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
