/** TCP or, with `tls-cluster`, TLS between members. */
import net from 'node:net';
import type tls from 'node:tls';
import type { SettingsStore } from '../../../admin/settings-store.ts';
import { tlsLibrary } from '../../tls-library.ts';
import { readClientMaterial, readTlsMaterial } from '../../tls-material.ts';

export interface Transport {
  connect(host: string, port: number): net.Socket;
  /** `use` may not be called at all, if the other side fails. */
  accept(socket: net.Socket, use: (socket: net.Socket) => void): void;
}

export const PLAIN_TRANSPORT: Transport = {
  connect: (host, port) => net.connect({ host, port }),
  accept: (socket, use) => use(socket),
};

/** Reads the certificates now. Throws TlsSettingsError. */
export function transportOf(settings: SettingsStore): Transport {
  if (!settings.flag('tls-cluster')) return PLAIN_TRANSPORT;
  const library = tlsLibrary();
  const server = library.createSecureContext(readTlsMaterial(settings));
  const client = library.createSecureContext(readClientMaterial(settings));
  return {
    // as in Redis, the authority counts, not the name in the certificate
    connect: (host, port) => library.connect({ host, port, secureContext: client, checkServerIdentity: () => undefined }),
    accept: (socket, use) => use(new library.TLSSocket(socket, { isServer: true, secureContext: server })),
  };
}
