/**
 * Is notified of the turns of a transport. A transport moves the bytes of client connections to and from the kernel,
 * through Node.js (node-transport.ts) or io_uring (uring-transport.ts).
 */
import type { Socket } from 'node:net';
import type { MovingTls } from '../threads/routing-messages.ts';
import type { OutputWriter } from './local-socket.ts';
import { releaseHandle } from './node-internals/handles.ts';
import { type ByteSink, isEncrypted, readNow } from './socket-adoption.ts';
import { SocketWriter } from './socket-writer.ts';
import { TlsWriter } from './tls/tls-writer.ts';

export interface TurnListener {
  /** All input that is delivered until `endTurn` has already arrived at this point. */
  beginTurn(): void;
  /** Ends the period opened by `beginTurn`. May be called more than once per turn. */
  endTurn(): void;
}

export const NO_TURN_LISTENER: TurnListener = { beginTurn() {}, endTurn() {} };

/** Performs the socket I/O of a worker's clients. Each worker has one transport. */
export interface Transport {
  /** The value of the setting io-backend that selects this transport. */
  readonly name: 'node' | 'uring';
  /**
   * The total time that the thread has waited for input inside the transport. Node.js counts this as active event loop
   * time.
   */
  readonly waitedMs: number;
  /** The number of waits included in `waitedMs`. */
  readonly waits: number;
  listener: TurnListener;
  /** Starts to read a new, paused socket. `makeSink` returns the receiver of its bytes. */
  adopt(socket: Socket, makeSink: (socket: ClientSocket) => ByteSink): void;
  /** Schedules `run` for after the input that has arrived so far has been processed. */
  afterTurn(run: () => void): void;
  /** Submits all queued writes to the kernel. Call it before the thread does something slow. */
  flush(): void;
  /**
   * Signals that the event loop has pending work, so the transport must not block waiting for input before the loop's
   * next iteration.
   */
  yieldToLoop(): void;
  /** Releases the resources that thread exit would not release. All sockets must be closed. */
  close(): void;
}

/** A socket that is moving to another worker, and the bytes that were received from it but not yet delivered. */
export interface ReleasedSocket {
  readonly handle: object;
  readonly input: readonly Uint8Array[];
  readonly tls?: MovingTls;
}

/** A connection's interface to its client socket. This base class reads and writes through Node.js. */
export class ClientSocket {
  readonly socket: Socket;
  private tlsWriter: TlsWriter | null = null;

  constructor(socket: Socket) {
    this.socket = socket;
  }

  /** True if this is a node:tls socket. */
  get isEncrypted(): boolean {
    return isEncrypted(this.socket);
  }

  get isDestroyed(): boolean {
    return this.socket.destroyed;
  }

  /** Creates the socket's only writer. `onDrain` is called when the kernel has accepted all pending bytes. */
  createWriter(onDrain: () => void): OutputWriter {
    if (this.isEncrypted) return (this.tlsWriter = new TlsWriter(this.socket, onDrain));
    return new SocketWriter(this.socket, onDrain);
  }

  /**
   * Submits any queued write, so that the writer's `pendingBytes` is exact. Before that, the last write may count as
   * accepted although the kernel has not received it.
   */
  flush(): void {}

  /** Ensures that the sink is notified if the client disconnected immediately after sending its last bytes. */
  checkForEnd(): void {}

  /** Resumes reading after ByteSink.onBytes has returned false. */
  resume(): void {
    this.socket.resume();
  }

  /** Reads available bytes into `buf` synchronously, bypassing the event loop. Returns their number. */
  readNow(buf: Buffer): number {
    return readNow(this.socket, buf);
  }

  /**
   * Stops reading and detaches the native handle, so that it can be transferred to another thread. No output may be
   * pending.
   */
  release(): ReleasedSocket {
    return { handle: releaseHandle(this.socket), input: [] };
  }

  destroy(): void {
    if (this.tlsWriter === null) this.socket.destroy();
    else this.tlsWriter.abort();
  }
}

/** The queue of tasks scheduled with Transport.afterTurn. */
export class TurnTasks {
  private queued: (() => void)[] = [];
  private spare: (() => void)[] = [];

  get isEmpty(): boolean {
    return this.queued.length === 0;
  }

  add(task: () => void): void {
    this.queued.push(task);
  }

  /** Runs the queued tasks. Tasks added meanwhile run in the next call. */
  run(): void {
    const { queued } = this;
    if (queued.length === 0) return;
    this.queued = this.spare;
    this.spare = queued;
    for (let i = 0; i < queued.length; i++) queued[i]();
    while (queued.length > 0) queued.pop();
  }
}
