/**
 * Forwards a thread's writes to the master, and waits until they have been replicated back to this replica. The meaning
 * of an error depends on the stage that failed:
 *
 *   connect ──► send the write, then INFO replication ──► reply ──► wait until the replica has applied that offset ──► result
 *      │                          │                                          │
 *      ▼                          ▼                                          ▼
 *   not executed            possibly executed                     executed; the error contains its `result`
 *
 * Invariant: a request is sent at most once.
 */
import type { SentRequest } from '../db/db-connection.ts';
import { type CodedError, skeinError } from '../errors.ts';
import { realUptime } from '../shared-clock.ts';
import type { LinkView } from './link-view.ts';
import { connectionError, connectToMaster, type MasterAccess, type MasterConnection } from './master-connection.ts';
import { continues, type MasterPosition } from './master-position.ts';
import type { ReplicaLag } from './replica-api.ts';
import { afterTimeout, untilAborted } from './timeouts.ts';

/** The limits on the number and total size of one thread's pending calls. A single request may exceed MAX_BYTES. */
export const MAX_CALLS = 100_000;
export const MAX_BYTES = 64 * 2 ** 20;
/** The limit on concurrent blocking commands and watches, each of which needs a dedicated connection to the master. */
export const MAX_OWN_CONNECTIONS = 256;
/** The maximum number of idle dedicated connections that are kept for later blocking commands and watches. */
const MAX_IDLE = 4;

export interface ForwardedRequest extends SentRequest {
  readonly bytes: number;
  readonly blocks: boolean;
}

/**
 * A connection, with the master address and the count of replication link connects (`ups`) at the time it was opened.
 */
interface Opened {
  readonly db: number;
  readonly master: string;
  readonly ups: number;
  readonly ready: Promise<MasterConnection>;
  /** Undefined while connecting, and null if connecting failed. */
  connection?: MasterConnection | null;
}

/**
 * Manages one thread's connections to the master. Requests for the same database share a connection, unless they block
 * or use a lease.
 */
export class Forwarder {
  private readonly link: LinkView;
  private readonly access: MasterAccess;
  private readonly shared = new Map<number, Opened>();
  private idle: Opened[] = [];
  /**
   * The wait for each position to be replicated. Requests of the same event loop iteration share one position, and
   * therefore one wait.
   */
  private readonly arrivals = new WeakMap<Promise<MasterPosition>, Promise<void>>();
  private calls = 0;
  private bytes = 0;
  private ownConnections = 0;

  constructor(link: LinkView) {
    this.link = link;
    this.access = { settings: link.settings, timeoutMs: link.timeoutMs, connections: new Set() };
  }

  // ---- calls

  /**
   * Runs a request on the master, and resolves with its reply once this replica has applied its changes. `own` is an
   * optional result of `lease`. Once the request has been sent, `signal` can cancel only a blocking command.
   */
  forward(request: ForwardedRequest, signal?: AbortSignal, own?: Lease): Promise<unknown> {
    let isSent = false;
    const runOn = async (ready: Promise<MasterConnection>): Promise<unknown> => {
      const connection = await this.opened(ready);
      signal?.throwIfAborted();
      isSent = true;
      return this.run(connection, request, signal);
    };
    const call = this.counted(request.bytes, async () => {
      signal?.throwIfAborted();
      if (own !== undefined || !request.blocks) return runOn(own?.ready ?? this.sharedFor(request.db));
      const lease = this.lease(request.db);
      // After an abort, a CLIENT UNBLOCK may still be in flight, and must not reach a later command.
      return runOn(lease.ready).finally(() => lease.release(signal?.aborted !== true));
    });
    return untilAborted(call, signal, () => !isSent);
  }

  /** See SkeinReplica.caughtUp. */
  async caughtUp(timeoutMs: number, signal?: AbortSignal): Promise<ReplicaLag> {
    signal?.throwIfAborted();
    const stop = new AbortController();
    const either = signal === undefined ? stop.signal : AbortSignal.any([signal, stop.signal]);
    const cancel = afterTimeout(timeoutMs, () => stop.abort(this.behindError(timeoutMs)));
    const call = this.counted(0, async () => {
      const beganMs = realUptime();
      const target = await this.askPosition();
      const { news } = this.link;
      const bytes = news.events.id === target.id && target.id !== '' ? Math.max(target.offset - news.offset, 0) : null;
      await this.reach(target, timeoutMs, either);
      return { bytes, ms: realUptime() - beganMs };
    });
    return untilAborted(call, either).finally(cancel);
  }

  private async counted<T>(bytes: number, call: () => Promise<T>): Promise<T> {
    if (this.calls >= MAX_CALLS || (this.bytes > 0 && this.bytes + bytes > MAX_BYTES))
      throw queueFull(`${this.calls} calls with ${this.bytes} bytes`);
    this.calls++;
    this.bytes += bytes;
    try {
      return await call();
    } finally {
      this.calls--;
      this.bytes -= bytes;
    }
  }

  private async run(connection: MasterConnection, request: ForwardedRequest, signal?: AbortSignal) {
    // The position query (INFO) is pipelined after the request. It has a timeout, so after a blocking command it is
    // sent only once the reply has arrived.
    let position = request.blocks ? null : connection.position();
    position?.catch(reportedByTheRequest);
    let result: unknown;
    try {
      result = await connection.send(request, request.blocks ? signal : undefined);
    } catch (error) {
      if (signal?.aborted === true && (error === signal.reason || (error as CodedError).code === 'UNBLOCKED'))
        throw signal.reason;
      if (connection.isClosed) throw unknownOutcome(error as Error);
      // Wait for the position query before throwing. After READONLY it reveals the server's new role, so that the next
      // call goes to the new master.
      await (position ?? connection.position()).catch(reportedByTheRequest);
      throw error;
    }
    try {
      // An abort that came too late may have closed the connection, so a different connection must ask.
      position ??= connection.isClosed ? this.askPositionAfter(connection.replicationId) : connection.position();
      if (!this.arrivals.has(position)) this.arrivals.set(position, this.arrival(position));
      await this.arrivals.get(position);
      return result;
    } catch (error) {
      throw afterWrite(error as CodedError, result);
    }
  }

  // ---- positions

  /** Resolves when this replica has applied all writes up to the master position in `answer`. */
  private async arrival(answer: Promise<MasterPosition>): Promise<void> {
    const position = await answer;
    // The server has become a replica, and a writable replica does not propagate its own writes. A Raft follower, which
    // reports no replication ID, is exempt because it forwards writes to its leader.
    if (position.follows !== null && position.id !== '') throw historyChanged();
    await this.reach(position, this.link.timeoutMs);
  }

  /** Like `askPosition`, but throws unless the master still has the replication ID `id`. */
  private async askPositionAfter(id: string): Promise<MasterPosition> {
    const position = await this.askPosition();
    if (position.id !== id) throw historyChanged();
    return position;
  }

  private async askPosition(): Promise<MasterPosition> {
    for (let attempt = 0; attempt < 2; attempt++) {
      const connection = await this.opened(this.sharedFor(0));
      const position = await connection.position().catch((error: Error) => {
        throw connectionError(this.link.checkedMaster(), error.message);
      });
      // A server that has become a replica may lack the newest writes, so retry. The next connection goes to its
      // master.
      if (position.follows === null) return position;
    }
    throw skeinError('SKEIN_NOT_MASTER', 'The master has become a replica');
  }

  /**
   * Resolves when this replica has applied everything that the master had at position `first`. Offsets are compared
   * only within one replication ID.
   */
  private async reach(first: MasterPosition, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const { link } = this;
    const endMs = realUptime() + timeoutMs;
    let target = first;
    let askedAtUps = 0;
    const isReached = (): boolean => link.hasData && link.news.hasApplied(target.id, target.offset);
    const mustAsk = (): boolean => {
      const { id, ups } = link.news.events;
      return id !== target.id && ups !== askedAtUps && link.name === 'up';
    };
    while (!isReached()) {
      const leftMs = Math.max(endMs - realUptime(), 1);
      if (!(await link.until(() => isReached() || mustAsk(), leftMs, signal))) throw this.behindError(timeoutMs);
      if (isReached()) return;
      // The replication IDs differ. Either this replica has not seen the master's new ID yet, or the target's history
      // was abandoned. Ask the master to find out which.
      askedAtUps = link.news.events.ups;
      const now = await this.askPosition();
      if (target.id !== '' && !continues(now, target)) throw historyChanged();
      if (now.id !== target.id) target = now;
    }
  }

  private behindError(timeoutMs: number): CodedError {
    const text = `The replica has not caught up with its master within ${timeoutMs} ms: ${this.link.describe()}`;
    return skeinError('SKEIN_REPLICA_BEHIND', text);
  }

  // ---- connections

  /** Returns a dedicated connection. Throws SKEIN_QUEUE_FULL if MAX_OWN_CONNECTIONS are in use. */
  lease(db: number): Lease {
    if (this.ownConnections >= MAX_OWN_CONNECTIONS)
      throw queueFull(`${MAX_OWN_CONNECTIONS} blocking commands or watches`);
    for (const { connection } of this.idle.filter((one) => !this.isUsable(one))) connection?.close();
    this.idle = this.idle.filter((one) => this.isUsable(one));
    const at = this.idle.findIndex((one) => one.db === db);
    const opened = at < 0 ? this.open(db) : this.idle.splice(at, 1)[0];
    this.ownConnections++;
    const release = (isReusable: boolean): void => {
      this.ownConnections--;
      if (isReusable && this.idle.length < MAX_IDLE) this.idle.push(opened);
      else opened.ready.then((connection) => connection.retire(), reportedByTheRequest);
    };
    return { ready: opened.ready, release };
  }

  private sharedFor(db: number): Promise<MasterConnection> {
    const old = this.shared.get(db);
    if (old !== undefined && this.isUsable(old)) return old.ready;
    old?.ready.then((connection) => connection.retire(), reportedByTheRequest);
    const opened = this.open(db);
    this.shared.set(db, opened);
    opened.ready.catch(() => this.shared.get(db) === opened && this.shared.delete(db));
    return opened.ready;
  }

  private open(db: number): Opened {
    const master = this.link.checkedMaster();
    const ready = connectToMaster(this.access, master, db);
    const opened: Opened = { db, master, ups: this.link.news.events.ups, ready };
    ready.then(
      (connection) => (opened.connection = connection),
      () => (opened.connection = null),
    );
    return opened;
  }

  private isUsable({ master, ups, connection }: Opened): boolean {
    if (master !== this.link.master || connection === null) return false;
    if (connection === undefined) return true;
    // After the replication link has reconnected, the address may lead to a different server, so an idle connection is
    // replaced. A busy connection is kept, to preserve the order of writes.
    return !connection.isClosed && connection.isMaster && (ups === this.link.news.events.ups || !connection.isIdle);
  }

  /** Awaits the connection, and throws if it has already closed or the server is no longer a replica. */
  private async opened(ready: Promise<MasterConnection>): Promise<MasterConnection> {
    try {
      const connection = await ready;
      if (connection.isClosed) throw connectionError(this.link.master, 'the connection was closed');
      return connection;
    } finally {
      this.link.checkedMaster();
    }
  }

  /** Closes all connections. Call it when the server has stopped. */
  end(): void {
    for (const connection of this.access.connections) connection.close(new Error('the server is closed'));
  }
}

/** A dedicated connection to the master for one caller. */
export interface Lease {
  readonly ready: Promise<MasterConnection>;
  /** Must be called once. A connection with watched keys is not reusable. */
  release(isReusable: boolean): void;
}

/** Ignores a rejection that is reported to the caller through another promise. */
function reportedByTheRequest(): void {}

function queueFull(what: string): CodedError {
  return skeinError('SKEIN_QUEUE_FULL', `The call was not executed because ${what} are waiting for the master`);
}

function unknownOutcome(cause: Error): CodedError {
  const text = `The write may or may not have been executed on the master: ${cause.message}. It was not retried`;
  return skeinError('SKEIN_OUTCOME_UNKNOWN', text, { cause });
}

function historyChanged(): CodedError {
  return skeinError('SKEIN_HISTORY_CHANGED', 'The master has been replaced, and its last writes may be lost');
}

/**
 * Creates the error for a write that the master has confirmed, but that this replica has not applied. Its code must
 * differ from the codes that mean "not executed".
 */
function afterWrite(cause: CodedError, result: unknown): CodedError {
  const code = cause.code === 'SKEIN_HISTORY_CHANGED' ? cause.code : 'SKEIN_REPLICA_BEHIND';
  const error = skeinError(
    code,
    `The master executed the write, but this replica has not applied it: ${cause.message}`,
    { cause },
  );
  return Object.assign(error, { result });
}
