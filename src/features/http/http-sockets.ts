/** Gives HTTP connections to the worker's HTTP server, which is only loaded if there is an HTTP port. */
import type { Socket } from 'node:net';
import type { TlsHandshakes } from '../../server/net/tls/tls-handshakes.ts';
import type { HttpWorker } from './command-connection.ts';
import type { HttpPort } from './http-port.ts';

export interface HttpSocketsDeps extends HttpWorker {
  handshakes: TlsHandshakes;
  /** This is called when a connection has ended. */
  finished: () => void;
}

/** Does the TLS handshake first if http-tls is set. It calls `finished` for a failed handshake, too. */
export class HttpSockets {
  private readonly deps: HttpSocketsDeps;
  private port: Promise<HttpPort> | null = null;

  constructor(deps: HttpSocketsDeps) {
    this.deps = deps;
  }

  /** Loads the server, so that the first connection finds it. That takes time in which the thread does nothing else. */
  load(): Promise<HttpPort> {
    this.port ??= import('./http-port.ts').then(({ HttpPort }) => new HttpPort(this.deps));
    return this.port;
  }

  /** Takes over a new, paused socket. */
  adopt(socket: Socket): void {
    const { server, handshakes, finished } = this.deps;
    if (!server.settings.flag('http-tls')) return this.serve(socket);
    handshakes.begin(
      socket,
      { onSecure: (secure) => this.serve(secure), onFailure: finished },
      'http-tls-auth-clients',
    );
  }

  /** Adds a sample to the history of the charts, if there is an HTTP port. */
  sample(): void {
    if (this.deps.server.settings.number('http-port') !== 0) this.load().then((port) => port.sample());
  }

  private serve(socket: Socket): void {
    socket.on('error', () => socket.destroy());
    socket.on('close', () => this.deps.finished());
    this.load().then((port) => port.adopt(socket));
  }

  /** Ends all connections. */
  close(): void {
    this.port?.then((port) => port.close());
  }
}
