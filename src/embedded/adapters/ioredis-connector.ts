/**
 * Connects ioredis 5 and 6 to an embedded server without a socket, through the ioredis option `Connector`. This module
 * does not import ioredis.
 */
import type { Duplex } from 'node:stream';
import { clearTimeout, setTimeout } from '../../env/real-time.ts';
import type { IoredisOptions, SkeinServer } from '../program-api.ts';

/** The ioredis client options that the connector uses. */
export interface ConnectorOptions {
  disconnectTimeout?: number;
}

/**
 * Returns options that connect an ioredis 5 or 6 client to `server` without a socket. Pass them to `new Redis()`, or as
 * the `connection` option of BullMQ. Duplicates and reconnections of the client also use no socket.
 *
 * @example
 * const server = await createServer({ port: false });
 * const client = new Redis({ ...ioredisOptions(server), db: 1 });
 * await client.set('greeting', 'hello');
 */
export function ioredisOptions(server: Pick<SkeinServer, 'connect'>): IoredisOptions {
  return { Connector: connectorClass(() => server.connect()) };
}

/**
 * Returns an ioredis connector class, which each client instantiates once. If `open` fails, the client reports the
 * error and closes.
 */
export function connectorClass(open: () => Duplex | Promise<Duplex>): IoredisOptions['Connector'] {
  class Connector {
    private readonly disconnectTimeout: number;
    private stream: Duplex | null = null;
    private isWanted = false;

    constructor(options: unknown) {
      this.disconnectTimeout = (options as ConnectorOptions).disconnectTimeout ?? 2000;
    }

    /** Accepts any server. Only ioredis's Sentinel connector checks the server's role. */
    check(): boolean {
      return true;
    }

    async connect(): Promise<Duplex> {
      this.isWanted = true;
      this.stream = null;
      const stream = await open();
      if (this.isWanted) return (this.stream = asConnectingSocket(stream));
      stream.destroy();
      // ioredis recognizes this exact message and does not report it as a failure.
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
 * Adds the socket methods that ioredis expects to `stream`. The stream starts in the `connecting` state, because for an
 * already connected socket ioredis waits for `process.nextTick`, which Jest's fake timers suspend.
 */
function asConnectingSocket(stream: Duplex): Duplex {
  // In a joined process, `server.connect()` already returns a real socket.
  if ('connecting' in stream) return stream;
  // These methods do nothing: there are no TCP options, no connect timeout, and no handle that keeps the process alive.
  const same = (): Duplex => stream;
  const methods = { setNoDelay: same, setKeepAlive: same, setTimeout: same, ref: same, unref: same };
  const socket = Object.assign(stream, methods, { connecting: true });
  const connect = (): void => {
    socket.connecting = false;
    if (!socket.writable) return;
    // A client with the `tls` option waits for 'secureConnect' instead of 'connect'.
    socket.emit('connect');
    socket.emit('secureConnect');
  };
  // ioredis adds all its listeners synchronously, so they are all registered one microtask after the first.
  socket.once('newListener', () => void Promise.resolve().then(connect));
  return socket;
}
