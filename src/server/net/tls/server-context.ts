/**
 * The node:tls context for accepted connections.
 *
 * Node.js lists the names of all CAs in its CertificateRequest, and has no option to disable that. Redis lists none.
 * Java rejects a handshake message of more than 32 KB, and 64 KB of names cannot be encoded, so long lists are omitted:
 *
 * - TLS 1.2: an OpenSSL option empties the list.
 * - TLS 1.3: that option leaves an empty extension, which RFC 8446 forbids and Java rejects. So the socket uses a
 *   context without CAs while the server writes its handshake messages. That context trusts no client.
 */
import type { SecureContext, SecureContextOptions, TLSSocket } from 'node:tls';
import { tlsLibrary } from './tls-library.ts';
import type { TlsMaterial } from './tls-material.ts';

/**
 * Up to this many CA names are listed. They take a few KB at most, which does not justify switching the TLS context
 * twice per handshake.
 */
const MAX_LISTED_CAS = 16;
/** From <openssl/ssl.h>. Node.js does not export it. */
const SSL_OP_DISABLE_TLSEXT_CA_NAMES = 1 << 9;

/**
 * The TLS context shared by all accepted connections with the same settings. The constructor throws if node:tls rejects
 * the options.
 */
export class ServerContext {
  readonly secureContext: SecureContext;
  /** The same context without CAs, or null if there are few enough CAs to list them. */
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
    // Use the key log events to switch contexts at the right points: OpenSSL derives the handshake secret after
    // ServerHello, and the traffic secret after the server's Finished.
    socket.on('keylog', (line: Buffer) => {
      const label = line.toString('latin1', 0, line.indexOf(' '));
      if (label === 'SERVER_HANDSHAKE_TRAFFIC_SECRET') socket.setKeyCert(withoutCas);
      else if (label === 'SERVER_TRAFFIC_SECRET_0') socket.setKeyCert(secureContext);
    });
  }
}
