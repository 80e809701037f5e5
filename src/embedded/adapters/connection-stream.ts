/**
 * The client end of an in-process connection (pipe-messages.ts), as returned by `server.connect()`.
 *
 * Data flows in both directions without timers or `process.nextTick`, so it still flows while a test has replaced them
 * with fakes.
 */
import { Duplex } from 'node:stream';
import { skeinError } from '../errors.ts';
import {
  asBuffer,
  CREDIT_BYTES,
  type OpenLink,
  type ServerLink,
  type ToClient,
  WINDOW_BYTES,
} from './pipe-messages.ts';

type Done = (error?: Error | null) => void;

/**
 * A duplex stream of RESP bytes. A write completes only when the server has granted enough flow control credit for all
 * of its bytes.
 */
export class ConnectionStream extends Duplex {
  /** Null after the connection has closed, so that a retained stream does not retain the server. */
  private link: ServerLink | null;
  private creditBytes = WINDOW_BYTES;
  /** The number of bytes received from the server for which no credit has been returned yet. */
  private takenBytes = 0;
  /** The remainder of a write that is waiting for credit. */
  private unsent: { bytes: Buffer; done: Done } | null = null;

  constructor(open: OpenLink) {
    super({ allowHalfOpen: false, decodeStrings: false });
    this.link = open((message) => this.receive(message));
    // Start reading now. Before its first read, a Readable defers the delivery of pushed data to the next tick.
    this.read(0);
  }

  private receive(message: ToClient): void {
    if (this.link === null) return;
    if (message.kind === 'bytes') {
      this.takenBytes += message.bytes.length;
      if (this.push(asBuffer(message.bytes))) this.giveCredit();
      return;
    }
    if (message.kind === 'credit') this.creditBytes += message.bytes;
    else {
      this.link = null;
      this.push(null);
      // Trigger a read so that, as with a socket, 'end' is emitted even if the stream has no consumer.
      this.read(0);
    }
    const { unsent } = this;
    this.unsent = null;
    if (unsent !== null) this.send(unsent.bytes, unsent.done);
  }

  private giveCredit(): void {
    const bytes = this.takenBytes;
    if (bytes < CREDIT_BYTES) return;
    this.takenBytes = 0;
    this.link?.send({ kind: 'credit', bytes });
  }

  private send(bytes: Buffer, done: Done): void {
    // Discard writes after the server has closed the connection. The reader sees the close after the last reply,
    // whereas a write error would destroy the stream together with its unread replies.
    if (this.link === null) return done();
    const count = Math.min(bytes.length, this.creditBytes);
    this.creditBytes -= count;
    if (count > 0) this.link.send({ kind: 'bytes', bytes: count === bytes.length ? bytes : bytes.subarray(0, count) });
    if (count === bytes.length) done();
    else this.unsent = { bytes: bytes.subarray(count), done };
  }

  override _read(): void {
    this.giveCredit();
  }

  /** Copies the chunk, because the server may retain and modify its input buffers. */
  override _write(chunk: Buffer | string, encoding: BufferEncoding, done: Done): void {
    this.send(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : Buffer.from(chunk), done);
  }

  override _writev(chunks: { chunk: Buffer | string; encoding: BufferEncoding }[], done: Done): void {
    const parts = chunks.map(({ chunk, encoding }) =>
      typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk,
    );
    this.send(Buffer.concat(parts), done);
  }

  override _final(done: Done): void {
    this.link?.send({ kind: 'end' });
    done();
  }

  override _destroy(error: Error | null, done: Done): void {
    this.link?.send({ kind: 'close' });
    this.link = null;
    this.unsent?.done(
      error ?? skeinError('SKEIN_CONNECTION_CLOSED', 'The connection was destroyed before all bytes were written'),
    );
    this.unsent = null;
    done(error);
  }
}
