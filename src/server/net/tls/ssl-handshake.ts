/**
 * Performs the handshake of an SslConnection. It uses the Node.js stream API, whose overhead is negligible compared
 * with the signatures. So a transport only handles established connections, whether they are new or come from another
 * worker.
 */
import type { Socket } from 'node:net';
import { systemNetwork } from '../../../env/process-host.ts';
import { SSL_RESULT, type SslConnection } from '../../../env/tls/ssl-connection.ts';
import { releaseHandle, socketOf } from '../node-internals/handles.ts';

export const DISCONNECTED = 'the client has disconnected during the TLS handshake';

/**
 * The TLS state of an established connection, and the bytes read from its socket that have not been fed to `ssl` yet.
 */
export interface EstablishedSsl {
  readonly ssl: SslConnection;
  readonly records: Buffer;
  /** SslWriter.keyUpdateCredit, if the connection comes from another worker. */
  readonly keyUpdateCredit?: number;
}

export interface HandshakeEvents {
  /**
   * Called when the handshake has succeeded. The server's last records are still unsent in `ssl`, so a client that is
   * rejected now receives no session ticket.
   */
  onDone(established: EstablishedSsl): void;
  onFailure(reason: string): void;
}

/** Advances a handshake with all bytes that `raw` has received. Calls at most one of the `events` callbacks. */
export function continueHandshake(raw: Socket, ssl: SslConnection, events: HandshakeEvents): void {
  for (let bytes: Buffer | null = raw.read(); bytes !== null; bytes = raw.read()) {
    for (let pos = 0; pos < bytes.length || ssl.hasInput;) {
      pos = ssl.feed(bytes, pos, bytes.length);
      const result = ssl.handshake();
      if (result > 0) {
        // A well-behaved client cannot finish the handshake before it has received everything that was written to it.
        if (raw.writableLength > 0) return events.onFailure('the client has not read the TLS handshake');
        return events.onDone({ ssl, records: Buffer.concat([bytes.subarray(pos), raw.read() ?? Buffer.alloc(0)]) });
      }
      // Send the pending output even after a failure: it is then the alert that reports the reason to the client.
      const output = ssl.takeOutput();
      if (output !== null) raw.write(output);
      if (result !== SSL_RESULT.nothing) return events.onFailure(ssl.failure || DISCONNECTED);
    }
  }
}

/** Moves the connection of `raw` to a new socket that is paused, like a freshly accepted one. `raw` is destroyed. */
export function unreadSocket(raw: Socket): Socket {
  return socketOf(systemNetwork, releaseHandle(raw), { pauseOnCreate: true });
}
