/** TLS on a socket that is accepted already. Only `tls.Server` has a public way to its errors and its verdict. */
import type { Socket } from 'node:net';
import type { TLSSocket, TLSSocketOptions } from 'node:tls';
import type { ServerContext } from '../tls/server-context.ts';
import { tlsLibrary } from '../tls/tls-library.ts';
import { missingPart } from './fallbacks.ts';
import { notifyOnDestroy } from './tls-closing.ts';

/** Begins the server's side of TLS. The caller must listen for `error`, and ask `certificateError` after `secure`. */
export function acceptTls(raw: Socket, context: ServerContext, options: TLSSocketOptions): TLSSocket {
  const socket = new (tlsLibrary().TLSSocket)(raw, {
    ...options,
    secureContext: context.secureContext,
    isServer: true,
  });
  if (options.requestCert) context.omitCaNames(socket);
  // After the handshake, Node.js reports errors only by this event.
  return socket.on('_tlsError', () => socket.destroy());
}

/** Works like `acceptTls`. With `requestCert`, it closes the socket if the client has no valid certificate. */
export function acceptCheckedTls(raw: Socket, context: ServerContext, requestCert: boolean): TLSSocket {
  const socket = acceptTls(raw, context, { requestCert, rejectUnauthorized: true });
  return socket.once('secure', () => {
    if (requestCert && certificateError(socket)) socket.destroy();
    else notifyOnDestroy(socket);
  });
}

/**
 * Returns what is wrong with the client's certificate, or null. Node.js finishes the handshake in any case. A
 * certificate that cannot be checked counts as wrong.
 */
export function certificateError(socket: TLSSocket): Error | null {
  const { ssl } = socket as { ssl?: { verifyError?(): Error | null } | null };
  return ssl?.verifyError ? ssl.verifyError() : missingPart('ssl.verifyError', 'to check the certificates of clients');
}
