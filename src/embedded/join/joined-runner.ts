/** The CommandRunner of a process that has joined the owner of its directory. */

import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { checkStack } from '../../../native-free-shm/stack-check.ts';
import { AttachedRunner } from '../attach/attached-runner.ts';
import type { Admission, ProgramAdmission } from '../attach/link-memory.ts';
import { ServerLink } from '../attach/server-link.ts';
import type { CommandRunner, LeasedConnection, RunBody } from '../db/command-runner.ts';
import { ConnectionPool } from '../db/connection-pool.ts';
import type { Request } from '../db/request.ts';
import { checkSize, type SizeLimits, SMALL_BYTES } from '../db/request-size.ts';
import { serverClosed, skeinError } from '../errors.ts';
import { SharedClock } from '../shared-clock.ts';
import { addOnMethod } from '../thread-server.ts';
import { DirectLink } from './direct-link.ts';
import { DIRECT_KINDS } from './ipc-messages.ts';
import { systemJoinHost } from './join-host.ts';
import { JoinedTransactions } from './joined-transactions.ts';
import type { Heartbeat } from './link-data.ts';
import { OwnerConnection, type OwnerConnectionDeps } from './owner-connection.ts';

/**
 * The maximum number of attempts to begin a transaction. Each attempt waits for an owner, so all fail only if owners
 * repeatedly exit or close the connection.
 */
const MAX_BEGIN_ATTEMPTS = 30;

/**
 * Sends asynchronous requests through the link thread, and synchronous ones directly where the host allows that. Throws
 * SKEIN_SERVER_CLOSED after the link thread has stopped.
 */
export class JoinedRunner implements CommandRunner {
  /** See CommandRunner. */
  epoch = 0;
  /** The owner's request size limits. They are set before the first call. */
  limits!: SizeLimits;
  private ownerId = '';
  private own: AttachedRunner | null = null;
  private readonly link: ServerLink;
  private readonly directLinks: DirectLink[];
  private readonly lifeline: MessagePort;
  private readonly connection: OwnerConnection;
  private readonly pool: ConnectionPool<OwnerConnection>;
  private readonly transactions: JoinedTransactions;

  constructor(
    memory: Pick<Admission, 'control' | 'slot'>,
    lifeline: MessagePort,
    heartbeat: Heartbeat,
    host = systemJoinHost,
  ) {
    const link = new ServerLink(memory, lifeline, 'requests', host.scheduler);
    this.lifeline = lifeline.on('message', (program: ProgramAdmission) => this.useOwnServer(program));
    const onGreeting = (id: string): void => {
      if (id !== this.ownerId) this.epoch++;
      this.ownerId = id;
    };
    const onTimeout = (connection: OwnerConnection, error: Error) => this.pool.rejectWaitingFor(connection, error);
    const deps: OwnerConnectionDeps = { host, link, heartbeat, sessions: [], onGreeting, onTimeout };
    this.link = link;
    this.directLinks = host.canPollSockets() ? DIRECT_KINDS.map((kind) => new DirectLink(link, kind)) : [];
    const [forCalls = link, forTransactions = link] = this.directLinks;
    this.connection = new OwnerConnection({ ...deps, link: forCalls });
    this.pool = new ConnectionPool(() => new OwnerConnection(deps));
    const watchWait = (mayHaveCommitted: boolean): (() => void) => {
      const startTick = heartbeat.ticks;
      return () => {
        if (heartbeat.isOverdue(startTick)) throw heartbeat.timeoutError(mayHaveCommitted);
      };
    };
    const checkRequest = (request: Request): void => this.check(request);
    const client = { link: forTransactions, checkRequest, watchWait };
    this.transactions = new JoinedTransactions(client, this.connection, host.random);
  }

  /**
   * After the link thread has taken over, switches synchronous calls to an AttachedRunner, as with `ownThread`. Only
   * the event loop and `transaction` call this method, so the switch never happens between a WATCH and its EXEC.
   */
  private useOwnServer({ admission, lifeline }: ProgramAdmission): void {
    if (this.link.isClosed) return;
    addOnMethod(lifeline);
    this.own = new AttachedRunner(admission, lifeline, new SharedClock(admission.time));
    this.epoch++;
  }

  run(request: Request): unknown {
    this.check(request);
    this.awaitAsyncCalls();
    return (this.own ?? this.connection).run(request);
  }

  transaction(timeoutMs: number, body: RunBody): void {
    this.check();
    this.awaitAsyncCalls();
    for (let attempt = 0; attempt < MAX_BEGIN_ATTEMPTS; attempt++) {
      const takeOver = receiveMessageOnPort(this.lifeline);
      if (takeOver !== undefined) this.useOwnServer(takeOver.message);
      if (this.own !== null) return this.own.transaction(timeoutMs, body);
      if (this.transactions.run(timeoutMs, body)) return;
    }
    throw skeinError(
      'SKEIN_CONNECTION_CLOSED',
      'Transaction not started: cannot stay connected to the directory owner',
    );
  }

  /**
   * Blocks until the earlier calls of `db.async` have their replies, so that a synchronous call cannot overtake them.
   */
  private awaitAsyncCalls(): void {
    const { link, pool } = this;
    if (pool.active === null) return;
    link.waitUntil(() => {
      pool.active?.checkHeartbeat();
      return pool.active === null;
    });
  }

  async runAsync(request: Request, signal?: AbortSignal): Promise<unknown> {
    this.check(request);
    return this.pool.runAsync(request, signal);
  }

  lease(db: number): LeasedConnection {
    this.check();
    const connection = this.pool.lease(db);
    return {
      ...connection,
      runAsync: async (request, signal) => {
        this.check(request);
        return connection.runAsync(request, signal);
      },
    };
  }

  /** Rejects all pending calls. Call it when the link thread has exited. */
  end(): void {
    this.own?.end();
    this.own = null;
    this.link.end();
    for (const link of this.directLinks) link.end();
  }

  private check(request?: Request): void {
    if (this.link.isClosed) throw serverClosed();
    if (request === undefined) return;
    checkStack();
    if (request.end > SMALL_BYTES) checkSize(request, { number: (name) => this.limits[name] });
  }
}
