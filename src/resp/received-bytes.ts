import { newPooledBuffer } from '../../native-free-shm/system-room.ts';

const NO_BYTES: Buffer = Buffer.alloc(0);

/**
 * The unread bytes of a stream that arrives in chunks: buf[start, buf.length). Time and memory are linear in their
 * number, however they are cut. No byte is ever overwritten, so views of `buf` stay valid.
 */
export class ReceivedBytes {
  buf = NO_BYTES;
  start = 0;
  /** The memory that begins with `buf`. Its rest is free. */
  private space = NO_BYTES;

  get length(): number {
    return this.buf.length - this.start;
  }

  /**
   * Adds a chunk, which the caller must not change afterwards. `buf` and `start` may change. `expectedBytes` saves
   * copies if the length of the first message is known. It is allocated, so it must have a bound. Throws like
   * `newBuffer`; the stream then has a gap, and must end.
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

  /** Marks bytes as read. After the last one, the memory is let go. */
  skip(bytes: number): void {
    if ((this.start += bytes) < this.buf.length) return;
    this.buf = this.space = NO_BYTES;
    this.start = 0;
  }
}
