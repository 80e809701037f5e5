/** What the HTTP port needs of its worker: connections on which commands run as for any other client. */
import type { Socket } from 'node:net';
import type { ServerContext } from '../../engine/api/session/session.ts';
import type { CommandConnection, ReplySink } from '../../server/net/local-socket.ts';
import type { DashboardLoad } from './dashboard-load.ts';
import type { HttpMemory } from './http-memory.ts';
import type { LoadHistory } from './load-history.ts';

/** A worker's views of HttpMemory. */
export interface Figures {
  readonly history: LoadHistory;
  readonly dashboardLoad: DashboardLoad;
}

export interface HttpWorker {
  readonly server: ServerContext;
  readonly memory: HttpMemory;
  /**
   * Opens a connection, or returns null if there are too many clients. `socket` is where the commands come from, for
   * CLIENT LIST.
   */
  open(socket: Socket, sink: ReplySink): CommandConnection | null;
}
