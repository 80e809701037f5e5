/**
 * The buffered input of one connection that has not been executed: a partial frame, the rest of a quantum, or input
 * that arrives while a command is parked.
 *
 *   buf   | consumed | start … end: unparsed | free |
 *
 * Invariant: buffering n bytes that arrive in chunks copies O(n) bytes in total, however much is consumed in between.
 */

import { canAllocateBuffers } from '../../../native-free-shm/available-memory.ts';
import { isLasting } from '../../resp/lasting-buffers.ts';
import type { InputBuffers } from './input-buffers.ts';

/** A buffer above this size is replaced by a smaller one once half of it is consumed. */
const LONG_BYTES = 64 * 1024;
/**
 * Copying a frame above this size would delay other clients. So such a frame gets a dedicated buffer
 * (`InputBuffers.takeLasting`), with LAST_READ_BYTES of extra space for the read that completes it.
 */
const HUGE_FRAME_BYTES = 4 * 2 ** 20;
const LAST_READ_BYTES = 512 * 1024;

/**
 * Returns the size for a new buffer that must hold `minBytes` and should hold `wantedBytes`. Large buffers of unknown
 * final length are rounded to a power of two, so that there are few sizes and InputBuffers has a spare buffer for each.
 */
function grownBytes(minBytes: number, wantedBytes: number, frameBytes: number): number {
  if (minBytes <= Math.max(LONG_BYTES, frameBytes) || minBytes > HUGE_FRAME_BYTES)
    return Math.max(minBytes, wantedBytes);
  return 2 ** Math.max(Math.ceil(Math.log2(minBytes)), Math.floor(Math.log2(wantedBytes)));
}

/** Holds the bytes that a connection has received but not run, as buf[start, end). */
export class UnparsedInput {
  /** The buffer, or null if there is no input. */
  buf: Buffer | null = null;
  start = 0;
  end = 0;
  private readonly buffers: InputBuffers;

  constructor(buffers: InputBuffers) {
    this.buffers = buffers;
  }

  get bytes(): number {
    return this.end - this.start;
  }

  get freeBytes(): number {
    return this.buf === null ? 0 : this.buf.length - this.bytes;
  }

  /** Discards all input, and returns the buffer to the pool. */
  drop(): void {
    if (this.buf !== null) this.buffers.give(this.buf);
    this.forget();
  }

  /**
   * Discards all input. The buffer is retained for later input, unless it came from `takeLasting` or is longer than
   * `keptBytes`.
   */
  rewind(keptBytes: number): void {
    if (this.buf !== null && (this.buf.length > keptBytes || isLasting(this.buf))) this.drop();
    else this.start = this.end = 0;
  }

  /** Discards all input without returning the buffer to the pool, because it may still be in use. */
  forget(): void {
    this.buf = null;
    this.start = this.end = 0;
  }

  /** True if enough memory is available for the copies needed to transfer the input to another worker. */
  get canMove(): boolean {
    return canAllocateBuffers(3 * this.bytes);
  }

  /** Removes the input, and returns a transferable copy with `later` appended. Check `canMove` first. */
  takeWith(later: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
    const own = this.buf === null ? [] : [this.buf.subarray(this.start, this.end)];
    const copy = new Uint8Array(Buffer.concat([...own, ...later]));
    this.drop();
    return copy;
  }

  /**
   * Returns true if `newBytes` newly read bytes may complete the partial frame, and the buffered input fits into the
   * `freeBytes` that precede them in the read buffer.
   */
  mayComplete(frameBytes: number, newBytes: number, freeBytes: number): boolean {
    return this.bytes <= freeBytes && this.bytes + newBytes >= frameBytes;
  }

  /**
   * Moves the input to the bytes just before buf[at], which must be free. Returns the offset at which it now begins.
   */
  moveInFrontOf(buf: Buffer, at: number): number {
    const begin = at - this.bytes;
    this.buf?.copy(buf, begin, this.start, this.end);
    this.drop();
    return begin;
  }

  /**
   * Replaces the input with buf[start, end), the remainder of the buffer that was just parsed. `frameBytes` is the
   * length of its first frame, or 0 if unknown. `isBrief` means that the input will be executed shortly. Throws like
   * `append`.
   */
  keep(buf: Buffer, start: number, end: number, frameBytes: number, isBrief: boolean): void {
    const length = end - start;
    if (buf === this.buf) {
      this.start = start;
      // A short remainder must not hold on to a long buffer.
      if (frameBytes > 0 || buf.length <= LONG_BYTES || length > buf.length >>> 1) return;
    }
    const into =
      frameBytes > HUGE_FRAME_BYTES
        ? this.newBuffer(length, frameBytes)
        : this.buffers.take(Math.max(length, frameBytes), isBrief);
    buf.copy(into, 0, start, end);
    if (buf === this.buf) this.buffers.give(buf);
    this.buf = into;
    this.start = 0;
    this.end = length;
  }

  /**
   * Appends buf[start, end). See `keep` for `frameBytes`. Throws an allocation failure if memory is unavailable. The
   * caller must then close the connection: after a gap in the input, the bytes of a value would be parsed as commands.
   */
  append(buf: Buffer, start: number, end: number, frameBytes: number): void {
    const length = end - start;
    if (this.buf === null || this.end + length > this.buf.length) this.ensureCapacity(length, frameBytes);
    buf.copy(this.buf!, this.end, start, end);
    this.end += length;
  }

  private newBuffer(minBytes: number, frameBytes: number): Buffer {
    if (frameBytes <= HUGE_FRAME_BYTES) return this.buffers.take(Math.max(minBytes, frameBytes), false);
    return this.buffers.takeLasting(Math.max(minBytes, frameBytes + LAST_READ_BYTES));
  }

  /**
   * Creates space for `length` more bytes. Compacts the input in place if at least half of the buffer's contents are
   * consumed and the buffer is reusable. Otherwise moves the input to a new buffer, of the frame's length or of twice
   * the size.
   */
  private ensureCapacity(length: number, frameBytes: number): void {
    const { buf, start, end, bytes } = this;
    const old = buf === null ? 0 : buf.length;
    const reuses = buf !== null && bytes <= start && bytes + length <= old && !isLasting(buf);
    const into = reuses
      ? buf
      : this.newBuffer(grownBytes(bytes + length, bytes * 2 > old ? old * 2 : old, frameBytes), frameBytes);
    buf?.copy(into, 0, start, end);
    if (buf !== null && !reuses) this.buffers.give(buf);
    this.buf = into;
    this.start = 0;
    this.end = bytes;
  }
}
