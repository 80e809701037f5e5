/** The request of node:http, which tells when a chunk of its body has to wait for a reader. */
import { IncomingMessage } from 'node:http';

export interface BodyHolder {
  /**
   * Reserves memory for a chunk of `bytes` that waits. Returns false if the chunk is to be dropped, because nobody will
   * read it.
   */
  holdChunk(bytes: number): boolean;
}

/** Node.js limits only the bytes that wait, but each chunk is an object on the heap, also if it has a single byte. */
export class IncomingRequest extends IncomingMessage {
  holder: BodyHolder | null = null;

  override push(chunk: Buffer | null, encoding?: BufferEncoding): boolean {
    const waits = chunk !== null && this.readableFlowing !== true;
    if (waits && this.holder?.holdChunk(chunk.length) === false) return true;
    return super.push(chunk, encoding);
  }
}
