/**
 * Server-side TLS on an already accepted socket. Node.js exposes TLS errors and the certificate verification result
 * publicly only through `tls.Server`.
 */
import type { Socket } from 'node:net';
import type { TLSSocket, TLSSocketOptions } from 'node:tls';
import type { ServerContext } from '../tls/server-context.ts';
import { tlsLibrary } from '../tls/tls-library.ts';
import { missingPart } from './fallbacks.ts';
import { notifyOnDestroy } from './tls-closing.ts';

/** Starts the server side of TLS. The caller must listen for `error`, and call `certificateError` after `secure`. */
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
 * Returns the verification error of the client's certificate, or null if it is valid. Node.js completes the handshake
 * in either case. If the runtime cannot verify certificates, returns an error.
 */
export function certificateError(socket: TLSSocket): Error | null {
  const { ssl } = socket as { ssl?: { verifyError?(): Error | null } | null };
  return ssl?.verifyError ? ssl.verifyError() : missingPart('ssl.verifyError', 'to check the certificates of clients');
}
