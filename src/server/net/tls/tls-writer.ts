/**
 * Writes to one TLS connection. A write encrypts its bytes at once, so their buffer may be reused; but Node.js allows
 * one write at a time, and ends it in the next event loop iteration. What comes meanwhile waits here, and leaves
 * together.
 *
 * Unlike SocketWriter, this uses Node's stream: beside the encryption it costs little, and it learns of every failed
 * write.
 */
import type { Socket } from 'node:net';
import { setImmediate } from '../../../env/real-time.ts';
import { type WriteHandle, writeHandleBelow } from '../node-internals/write-requests.ts';
import { SocketWriter } from '../socket-writer.ts';

/**
 * Node.js gives the kernel up to ten records of 16 KB at once. More would stay encrypted in memory, and hold up other
 * connections.
 */
const PASS_BYTES = 128 * 1024;

/** Encrypts at most PASS_BYTES at a time. Bytes that wait may be kept by reference, so heed the result of `write`. */
export class TlsWriter extends SocketWriter {
  /** The handle of the underlying TCP socket, whose queue shows what the kernel has not taken. */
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
    return this.pendingBytes === 0 || this.below === null ? this.pendingBytes : this.below.writeQueueSize;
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

  /** Called when a write has ended. If it has failed, the stream destroys the socket. */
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
   * Destroys the socket if a write is lost. If a client has closed its side and then resets the connection, Node.js may
   * never end a write. A write that the kernel has taken ends in the next event loop iteration, so one that lasts for a
   * second is lost.
   */
  override sweep(): void {
    const isLost = this.isWriting && this.writes === this.writesAtSweep && this.below?.writeQueueSize === 0;
    this.writesAtSweep = this.writes;
    if (isLost) this.socket.destroy();
  }

  /**
   * Tells the client that the connection ends here: otherwise it could not tell the end from an attack that cuts it
   * off.
   */
  override end(): void {
    this.isEnding = true;
    if (!this.isWriting) this.socket.destroySoon();
  }

  /**
   * Destroys the socket without sending the waiting output. A write that the kernel has taken ends before the next
   * immediate, and close_notify can only be sent after that (`notifyOnDestroy`).
   */
  abort(): void {
    this.isAborted = true;
    if (this.isWriting) setImmediate(() => this.socket.destroy());
    else this.socket.destroy();
  }
}
