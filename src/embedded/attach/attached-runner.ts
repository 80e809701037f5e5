/** The CommandRunner of attached threads. */
import type { MessagePort } from 'node:worker_threads';
import { checkStack } from '../../../native-free-shm/stack-check.ts';
import { SettingsStore } from '../../config/settings-store.ts';
import type { CommandRunner, LeasedConnection, RunBody } from '../db/command-runner.ts';
import { ConnectionPool } from '../db/connection-pool.ts';
import { DbConnection } from '../db/db-connection.ts';
import { replyValue } from '../db/reply-values.ts';
import type { Request } from '../db/request.ts';
import { checkSize, SMALL_BYTES } from '../db/request-size.ts';
import { serverClosed, skeinError } from '../errors.ts';
import type { SharedClock } from '../shared-clock.ts';
import { BlockingConnection } from './blocking-connection.ts';
import type { Admission } from './link-memory.ts';
import { LocalReads } from './local-reads.ts';
import { ReadReporter } from './read-reports.ts';
import { ServerLink } from './server-link.ts';
import { TransactionClient } from './transaction-client.ts';

/** All state that references the server's memory. */
interface Attachment {
  readonly link: ServerLink;
  readonly admission: Admission;
  readonly lifeline: MessagePort;
  readonly pool: ConnectionPool<DbConnection>;
  /** The following objects are created lazily, because many applications with `ownThread` never use `server.db`. */
  reads: LocalReads | null;
  connection: BlockingConnection | null;
  transactions: TransactionClient | null;
}

/** The ids of the servers on which this thread has an open transaction. */
const inTransaction = new Set<string>();

/**
 * Throws SKEIN_INVALID_STATE if this thread has an open transaction on the server. With `ownThread`, a thread can have
 * two `Db` objects: `server.db` and the result of `attach()`. A call on one during a transaction of the other would
 * block until the server aborts the transaction.
 */
export function checkNoTransaction(serverId: string): void {
  if (inTransaction.size === 0 || !inTransaction.has(serverId)) return;
  throw skeinError('SKEIN_INVALID_STATE', "Cannot use another db inside transaction(). Use the callback's argument");
}

/**
 * Runs the requests of an attached thread's `Db`: reads on this thread where possible, and everything else on the
 * server's thread. Throws SKEIN_SERVER_CLOSED after the server has stopped.
 */
export class AttachedRunner implements CommandRunner {
  /** Null after the server has stopped, so that a retained `Db` does not retain the server's memory. */
  private attachment: Attachment | null;
  private readonly clock: SharedClock;
  /**
   * True from WATCH until UNWATCH. A closed connection must not be replaced meanwhile, because the new connection would
   * run the transaction without the watch.
   */
  private isWatching = false;

  constructor(admission: Admission, lifeline: MessagePort, clock: SharedClock) {
    this.attachment = attachmentOf(admission, lifeline);
    this.clock = clock;
    // A MessagePort emits 'close' only while it has a 'message' listener.
    lifeline.on('message', ignore).on('close', this.end).unref();
  }

  /** Rejects all pending calls, and drops the references to the server's memory. */
  readonly end = (): void => {
    const { attachment } = this;
    this.attachment = null;
    attachment?.link.end();
  };

  private get attached(): Attachment {
    const { attachment } = this;
    if (attachment !== null && !attachment.link.isClosed) return attachment;
    this.end();
    throw serverClosed();
  }

  /**
   * The attachment for a new call. Throws if this thread has an open transaction; calls inside this runner's own
   * transaction bypass this getter.
   */
  private get available(): Attachment {
    const attachment = this.attached;
    checkNoTransaction(attachment.admission.serverId);
    return attachment;
  }

  run(request: Request): unknown {
    checkStack();
    const attachment = this.available;
    if (request.end > SMALL_BYTES) this.checkSize(request);
    if (attachment.pool.active !== null) awaitAsyncCalls(attachment);
    const reads = (attachment.reads ??= this.readsOf(attachment));
    const { command } = request;
    if (command === null || !reads.run(command, request.args, request.db)) return this.runOnServer(attachment, request);
    return replyValue(reads.reply.buf, 0, request.wantsBuffers);
  }

  transaction(timeoutMs: number, body: RunBody): void {
    const attachment = this.available;
    const { serverId } = attachment.admission;
    const client = (attachment.transactions ??= this.transactionsOf(attachment));
    awaitAsyncCalls(attachment);
    this.clock.beforeReading?.();
    inTransaction.add(serverId);
    try {
      if (!client.begin(timeoutMs) || !client.run(body)) throw attachment.link.closedError();
    } finally {
      inTransaction.delete(serverId);
    }
  }

  private transactionsOf({ admission, lifeline }: Attachment): TransactionClient {
    const checkRequest = (request: Request): void => {
      checkStack();
      if (request.end > SMALL_BYTES) this.checkSize(request);
    };
    return new TransactionClient({ link: new ServerLink(admission, lifeline, 'transactions'), checkRequest });
  }

  private checkSize(request: Request): void {
    checkSize(request, new SettingsStore(this.attached.admission.settings));
  }

  private readsOf({ admission, link }: Attachment): LocalReads {
    return new LocalReads(admission, new ReadReporter(admission.slot, link.serverBell), this.clock.wallMs);
  }

  private runOnServer(attachment: Attachment, request: Request): unknown {
    const { link } = attachment;
    const name = request.command?.fullName;
    this.clock.beforeReading?.();
    // Poll first, because the server may have closed the connection since the last call (CLIENT KILL or a client
    // limit).
    link.channels.poll();
    if (name === 'unwatch') this.isWatching = false;
    if (attachment.connection?.isClosed !== false) {
      if (this.isWatching) throw link.closedError();
      attachment.connection = new BlockingConnection(link);
    }
    const result = attachment.connection.run(request);
    if (name === 'watch') this.isWatching = true;
    return result;
  }

  /** Sends every request to the server, including reads, because a local read would overtake earlier pending writes. */
  async runAsync(request: Request, signal?: AbortSignal): Promise<unknown> {
    const { link, pool } = this.available;
    if (request.end > SMALL_BYTES) this.checkSize(request);
    this.clock.beforeReading?.();
    return pool.runAsync(request, signal).finally(link.keepAlive());
  }

  lease(db: number): LeasedConnection {
    const { link, pool } = this.available;
    const connection = pool.lease(db);
    const release = link.keepAlive();
    return {
      runAsync: (request, signal) => connection.runAsync(request, signal),
      subscribe: (request, count, receiver) => connection.subscribe(request, count, receiver),
      close() {
        release();
        connection.close();
      },
    };
  }
}

function attachmentOf(admission: Admission, lifeline: MessagePort): Attachment {
  const link = new ServerLink(admission, lifeline);
  const pool = new ConnectionPool((db) => new DbConnection(link.openStream(), db, link.closedError));
  return { link, admission, lifeline, pool, reads: null, connection: null, transactions: null };
}

/** Blocks until the earlier calls of `db.async` have their replies, so that a synchronous call cannot overtake them. */
function awaitAsyncCalls({ link, pool }: Attachment): void {
  link.waitUntil(() => pool.active === null);
}

function ignore(): void {}
