/**
 * The connection pool of `db.async`. Requests for the same database share one connection. A request that may block or
 * be aborted gets a dedicated connection, because a request is cancelled by ending its connection.
 *
 * Invariant 1: requests execute in call order. The server preserves order only within a connection, so a request is
 *              queued here until earlier requests on other connections have received their replies.
 * Invariant 2: a request that may block starts in call order, but later requests do not wait for its reply.
 */
import Denque from 'denque';
import { checkStack } from '../../../native-free-shm/stack-check.ts';
import { mayBlock } from './command-forms.ts';
import type { CommandRunner, LeasedConnection, PushReceiver } from './command-runner.ts';
import type { Request } from './request.ts';

/** The maximum number of idle dedicated connections that are kept per database for later blocking commands. */
const MAX_IDLE = 4;

export interface PooledConnection extends LeasedConnection {
  readonly isClosed: boolean;
  /** True if no request waits for its reply. */
  readonly isIdle: boolean;
  /** Called synchronously when `isIdle` may have become true, because a synchronous call cannot wait for a promise. */
  onIdle: () => void;
}

/** The connection of a lease. `subscription` is set for a request that subscribes to `count` names. */
interface Lease<Connection> {
  readonly connection: Connection;
  readonly subscription?: { readonly count: number; readonly receiver: PushReceiver };
}

interface QueuedRequest<Connection> {
  readonly request: Request;
  readonly signal: AbortSignal | undefined;
  readonly leased: Lease<Connection> | null;
  resolve(value: unknown): void;
  reject(error: unknown): void;
  /**
   * Removes the abort listener from `signal`. Once the request has started, its connection handles aborts, because only
   * the connection can determine whether the request was executed.
   */
  detach(): void;
}

/**
 * Opens connections on first use, and replaces closed connections. The caller of `lease` must close the leased
 * connection.
 */
export class ConnectionPool<Connection extends PooledConnection> implements Pick<CommandRunner, 'runAsync' | 'lease'> {
  /**
   * The connection with in-flight requests that later requests must wait for, or null if there is none. A runner waits
   * until this is null before it runs a synchronous request.
   */
  active: Connection | null = null;
  private readonly openConnection: (db: number) => Connection;
  private readonly shared = new Map<number, Connection>();
  private readonly idle = new Map<number, Connection[]>();
  private readonly queue = new Denque<QueuedRequest<Connection>>();
  private isStarting = false;

  /** `connect` returns a new connection to a database, or throws. */
  constructor(connect: (db: number) => Connection) {
    this.openConnection = connect;
  }

  /** True if requests wait for `active` to become idle. */
  get hasQueuedRequests(): boolean {
    return !this.queue.isEmpty();
  }

  runAsync(request: Request, signal?: AbortSignal): Promise<unknown> {
    return this.submit(request, signal, null);
  }

  lease(db: number): LeasedConnection {
    const connection = this.connect(db);
    return {
      runAsync: (request, signal) => this.submit(request, signal, { connection }),
      subscribe: async (request, count, receiver) => {
        await this.submit(request, undefined, { connection, subscription: { count, receiver } });
      },
      close: () => connection.close(),
    };
  }

  /**
   * Rejects all queued requests if they are waiting for `connection`. Called when that connection's server is
   * unresponsive.
   */
  rejectWaitingFor(connection: Connection, error: unknown): void {
    if (connection === this.active) while (!this.queue.isEmpty()) this.queue.shift()!.reject(error);
  }

  private async submit(
    request: Request,
    signal: AbortSignal | undefined,
    leased: Lease<Connection> | null,
  ): Promise<unknown> {
    checkStack();
    signal?.throwIfAborted();
    if (this.queue.isEmpty() && this.mayStart(request, signal, leased)) return this.start(request, signal, leased);
    const { promise, resolve, reject } = Promise.withResolvers();
    const abort = (): void => reject(signal!.reason);
    const detach = (): void => signal?.removeEventListener('abort', abort);
    this.queue.push({ request: request.copy(), signal, leased, resolve, reject, detach });
    if (signal === undefined) return promise;
    signal.addEventListener('abort', abort);
    return promise.finally(detach);
  }

  private mayStart(request: Request, signal: AbortSignal | undefined, leased: Lease<Connection> | null): boolean {
    if (this.active === null || this.active === leased?.connection) return true;
    return leased === null && isShareable(request, signal) && this.active === this.shared.get(request.db);
  }

  private async start(
    request: Request,
    signal: AbortSignal | undefined,
    leased: Lease<Connection> | null,
  ): Promise<unknown> {
    const { db } = request;
    if (leased !== null) {
      const { connection, subscription } = leased;
      if (subscription === undefined) return this.send(connection, request, signal);
      const confirmed = connection.subscribe(request, subscription.count, subscription.receiver);
      if (!connection.isIdle) this.active = connection;
      return confirmed;
    }
    if (isShareable(request, signal)) {
      if (this.shared.get(db)?.isClosed !== false) this.shared.set(db, this.connect(db));
      return this.send(this.shared.get(db)!, request, signal);
    }
    const connection = this.takeExclusive(db);
    try {
      return this.send(connection, request, signal);
    } catch (error) {
      // The request was not sent, so no reply will return the connection to the idle list.
      connection.onIdle();
      throw error;
    }
  }

  /**
   * Returns a dedicated connection for one request. It returns to the idle list as soon as the reply arrives, in time
   * for the next queued request.
   */
  private takeExclusive(db: number): Connection {
    const idle = this.idle.get(db)?.filter(({ isClosed }) => !isClosed) ?? [];
    const connection = idle.pop() ?? this.connect(db);
    this.idle.set(db, idle);
    connection.onIdle = () => {
      if (!connection.isIdle) return;
      connection.onIdle = this.startQueued;
      if (this.idle.get(db)!.length < MAX_IDLE) this.idle.get(db)!.push(connection);
      else connection.close();
      this.startQueued();
    };
    return connection;
  }

  private send(connection: Connection, request: Request, signal: AbortSignal | undefined): Promise<unknown> {
    const reply = connection.runAsync(request, signal);
    if (!connection.isIdle && !mayBlock(request)) this.active = connection;
    return reply;
  }

  private connect(db: number): Connection {
    const connection = this.openConnection(db);
    connection.onIdle = this.startQueued;
    return connection;
  }

  private readonly startQueued = (): void => {
    if (this.isStarting || this.active?.isIdle !== true) return;
    this.active = null;
    this.isStarting = true;
    for (let next = this.queue.peekFront(); next !== undefined; next = this.queue.peekFront()) {
      const { request, signal, leased, resolve, reject } = next;
      if (!this.mayStart(request, signal, leased)) break;
      this.queue.shift()!.detach();
      if (signal?.aborted !== true) this.start(request, signal, leased).then(resolve, reject);
    }
    this.isStarting = false;
    this.startQueued();
  };
}

/**
 * Returns true if the request can use the shared connection. WAIT and WAITAOF may use a dedicated connection, because
 * they cover all changes so far, not only the writes of their own connection.
 */
function isShareable(request: Request, signal: AbortSignal | undefined): boolean {
  return signal === undefined && !mayBlock(request);
}
