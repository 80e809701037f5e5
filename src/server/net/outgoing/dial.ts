/** Opens outgoing connections to other servers. All features use this module for that. */
import { isIP, type OnReadOpts, type Socket } from 'node:net';
import type { SecureContext } from 'node:tls';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Network } from '../../../env/host.ts';
import { notifyOnDestroy } from '../node-internals/tls-closing.ts';
import { tlsLibrary } from '../tls/tls-library.ts';
import { namesAuthorities, readClientMaterial } from '../tls/tls-material.ts';

export interface DialOptions {
  /**
   * Whether to use TLS. With `true`, the certificate files are read on each call; pass a SecureContext to avoid that
   * for many connections.
   */
  readonly tls: boolean | SecureContext;
  readonly onread?: OnReadOpts;
  /** Called when the connection is open, and with TLS after the handshake. */
  readonly onConnect?: () => void;
}

/**
 * Connects to `host`, binding to `bind-source-addr` if it is set, because the peer treats the source address as this
 * server's address unless another is announced. Throws if the port or the certificates are invalid; later errors are
 * emitted by the socket.
 */
export function dial(
  network: Network,
  settings: SettingsStore,
  host: string,
  port: number,
  { tls, onread, onConnect }: DialOptions,
): Socket {
  const source = settings.text('bind-source-addr');
  const family = isIP(source);
  // Use the source address only if it is an IP address of a matching family. The setting accepts any string, on which
  // `connect` would throw.
  const fits = family !== 0 && (isIP(host) || family) === family;
  const address = { host, port, onread, ...(fits && { localAddress: source, family }) };
  if (tls === false) return network.connect(address, onConnect);
  const material = tls === true ? readClientMaterial(settings) : { secureContext: tls };
  // Proxies route by SNI, which must not be an IP address (RFC 6066).
  const servername = isIP(host) === 0 ? host : undefined;
  // As in Redis, verify only the certificate chain, not the host name. Public CAs sign for anybody, so if they are
  // trusted, the host name must also match.
  const usesPublicCas = tls === true && !namesAuthorities(settings);
  const trust = usesPublicCas ? { ca: undefined } : { checkServerIdentity: () => undefined };
  const socket = tlsLibrary().connect({ ...address, ...material, ...trust, servername }, onConnect);
  return socket.once('secureConnect', () => notifyOnDestroy(socket));
}
