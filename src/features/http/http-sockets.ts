/** Passes HTTP connections to the worker's HTTP server, which is loaded only if http-port is set. */
import type { Socket } from 'node:net';
import type { TlsHandshakes } from '../../server/net/tls/tls-handshakes.ts';
import type { HttpWorker } from './command-connection.ts';
import type { HttpPort } from './http-port.ts';

export interface HttpSocketsDeps extends HttpWorker {
  handshakes: TlsHandshakes;
  /** Called when a connection has closed. */
  finished: () => void;
}

/** Performs the TLS handshake first if http-tls is set. `finished` is also called after a failed handshake. */
export class HttpSockets {
  private readonly deps: HttpSocketsDeps;
  private port: Promise<HttpPort> | null = null;

  constructor(deps: HttpSocketsDeps) {
    this.deps = deps;
  }

  /**
   * Loads the HTTP server once. Loading blocks the thread, so call this early to avoid delaying the first connection.
   */
  load(): Promise<HttpPort> {
    this.port ??= import('./http-port.ts').then(({ HttpPort }) => new HttpPort(this.deps));
    return this.port;
  }

  /** Takes ownership of a new, paused socket. */
  adopt(socket: Socket): void {
    const { server, handshakes, finished } = this.deps;
    if (!server.settings.flag('http-tls')) return this.serve(socket);
    handshakes.begin(
      socket,
      { onSecure: (secure) => this.serve(secure), onFailure: finished },
      'http-tls-auth-clients',
    );
  }

  /** Adds a sample to the chart history, if http-port is set. */
  sample(): void {
    if (this.deps.server.settings.number('http-port') !== 0) this.load().then((port) => port.sample());
  }

  private serve(socket: Socket): void {
    socket.on('error', () => socket.destroy());
    socket.on('close', () => this.deps.finished());
    this.load().then((port) => port.adopt(socket));
  }

  /** Closes all connections. */
  close(): void {
    this.port?.then((port) => port.close());
  }
}
