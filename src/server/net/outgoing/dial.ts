/** Opens connections to other servers. All features do it here. */
import net from 'node:net';
import type { SecureContext } from 'node:tls';
import type { SettingsStore } from '../../../config/settings-store.ts';
import { notifyOnDestroy } from '../node-internals/tls-closing.ts';
import { tlsLibrary } from '../tls/tls-library.ts';
import { namesAuthorities, readClientMaterial } from '../tls/tls-material.ts';

export interface DialOptions {
  /** With `true`, the certificates are read now. A context avoids reading them for each of many connections. */
  readonly tls: boolean | SecureContext;
  readonly onread?: net.OnReadOpts;
  /** Called when the connection is open, and with TLS after the handshake. */
  readonly onConnect?: () => void;
}

/**
 * Connects from `bind-source-addr`, because the other side takes the source for this server's address unless one is
 * announced. Throws if the port or the certificates are invalid; later errors are events of the socket.
 */
export function dial(
  settings: SettingsStore,
  host: string,
  port: number,
  { tls, onread, onConnect }: DialOptions,
): net.Socket {
  const source = settings.text('bind-source-addr');
  const family = net.isIP(source);
  // The setting takes any text, for which `connect` would throw.
  const fits = family !== 0 && (net.isIP(host) || family) === family;
  const address = { host, port, onread, ...(fits && { localAddress: source, family }) };
  if (tls === false) return net.connect(address, onConnect);
  const material = tls === true ? readClientMaterial(settings) : { secureContext: tls };
  // Proxies route by SNI, which must not be an IP address (RFC 6066).
  const servername = net.isIP(host) === 0 ? host : undefined;
  // As in Redis, only the CA is checked. Public CAs sign for anybody, so with them the host name must match, too.
  const usesPublicCas = tls === true && !namesAuthorities(settings);
  const trust = usesPublicCas ? { ca: undefined } : { checkServerIdentity: () => undefined };
  const socket = tlsLibrary().connect({ ...address, ...material, ...trust, servername }, onConnect);
  return socket.once('secureConnect', () => notifyOnDestroy(socket));
}
