/** The owner's end of the `db` connections of joined processes. */
import type net from 'node:net';
import { isAllocationFailure } from '../../../env/thrown.ts';
import type { Connection } from '../../../server/net/connection.ts';
import { SinkSocket } from '../../../server/net/local-socket.ts';
import { TOO_MANY } from '../../../server/net/refused-connections.ts';
import { SocketWriter } from '../../../server/net/socket-writer.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { PROCESS } from '../../../storage/shard/shared-memory.ts';
import { makeOwnClient } from '../../db/own-client.ts';
import { GOAWAY } from '../ipc-messages.ts';

/** The client name of joined processes in CLIENT LIST. */
export const CLIENT_NAME = 'joined';

/** Returns true during a shutdown, when new work must be left to the next owner. */
export function isStopping({ access }: WorkerThread): boolean {
  return Atomics.load(access.process, PROCESS.stopping) !== 0;
}

/** Serves each socket as a client with all permissions. */
export class DbConnections {
  private readonly ownerId: string;
  private readonly sockets = new Map<Connection, net.Socket>();

  /** `ownerId` is the greeting, by which a joiner recognizes a takeover. */
  constructor(ownerId: string) {
    this.ownerId = ownerId;
  }

  /** Serves a paused socket until it closes. */
  serve(socket: net.Socket, worker: WorkerThread): void {
    const { guard } = worker.host;
    const writer = new SocketWriter(socket, () => sink.taken(sink.pendingBytes));
    const sink: SinkSocket = new SinkSocket({
      onReplies: (buf, start, end) => {
        try {
          // Bytes that the writer has copied count as retained too, so that the output limits apply to them.
          return writer.write(buf, start, end) && writer.pendingBytes === 0;
        } catch (error) {
          if (!isAllocationFailure(error)) throw error;
          worker.control.logAt('warning', 'Disconnecting a joined process: out of memory for its reply');
          socket.destroy();
          return true;
        }
      },
      onClosed: () => {
        this.sockets.delete(connection!);
        socket.destroySoon();
      },
    });
    const connection = worker.clients.openInProcess(sink);
    if (connection === null) {
      socket.write(TOO_MANY);
      return socket.destroySoon();
    }
    makeOwnClient(connection.session, CLIENT_NAME);
    this.sockets.set(connection, socket);
    const onData = (bytes: Buffer): void => {
      // During shutdown a write would be rejected. Send GOAWAY instead, so that the joiner resends it to the next
      // owner.
      if (isStopping(worker)) this.sendGoaway(connection);
      if (this.sockets.has(connection)) connection.onBytes(bytes, 0, bytes.length);
    };
    const onEnd = guard(() => connection.onEnd(), undefined);
    const close = guard(() => connection.close(), undefined);
    socket.on('data', guard(onData, undefined)).on('end', onEnd).on('close', close);
    socket.resume().write(`+${this.ownerId}\r\n`);
  }

  sendGoaways(): void {
    for (const connection of this.sockets.keys()) this.sendGoaway(connection);
  }

  /** Sends GOAWAY and closes the connection, unless the reply to an executed command is still outstanding. */
  private sendGoaway(connection: Connection): void {
    const { session } = connection;
    const socket = this.sockets.get(connection);
    if (socket === undefined || connection.owesOutput || (session.parked && !session.waitsUnserved)) return;
    socket.write(GOAWAY);
    connection.close();
  }
}
