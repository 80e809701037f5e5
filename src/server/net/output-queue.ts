/**
 * Output that waits to be written to a socket. Short writes are coalesced into chunks. With one Buffer object per
 * write, a client that receives small pushes and does not read would exhaust the JavaScript heap long before reaching
 * its output limit.
 */

/** The maximum chunk size. Longer writes are not copied, but stay in the caller's buffer. */
const CHUNK_BYTES = 64 * 1024;

/**
 * An unbounded FIFO queue of bytes. Writes longer than CHUNK_BYTES are retained by reference, and must not be modified.
 */
export class OutputQueue {
  bytes = 0;
  private readonly segments: Buffer[] = [];
  /** The chunk being filled. Its bytes chunk[chunkStart, chunkEnd) follow those in `segments`. */
  private chunk: Buffer | null = null;
  private chunkStart = 0;
  private chunkEnd = 0;

  /** Adds buf[start, end). Returns true if the bytes were copied, so that the buffer may be reused. */
  add(buf: Buffer, start: number, end: number): boolean {
    const length = end - start;
    this.bytes += length;
    if (length > CHUNK_BYTES) {
      this.closeSegment();
      this.segments.push(buf.subarray(start, end));
      return false;
    }
    if (this.chunk === null || this.chunkEnd + length > this.chunk.length) {
      this.closeSegment();
      // Size each chunk in proportion to the queue, because most queues stay short.
      this.chunk = Buffer.allocUnsafe(Math.min(2 * this.bytes, CHUNK_BYTES));
      this.chunkStart = this.chunkEnd = 0;
    }
    this.chunkEnd += buf.copy(this.chunk, this.chunkEnd, start, end);
    return true;
  }

  private closeSegment(): void {
    if (this.chunkStart < this.chunkEnd) this.segments.push(this.chunk!.subarray(this.chunkStart, this.chunkEnd));
    this.chunkStart = this.chunkEnd;
  }

  /** Removes and returns the first bytes, at most `maxBytes`. The queue must not be empty. */
  take(maxBytes: number): Buffer {
    this.closeSegment();
    const taken = this.takeSegments(maxBytes);
    this.bytes -= taken.length;
    if (this.bytes === 0) this.chunk = null;
    return taken;
  }

  private takeSegments(maxBytes: number): Buffer {
    const { segments } = this;
    const [first] = segments;
    if (first.length > maxBytes) {
      segments[0] = first.subarray(maxBytes);
      return first.subarray(0, maxBytes);
    }
    let count = 0;
    for (let bytes = 0; count < segments.length && bytes + segments[count].length <= maxBytes; count++)
      bytes += segments[count].length;
    const taken = segments.splice(0, count);
    return count === 1 ? first : Buffer.concat(taken);
  }
}
