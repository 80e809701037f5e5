/**
 * The program's end of a connection without TCP (pipe-messages.ts): `server.connect()`.
 *
 * Bytes pass in both directions without a timer and without `process.nextTick`, so that they also pass while a test has
 * replaced those.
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

/** A duplex stream of RESP bytes. A write completes only when the server has given credit for all of it. */
export class ConnectionStream extends Duplex {
  /** It is null after the close, so that a stream which the program keeps does not keep the server. */
  private link: ServerLink | null;
  private creditBytes = WINDOW_BYTES;
  /** The output of the server for which it has got no credit yet. */
  private takenBytes = 0;
  /** The rest of a write that waits for credit. */
  private unsent: { bytes: Buffer; done: Done } | null = null;

  constructor(open: OpenLink) {
    super({ allowHalfOpen: false, decodeStrings: false });
    this.link = open((message) => this.receive(message));
    // Before its first read, a stream passes data on only in the next tick.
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
      // As with a socket, the end is noticed even if nobody reads.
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
    // The reader learns of the close after the last reply. An error here would destroy the stream with the replies in
    // it.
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

  /** The bytes are copied, because the server may keep and change its input. */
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
