/**
 * A client's socket on io_uring. Node.js still owns its descriptor, and writes what the kernel does not take at once.
 *
 *   short requests   one receive completes again and again, into the ring's small buffers
 *   long requests    the ring only reports that there is input, which is then read into the worker's large buffer
 *   several a turn   the same. Clients such as ioredis write each command by itself, without waiting for replies. A
 *                    receive would complete for each of them, and each completion would get a send of its own
 *
 * Invariant 1: no operation is queued for a descriptor that is closed or has moved, because its number is used again at
 *              once.
 * Invariant 2: at most one send is queued. If the kernel took only a part of one, the next would leave a gap in the
 *              stream.
 * Invariant 3: bytes reach the sink in their order. `kept` comes before all others, and the socket is read directly
 *              only while no receive runs.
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
/** From this many bytes at once, one more system call costs less than a completion for each small buffer. */
const LONG_INPUT_BYTES = 2 * RECEIVE_BUFFER_BYTES;
/** After this many short reads in a row, a socket goes back to the ring's buffers. */
const SHORT_READS = 8;
/** The number of direct reads after a turn with several completions. Then the socket tries the ring's buffers again. */
const COALESCED_READS = 256;

/** Takes a slot of the queue, and passes its input to `sink`. Only the thread of that queue may use it. */
export class UringSocket extends ClientSocket {
  readonly fd: number;
  /** Its index in the queue, which stays taken until its last operation has completed. */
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
  /** UringQueue.deliveries at the last completion that has brought bytes. */
  private lastDelivery = -1;
  /** True if the running receive has brought bytes. */
  private hasReceived = false;
  /** The result of a receive that ended the input after the kept bytes, or null. */
  private keptEnd: number | null = null;
  /** Some kernels never report the end of a Unix socket to a receive that goes on, if it comes together with bytes. */
  readonly receivesOnce: boolean;
  /** Input that arrived when it could not be passed on. It is never more than the ring's buffers hold. */
  private readonly kept: Buffer[] = [];

  constructor(socket: Socket, queue: UringQueue) {
    super(socket);
    this.queue = queue;
    this.fd = socketFd(socket);
    this.receivesOnce = socket.remoteFamily === undefined;
    this.slot = queue.add(this);
    // Node.js and the writer destroy the socket, too.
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

  /** Queues a send, unless Node.js has to do it. Returns true if it is queued or no longer needed. */
  trySend(buf: Buffer, start: number, end: number): boolean {
    // What was written to other clients before stays in front of a long write.
    if (this.sendEnd !== 0 || end - start > MAX_QUEUED_SEND_BYTES) this.queue.submit();
    if (end - start > MAX_QUEUED_SEND_BYTES || this.writer!.pendingBytes > 0) return false;
    this.queue.makeRoom(end - start);
    if (!this.isDetached && end > start) this.queue.send(this, buf, start, end);
    return true;
  }

  /**
   * Takes the bytes of a send that the kernel has not taken. If the send has failed, Node.js meets the error again and
   * closes the socket.
   */
  sendRest(rest: Buffer): void {
    this.writer!.writeByNode(rest, 0, rest.length);
  }

  /** Node.js begins to watch a full socket only in its next iteration. */
  recordPendingWrite(): void {
    this.queue.yieldToLoop();
  }

  // ---- input

  override resume(): void {
    this.isPaused = false;
    if (this.kept.length === 0) this.continueReading();
  }

  /**
   * Handles a completion of the operation that waits for input. A positive result of a receive counts the bytes at
   * buf[start].
   */
  onInput(operation: number, result: number, isLast: boolean, buf: Buffer, start: number): void {
    if (isLast) this.recordLastCompletion();
    if (this.kept.length > 0) this.passKept();
    if (this.isDetached) return;
    if (operation === OPERATION.receive && result > 0) {
      this.hasReceived = true;
      if (result >= LONG_INPUT_BYTES) this.directReadsLeft = SHORT_READS;
      else if (this.lastDelivery === this.queue.deliveries) this.directReadsLeft = COALESCED_READS;
      this.lastDelivery = this.queue.deliveries;
      // Most pauses end before the client sends more, and cost nothing if the receive goes on.
      const mustStop = this.isPaused || this.directReadsLeft > 0;
      this.isPaused = !this.sink!.onBytes(buf, start, start + result, start);
      if (mustStop) this.cancel();
    } else if (result > 0 || result === -ENOBUFS) this.readDirectly();
    else if (result !== -ECANCELED) this.end(result);
    if (this.reading === NONE) this.continueReading();
  }

  /** Keeps a completion that cannot be handled now. `bytes` are those that it has brought. */
  keep(result: number, bytes: Buffer | null, isLast: boolean): void {
    if (isLast) this.recordLastCompletion();
    if (bytes !== null) this.kept.push(Buffer.from(bytes));
    else if (result <= 0 && result !== -ECANCELED && result !== -ENOBUFS) this.keptEnd = result;
    this.cancel();
  }

  /** Passes on what `keep` has kept, and reads again. */
  catchUp(): void {
    this.passKept();
    if (this.keptEnd !== null && !this.isDetached) this.end(this.keptEnd);
    this.continueReading();
  }

  private passKept(): void {
    while (this.kept.length > 0 && !this.isDetached) {
      const bytes = this.kept.shift()!;
      this.isPaused = !this.sink!.onBytes(bytes, 0, bytes.length, 0);
    }
  }

  private readDirectly(): void {
    if (this.isPaused) return;
    const { queue } = this;
    const bytes = queue.readDirectly(this.fd);
    // After a failure the next receive finds out what is wrong.
    if (bytes < 0) this.directReadsLeft = 0;
    if (bytes === 0) this.end(0);
    if (bytes <= 0) return;
    this.directReadsLeft = Math.max(this.directReadsLeft - 1, bytes >= LONG_INPUT_BYTES ? SHORT_READS : 0);
    this.isPaused = !this.sink!.onBytes(queue.readBuffer, queue.readStart, queue.readStart + bytes, 0);
  }

  /**
   * Handles the end of the input: `result` is 0, or a negated errno. The sink hears of an error at once, or a blocked
   * client would be served.
   */
  private end(result: number): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    if (result === 0) return this.sink!.onEnd();
    this.sink!.onClose();
    this.destroy();
  }

  /** A receive that goes on misses a reset which comes together with bytes. A new one meets it. */
  override checkForEnd(): void {
    if (this.hasReceived) this.cancel();
  }

  private continueReading(): void {
    this.queue.makeRoom(0);
    if (this.reading !== NONE || this.isPaused || this.hasEnded || this.isDetached || this.kept.length > 0) return;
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
    this.queue.keepArrivals();
    if (this.kept.length === 0) return this.reading === OPERATION.receive ? 0 : super.readNow(buf);
    let end = 0;
    while (this.kept.length > 0 && end < buf.length) {
      const bytes = this.kept.shift()!;
      const copied = bytes.copy(buf, end);
      if (copied < bytes.length) this.kept.unshift(bytes.subarray(copied));
      end += copied;
    }
    return end;
  }

  // ---- end

  override release(): ReleasedSocket {
    this.cancel();
    this.queue.keepArrivals();
    while (this.reading !== NONE) this.queue.keepArrivals(true);
    this.detach();
    const input = this.kept.splice(0);
    return { handle: super.release().handle, input };
  }

  /**
   * Starts everything that is queued for the descriptor. The kernel closes the connection only when its receive is
   * cancelled.
   */
  private detach(): void {
    if (this.isDetached) return;
    this.isDetached = true;
    this.cancel();
    this.queue.submit();
    if (this.reading === NONE) this.queue.remove(this);
  }
}

/** Queues short writes. They count as taken by the kernel, which nearly always comes true. */
class UringWriter extends SocketWriter {
  private readonly owner: UringSocket;

  constructor(socket: Socket, onDrain: () => void, owner: UringSocket) {
    super(socket, onDrain);
    this.owner = owner;
  }

  override write(buf: Buffer, start: number, end: number): boolean {
    return this.owner.trySend(buf, start, end) || this.writeByNode(buf, start, end);
  }

  /** Works like `write`, without the ring. */
  writeByNode(buf: Buffer, start: number, end: number): boolean {
    const isReusable = super.write(buf, start, end);
    if (this.pendingBytes > 0) this.owner.recordPendingWrite();
    return isReusable;
  }
}
