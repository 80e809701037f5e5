/** Creates the sockets for a custom node-to-node protocol: plain TCP, or TLS if `tls-cluster` is set. */

import type net from 'node:net';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Network } from '../../../env/host.ts';
import { acceptCheckedTls } from '../node-internals/tls-accepting.ts';
import { ServerContext } from '../tls/server-context.ts';
import { tlsLibrary } from '../tls/tls-library.ts';
import { readClientMaterial, readTlsMaterial } from '../tls/tls-material.ts';
import { dial } from './dial.ts';

export interface Transport {
  connect(host: string, port: number): net.Socket;
  /** Returns the socket to use for an accepted connection: a TLS wrapper, or `socket` itself. */
  accept(socket: net.Socket): net.Socket;
}

/** Returns the transport for plain TCP that ignores the settings. */
export function plainTransport(network: Network): Transport {
  return { connect: (host, port) => network.connect({ host, port }), accept: (socket) => socket };
}

/** Returns the transport that the settings ask for, reading the certificates now. Throws TlsSettingsError. */
export function transportOf(network: Network, settings: SettingsStore): Transport {
  if (!settings.flag('tls-cluster'))
    return { ...plainTransport(network), connect: (host, port) => dial(network, settings, host, port, { tls: false }) };
  const server = new ServerContext(readTlsMaterial(settings));
  const client = tlsLibrary().createSecureContext(readClientMaterial(settings));
  return {
    connect: (host, port) => dial(network, settings, host, port, { tls: client }),
    accept: (raw) => acceptCheckedTls(raw, server, true),
  };
}
