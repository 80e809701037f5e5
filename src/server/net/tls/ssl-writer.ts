/**
 * Encrypts a connection's output with OpenSSL, and passes the records to the writer of the underlying socket.
 *
 * Output is encrypted in passes of up to PASS_BYTES, and only once the kernel has accepted all earlier records. So
 * output that a client does not read waits here as plaintext, and at most one pass exists in both forms.
 *
 * Invariant: while bytes are queued, either the underlying writer has pending bytes, or the next pass is scheduled.
 */
import type { Host } from '../../../env/host.ts';
import { MAX_ENCRYPTED_BYTES, RECORD_BYTES, type SslConnection } from '../../../env/tls/ssl-connection.ts';
import type { OutputWriter } from '../local-socket.ts';
import { OutputQueue } from '../output-queue.ts';
import type { ClientSocket } from '../transport.ts';

/**
 * The maximum number of records per pass. Longer output continues in the next event loop iteration, so that it does not
 * stall other connections.
 */
const PASS_RECORDS = 8;
const PASS_BYTES = PASS_RECORDS * RECORD_BYTES;
/**
 * The number of control responses that a client may leave unread before it is disconnected. OpenSSL responds to each
 * renegotiation attempt with an alert.
 */
const MAX_UNREAD_ANSWERS = 16;
/**
 * The credit that one key update consumes: two OpenSSL reads without data, plus one response that the client may not
 * have read yet.
 */
const CREDIT_PER_RECORD = 3;
/** The maximum credit, which covers 256 MB of a long reply in transit, or 16 MB in records of 1 KB. */
const MAX_KEY_UPDATE_CREDIT = 16 * 1024 * CREDIT_PER_RECORD;

/** The thread's buffer for the records of a pass, or null while it is in use. */
let spare: Buffer | null = null;

export interface SslWriterEvents {
  /** Called when the kernel has accepted all pending bytes. */
  onDrain(): void;
  /** Called every second. */
  onSweep(): void;
  /** Must send close_notify, free the SSL and destroy the socket. */
  destroy(): void;
}

/**
 * Encrypts output, and buffers the bytes that the kernel does not accept, in order and without a limit. The caller must
 * monitor `pendingBytes`.
 */
export class SslWriter implements OutputWriter {
  /**
   * The number of reads without data and of unread responses that are exempt from the client's limits. Each record sent
   * earns credit for one key update. The reason: when a key reaches its usage limit, Java requests an update for every
   * record that it reads, until the response arrives after all records in transit.
   */
  keyUpdateCredit = 0;
  private readonly socket: ClientSocket;
  private readonly below: OutputWriter;
  private readonly ssl: SslConnection;
  private readonly host: Pick<Host, 'soon'>;
  private readonly events: SslWriterEvents;
  private readonly waiting = new OutputQueue();
  /**
   * True during a pass. Guards against reentrancy: an io_uring write may complete earlier writes, whose connections
   * then write again.
   */
  private isPassing = false;
  private isScheduled = false;
  private unreadAnswers = 0;

  /** `socket` is the underlying socket to which the encrypted records are written. */
  constructor(socket: ClientSocket, ssl: SslConnection, host: Pick<Host, 'soon'>, events: SslWriterEvents) {
    this.socket = socket;
    this.below = socket.createWriter(() => this.continue());
    this.ssl = ssl;
    this.host = host;
    this.events = events;
  }

  get pendingBytes(): number {
    return this.waiting.bytes + this.below.pendingBytes;
  }

  get unsentBytes(): number {
    return this.waiting.bytes + this.below.unsentBytes;
  }

  write(buf: Buffer, start: number, end: number): boolean {
    if (start === end || this.socket.isDestroyed) return true;
    if (this.isPassing || this.pendingBytes > 0) return this.waiting.add(buf, start, end);
    const passEnd = Math.min(end, start + PASS_BYTES);
    const isReusable = passEnd === end || this.waiting.add(buf, passEnd, end);
    this.pass(buf, start, passEnd);
    return isReusable;
  }

  /** Encrypts and writes up to PASS_BYTES. */
  private pass(buf: Buffer, start: number, end: number): void {
    const records = spare ?? Buffer.allocUnsafeSlow(PASS_RECORDS * MAX_ENCRYPTED_BYTES);
    let at = 0;
    for (let pos = start; pos < end; pos += RECORD_BYTES) {
      const bytes = this.ssl.encrypt(buf, pos, Math.min(pos + RECORD_BYTES, end), records, at);
      if (bytes < 0) return this.events.destroy();
      at += bytes;
      if (this.keyUpdateCredit < MAX_KEY_UPDATE_CREDIT) this.keyUpdateCredit += CREDIT_PER_RECORD;
    }
    spare = null;
    this.isPassing = true;
    if (this.below.write(records, 0, at)) spare = records;
    this.isPassing = false;
    if (this.waiting.bytes > 0 && this.below.pendingBytes === 0) this.schedule();
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.host.soon(() => {
      this.isScheduled = false;
      this.continue();
    });
  }

  /** Runs the next pass, if the kernel has accepted all records of the previous one. */
  private continue(): void {
    if (this.socket.isDestroyed || this.below.pendingBytes > 0) return;
    if (this.isPassing) return this.schedule();
    if (this.waiting.bytes > 0) {
      const bytes = this.waiting.take(PASS_BYTES);
      this.pass(bytes, 0, bytes.length);
    }
    if (this.pendingBytes === 0 && !this.socket.isDestroyed) this.events.onDrain();
  }

  /**
   * Sends the records that OpenSSL has generated itself: the end of the handshake, key updates and alerts. Returns
   * false if the client keeps triggering such records without reading them.
   */
  sendOwnRecords(): boolean {
    const records = this.ssl.takeOutput();
    if (records === null) return true;
    this.below.write(records, 0, records.length);
    if (this.below.pendingBytes === 0) this.unreadAnswers = 0;
    else if (!this.spendCredit()) this.unreadAnswers++;
    return this.unreadAnswers <= MAX_UNREAD_ANSWERS;
  }

  /** Consumes one unit of `keyUpdateCredit`. Returns false if none is left. */
  spendCredit(): boolean {
    if (this.keyUpdateCredit === 0) return false;
    this.keyUpdateCredit--;
    return true;
  }

  sweep(): void {
    this.events.onSweep();
  }

  end(): void {
    this.events.destroy();
  }
}
