/**
 * How the bytes of client connections get to and from the kernel: through Node.js (node-transport.ts), or through
 * io_uring (uring-transport.ts).
 */
import type { Socket } from 'node:net';
import type { MovingTls } from '../threads/routing-messages.ts';
import type { OutputWriter } from './local-socket.ts';
import { releaseHandle } from './node-internals/handles.ts';
import { type ByteSink, isEncrypted, readNow } from './socket-adoption.ts';
import { SocketWriter } from './socket-writer.ts';
import { TlsWriter } from './tls/tls-writer.ts';

export interface TurnListener {
  /** Called after the calls of ByteSink.lookAhead. All input that is passed on until `endTurn` has arrived by now. */
  beginTurn(): void;
  /** It may be called more than once for a turn. */
  endTurn(): void;
}

export const NO_TURN_LISTENER: TurnListener = { beginTurn() {}, endTurn() {} };

/** Each worker has one. */
export interface Transport {
  /** The value of the setting io-backend that stands for it. */
  readonly name: 'node' | 'uring';
  /** The time that the thread has waited here for input. Node.js counts it as active time. */
  readonly waitedMs: number;
  /** The number of those waits. */
  readonly waits: number;
  listener: TurnListener;
  /** Starts to read a new, paused socket. `makeSink` returns the receiver of its bytes. */
  adopt(socket: Socket, makeSink: (socket: ClientSocket) => ByteSink): void;
  /** Runs `run` when the input that has arrived so far has been served. */
  afterTurn(run: () => void): void;
  /** Gives the kernel all writes so far. Call it before the thread does something slow. */
  flush(): void;
  /** Reports that the event loop has work, so the transport must not wait for input before its next iteration. */
  yieldToLoop(): void;
  /** Frees what the end of the thread would not. All sockets must be closed. */
  close(): void;
}

/** A socket that leaves its worker, and the bytes that were received from it but not passed on. */
export interface ReleasedSocket {
  readonly handle: object;
  readonly input: readonly Uint8Array[];
  readonly tls?: MovingTls;
}

/** The socket of a client, as its connection uses it. Node.js reads and writes it. */
export class ClientSocket {
  readonly socket: Socket;
  private tlsWriter: TlsWriter | null = null;

  constructor(socket: Socket) {
    this.socket = socket;
  }

  /** True if node:tls encrypts it. */
  get isEncrypted(): boolean {
    return isEncrypted(this.socket);
  }

  get isDestroyed(): boolean {
    return this.socket.destroyed;
  }

  /** Returns the socket's only writer. `onDrain` is called when the kernel has taken all pending bytes. */
  createWriter(onDrain: () => void): OutputWriter {
    if (this.isEncrypted) return (this.tlsWriter = new TlsWriter(this.socket, onDrain));
    return new SocketWriter(this.socket, onDrain);
  }

  /**
   * Makes the `pendingBytes` of its writer exact: until then, the last write may count as taken although the kernel has
   * not seen it.
   */
  flush(): void {}

  /** Ensures that the sink learns of it if the client has gone right after its last bytes. */
  checkForEnd(): void {}

  /** Reads again, after ByteSink.onBytes has returned false. */
  resume(): void {
    this.socket.resume();
  }

  /** Fills `buf` with bytes that have arrived, without the event loop. Returns their number. */
  readNow(buf: Buffer): number {
    return readNow(this.socket, buf);
  }

  /** Stops reading, so that the socket can go to another thread. Nothing may be pending. */
  release(): ReleasedSocket {
    return { handle: releaseHandle(this.socket), input: [] };
  }

  destroy(): void {
    if (this.tlsWriter === null) this.socket.destroy();
    else this.tlsWriter.abort();
  }
}

/** The tasks of Transport.afterTurn. */
export class TurnTasks {
  private queued: (() => void)[] = [];
  private spare: (() => void)[] = [];

  get isEmpty(): boolean {
    return this.queued.length === 0;
  }

  add(task: () => void): void {
    this.queued.push(task);
  }

  /** Runs the tasks so far. Those that they add wait for the next call. */
  run(): void {
    const { queued } = this;
    if (queued.length === 0) return;
    this.queued = this.spare;
    this.spare = queued;
    for (let i = 0; i < queued.length; i++) queued[i]();
    while (queued.length > 0) queued.pop();
  }
}
