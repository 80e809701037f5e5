/**
 * The handshake of an SslConnection. It goes through the stream of Node.js, which costs nothing beside the signatures.
 * So a transport only meets connections that are established, whether they are new or come from another worker.
 */
import type { Socket } from 'node:net';
import { SSL_RESULT, type SslConnection } from '../../../env/ssl-connection.ts';
import { releaseHandle, socketOf } from '../node-internals/handles.ts';

export const DISCONNECTED = 'the client has disconnected during the TLS handshake';

/** The TLS of an established connection, and the bytes of its socket that it has not been fed. */
export interface EstablishedSsl {
  readonly ssl: SslConnection;
  readonly records: Buffer;
  /** SslWriter.keyUpdateCredit, if the connection comes from another worker. */
  readonly keyUpdateCredit?: number;
}

export interface HandshakeEvents {
  /** The last records of the server are still in `ssl`, so a client that is refused now gets no ticket. */
  onDone(established: EstablishedSsl): void;
  onFailure(reason: string): void;
}

/** Continues a handshake with all that `raw` has received. It calls at most one of the events. */
export function continueHandshake(raw: Socket, ssl: SslConnection, events: HandshakeEvents): void {
  for (let bytes: Buffer | null = raw.read(); bytes !== null; bytes = raw.read()) {
    for (let pos = 0; pos < bytes.length || ssl.hasInput; ) {
      pos = ssl.feed(bytes, pos, bytes.length);
      const result = ssl.handshake();
      if (result > 0) {
        // No client can finish before it has got all that was written to it.
        if (raw.writableLength > 0) return events.onFailure('the client has not read the TLS handshake');
        return events.onDone({ ssl, records: Buffer.concat([bytes.subarray(pos), raw.read() ?? Buffer.alloc(0)]) });
      }
      // After a failure this is the alert that tells the client why.
      const output = ssl.takeOutput();
      if (output !== null) raw.write(output);
      if (result !== SSL_RESULT.nothing) return events.onFailure(ssl.failure || DISCONNECTED);
    }
  }
}

/** Returns a socket for the connection of `raw` that is paused like a new one. `raw` is of no use afterwards. */
export function unreadSocket(raw: Socket): Socket {
  return socketOf(releaseHandle(raw), { pauseOnCreate: true });
}
