/** The CommandRunner of a process that has joined the owner of its directory. */
import type { AttachedRunner } from '../attach/attached-runner.ts';
import { type ServerLink, serverClosed } from '../attach/server-link.ts';
import { blocks } from '../db/command-forms.ts';
import type { CommandRunner, LeasedConnection } from '../db/command-runner.ts';
import { ConnectionPool } from '../db/connection-pool.ts';
import type { Request } from '../db/request.ts';
import { checkSize, type SizeLimits, SMALL_BYTES } from '../db/request-size.ts';
import { checkStack } from '../db/stack-check.ts';
import type { Pulse } from './link-data.ts';
import { OwnerConnection, type OwnerConnectionDeps } from './owner-connection.ts';

/** Sends all requests through the link thread. After `drain` or the link's end it throws SKEIN_SERVER_CLOSED. */
export class JoinedRunner implements CommandRunner {
  /** See CommandRunner. */
  epoch = 0;
  /** Those of the owner. They are set before the first call. */
  limits!: SizeLimits;
  private ownerId = '';
  private own: AttachedRunner | null = null;
  private readonly link: ServerLink;
  private readonly connection: OwnerConnection;
  private readonly pool: ConnectionPool;
  /** The calls of `runAsync` that have no answer yet, and do not block. */
  private unanswered = 0;
  private drained: PromiseWithResolvers<void> | null = null;

  constructor(link: ServerLink, pulse: Pulse) {
    const onGreeting = (id: string): void => {
      if (id !== this.ownerId) this.epoch++;
      this.ownerId = id;
    };
    const deps: OwnerConnectionDeps = { link, pulse, sessions: [], onGreeting };
    this.link = link;
    this.connection = new OwnerConnection(deps);
    this.pool = new ConnectionPool(() => new OwnerConnection(deps));
  }

  /**
   * Lets synchronous calls work as with `ownThread`, after the link thread has taken over. Only the event loop calls
   * this, so no WATCH is cut off from its transaction.
   */
  useOwnServer(runner: AttachedRunner): void {
    this.own = runner;
    this.epoch++;
  }

  run(request: Request): unknown {
    checkStack(request);
    this.check(request);
    return (this.own ?? this.connection).run(request);
  }

  runAsync(request: Request, signal?: AbortSignal): Promise<unknown> {
    return this.runOn(this.pool, request, signal);
  }

  lease(db: number): LeasedConnection {
    this.check();
    const connection = this.pool.lease(db);
    return {
      runAsync: (request, signal) => this.runOn(connection, request, signal),
      subscribe: (request, count, receiver) => connection.subscribe(request, count, receiver),
      close: () => connection.close(),
    };
  }

  private async runOn(way: Pick<CommandRunner, 'runAsync'>, request: Request, signal?: AbortSignal): Promise<unknown> {
    this.check(request);
    if (request.command !== null && blocks(request.command, request.args)) return way.runAsync(request, signal);
    this.unanswered++;
    try {
      return await way.runAsync(request, signal);
    } finally {
      if (--this.unanswered === 0) this.drained?.resolve();
    }
  }

  /** Refuses new calls, and resolves when the earlier ones have their answers, except those that block. */
  drain(): Promise<void> {
    this.drained ??= Promise.withResolvers();
    if (this.unanswered === 0) this.drained.resolve();
    return this.drained.promise;
  }

  /** Fails what still waits. Call it when the link thread has ended. */
  end(): void {
    this.own?.end();
    this.own = null;
    this.link.end();
  }

  private check(request?: Request): void {
    if (this.drained !== null || this.link.isClosed) throw serverClosed();
    if (request !== undefined && request.end > SMALL_BYTES) checkSize(request, { number: (name) => this.limits[name] });
  }
}
