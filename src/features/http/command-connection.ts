/** What the HTTP server needs from its worker: connections that run commands like any other client connection. */
import type { Socket } from 'node:net';
import type { ServerContext } from '../../engine/api/session/session.ts';
import type { CommandConnection, ReplySink } from '../../server/net/local-socket.ts';
import type { DashboardLoad } from './dashboard-load.ts';
import type { HttpMemory } from './http-memory.ts';
import type { LoadHistory } from './load-history.ts';

/** A worker's accessors for the dashboard statistics in HttpMemory. */
export interface DashboardStats {
  readonly history: LoadHistory;
  readonly dashboardLoad: DashboardLoad;
}

export interface HttpWorker {
  readonly server: ServerContext;
  readonly memory: HttpMemory;
  /**
   * Opens a command connection, or returns null if `maxclients` is reached. `socket` is the HTTP connection that the
   * commands arrive on; CLIENT LIST shows its addresses.
   */
  open(socket: Socket, sink: ReplySink): CommandConnection | null;
}
