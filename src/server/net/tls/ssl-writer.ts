/**
 * Encrypts the output of a connection by OpenSSL, and gives the records to the writer of its socket.
 *
 * Output is encrypted only while the kernel has taken all earlier records. So what a client does not read waits here
 * as plain bytes, and at most one pass of it exists twice.
 *
 * Invariant: while bytes wait, either the writer below has pending bytes, or the next pass is scheduled.
 */
import type { Host } from '../../../env/host.ts';
import { MAX_ENCRYPTED_BYTES, RECORD_BYTES, type SslConnection } from '../../../env/ssl-connection.ts';
import type { OutputWriter } from '../local-socket.ts';
import { OutputQueue } from '../output-queue.ts';
import type { ClientSocket } from '../transport.ts';

/** Longer output continues in the next event loop iteration, so that it does not hold up other connections. */
const PASS_RECORDS = 8;
const PASS_BYTES = PASS_RECORDS * RECORD_BYTES;
/** OpenSSL answers each attempt to renegotiate with an alert. A client may leave this many of them unread. */
const MAX_UNREAD_ANSWERS = 16;
/** A requested key update takes OpenSSL two reads without data, and its answer may have to wait for the client. */
const CREDIT_PER_RECORD = 3;
/** This covers 256 MB of a long reply in transit, or 16 MB in records of 1 KB. */
const MAX_KEY_UPDATE_CREDIT = 16 * 1024 * CREDIT_PER_RECORD;

/** The thread's buffer for the records of a pass, or null while it is in use. */
let spare: Buffer | null = null;

export interface SslWriterEvents {
  /** Called when the kernel has taken all pending bytes. */
  onDrain(): void;
  /** Called every second. */
  onSweep(): void;
  /** Must send close_notify, free the SSL and destroy the socket. */
  destroy(): void;
}

/** Keeps what the kernel does not take, in order and without a limit: the caller must watch `pendingBytes`. */
export class SslWriter implements OutputWriter {
  /**
   * The number of reads without data and of unread answers that are exempt from the client's limits. Each record sent
   * pays for one key update: when a key wears out, Java requests an update for each record that it reads, until the
   * answer arrives behind all records in transit.
   */
  keyUpdateCredit = 0;
  private readonly socket: ClientSocket;
  private readonly below: OutputWriter;
  private readonly ssl: SslConnection;
  private readonly host: Pick<Host, 'soon'>;
  private readonly events: SslWriterEvents;
  private readonly waiting = new OutputQueue();
  /** True during a pass. A write of the ring may end earlier ones, whose connections then write, too. */
  private isPassing = false;
  private isScheduled = false;
  private unreadAnswers = 0;

  /** `socket` carries the records. */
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

  /** Makes the next pass, if the kernel has taken the last one. */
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
   * Sends the records that OpenSSL has made by itself: the end of the handshake, key updates and alerts. Returns false
   * if the client asks for such records and does not read them.
   */
  sendOwnRecords(): boolean {
    const records = this.ssl.takeOutput();
    if (records === null) return true;
    this.below.write(records, 0, records.length);
    if (this.below.pendingBytes === 0) this.unreadAnswers = 0;
    else if (!this.spendCredit()) this.unreadAnswers++;
    return this.unreadAnswers <= MAX_UNREAD_ANSWERS;
  }

  /** Takes one unit of `keyUpdateCredit`. Returns false if there is none. */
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
