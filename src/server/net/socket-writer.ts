/**
 * Writes to one connection's socket. Node's stream layer costs about as much as the system call, so writes go directly
 * to the native handle (write-requests.ts). The kernel almost always accepts a whole reply immediately.
 *
 * Invariant: bytes that the kernel did not accept immediately stay referenced by their write request until it
 *            completes.
 */
import type { Socket } from 'node:net';
import { getSystemErrorName } from 'node:util';
import { THRESHOLDS } from '../../thresholds.ts';
import {
  detectWriteApi,
  discardWritesAfter,
  type WriteHandle,
  type WriteRequest,
  writeDirectly,
  writeHandleOf,
} from './node-internals/write-requests.ts';
import { OutputQueue } from './output-queue.ts';

/** Views of longer ranges, or into longer buffers, are not cached: they could keep a huge buffer alive. */
const CACHED_BYTES = 4096;
const CACHED_BUFFER_BYTES = 4 * 2 ** 20;
const CACHED_VIEWS = 256;
const QUEUED_WRITE_BYTES = 256 * 1024;
/**
 * The errors of a write to a client that has disconnected. The socket then stays open until a read reports the
 * disconnect, because the kernel may still hold commands that the client has sent.
 */
const DISCONNECT_CODES = ['EPIPE', 'ECONNRESET'];

let cachedBuf: Buffer | null = null;
/** The cached views, indexed by the start of the range in steps of 16 bytes. */
const cached: (Buffer | null)[] = new Array(CACHED_VIEWS).fill(null);
const cachedStarts = new Int32Array(CACHED_VIEWS);
const cachedEnds = new Int32Array(CACHED_VIEWS);

/**
 * Returns a view of buf[start, end), cached if possible: the replies of many clients have the same lengths and offsets
 * in every quantum.
 */
function viewOf(buf: Buffer, start: number, end: number): Buffer {
  if (end - start > CACHED_BYTES) return buf.subarray(start, end);
  if (buf !== cachedBuf) {
    if (buf.length > CACHED_BUFFER_BYTES) return buf.subarray(start, end);
    cachedBuf = buf;
    cached.fill(null);
    cachedEnds.fill(-1);
  }
  const index = (start >>> 4) & (CACHED_VIEWS - 1);
  if (cachedStarts[index] === start && cachedEnds[index] === end) return cached[index]!;
  cachedStarts[index] = start;
  cachedEnds[index] = end;
  return (cached[index] = buf.subarray(start, end));
}

/**
 * Writes to a socket, and buffers the bytes that the kernel does not accept, in order and without a limit. The caller
 * must monitor `pendingBytes`.
 */
export class SocketWriter {
  /** The number of written bytes that the kernel has not accepted yet. */
  pendingBytes = 0;
  protected readonly socket: Socket;
  protected readonly handle: WriteHandle | null;
  protected readonly onDrain: () => void;
  /** The pending bytes that have not been passed to the socket yet. */
  protected readonly waiting = new OutputQueue();
  private unfinishedWrites = 0;

  /** `onDrain` is called when the kernel has accepted all pending bytes. */
  constructor(socket: Socket, onDrain: () => void) {
    this.socket = socket;
    this.onDrain = onDrain;
    this.handle = writeHandleOf(socket);
    discardWritesAfter(socket, DISCONNECT_CODES);
  }

  /**
   * Like `pendingBytes`, but excludes the part of an unfinished write that the kernel has already accepted. Slower,
   * because it calls native code.
   */
  get unsentBytes(): number {
    if (this.pendingBytes === 0 || this.handle === null) return this.pendingBytes;
    return this.handle.writeQueueSize + this.waiting.bytes;
  }

  /** Writes buf[start, end). Returns true if the buffer may be reused. */
  write(buf: Buffer, start: number, end: number): boolean {
    const mustWait = this.unfinishedWrites === THRESHOLDS.unfinishedWrites || this.waiting.bytes > 0;
    return mustWait ? this.wait(buf, start, end) : this.writeNow(buf, start, end);
  }

  protected wait(buf: Buffer, start: number, end: number): boolean {
    this.pendingBytes += end - start;
    return this.waiting.add(buf, start, end);
  }

  private endWrite(bytes: number): void {
    const { waiting, socket } = this;
    this.pendingBytes -= bytes;
    this.unfinishedWrites--;
    while (waiting.bytes > 0 && this.unfinishedWrites < THRESHOLDS.unfinishedWrites && !socket.destroyed) {
      const next = waiting.take(QUEUED_WRITE_BYTES);
      this.pendingBytes -= next.length;
      this.writeNow(next, 0, next.length);
    }
    if (this.pendingBytes === 0 && !socket.destroyed) this.onDrain();
  }

  private writeNow(buf: Buffer, start: number, end: number): boolean {
    const { handle, socket } = this;
    if (socket.destroyed) return true;
    if (handle === null || writeDirectly === null || socket.writableLength > 0)
      return this.writeStream(buf, start, end);
    const bytes = viewOf(buf, start, end);
    const outcome = writeDirectly(handle, bytes);
    if (outcome === 0) return true;
    if (typeof outcome === 'number') {
      this.fail(outcome);
      return true;
    }
    this.trackWrite(outcome, bytes);
    return false;
  }

  private fail(errno: number): void {
    if (!DISCONNECT_CODES.includes(getSystemErrorName(errno))) this.socket.destroy();
  }

  /** Tracks an asynchronous write: counts its bytes as pending, and keeps them referenced until it completes. */
  private trackWrite(request: WriteRequest, bytes: Buffer): void {
    this.pendingBytes += bytes.length;
    this.unfinishedWrites++;
    request.buffer = bytes;
    request.oncomplete = (status) => {
      request.buffer = null;
      if (status < 0) this.fail(status);
      this.endWrite(bytes.length);
    };
    if (typeof request.writeStatus === 'number') request.oncomplete(request.writeStatus);
  }

  protected writeStream(buf: Buffer, start: number, end: number): boolean {
    const { handle, socket } = this;
    if (writeDirectly === null && handle !== null) detectWriteApi(handle);
    const bytes = buf.subarray(start, end);
    let counted = false;
    socket.write(bytes, () => {
      if (counted) this.endWrite(bytes.length);
    });
    if (socket.writableLength === 0) return true;
    counted = true;
    this.unfinishedWrites++;
    this.pendingBytes += bytes.length;
    return false;
  }

  /** A hook for periodic checks in subclasses. Called every second. */
  sweep(): void {}

  /** Closes the connection. The kernel must have accepted all pending bytes. */
  end(): void {
    this.socket.destroy();
  }
}
