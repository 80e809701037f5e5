/**
 * The node:tls context for accepted connections.
 *
 * Node.js lists the names of all CAs in its CertificateRequest, and has no option against that. Redis lists none. Java
 * refuses a handshake message of more than 32 KB, and 64 KB of names cannot be encoded, so long lists are omitted:
 *
 * - TLS 1.2: an OpenSSL option empties the list.
 * - TLS 1.3: that option leaves an empty extension, which RFC 8446 forbids and Java refuses. So the socket uses a
 *   context without CAs while the server writes its handshake messages. That context trusts no client.
 */
import type { SecureContext, SecureContextOptions, TLSSocket } from 'node:tls';
import { tlsLibrary } from './tls-library.ts';
import type { TlsMaterial } from './tls-material.ts';

/** This many names take a few KB at most, which is not worth two context switches per handshake. */
const MAX_LISTED_CAS = 16;
/** From <openssl/ssl.h>. Node.js does not export it. */
const SSL_OP_DISABLE_TLSEXT_CA_NAMES = 1 << 9;

/** Is shared by all connections with the same settings. The constructor throws if node:tls refuses the options. */
export class ServerContext {
  readonly secureContext: SecureContext;
  /** Null if the CAs are few enough to be listed. */
  private readonly withoutCas: SecureContext | null;

  constructor(options: TlsMaterial & Pick<SecureContextOptions, 'ticketKeys' | 'sessionIdContext'>) {
    const { createSecureContext } = tlsLibrary();
    const omitsNames = options.ca.length > MAX_LISTED_CAS;
    const secureOptions = (options.secureOptions ?? 0) | (omitsNames ? SSL_OP_DISABLE_TLSEXT_CA_NAMES : 0);
    this.secureContext = createSecureContext({ ...options, secureOptions });
    this.withoutCas = omitsNames ? createSecureContext({ ...options, ca: [] }) : null;
  }

  /** Keeps a long list of CAs out of the TLS 1.3 handshake of a new socket that uses `secureContext`. */
  omitCaNames(socket: TLSSocket): void {
    const { secureContext, withoutCas } = this;
    if (withoutCas === null) return;
    // OpenSSL derives the first secret after ServerHello, and the second after the server's Finished.
    socket.on('keylog', (line: Buffer) => {
      const label = line.toString('latin1', 0, line.indexOf(' '));
      if (label === 'SERVER_HANDSHAKE_TRAFFIC_SECRET') socket.setKeyCert(withoutCas);
      else if (label === 'SERVER_TRAFFIC_SECRET_0') socket.setKeyCert(secureContext);
    });
  }
}
