/** Node's module for TLS. It is loaded when TLS is first used: a server without it starts sooner. */
import type tls from 'node:tls';

export function tlsLibrary(): typeof tls {
  return process.getBuiltinModule('node:tls');
}

/** What is wrong with the certificate of an accepted connection, if anything. Node.js finishes the handshake in any case. */
export function certificateError(socket: tls.TLSSocket): Error | null {
  return (socket as unknown as { ssl: { verifyError(): Error | null } }).ssl.verifyError();
}
