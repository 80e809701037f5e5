/** Routes the requests of a replica's `Db`: reads to the local copy, and writes to the master. */
import type { Command } from '../../engine/api/command.ts';
import { commandsOf, mayBlock, mustWait } from '../db/command-forms.ts';
import type { CommandRunner, LeasedConnection, RunBody } from '../db/command-runner.ts';
import type { Request } from '../db/request.ts';
import { replyError, skeinError } from '../errors.ts';
import type { ForwardedRequest, Forwarder, Lease } from './forwarder.ts';
import type { LinkView } from './link-view.ts';

/**
 * Commands that run on both servers. EVALSHA runs on the master and EVALSHA_RO locally, and masters do not replicate
 * their script cache.
 */
const ON_BOTH = new Set(['script|load', 'script|flush']);
/**
 * Commands that run on the master although they modify no key. A message published locally would reach only local
 * subscribers, and the local script cache is not the cache that EVALSHA uses.
 */
const ON_MASTER = new Set(['publish', 'spublish', 'script|exists', ...ON_BOTH]);

/**
 * Wraps the local runner. A synchronous call that must go to the master throws SKEIN_MUST_WAIT. If the server no longer
 * has a master, all requests run locally.
 */
export class ReplicaRunner implements CommandRunner {
  private readonly local: CommandRunner;
  private readonly link: LinkView;
  private readonly master: Forwarder;

  constructor(local: CommandRunner, link: LinkView, master: Forwarder) {
    this.local = local;
    this.link = link;
    this.master = master;
  }

  run(request: Request): unknown {
    if (isForMaster(request) && this.link.master !== '') throw mustWait('a replica must forward it to its master');
    this.checkData(request.command);
    const result = this.local.run(request);
    // Check again, because the server's thread may have discarded the data during the read.
    if (!request.writes) this.checkData(request.command);
    return result;
  }

  /**
   * Runs a read-only transaction on a consistent view of the local copy. It cannot write, because a transaction cannot
   * span the link to the master.
   */
  transaction(timeoutMs: number, body: RunBody): void {
    this.checkData(null);
    this.local.transaction(timeoutMs, (run) =>
      body((request) => {
        if (!isForMaster(request) || this.link.master === '') return run(request);
        throw replyError('READONLY A transaction on a replica cannot write. Use db.async.watch() or a script');
      }),
    );
  }

  async runAsync(request: Request, signal?: AbortSignal): Promise<unknown> {
    const { command } = request;
    if (this.link.master === '') return this.local.runAsync(request, signal);
    if (command !== null && ON_BOTH.has(command.fullName)) {
      const both = [this.master.forward(copyOf(request), signal), this.local.runAsync(request, signal)];
      return (await Promise.all(both))[0];
    }
    if (isForMaster(request)) return this.master.forward(copyOf(request), signal);
    this.checkData(command);
    const result = await this.local.runAsync(request, signal);
    this.checkData(command);
    return result;
  }

  /**
   * Subscriptions are local, because the master's messages arrive in the replication stream. WATCH and its transaction
   * run on the master. Like a write, WATCH resolves only when the replica has caught up, so a value read afterwards is
   * either current or causes the transaction to fail.
   */
  lease(db: number): LeasedConnection {
    if (this.link.master === '') return this.local.lease(db);
    let listening: LeasedConnection | null = null;
    let watching: Lease | null = null;
    let isClosed = false;
    /**
     * True if the last request was a transaction and has been answered. EXEC clears all watches, so the connection can
     * then be reused.
     */
    let isReusable = false;
    let unanswered = 0;
    return {
      subscribe: (request, count, receiver) => (listening ??= this.local.lease(db)).subscribe(request, count, receiver),
      runAsync: async (request, signal) => {
        if (isClosed) throw skeinError('SKEIN_INVALID_STATE', 'Transaction not executed: watch() has already returned');
        const isTransaction = request.frames > 1;
        isReusable = false;
        unanswered++;
        const result = await this.master.forward(copyOf(request), signal, (watching ??= this.master.lease(db)));
        isReusable = --unanswered === 0 && isTransaction;
        return result;
      },
      close() {
        if (!isClosed) watching?.release(isReusable);
        isClosed = true;
        listening?.close();
      },
    };
  }

  /**
   * Throws SKEIN_NOT_SYNCED if the command would read from a replica that has no data yet. `command` is null for a
   * transaction.
   */
  private checkData(command: Command | null): void {
    const { link } = this;
    if (link.hasData || link.master === '' || (command !== null && !command.usesData)) return;
    throw skeinError('SKEIN_NOT_SYNCED', `The replica has no copy of its master's data yet: ${link.describe()}`);
  }
}

function isForMaster(request: Request): boolean {
  return (
    request.writes || (request.frames === 1 ? needsMaster(request.command) : commandsOf(request).some(needsMaster))
  );
}

function needsMaster(command: Command | null): boolean {
  return command !== null && ON_MASTER.has(command.fullName);
}

/** Copies a request for forwarding, because the caller reuses the original before the connection is ready. */
function copyOf(request: Request): ForwardedRequest {
  const { db, frames, wantsBuffers, end } = request;
  const bytes = request.copyBytes();
  return {
    db,
    frames,
    wantsBuffers,
    bytes: end,
    blocks: mayBlock(request),
    copyBytes: () => bytes,
  };
}
