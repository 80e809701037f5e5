/**
 * Output that waits for a socket. Short pieces are copied into chunks: with an object for each, a client that gets
 * small pushes and does not read would fill the JavaScript heap long before it reaches its output limit.
 */

/** Longer pieces stay in the caller's buffer. */
const CHUNK_BYTES = 64 * 1024;

/** A queue of bytes without a limit. Pieces above CHUNK_BYTES are kept by reference, and must not change. */
export class OutputQueue {
  bytes = 0;
  private readonly pieces: Buffer[] = [];
  /** chunk[chunkStart, chunkEnd) follows the pieces. */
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
      // The chunks grow with the queue, because most queues are short.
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
