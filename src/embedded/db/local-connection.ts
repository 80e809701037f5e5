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
  /** It is null after the close, because the program may keep its `db` for longer than the server lives. */
  socket: PipeSocket | null;
  private readonly send: (message: ToServer) => void;
  private readonly received: ToClient[] = [];
  private readonly listeners: Partial<Record<string, (bytes?: Buffer) => void>> = {};

  constructor(worker: WorkerThread) {
    // Replies are delivered in a microtask, because the client must not run inside the server.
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

  destroy(): void {
    this.send({ kind: 'close' });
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

/** A DbConnection whose requests a synchronous call can complete, so that the call does not overtake them. */
export class LocalConnection extends DbConnection {
  private readonly local: LocalStream;

  constructor(worker: WorkerThread, db: number, closedError: () => Error) {
    const local = new LocalStream(worker);
    super(local, db, closedError);
    this.local = local;
  }

  /** True if a command of this connection is parked: by a pause, a latch, or until another thread answers. */
  get isParked(): boolean {
    return this.local.socket?.connection?.session.parked === true;
  }

  /** True if a command has begun whose reply needs the event loop, such as SAVE. */
  get awaitsEventLoop(): boolean {
    if (!this.isParked) return false;
    const { spliced, lastCommand } = this.local.socket!.connection!.session;
    return spliced !== null || (lastCommand >= 0 && isAnsweredLater(COMMANDS.byId[lastCommand]));
  }

  /** True if all requests have run. Their replies may still wait for an fsync, which later calls need not do. */
  get hasRunAll(): boolean {
    return this.unsent === null && this.local.socket?.hasInput !== true && (!this.isParked || this.awaitsEventLoop);
  }

  /** Runs buffered requests, and delivers the replies that the server has sent. */
  poll(): void {
    this.local.socket?.runInput();
    this.local.deliver();
  }
}
