/**
 * TLS between a socket of a transport and its connection, by OpenSSL. The transport moves records as it moves any
 * bytes, and the connection sees a plain socket.
 *
 *   transport ──► onBytes ──► SslConnection ──► the thread's buffer of plain bytes ──► connection
 *   transport ◄── its writer ◄── SslWriter ◄────────────────────────────────────────── connection
 *
 * Invariant 1: the SSL is freed when the socket ends, closes or is destroyed, or else handed over by `release`.
 * Invariant 2: records are decrypted in their order: what the SSL has been fed, then `held`, then those of the socket.
 */
import type { Socket } from 'node:net';
import type { Host } from '../../../env/host.ts';
import { STAGING_BYTES } from '../../../env/openssl.ts';
import { MAX_ENCRYPTED_BYTES, RECORD_BYTES, SSL_RESULT, type SslConnection } from '../../../env/ssl-connection.ts';
import type { OutputWriter } from '../local-socket.ts';
import { closeWith, TOO_MANY } from '../refused-connections.ts';
import type { ByteSink } from '../socket-adoption.ts';
import { ClientSocket, type ReleasedSocket } from '../transport.ts';
import type { EstablishedSsl } from './ssl-handshake.ts';
import { SslWriter } from './ssl-writer.ts';

/** The free space in front of the plain bytes, for a partial frame from an earlier read. */
const LEAD_BYTES = 64 * 1024;
const PLAIN_BYTES = LEAD_BYTES + 512 * 1024;
/**
 * A client may send this many records without data in a second. A KeyUpdate has 27 bytes and costs as much as several
 * commands, so one read of them would hold up all other clients. SslWriter.keyUpdateCredit allows more.
 */
const MAX_CONTROL_RECORDS = 64;
const NO_BYTES = Buffer.alloc(0);

/** The thread's buffer of plain bytes, or null while a connection has it. */
let spare: Buffer | null = null;

/** Owns the SSL of one connection. */
export class SslSocket extends ClientSocket implements ByteSink {
  private readonly below: ClientSocket;
  private readonly ssl: SslConnection;
  private readonly host: Pick<Host, 'soon'>;
  private readonly sink: ByteSink;
  private writer!: SslWriter;
  /** Records that were read before this object had the socket, or by `readNow`. */
  private held: Buffer;
  /** True if `catchUp` has work. */
  private isBehind = false;
  /** Where the rest of the records begins after `decrypt`. */
  private pos = 0;
  /** True after close_notify. Later bytes are dropped. */
  private hasEnded = false;
  private hasToldEnd = false;
  private isClosed = false;
  private isPaused = false;
  /** True while it passes bytes on, so that a slow script must not read the next ones. */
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
    // No command may run now, because a connection can arrive in the middle of a slow script.
    this.fallBehind();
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

  /** Decrypts all of buf[start, end), and passes it on. */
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
    if (this.hasEnded) this.tellEnd();
  }

  /**
   * Decrypts records of buf[pos, end) into `plain` from `from` on, while it has room. Returns the end of the plain
   * bytes, and sets `this.pos`. It reads at least once, which finds a close_notify that another worker has met.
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

  /** Handles an SSL_RESULT of a read. */
  private handle(result: number): void {
    if (result === SSL_RESULT.ended) this.hasEnded = true;
    // With input left, the read has stopped behind a whole record.
    else if (this.ssl.hasInput && !this.writer.spendCredit()) this.controlRecords++;
    const isSent = this.writer.sendOwnRecords();
    if (result !== SSL_RESULT.failed && isSent && this.controlRecords <= MAX_CONTROL_RECORDS) return;
    // The sink hears of it at once, or a blocked client would be served.
    this.sink.onClose();
    this.destroy();
  }

  private fallBehind(): void {
    if (!this.isBehind) this.host.soon(() => this.catchUp());
    this.isBehind = true;
  }

  /** Passes on what is left from the handshake, from another worker, or from `readNow`. */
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
    // The rest, and the end of the input, wait for the event loop.
    this.fallBehind();
    return end;
  }

  // ---- end

  /** A client that closes its side without close_notify is served as well, because a partial command never runs. */
  onEnd(): void {
    this.catchUp();
    this.tellEnd();
  }

  private tellEnd(): void {
    if (this.hasToldEnd || this.isClosed) return;
    this.hasToldEnd = true;
    this.sink.onEnd();
  }

  onClose(): void {
    this.free();
    this.sink.onClose();
  }

  /** Sends close_notify if the kernel takes it at once, so that the client can tell the close from a truncation. */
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
