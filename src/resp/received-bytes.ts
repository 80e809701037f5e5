import { newPooledBuffer } from '../../native-free-shm/available-memory.ts';

const NO_BYTES: Buffer = Buffer.alloc(0);

/**
 * Buffers the unread bytes of a stream that arrives in chunks: buf[start, buf.length). Time and memory are linear in
 * the number of bytes, regardless of the chunk boundaries. No byte is ever overwritten, so views of `buf` stay valid.
 */
export class ReceivedBytes {
  buf = NO_BYTES;
  start = 0;
  /** The underlying allocation. `buf` is its filled prefix, and the rest is free for further chunks. */
  private space = NO_BYTES;

  get length(): number {
    return this.buf.length - this.start;
  }

  /**
   * Appends a chunk, which the caller must not modify afterwards. `buf` and `start` may change. If the length of the
   * first message is known, pass it as `expectedBytes` to avoid repeated copying; that much memory is allocated, so the
   * caller must bound it. Throws a RangeError if there is not enough memory; the stream then has a gap and must be
   * closed.
   */
  add(chunk: Buffer, expectedBytes = 0): void {
    const kept = this.length;
    if (kept === 0) {
      this.buf = this.space = chunk;
      return;
    }
    let end = this.buf.length;
    if (end + chunk.length > this.space.length) {
      this.space = newPooledBuffer(Math.max(2 * kept, expectedBytes) + chunk.length);
      end = this.buf.copy(this.space, 0, this.start);
      this.start = 0;
    }
    this.buf = this.space.subarray(0, end + chunk.copy(this.space, end));
  }

  /** Consumes `bytes` bytes. Releases the buffer when no unread bytes remain. */
  skip(bytes: number): void {
    if ((this.start += bytes) < this.buf.length) return;
    this.buf = this.space = NO_BYTES;
    this.start = 0;
  }
}
