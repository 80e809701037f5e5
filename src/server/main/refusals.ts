/**
 * Tells the connections that the server does not serve why, on the acceptor. Some must be heard first: they need a TLS
 * handshake, or may be a probe that asks whether the process lives.
 *
 * Invariant 1: at most MAX_REFUSED of them are open, so no crowd uses up the file descriptors.
 * Invariant 2: a crowd pushes out its own connections, and not a probe that differs from it in address, in port, or by
 *              having spoken.
 */
import type { Socket } from 'node:net';
import { allPorts, FEATURE_PORTS, type PortKind } from '../../config/listeners.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Host } from '../../env/host.ts';
import { closeWith, TOO_MANY } from '../net/refused-connections.ts';
import type { TlsHandshakes } from '../net/tls/tls-handshakes.ts';
import { MAX_REFUSED } from '../threads/open-files.ts';

const MAX_WAIT_MS = 10_000;
/** The record of TLS for the fatal alert "internal error", which needs no handshake. */
const TLS_ALERT = Buffer.from([21, 3, 3, 0, 2, 2, 80]);

export interface RefusalsDeps {
  host: Pick<Host, 'after'>;
  settings: Pick<SettingsStore, 'flag'>;
  handshakes: Pick<TlsHandshakes, 'begin'>;
}

/** Owns the refused sockets. One that it keeps open is destroyed after MAX_WAIT_MS at the latest. */
export class Refusals {
  private readonly deps: RefusalsDeps;
  /** The open connections, the oldest first, each with its port and its client's address. */
  private readonly open = new Map<Socket, string>();

  constructor(deps: RefusalsDeps) {
    this.deps = deps;
  }

  /** Takes over a new, paused socket. `reply` is the error for Redis clients, with its minus sign and line end. */
  refuse(socket: Socket, port: PortKind, reply: string): void {
    const { settings, handshakes } = this.deps;
    if (port === 'tcp') return closeWith(socket, reply);
    // Excess clients get no TLS handshake, which would be more work than serving them. The alert shows `skein health`
    // that the server lives.
    if (port === 'tls' && reply === TOO_MANY) return closeWith(socket, TLS_ALERT);
    this.keep(socket, port);
    const answer = FEATURE_PORTS.find(({ name }) => name === port)?.refuse ?? closeWith;
    const authSetting = allPorts()
      .find(({ name }) => name === port)!
      .authSetting(settings);
    if (authSetting === null) return answer(socket, reply);
    handshakes.begin(socket, { onSecure: (secure) => answer(secure, reply), onFailure() {} }, authSetting);
  }

  /** Closes the connections of a server that ends. */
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
