/**
 * Sends close_notify when a TLS socket is destroyed. Node.js itself sends it only in `end`, which waits for a peer that
 * may never read.
 */
import type { TLSSocket } from 'node:tls';
import { beforeDestroy } from './handles.ts';

/**
 * Makes `destroy` send close_notify first, as Redis does whenever it closes a connection. Call it after the handshake.
 * The close never waits: no alert is sent while a write is in progress.
 */
export function notifyOnDestroy(socket: TLSSocket): void {
  beforeDestroy(socket, () => {
    // `_final` is the last step of `end`. Its result is irrelevant, because the socket closes in any case.
    if (socket.writableLength === 0 && !socket.writableEnded && !socket.errored) socket._final?.(() => {});
  });
}
