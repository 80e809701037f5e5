/**
 * Lets ioredis 5 and 6 use connections without a socket, through their option `Connector`. Nothing here imports
 * ioredis.
 */
import type { Duplex } from 'node:stream';
import { clearTimeout, setTimeout } from '../../env/real-time.ts';
import type { IoredisOptions, SkeinServer } from '../program-api.ts';

/** The options of a client, as far as a connector needs them. */
export interface ConnectorOptions {
  disconnectTimeout?: number;
}

/**
 * Returns options for `new Redis(…)` of ioredis, or for the `connection` of BullMQ. The client then uses no socket,
 * nor do its duplicates and reconnections.
 */
export function ioredisOptions(server: Pick<SkeinServer, 'connect'>): IoredisOptions {
  return { Connector: connectorClass(() => server.connect()) };
}

/** Returns the class of which each client makes one object. If `open` fails, the client reports the error and ends. */
export function connectorClass(open: () => Duplex | Promise<Duplex>): IoredisOptions['Connector'] {
  class Connector {
    private readonly disconnectTimeout: number;
    private stream: Duplex | null = null;
    private isWanted = false;

    constructor(options: unknown) {
      this.disconnectTimeout = (options as ConnectorOptions).disconnectTimeout ?? 2000;
    }

    /** Accepts any server. Only Sentinel's connector looks at its role. */
    check(): boolean {
      return true;
    }

    async connect(): Promise<Duplex> {
      this.isWanted = true;
      this.stream = null;
      const stream = await open();
      if (this.isWanted) return (this.stream = asConnectingSocket(stream));
      stream.destroy();
      // ioredis knows this text, and does not report it as a failure.
      throw new Error('Connection is closed.');
    }

    disconnect(): void {
      const { stream } = this;
      this.isWanted = false;
      if (stream === null || stream.destroyed) return;
      const timer = setTimeout(() => stream.destroy(), this.disconnectTimeout).unref();
      stream.once('close', () => clearTimeout(timer));
      stream.end();
    }
  }
  return Connector as IoredisOptions['Connector'];
}

/**
 * Adds what ioredis expects of a socket. It begins as one that still connects: with a connected one ioredis would wait
 * for `process.nextTick`, which Jest's fake timers hold back.
 */
function asConnectingSocket(stream: Duplex): Duplex {
  // A server that has joined another process gives a real socket.
  if ('connecting' in stream) return stream;
  // There is no network to tune, no connecting that could time out, and no handle that keeps the process alive.
  const same = (): Duplex => stream;
  const methods = { setNoDelay: same, setKeepAlive: same, setTimeout: same, ref: same, unref: same };
  const socket = Object.assign(stream, methods, { connecting: true });
  const connect = (): void => {
    socket.connecting = false;
    if (!socket.writable) return;
    // A client with the option `tls` waits for the second event.
    socket.emit('connect');
    socket.emit('secureConnect');
  };
  // ioredis adds all its listeners in one piece.
  socket.once('newListener', () => void Promise.resolve().then(connect));
  return socket;
}
