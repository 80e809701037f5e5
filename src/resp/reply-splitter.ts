/** Splits a byte stream into complete RESP replies. All connections of the library read their replies through it. */
import { ReceivedBytes } from './received-bytes.ts';
import { ReplyScanner } from './reply-end.ts';

const NO_BYTES: Buffer = Buffer.alloc(0);

/** A cursor over the replies of a trusted peer. After each `add`, call `next` until it returns false. */
export class ReplySplitter {
  /** The current reply is buf[start, end). These bytes are never overwritten, so the caller may keep them. */
  buf = NO_BYTES;
  start = 0;
  end = 0;
  private readonly input = new ReceivedBytes();
  private readonly scanner = new ReplyScanner();

  /**
   * Appends a chunk, which the caller must not modify afterwards. Throws if memory cannot be allocated; the stream then
   * has a gap and must be closed.
   */
  add(chunk: Buffer): void {
    this.input.add(chunk);
  }

  /** Advances to the next reply. Returns false, and releases the previous reply, if no complete reply is buffered. */
  next(): boolean {
    const { buf, start } = this.input;
    const end = this.scanner.scan(buf, start, buf.length);
    if (end < 0) {
      this.buf = NO_BYTES;
      return false;
    }
    this.input.skip(end - start);
    this.buf = buf;
    this.start = start;
    this.end = end;
    return true;
  }

  /** Returns the current reply without copying it. */
  current(): Buffer {
    const { buf, start, end } = this;
    return end - start === buf.length ? buf : buf.subarray(start, end);
  }
}
