/** The server end of an in-process connection (pipe-messages.ts). */
import { heldByMe } from '../../../native-free-shm/sync/latch-watch.ts';
import type { Connection } from '../../server/net/connection.ts';
import { LocalSocket } from '../../server/net/local-socket.ts';
import { OutputQueue } from '../../server/net/output-queue.ts';
import { TOO_MANY } from '../../server/net/refused-connections.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { asBuffer, CREDIT_BYTES, type ToClient, type ToServer, WINDOW_BYTES } from './pipe-messages.ts';

/** The server's handle for exchanging messages with the client. */
export interface ClientLink {
  /** Must not run client code synchronously. */
  send(message: ToClient): void;
  /** Synchronously returns a pending message, if there is one. Called during a slow script, to receive SCRIPT KILL. */
  poll?(): ToServer | undefined;
}

/** Emulates the socket of one client, on the worker's thread. Buffers any output that exceeds the client's credit. */
export class PipeSocket extends LocalSocket {
  private readonly client: ClientLink;
  private readonly worker: WorkerThread;
  /** Null after the connection has closed, or if it was rejected. */
  connection: Connection | null = null;
  /** The output that does not fit into the window. */
  private readonly output = new OutputQueue();
  private creditBytes = WINDOW_BYTES;
  /** The number of bytes received from the client for which no credit has been returned yet. */
  private takenBytes = 0;
  /** Messages that arrived while this thread was executing a command. */
  private readonly deferred: ToServer[] = [];

  /** Opens the connection. If `maxclients` is reached, sends the usual error and closes, as for a TCP client. */
  constructor(worker: WorkerThread, client: ClientLink) {
    super();
    this.client = client;
    this.worker = worker;
    this.connection = worker.clients.openInProcess(this);
    if (this.connection !== null) return;
    client.send({ kind: 'bytes', bytes: Buffer.from(TOO_MANY) });
    client.send({ kind: 'close' });
  }

  /**
   * Handles a message from the client. Commands run synchronously, unless this thread is already executing a command.
   */
  receive(message: ToServer): void {
    if (this.deferred.length > 0 || heldByMe(this.worker.access.latches) >= 0) this.defer(message);
    else this.handle(message);
  }

  /** True if the server has received input that it has not executed yet. */
  get hasInput(): boolean {
    return this.deferred.length > 0 || this.connection?.hasInput === true;
  }

  /** Runs buffered input now, instead of in a later event loop iteration. No latch may be held. */
  runInput(): void {
    this.handleDeferred();
    this.connection?.resume();
  }

  private defer(message: ToServer): void {
    if (this.deferred.push(message) === 1) this.worker.host.soon(this.handleDeferred);
  }

  private readonly handleDeferred = (): void => {
    for (let next = this.deferred.shift(); next !== undefined; next = this.deferred.shift()) this.handle(next);
  };

  private handle(message: ToServer): void {
    const { connection } = this;
    if (connection === null) return;
    if (message.kind === 'bytes') {
      this.takenBytes += message.bytes.length;
      if (connection.onBytes(asBuffer(message.bytes), 0, message.bytes.length)) this.resume();
      // Deliver pub/sub messages together with the reply. Tests written for a mock expect them as soon as PUBLISH
      // returns.
      this.worker.pushes.catchUp();
    } else if (message.kind === 'credit') this.addCredit(message.bytes);
    else if (message.kind === 'end') connection.onEnd();
    else if (message.kind === 'cancel') connection.close();
    else {
      this.destroy();
      connection.onClose();
    }
  }

  override readNow(buf: Buffer): number {
    const message = this.deferred.length === 0 ? this.client.poll?.() : undefined;
    if (message === undefined) return 0;
    if (message.kind !== 'bytes' || message.bytes.length > buf.length) {
      this.defer(message);
      return 0;
    }
    buf.set(message.bytes);
    this.takenBytes += message.bytes.length;
    this.resume();
    return message.bytes.length;
  }

  resume(): void {
    if (this.takenBytes < CREDIT_BYTES || this.connection === null) return;
    this.client.send({ kind: 'credit', bytes: this.takenBytes });
    this.takenBytes = 0;
  }

  write(buf: Buffer, start: number, end: number): boolean {
    if (this.connection === null) return true;
    // Sending directly cannot reorder output, because the credit is 0 whenever output is queued.
    const sentEnd = Math.min(end, start + this.creditBytes);
    if (sentEnd > start) this.sendCopy(buf.subarray(start, sentEnd));
    if (sentEnd === end) return true;
    this.pendingBytes += end - sentEnd;
    return this.output.add(buf, sentEnd, end);
  }

  private addCredit(bytes: number): void {
    const { output } = this;
    this.creditBytes += bytes;
    if (output.bytes === 0) return;
    while (output.bytes > 0 && this.creditBytes > 0) this.sendCopy(output.take(this.creditBytes));
    this.pendingBytes = output.bytes;
    if (output.bytes === 0) this.onDrain();
  }

  private sendCopy(bytes: Buffer): void {
    this.creditBytes -= bytes.length;
    this.client.send({ kind: 'bytes', bytes: Buffer.from(bytes) });
  }

  destroy(): void {
    if (this.connection === null) return;
    this.connection = null;
    this.client.send({ kind: 'close' });
  }
}
