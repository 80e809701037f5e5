/**
 * Writes to one node:tls connection. A write encrypts its bytes synchronously, so the caller's buffer may be reused.
 * But Node.js allows only one write at a time, and completes it in the next event loop iteration. Output produced
 * meanwhile is queued here, and written together.
 *
 * Unlike SocketWriter, this class uses Node's stream API, whose cost is small compared with encryption and which
 * reports every failed write.
 */
import type { Socket } from 'node:net';
import { setImmediate } from '../../../env/real-time.ts';
import { type WriteHandle, writeHandleBelow } from '../node-internals/write-requests.ts';
import { SocketWriter } from '../socket-writer.ts';

/**
 * The maximum number of bytes per write. Node.js passes at most ten 16 KB records to the kernel at once; more would
 * stay in memory in encrypted form, and stall other connections.
 */
const PASS_BYTES = 128 * 1024;

/**
 * Encrypts at most PASS_BYTES at a time. Queued bytes may be retained by reference, so the caller must check the result
 * of `write` before reusing its buffer.
 */
export class TlsWriter extends SocketWriter {
  /** The handle of the underlying TCP socket, whose write queue shows how many bytes the kernel has not accepted. */
  private readonly below: WriteHandle | null;
  private isWriting = false;
  private writes = 0;
  private writesAtSweep = 0;
  /** The bytes of the write in progress that count as pending. */
  private writingBytes = 0;
  private isEnding = false;
  private isAborted = false;

  constructor(socket: Socket, onDrain: () => void) {
    super(socket, onDrain);
    this.below = writeHandleBelow(socket);
  }

  override get unsentBytes(): number {
    if (this.pendingBytes === 0 || this.below === null) return this.pendingBytes;
    return this.below.writeQueueSize + this.waiting.bytes;
  }

  override write(buf: Buffer, start: number, end: number): boolean {
    if (this.socket.destroyed || this.isAborted) return true;
    if (this.isWriting) return this.wait(buf, start, end);
    const passEnd = Math.min(end, start + PASS_BYTES);
    this.encrypt(buf.subarray(start, passEnd));
    return passEnd === end || this.wait(buf, passEnd, end);
  }

  private encrypt(bytes: Buffer): void {
    this.isWriting = true;
    this.writes++;
    this.socket.write(bytes, this.completed);
    if (this.below !== null && this.below.writeQueueSize === 0) return;
    this.writingBytes = bytes.length;
    this.pendingBytes += bytes.length;
  }

  /** Called when a write has completed. After a failure, the socket is destroyed or discards its output. */
  private readonly completed = (): void => {
    const before = this.pendingBytes;
    this.isWriting = false;
    this.pendingBytes -= this.writingBytes;
    this.writingBytes = 0;
    if (this.socket.destroyed || this.isAborted) return;
    if (this.waiting.bytes > 0) {
      const bytes = this.waiting.take(PASS_BYTES);
      this.pendingBytes -= bytes.length;
      this.encrypt(bytes);
    }
    if (this.isEnding) this.end();
    else if (before > 0 && this.pendingBytes === 0) this.onDrain();
  };

  /**
   * Destroys the socket if a write is stuck. If a client half-closes and then resets the connection, Node.js may never
   * complete a write. A write that the kernel has accepted normally completes in the next event loop iteration, so one
   * that is still pending after a second is lost.
   */
  override sweep(): void {
    const isLost = this.isWriting && this.writes === this.writesAtSweep && this.below?.writeQueueSize === 0;
    this.writesAtSweep = this.writes;
    if (isLost) this.socket.destroy();
  }

  /**
   * Closes the connection gracefully with close_notify, so that the client can distinguish the close from a truncation
   * attack.
   */
  override end(): void {
    this.isEnding = true;
    if (!this.isWriting) this.socket.destroySoon();
  }

  /**
   * Destroys the socket without sending the queued output. If a write is in progress, waits for the next immediate: a
   * write that the kernel has accepted completes by then, and close_notify can be sent only afterwards
   * (`notifyOnDestroy`).
   */
  abort(): void {
    this.isAborted = true;
    if (this.isWriting) setImmediate(() => this.socket.destroy());
    else this.socket.destroy();
  }
}
