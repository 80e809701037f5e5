/**
 * Sends an error to rejected connections, on the acceptor. Some connections must be read first, because they need a TLS
 * handshake or may be a liveness probe.
 *
 * Invariant 1: at most MAX_REFUSED rejected connections are open, so a connection flood cannot exhaust the file
 *              descriptors.
 * Invariant 2: a flood displaces its own connections, not a probe that differs from the flood in client address, in
 *              server port, or in whether it has sent data.
 */
import type { Socket } from 'node:net';
import { allPorts, FEATURE_PORTS, type PortKind } from '../../config/listeners.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Host } from '../../env/host.ts';
import { closeWith, TOO_MANY } from '../net/refused-connections.ts';
import type { TlsHandshakes } from '../net/tls/tls-handshakes.ts';
import { MAX_REFUSED } from '../threads/open-files.ts';

const MAX_WAIT_MS = 10_000;
/** The TLS record for the fatal alert internal_error, which can be sent without a handshake. */
const TLS_ALERT = Buffer.from([21, 3, 3, 0, 2, 2, 80]);

export interface RefusalsDeps {
  host: Pick<Host, 'after'>;
  settings: Pick<SettingsStore, 'flag'>;
  handshakes: Pick<TlsHandshakes, 'begin'>;
}

/** Owns the rejected sockets. A socket that is kept open is destroyed after MAX_WAIT_MS at the latest. */
export class Refusals {
  private readonly deps: RefusalsDeps;
  /** Maps each open rejected connection to its port kind and client address, oldest connection first. */
  private readonly open = new Map<Socket, string>();

  constructor(deps: RefusalsDeps) {
    this.deps = deps;
  }

  /**
   * Takes ownership of a new, paused socket and rejects it. `reply` is the RESP error, including the leading minus sign
   * and the CRLF.
   */
  refuse(socket: Socket, port: PortKind, reply: string): void {
    const { settings, handshakes } = this.deps;
    if (port === 'tcp') return closeWith(socket, reply);
    // Skip the TLS handshake for clients over maxclients, because it would cost more than serving them. The alert shows
    // `skein health` that the server is alive.
    if (port === 'tls' && reply === TOO_MANY) return closeWith(socket, TLS_ALERT);
    this.keep(socket, port);
    const answer = FEATURE_PORTS.find(({ name }) => name === port)?.refuse ?? closeWith;
    const authSetting = allPorts()
      .find(({ name }) => name === port)!
      .authSetting(settings);
    if (authSetting === null) return answer(socket, reply);
    handshakes.begin(socket, { onSecure: (secure) => answer(secure, reply), onFailure() {} }, authSetting);
  }

  /** Closes all rejected connections. Called when the server exits. */
  dropAll(): void {
    for (const socket of this.open.keys()) socket.destroy();
  }

  private keep(socket: Socket, port: PortKind): void {
    if (this.open.size >= MAX_REFUSED) this.dropOne();
    this.open.set(socket, `${port} ${socket.remoteAddress}`);
    const timer = this.deps.host.after(MAX_WAIT_MS, () => socket.destroy());
    socket.on('close', () => {
      timer.close();
      this.open.delete(socket);
    });
  }

  /** Closes the oldest connection of the largest group of similar ones (invariant 2). */
  private dropOne(): void {
    const groups = Map.groupBy(this.open, ([socket, origin]) => `${origin} ${socket.bytesRead > 0}`);
    const [[oldest]] = [...groups.values()].reduce((most, group) => (group.length > most.length ? group : most));
    this.open.delete(oldest);
    oldest.destroy();
  }
}
