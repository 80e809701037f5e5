/** Node's module for TLS. It is loaded on first use, so that a server without TLS starts sooner. */
import type tls from 'node:tls';

/** Returns `node:tls`, and loads it synchronously if necessary. */
export function tlsLibrary(): typeof tls {
  return process.getBuiltinModule('node:tls');
}
