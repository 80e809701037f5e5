/**
 * Input of one connection that has not run: a partial frame, the rest of a batch, or what arrives while a command is
 * parked.
 *
 *   buf   | used | start … end: unparsed | free |
 *
 * Invariant: n bytes that arrive in pieces cost O(n) copied bytes, however much of them is used in between.
 */

import { hasRoomForBuffers } from '../../../native-free-shm/system-room.ts';
import { isLasting } from '../../resp/lasting-buffers.ts';
import type { InputBuffers } from './input-buffers.ts';

/** A longer buffer is replaced by a shorter one when half of it is used. */
const LONG_BYTES = 64 * 1024;
/**
 * Copying a longer frame would delay other clients. So it gets a lasting buffer, with space for the read that ends it.
 */
const HUGE_FRAME_BYTES = 4 * 2 ** 20;
const LAST_READ_BYTES = 512 * 1024;

/**
 * Returns the size of a buffer that needs `minBytes`, and would like `wantedBytes`. Long buffers of unknown final
 * length get powers of two: with so few sizes, InputBuffers has a spare one for each.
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

  /** Discards all input, and gives the buffer back for reuse. */
  drop(): void {
    if (this.buf !== null) this.buffers.give(this.buf);
    this.forget();
  }

  /** Discards all input. The buffer stays for the next input, unless it is lasting or longer than `keptBytes`. */
  rewind(keptBytes: number): void {
    if (this.buf !== null && (this.buf.length > keptBytes || isLasting(this.buf))) this.drop();
    else this.start = this.end = 0;
  }

  /** Discards all input without giving the buffer back, because it may still be in use. */
  forget(): void {
    this.buf = null;
    this.start = this.end = 0;
  }

  /** True if the system has room for the copies that take the input to another worker. */
  get canMove(): boolean {
    return hasRoomForBuffers(3 * this.bytes);
  }

  /** Removes the input, and returns a transferable copy with `later` appended. Check `canMove` first. */
  takeWith(later: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
    const own = this.buf === null ? [] : [this.buf.subarray(this.start, this.end)];
    const copy = new Uint8Array(Buffer.concat([...own, ...later]));
    this.drop();
    return copy;
  }

  /** Returns true if `newBytes` may complete the partial frame, and the input fits into the `freeBytes` before them. */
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
   * Replaces the input with buf[start, end), which was parsed last. `frameBytes` is the length of the frame that it
   * begins with, or 0 if that is unknown. `isBrief` means that it will run in a moment. Throws like `append`.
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
   * Adds buf[start, end). See `keep` for `frameBytes`. Throws an allocation failure if the system refuses the memory.
   * The caller must then end the connection: after a gap, the bytes of a value would be parsed as commands.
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
   * Reuses the buffer if half of it is used and it is not lasting; else takes one of the frame's length, or of twice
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
