/** Node's module for TLS. It is loaded on first use, so that a server without TLS starts sooner. */
import type tls from 'node:tls';

export function tlsLibrary(): typeof tls {
  return process.getBuiltinModule('node:tls');
}

/** Returns what is wrong with the certificate of an accepted connection, or null. Node.js finishes the handshake in any case. */
export function certificateError(socket: tls.TLSSocket): Error | null {
  return (socket as unknown as { ssl: { verifyError(): Error | null } }).ssl.verifyError();
}
