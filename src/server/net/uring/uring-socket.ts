/**
 * A client socket served through io_uring. Node.js still owns its descriptor, and writes the bytes that the kernel does
 * not accept immediately. How input is read depends on the traffic:
 *
 *   short requests    one multishot receive completes repeatedly, into the ring's small buffers
 *   long requests     a poll only reports that input is available, which is then read into the worker's large buffer
 *   several per turn  the same. Clients such as ioredis write each command separately, without waiting for replies. A
 *                     receive would complete once per command, and each completion would cause a separate send
 *
 * Invariant 1: no operation is queued for a descriptor that was closed or has moved, because its number is reused
 *              immediately.
 * Invariant 2: at most one send is queued. If the kernel accepted only part of one send, the next would leave a gap in
 *              the byte stream.
 * Invariant 3: bytes reach the sink in order. `stashed` precedes all other input, and the socket is read directly only
 *              while no receive is active.
 */
import type { Socket } from 'node:net';
import { constants } from 'node:os';
import { RECEIVE_BUFFER_BYTES } from '../../../env/io-uring.ts';
import type { OutputWriter } from '../local-socket.ts';
import { beforeDestroy, socketFd } from '../node-internals/handles.ts';
import type { ByteSink } from '../socket-adoption.ts';
import { SocketWriter } from '../socket-writer.ts';
import { ClientSocket, type ReleasedSocket } from '../transport.ts';
import { MAX_QUEUED_SEND_BYTES, OPERATION, type UringQueue } from './uring-queue.ts';

const { ENOBUFS, ECANCELED } = constants.errno;
const NONE = -1;
/**
 * Input of at least this size switches the socket to direct reads, because one extra system call costs less than a
 * completion per small buffer.
 */
const LONG_INPUT_BYTES = 2 * RECEIVE_BUFFER_BYTES;
/** After this many consecutive short reads, a socket switches back from direct reads to the ring's buffers. */
const SHORT_READS = 8;
/** The number of direct reads after a turn with several completions. Then the socket tries the ring's buffers again. */
const COALESCED_READS = 256;

/**
 * A ClientSocket that occupies a slot in a UringQueue, and passes its input to `sink`. Only the queue's thread may use
 * it.
 */
export class UringSocket extends ClientSocket {
  readonly fd: number;
  /** The socket's index in the queue, which stays reserved until the socket's last operation has completed. */
  readonly slot: number;
  sink: ByteSink | null = null;
  /** The queued send, as a range of the queue's output. */
  sendStart = 0;
  sendEnd = 0;
  private readonly queue: UringQueue;
  private writer: UringWriter | null = null;
  /** The OPERATION that waits for input, or NONE. */
  private reading: number = NONE;
  private isCancelled = false;
  private isPaused = false;
  private hasEnded = false;
  private isDetached = false;
  private directReadsLeft = 0;
  /** The value of UringQueue.deliveries at the last completion that delivered bytes. */
  private lastDelivery = -1;
  /** True if the active receive operation has delivered bytes. */
  private hasReceived = false;
  /** The result (0 or a negated errno) of a stashed completion that ends the input after the stashed bytes, or null. */
  private stashedEnd: number | null = null;
  /**
   * True for Unix sockets, which use single-shot receives: some kernels never report EOF to a multishot receive on a
   * Unix socket if the EOF arrives together with data.
   */
  readonly receivesOnce: boolean;
  /** Input that arrived while it could not be delivered. It never exceeds the total size of the ring's buffers. */
  private readonly stashed: Buffer[] = [];

  constructor(socket: Socket, queue: UringQueue) {
    super(socket);
    this.queue = queue;
    this.fd = socketFd(socket);
    this.receivesOnce = socket.remoteFamily === undefined;
    this.slot = queue.add(this);
    // Hook into the socket's destruction, because Node.js and the writer may also destroy the socket directly.
    beforeDestroy(socket, () => {
      this.detach();
      queue.yieldToLoop();
    });
  }

  // ---- output

  override createWriter(onDrain: () => void): OutputWriter {
    return (this.writer = new UringWriter(this.socket, onDrain, this));
  }

  override flush(): void {
    if (this.sendEnd !== 0) this.queue.submit();
  }

  /**
   * Queues a send on the ring. Returns true if it was queued or is unnecessary, and false if the caller must write
   * through Node.js.
   */
  trySend(buf: Buffer, start: number, end: number): boolean {
    // Submit first if this socket already has a send queued, or before a long write, so that it does not overtake
    // earlier replies to other clients.
    if (this.sendEnd !== 0 || end - start > MAX_QUEUED_SEND_BYTES) this.queue.submit();
    if (end - start > MAX_QUEUED_SEND_BYTES || this.writer!.pendingBytes > 0) return false;
    this.queue.ensureCapacity(end - start);
    if (!this.isDetached && end > start) this.queue.send(this, buf, start, end);
    return true;
  }

  /**
   * Writes the remainder of a partial send through Node.js. If the send failed, that write encounters the same error
   * and handles it.
   */
  sendRest(rest: Buffer): void {
    this.writer!.writeByNode(rest, 0, rest.length);
  }

  /**
   * Yields to the event loop after a write stayed pending, because Node.js starts polling a full socket only in its
   * next iteration.
   */
  recordPendingWrite(): void {
    this.queue.yieldToLoop();
  }

  // ---- input

  override resume(): void {
    this.isPaused = false;
    if (this.stashed.length === 0) this.continueReading();
  }

  /**
   * Handles a completion of the socket's receive or poll operation. For a receive, a positive `result` is the number of
   * bytes at buf[start].
   */
  onInput(operation: number, result: number, isLast: boolean, buf: Buffer, start: number): void {
    if (isLast) this.recordLastCompletion();
    if (this.stashed.length > 0) this.deliverStashed();
    if (this.isDetached) return;
    if (operation === OPERATION.receive && result > 0) {
      this.hasReceived = true;
      if (result >= LONG_INPUT_BYTES) this.directReadsLeft = SHORT_READS;
      else if (this.lastDelivery === this.queue.deliveries) this.directReadsLeft = COALESCED_READS;
      this.lastDelivery = this.queue.deliveries;
      // Cancel the receive only if the socket was already paused, or switches to direct reads. Most pauses end before
      // the client sends more, and cost nothing if the receive stays active.
      const mustStop = this.isPaused || this.directReadsLeft > 0;
      this.isPaused = !this.sink!.onBytes(buf, start, start + result, start);
      if (mustStop) this.cancel();
    } else if (result > 0 || result === -ENOBUFS) this.readDirectly();
    else if (result !== -ECANCELED) this.end(result);
    if (this.reading === NONE) this.continueReading();
  }

  /**
   * Stashes a completion that cannot be handled now, and cancels further reading. `bytes` is the received data, if any.
   */
  stash(result: number, bytes: Buffer | null, isLast: boolean): void {
    if (isLast) this.recordLastCompletion();
    if (bytes !== null) this.stashed.push(Buffer.from(bytes));
    else if (result <= 0 && result !== -ECANCELED && result !== -ENOBUFS) this.stashedEnd = result;
    this.cancel();
  }

  /** Delivers the input that `stash` has stored, and resumes reading. */
  catchUp(): void {
    this.deliverStashed();
    if (this.stashedEnd !== null && !this.isDetached) this.end(this.stashedEnd);
    this.continueReading();
  }

  private deliverStashed(): void {
    while (this.stashed.length > 0 && !this.isDetached) {
      const bytes = this.stashed.shift()!;
      this.isPaused = !this.sink!.onBytes(bytes, 0, bytes.length, 0);
    }
  }

  private readDirectly(): void {
    if (this.isPaused) return;
    const { queue } = this;
    const bytes = queue.readDirectly(this.fd);
    // After a failed read, switch back to a receive, which reports the actual error.
    if (bytes < 0) this.directReadsLeft = 0;
    if (bytes === 0) this.end(0);
    if (bytes <= 0) return;
    this.directReadsLeft = Math.max(this.directReadsLeft - 1, bytes >= LONG_INPUT_BYTES ? SHORT_READS : 0);
    this.isPaused = !this.sink!.onBytes(queue.readBuffer, queue.readStart, queue.readStart + bytes, 0);
  }

  /**
   * Handles the end of the input: `result` is 0 for EOF, or a negated errno. On an error the sink is closed
   * immediately, or a blocked client could still be served an element.
   */
  private end(result: number): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    if (result === 0) return this.sink!.onEnd();
    this.sink!.onClose();
    this.destroy();
  }

  /**
   * Restarts the receive. A multishot receive misses a connection reset that arrives together with data, but a new
   * receive reports it.
   */
  override checkForEnd(): void {
    if (this.hasReceived) this.cancel();
  }

  private continueReading(): void {
    this.queue.ensureCapacity(0);
    if (this.reading !== NONE || this.isPaused || this.hasEnded || this.isDetached || this.stashed.length > 0) return;
    this.reading = this.directReadsLeft > 0 ? OPERATION.awaitInput : OPERATION.receive;
    this.queue.read(this, this.reading);
  }

  private cancel(): void {
    if (this.reading === NONE || this.isCancelled) return;
    this.isCancelled = true;
    this.queue.cancel(this.slot, this.reading);
  }

  private recordLastCompletion(): void {
    this.reading = NONE;
    this.isCancelled = this.hasReceived = false;
    if (this.isDetached) this.queue.remove(this);
  }

  override readNow(buf: Buffer): number {
    this.queue.stashArrivals();
    if (this.stashed.length === 0) return this.reading === OPERATION.receive ? 0 : super.readNow(buf);
    let end = 0;
    while (this.stashed.length > 0 && end < buf.length) {
      const bytes = this.stashed.shift()!;
      const copied = bytes.copy(buf, end);
      if (copied < bytes.length) this.stashed.unshift(bytes.subarray(copied));
      end += copied;
    }
    return end;
  }

  // ---- closing

  override release(): ReleasedSocket {
    this.cancel();
    this.queue.stashArrivals();
    while (this.reading !== NONE) this.queue.stashArrivals(true);
    this.detach();
    const input = this.stashed.splice(0);
    return { handle: super.release().handle, input };
  }

  /**
   * Cancels reading and submits everything queued for the descriptor, before it is closed or moved. The kernel closes
   * the connection only once its receive is cancelled.
   */
  private detach(): void {
    if (this.isDetached) return;
    this.isDetached = true;
    this.cancel();
    this.queue.submit();
    if (this.reading === NONE) this.queue.remove(this);
  }
}

/**
 * Queues short writes on the ring. They optimistically count as accepted by the kernel, which is almost always what
 * happens.
 */
class UringWriter extends SocketWriter {
  private readonly owner: UringSocket;

  constructor(socket: Socket, onDrain: () => void, owner: UringSocket) {
    super(socket, onDrain);
    this.owner = owner;
  }

  override write(buf: Buffer, start: number, end: number): boolean {
    return this.owner.trySend(buf, start, end) || this.writeByNode(buf, start, end);
  }

  /** Like `write`, but through Node.js instead of io_uring. */
  writeByNode(buf: Buffer, start: number, end: number): boolean {
    const isReusable = super.write(buf, start, end);
    if (this.pendingBytes > 0) this.owner.recordPendingWrite();
    return isReusable;
  }
}
