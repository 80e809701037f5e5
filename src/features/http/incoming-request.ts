/** An IncomingMessage that reports each body chunk that is buffered because nothing is reading the body yet. */
import { IncomingMessage } from 'node:http';

export interface BodyHolder {
  /**
   * Reserves memory for a buffered chunk of `bytes` bytes. Returns false if the chunk should be discarded, because it
   * will never be read.
   */
  holdChunk(bytes: number): boolean;
}

/**
 * Accounts for each buffered chunk. Node.js limits only the buffered bytes, but even a one-byte chunk is a heap object.
 */
export class IncomingRequest extends IncomingMessage {
  holder: BodyHolder | null = null;

  override push(chunk: Buffer | null, encoding?: BufferEncoding): boolean {
    const waits = chunk !== null && this.readableFlowing !== true;
    if (waits && this.holder?.holdChunk(chunk.length) === false) return true;
    return super.push(chunk, encoding);
  }
}
