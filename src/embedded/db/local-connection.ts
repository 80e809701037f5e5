/** A connection of `db.async` on the thread of the server. */
import { COMMANDS } from '../../features/list.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { asBuffer, type ToClient, type ToServer } from '../adapters/pipe-messages.ts';
import { PipeSocket } from '../adapters/pipe-socket.ts';
import { isAnsweredLater } from './command-forms.ts';
import { type ByteStream, DbConnection } from './db-connection.ts';
import { makeOwnClient } from './own-client.ts';

/** The client's end of a PipeSocket. Unlike a Duplex, it can make progress without the event loop. */
class LocalStream implements ByteStream {
  /** Null after the connection has closed, because the application may retain its `db` after the server has stopped. */
  socket: PipeSocket | null;
  private readonly send: (message: ToServer) => void;
  private readonly received: ToClient[] = [];
  private readonly listeners: Partial<Record<string, (bytes?: Buffer) => void>> = {};

  constructor(worker: WorkerThread) {
    // Deliver replies in a microtask, because client code must not run on the server's call stack.
    this.socket = new PipeSocket(worker, {
      send: (message) => void (this.received.push(message) === 1 && Promise.resolve().then(this.deliver)),
    });
    if (this.socket.connection !== null) makeOwnClient(this.socket.connection.session);
    this.send = worker.host.guard((message: ToServer) => this.socket?.receive(message), undefined);
  }

  on(event: string, listener: (value: never) => void): void {
    this.listeners[event] = listener as (bytes?: Buffer) => void;
  }

  write(bytes: Buffer): void {
    this.send({ kind: 'bytes', bytes });
  }

  end(): void {
    this.send({ kind: 'end' });
  }

  destroy(): void {
    this.send({ kind: 'cancel' });
  }

  readonly deliver = (): void => {
    for (const message of this.received.splice(0)) {
      if (message.kind === 'close') {
        this.socket = null;
        this.listeners['close']?.();
      }
      if (message.kind !== 'bytes') continue;
      this.send({ kind: 'credit', bytes: message.bytes.length });
      this.listeners['data']?.(asBuffer(message.bytes));
    }
  };
}

/**
 * A DbConnection that can be driven synchronously. A synchronous call first completes its pending requests, so that the
 * call does not overtake them.
 */
export class LocalConnection extends DbConnection {
  private readonly local: LocalStream;

  constructor(worker: WorkerThread, db: number, closedError: () => Error) {
    const local = new LocalStream(worker);
    super(local, db, closedError);
    this.local = local;
  }

  /**
   * True if a command of this connection is parked: waiting for a pause to end, for a latch, or for another thread's
   * response.
   */
  get isParked(): boolean {
    return this.local.socket?.connection?.session.parked === true;
  }

  /** True if a command has started that cannot complete without the event loop, such as SAVE. */
  get awaitsEventLoop(): boolean {
    if (!this.isParked) return false;
    const { spliced, lastCommand } = this.local.socket!.connection!.session;
    return spliced !== null || (lastCommand >= 0 && isAnsweredLater(COMMANDS.byId[lastCommand]));
  }

  /**
   * True if all requests have been executed. Their replies may still be waiting for an fsync, but later calls need not
   * wait for it.
   */
  get hasRunAll(): boolean {
    return this.unsent === null && this.local.socket?.hasInput !== true && (!this.isParked || this.awaitsEventLoop);
  }

  /** Runs buffered requests, and delivers the replies that the server has sent. */
  poll(): void {
    this.local.socket?.runInput();
    this.local.deliver();
  }
}
