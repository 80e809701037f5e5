/**
 * An OpenSSL-based TLS layer between a transport's socket and its connection. The transport moves TLS records like any
 * other bytes, and the connection sees a plaintext socket.
 *
 *   transport ──► onBytes ──► SslConnection ──► the thread's plaintext buffer ──► connection
 *   transport ◄── its writer ◄── SslWriter ◄───────────────────────────────────── connection
 *
 * Invariant 1: the SSL object is freed when the socket ends, closes or is destroyed, unless `release` has handed it
 *              over.
 * Invariant 2: records are decrypted in order: first those already fed to the SSL object, then `held`, then new bytes
 *              from the socket.
 */
import type { Socket } from 'node:net';
import type { Host } from '../../../env/host.ts';
import { STAGING_BYTES } from '../../../env/tls/openssl.ts';
import { MAX_ENCRYPTED_BYTES, RECORD_BYTES, SSL_RESULT, type SslConnection } from '../../../env/tls/ssl-connection.ts';
import type { OutputWriter } from '../local-socket.ts';
import { closeWith, TOO_MANY } from '../refused-connections.ts';
import type { ByteSink } from '../socket-adoption.ts';
import { ClientSocket, type ReleasedSocket } from '../transport.ts';
import type { EstablishedSsl } from './ssl-handshake.ts';
import { SslWriter } from './ssl-writer.ts';

/** The free space before the plaintext, for a partial frame from an earlier read. */
const LEAD_BYTES = 64 * 1024;
const PLAIN_BYTES = LEAD_BYTES + 512 * 1024;
/**
 * The maximum number of records without application data that a client may send per second. A KeyUpdate is 27 bytes
 * long and costs as much as several commands, so one read full of them would stall all other clients.
 * SslWriter.keyUpdateCredit allows more.
 */
const MAX_CONTROL_RECORDS = 64;
const NO_BYTES = Buffer.alloc(0);

/** The thread's plaintext buffer, or null while a connection is using it. */
let spare: Buffer | null = null;

/** A ClientSocket that decrypts and encrypts through OpenSSL. Owns the SSL object of one connection. */
export class SslSocket extends ClientSocket implements ByteSink {
  private readonly below: ClientSocket;
  private readonly ssl: SslConnection;
  private readonly host: Pick<Host, 'soon'>;
  private readonly sink: ByteSink;
  private writer!: SslWriter;
  /** Undecrypted records that were read before this object took over the socket, or by `readNow`. */
  private held: Buffer;
  /** True if `catchUp` has buffered input to deliver. */
  private isBehind = false;
  /** The offset of the first unconsumed record byte after a call of `decrypt`. */
  private pos = 0;
  /** True after close_notify was received. Later bytes are dropped. */
  private hasEnded = false;
  private hasNotifiedEnd = false;
  private isClosed = false;
  private isPaused = false;
  /** True while `receive` is delivering input. `readNow`, which runs during a slow script, must then not read ahead. */
  private isReceiving = false;
  private controlRecords = 0;

  /** `makeSink` must call `createWriter`. */
  constructor(
    below: ClientSocket,
    { ssl, records, keyUpdateCredit = 0 }: EstablishedSsl,
    host: Pick<Host, 'soon'>,
    makeSink: (socket: ClientSocket) => ByteSink,
  ) {
    super(below.socket);
    this.below = below;
    this.ssl = ssl;
    this.host = host;
    this.held = records;
    this.sink = makeSink(this);
    this.writer.keyUpdateCredit = keyUpdateCredit;
    this.writer.sendOwnRecords();
    // Defer delivering the buffered records: no command may run now, because a connection can arrive in the middle of a
    // slow script.
    this.scheduleCatchUp();
  }

  override createWriter(onDrain: () => void): OutputWriter {
    return (this.writer = new SslWriter(this.below, this.ssl, this.host, {
      onDrain,
      onSweep: () => (this.controlRecords = 0),
      destroy: () => this.destroy(),
    }));
  }

  override flush(): void {
    this.below.flush();
  }

  override checkForEnd(): void {
    this.below.checkForEnd();
  }

  override resume(): void {
    this.isPaused = false;
    this.below.resume();
  }

  // ---- input

  onBytes(buf: Buffer, start: number, end: number): boolean {
    if (this.isBehind) this.catchUp();
    this.receive(buf, start, end);
    return !(this.isPaused || this.hasEnded || this.isClosed);
  }

  /** Decrypts all of buf[start, end), and passes the plaintext to the sink. */
  private receive(buf: Buffer, start: number, end: number): void {
    const plain = spare ?? Buffer.allocUnsafeSlow(PLAIN_BYTES);
    spare = null;
    this.isReceiving = true;
    let pos = start;
    do {
      const plainEnd = this.decrypt(buf, pos, end, plain, LEAD_BYTES);
      pos = this.pos;
      if (plainEnd > LEAD_BYTES) this.isPaused = !this.sink.onBytes(plain, LEAD_BYTES, plainEnd, 0);
    } while ((pos < end || this.ssl.hasInput) && !this.hasEnded && !this.isClosed);
    this.isReceiving = false;
    spare = plain;
    if (this.hasEnded) this.notifyEnd();
  }

  /**
   * Decrypts records from buf[pos, end) into `plain` at offset `from`, while a whole record still fits. Returns the end
   * offset of the plaintext, and sets `this.pos`. Reads at least once, to detect a close_notify that the previous
   * worker had already received.
   */
  private decrypt(buf: Buffer, pos: number, end: number, plain: Buffer, from: number): number {
    const { ssl } = this;
    let at = from;
    while (at + RECORD_BYTES <= plain.length && !this.hasEnded && !this.isClosed) {
      pos = ssl.feed(buf, pos, end);
      const result = ssl.read(plain, at);
      if (result > 0) at += result;
      else this.handle(result);
      if (pos === end && !ssl.hasInput) break;
    }
    this.pos = pos;
    return this.isClosed ? from : at;
  }

  /** Handles a read that returned an SSL_RESULT instead of data. */
  private handle(result: number): void {
    if (result === SSL_RESULT.ended) this.hasEnded = true;
    // If input remains, the read has stopped after a complete record without data, so count that record.
    else if (this.ssl.hasInput && !this.writer.spendCredit()) this.controlRecords++;
    const isSent = this.writer.sendOwnRecords();
    if (result !== SSL_RESULT.failed && isSent && this.controlRecords <= MAX_CONTROL_RECORDS) return;
    // Notify the sink immediately, or a blocked client could still be served an element.
    this.sink.onClose();
    this.destroy();
  }

  private scheduleCatchUp(): void {
    if (!this.isBehind) this.host.soon(() => this.catchUp());
    this.isBehind = true;
  }

  /** Decrypts and delivers the input left over from the handshake, from the previous worker, or from `readNow`. */
  private catchUp(): void {
    if (!this.isBehind) return;
    const { held } = this;
    this.isBehind = false;
    this.held = NO_BYTES;
    this.receive(held, 0, held.length);
  }

  override readNow(buf: Buffer): number {
    if (this.isReceiving || this.hasEnded || this.isClosed) return 0;
    if (this.held.length === 0 && !this.ssl.hasInput) {
      const bytes = this.below.readNow(buf.subarray(0, STAGING_BYTES));
      if (bytes === 0) return 0;
      this.held = Buffer.from(buf.subarray(0, bytes));
    }
    const end = this.decrypt(this.held, 0, this.held.length, buf, 0);
    this.held = this.held.subarray(this.pos);
    // Leave the remaining records and any EOF to the event loop.
    this.scheduleCatchUp();
    return end;
  }

  // ---- closing

  /** Handles EOF. A missing close_notify is tolerated: truncation is harmless, because a partial command never runs. */
  onEnd(): void {
    this.catchUp();
    this.notifyEnd();
  }

  private notifyEnd(): void {
    if (this.hasNotifiedEnd || this.isClosed) return;
    this.hasNotifiedEnd = true;
    this.sink.onEnd();
  }

  onClose(): void {
    this.free();
    this.sink.onClose();
  }

  /**
   * Closes the socket. Sends close_notify first if the kernel accepts it immediately, so that the client can
   * distinguish the close from a truncation.
   */
  override destroy(): void {
    if (!this.isDestroyed) {
      this.ssl.shutDown();
      this.writer.sendOwnRecords();
    }
    this.free();
    this.below.destroy();
  }

  private free(): void {
    this.isClosed = true;
    this.ssl.free();
  }

  override release(): ReleasedSocket {
    const { handle, input } = this.below.release();
    const records = new Uint8Array(Buffer.concat([this.held, ...input]));
    this.isClosed = true;
    const { keyUpdateCredit } = this.writer;
    return { handle, input: [], tls: { ssl: this.ssl.handOver(), records, keyUpdateCredit } };
  }
}

/** Works like `refuseTooMany` for a connection whose handshake is done, and frees its SSL. */
export function refuseEncrypted(socket: Socket, ssl: SslConnection): void {
  const handshake = ssl.takeOutput() ?? NO_BYTES;
  const record = Buffer.alloc(MAX_ENCRYPTED_BYTES);
  const bytes = ssl.encrypt(Buffer.from(TOO_MANY), 0, TOO_MANY.length, record, 0);
  ssl.shutDown();
  const closeNotify = ssl.takeOutput() ?? NO_BYTES;
  ssl.free();
  closeWith(socket, Buffer.concat([handshake, record.subarray(0, Math.max(bytes, 0)), closeNotify]));
}
