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
  private readonly pieces: Buffer[] = [];
  /** The chunk being filled. Its bytes chunk[chunkStart, chunkEnd) follow those in `segments`. */
  private chunk: Buffer | null = null;
  private chunkStart = 0;
  private chunkEnd = 0;

  /** Adds buf[start, end). Returns true if the bytes were copied, so that the buffer may be reused. */
  add(buf: Buffer, start: number, end: number): boolean {
    const length = end - start;
    this.bytes += length;
    if (length > CHUNK_BYTES) {
      this.closePiece();
      this.pieces.push(buf.subarray(start, end));
      return false;
    }
    if (this.chunk === null || this.chunkEnd + length > this.chunk.length) {
      this.closePiece();
      // Size each chunk in proportion to the queue, because most queues stay short.
      this.chunk = Buffer.allocUnsafe(Math.min(2 * this.bytes, CHUNK_BYTES));
      this.chunkStart = this.chunkEnd = 0;
    }
    this.chunkEnd += buf.copy(this.chunk, this.chunkEnd, start, end);
    return true;
  }

  private closePiece(): void {
    if (this.chunkStart < this.chunkEnd) this.pieces.push(this.chunk!.subarray(this.chunkStart, this.chunkEnd));
    this.chunkStart = this.chunkEnd;
  }

  /** Removes and returns the first bytes, at most `maxBytes`. The queue must not be empty. */
  take(maxBytes: number): Buffer {
    this.closePiece();
    const taken = this.takePieces(maxBytes);
    this.bytes -= taken.length;
    if (this.bytes === 0) this.chunk = null;
    return taken;
  }

  private takePieces(maxBytes: number): Buffer {
    const { pieces } = this;
    const [first] = pieces;
    if (first.length > maxBytes) {
      pieces[0] = first.subarray(maxBytes);
      return first.subarray(0, maxBytes);
    }
    let count = 0;
    for (let bytes = 0; count < pieces.length && bytes + pieces[count].length <= maxBytes; count++)
      bytes += pieces[count].length;
    const taken = pieces.splice(0, count);
    return count === 1 ? first : Buffer.concat(taken);
  }
}
