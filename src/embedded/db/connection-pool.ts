/**
 * The connections behind `db.async`. Requests for one database share a connection, and run in the order of the calls. A
 * request that may block or be aborted gets a connection to itself, so that it holds up no other.
 */
import { blocks } from './command-forms.ts';
import type { CommandRunner, LeasedConnection } from './command-runner.ts';
import type { Request } from './request.ts';
import { checkStack } from './stack-check.ts';

/** The max number of connections per database that are kept for the next blocking command. */
const MAX_IDLE = 4;

export interface PooledConnection extends LeasedConnection {
  readonly isClosed: boolean;
}

/** Opens its connections on first use, and replaces closed ones. The caller of `lease` must close what it gets. */
export class ConnectionPool implements Pick<CommandRunner, 'runAsync' | 'lease'> {
  private readonly connect: (db: number) => PooledConnection;
  private readonly shared = new Map<number, PooledConnection>();
  private readonly idle = new Map<number, PooledConnection[]>();

  /** `connect` returns a new connection to a database, or throws. */
  constructor(connect: (db: number) => PooledConnection) {
    this.connect = connect;
  }

  async runAsync(request: Request, signal?: AbortSignal): Promise<unknown> {
    const { command, db } = request;
    checkStack(request);
    // WAIT and WAITAOF count all changes so far, so they need not share a connection with the writes.
    if (signal === undefined && (command === null || !blocks(command, request.args))) {
      if (this.shared.get(db)?.isClosed !== false) this.shared.set(db, this.connect(db));
      return this.shared.get(db)!.runAsync(request);
    }
    const idle = this.idle.get(db)?.filter(({ isClosed }) => !isClosed) ?? [];
    const connection = idle.pop() ?? this.connect(db);
    this.idle.set(db, idle);
    try {
      return await connection.runAsync(request, signal);
    } finally {
      if (this.idle.get(db)!.length < MAX_IDLE) this.idle.get(db)!.push(connection);
      else connection.close();
    }
  }

  lease(db: number): LeasedConnection {
    return this.connect(db);
  }
}
