/**
 * Runs requests on the server's own thread. The runner is an ordinary client with a connection, but its commands go
 * directly to the dispatcher, and its replies are decoded in place in the worker's reply buffer.
 *
 *   run ──► reject if it would wait long ────► Dispatcher ──► write the journal ──► reply buffer ──► value
 *                                                  │ parked            │ not written or synced yet
 *                                                  ▼                   ▼
 *                                               `awaitReply`: does the event loop's work until the outbox releases the
 *                                               reply
 *
 * Invariant 1: a result is returned only when the outbox would send it (rule "durable before visible").
 * Invariant 2: a call that throws SKEIN_MUST_WAIT has changed nothing.
 */

import { checkStack } from '../../../native-free-shm/stack-check.ts';
import type { Command } from '../../engine/api/command.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { ANSWERED } from '../../engine/api/session/verdict.ts';
import { LOADING } from '../../engine/dispatch/admit/gate.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { Args } from '../../resp/args.ts';
import { MINUS } from '../../resp/ascii.ts';
import { RequestReader } from '../../resp/request-reader.ts';
import type { Acceptor } from '../../server/main/acceptor.ts';
import type { Connection } from '../../server/net/connection.ts';
import { MAX_CLIENT_ARGUMENTS } from '../../server/net/connection-limits.ts';
import { SinkSocket } from '../../server/net/local-socket.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { ACCEPTOR, PAUSE_BITS, PROCESS, STATE } from '../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import type { EmbeddedHost } from '../embedded-host.ts';
import { replyError, serverClosed, skeinError } from '../errors.ts';
import { mustWait } from './command-forms.ts';
import type { CommandRunner, LeasedConnection, RunBody } from './command-runner.ts';
import { ConnectionPool } from './connection-pool.ts';
import { GetFastPath } from './get-fast-path.ts';
import { InlineMaintenance } from './inline-maintenance.ts';
import { LocalConnection } from './local-connection.ts';
import { makeOwnClient } from './own-client.ts';
import { replyValue, withCause } from './reply-values.ts';
import { Request } from './request.ts';
import { checkSize, SMALL_BYTES } from './request-size.ts';
import { LocalTransaction, type LocalTransactionDeps } from './transactions/local-transaction.ts';

/** The number of times that a waiting call polls before it starts to sleep between attempts. */
const EAGER_ATTEMPTS = 16;
const SLEEP_MS = 0.1;
const [MULTI, EXEC] = [Args.of('MULTI'), Args.of('EXEC')];
/** A placeholder request that `transaction` passes to `begin`. */
const TRANSACTION_REQUEST = new Request();
const INTERRUPTED = 'UNKNOWN The server is too busy to finish the command. Some of its steps may have run';

/**
 * The CommandRunner of `server.db`. `run` blocks the thread until the reply may be released to the caller. `runAsync`
 * uses a ConnectionPool.
 */
export class LocalRunner implements CommandRunner {
  private readonly worker: WorkerThread;
  private readonly host: EmbeddedHost;
  private readonly upkeep: InlineMaintenance;
  private readonly pool: ConnectionPool<LocalConnection>;
  private readonly fastPath: GetFastPath;
  private readonly transactionDeps: LocalTransactionDeps;
  /** True if `rename-command` is set. Only the dispatcher can then resolve a command name. */
  private readonly hasRenames: boolean;
  private readonly databases: number;
  /** Null before the first call, and after the server has closed the connection (CLIENT KILL or a client limit). */
  private connection: Connection | null = null;
  /** A reply that the outbox has delivered and `takeAnswer` has not consumed yet. */
  private answer: Buffer | null = null;
  private isRunning = false;
  /** True if a connection with watched keys has been closed, so that its transaction must not run. */
  private hasLostWatch = false;
  private isWatching = false;
  /** The maximum reply size, which is the same as for any other client. */
  private maxReplyBytes = 0;

  constructor(worker: WorkerThread, acceptor: Acceptor, host: EmbeddedHost) {
    this.worker = worker;
    this.host = host;
    this.upkeep = new InlineMaintenance(worker, acceptor);
    this.fastPath = new GetFastPath(worker);
    this.hasRenames = worker.settings.text('rename-command') !== '';
    this.databases = worker.settings.number('databases');
    this.transactionDeps = {
      worker,
      host,
      knownCommand: (command) => this.knownCommand(command),
      fail: (error) => this.failure(error),
    };
    this.pool = new ConnectionPool((db) => {
      if (host.hasEnded) throw this.closedError();
      return new LocalConnection(this.worker, db, () => this.closedError());
    });
    // Drop the references to the server, because the application may retain its `db`. Each call checks `hasEnded`
    // before it uses these fields.
    host.afterThreads(() =>
      Object.assign(this, { worker: null, upkeep: null, fastPath: null, transactionDeps: null, connection: null }),
    );
  }

  async runAsync(request: Request, signal?: AbortSignal): Promise<unknown> {
    if (this.host.hasEnded) throw this.closedError();
    if (request.end > SMALL_BYTES) checkSize(request, this.worker.settings);
    return this.pool.runAsync(request, signal);
  }

  lease(db: number): LeasedConnection {
    return this.pool.lease(db);
  }

  run(request: Request): unknown {
    checkStack();
    this.checkUsable();
    if (request.end > SMALL_BYTES) checkSize(request, this.worker.settings);
    if (request.db >= this.databases) throw replyError('ERR DB index is out of range');
    this.isRunning = true;
    try {
      if (this.pool.active !== null) this.awaitAsyncCalls();
      const { command } = request;
      if (command === this.fastPath.command && !request.wantsBuffers && !this.hasRenames)
        return this.runGet(this.begin(request), request);
      if (command?.spec.group === 'transactions') return this.runWatch(request);
      const session = this.begin(request);
      return request.frames === 1 ? this.runOne(session, request) : this.runTransaction(session, request);
    } finally {
      this.isRunning = false;
    }
  }

  transaction(timeoutMs: number, body: RunBody): void {
    this.checkUsable();
    this.isRunning = true;
    const transaction = new LocalTransaction(this.transactionDeps, timeoutMs, body);
    let session: Session | undefined;
    try {
      if (this.pool.active !== null) this.awaitAsyncCalls();
      session = this.begin(TRANSACTION_REQUEST);
      session.transactionBody = transaction.run;
      this.runOne(session, { command: null, args: MULTI, wantsBuffers: false });
      this.runOne(session, { command: null, args: EXEC, wantsBuffers: false });
    } catch (error) {
      throw transaction.abortError ?? error;
    } finally {
      if (session !== undefined) session.transactionBody = null;
      // If `rename-command` has disabled EXEC, the session is still in MULTI, so reset it.
      if (!this.host.hasEnded) session?.endMulti();
      this.isRunning = false;
    }
  }

  /** True while the callback of `transaction()` may be running, with all latches held. */
  get isInTransaction(): boolean {
    return this.connection !== null && this.connection.session.transactionBody !== null;
  }

  private checkUsable(): void {
    if (this.isRunning || this.host.hasEnded || this.worker.executor.ctx.inScript) throw this.unusableError();
  }

  /**
   * Does the event loop's work inline until all earlier `db.async` calls have been executed. Throws if they cannot be
   * executed now.
   */
  private awaitAsyncCalls(): void {
    const { pool, worker } = this;
    const { uptimeMs } = worker.host.clock;
    let waitsSinceMs = Number.NaN;
    for (let { active } = pool; active !== null && (pool.hasQueuedRequests || !active.hasRunAll); { active } = pool) {
      const progress = this.progress;
      this.guarded(() => {
        this.upkeep.run();
        this.upkeep.serveOthers();
        active.poll();
      });
      if (this.progress !== progress || pool.active !== active || Number.isNaN(waitsSinceMs)) {
        waitsSinceMs = uptimeMs();
        continue;
      }
      if (active.awaitsEventLoop) throw mustWait('an earlier db.async call waits for an administrative command');
      const obstacle = this.waitErrorOf(active.isParked, true, uptimeMs() - waitsSinceMs);
      if (obstacle !== null) throw obstacle;
      this.host.sleep(SLEEP_MS);
    }
  }

  /** A number that increases whenever a command begins, or a long command completes a step. */
  private get progress(): number {
    return this.worker.counters[COUNTER.commandsProcessed] + this.worker.dispatcher.slices;
  }

  private begin(request: Request): Session {
    if (this.upkeep.isDue() || this.connection === null) this.refresh();
    const { session } = this.connection!;
    session.db = request.db;
    return session;
  }

  private runGet(session: Session, request: Request): unknown {
    let text: string | null | undefined;
    try {
      text = this.fastPath.get(session, request.args);
    } catch (error) {
      throw this.failure(error);
    }
    return text === undefined ? this.runOne(session, request) : text;
  }

  /** Runs WATCH or UNWATCH. A failed first WATCH must leave `isWatching` false, because no UNWATCH follows it. */
  private runWatch(request: Request): unknown {
    const isWatch = request.command!.fullName === 'watch';
    if (!isWatch) this.isWatching = this.hasLostWatch = false;
    const result = this.runOne(this.begin(request), request);
    this.isWatching = isWatch;
    return result;
  }

  private refresh(): void {
    const { worker } = this;
    this.guarded(() => this.upkeep.run());
    const { session } = (this.connection ??= this.connect());
    this.maxReplyBytes = this.connection.outputCapacity;
    session.nowMs = this.upkeep.monotonicMs;
    worker.clientRecords.touch(session.record, session.nowMs, session.lastCommand, session.db);
    worker.clientRecords.countCommands(session.record, session.takeNewCommands());
  }

  private connect(): Connection {
    const socket = new SinkSocket({
      onReplies: (buf, start, end) => {
        this.answer = Buffer.from(buf.subarray(start, end));
        return true;
      },
      onClosed: () => {
        this.connection = null;
        this.hasLostWatch = this.isWatching;
      },
    });
    const connection = this.worker.clients.openInProcess(socket);
    if (connection === null) throw replyError('ERR max number of clients reached');
    makeOwnClient(connection.session);
    return connection;
  }

  /** Runs the last command of the request, and returns its reply as a value. */
  private runOne(
    session: Session,
    { command, args, wantsBuffers }: Pick<Request, 'command' | 'args' | 'wantsBuffers'>,
  ): unknown {
    const { reply } = this.worker;
    const start = reply.pos;
    if (!this.dispatch(session, command, args)) return replyValue(this.awaitReply(session), 0, wantsBuffers);
    try {
      return replyValue(reply.buf, start, wantsBuffers);
    } finally {
      reply.rewind(start);
      // Publish after reads as well: a read that deleted an expired key has produced a record for replicas.
      this.publish();
    }
  }

  private runTransaction(session: Session, request: Request): unknown {
    if (this.hasLostWatch) return null;
    const { reply } = this.worker;
    const reader = new RequestReader(MAX_CLIENT_ARGUMENTS);
    reader.authenticated = true;
    reader.maxBulkBytes = this.worker.limits.bulkBytes;
    const args = new Args();
    let cause: unknown;
    for (let pos = 0; pos < request.args.frameStart;) {
      pos = reader.read(request.buf, pos, request.end, args);
      if (pos < 0) {
        this.connection!.close();
        throw replyError(`ERR ${reader.error}`);
      }
      const start = reply.pos;
      const bytes = this.dispatch(session, null, args)
        ? reply.buf.subarray(start, reply.pos)
        : this.awaitReply(session);
      if (bytes[0] === MINUS) cause ??= replyError(bytes.toString('utf8', 1, bytes.length - 2));
      reply.rewind(start);
    }
    try {
      return this.runOne(session, request);
    } catch (error) {
      throw withCause(error as Error, cause);
    }
  }

  /**
   * Dispatches one command. Returns true if its reply is at the end of the reply buffer and may be returned to the
   * caller. Otherwise the caller must get the reply from `awaitReply`. `single` is the command, or null if it is
   * unknown or part of a transaction.
   */
  private dispatch(session: Session, single: Command | null, args: Args): boolean {
    const { dispatcher, reply, executor } = this.worker;
    const start = reply.pos;
    try {
      args.located = 0;
      reply.resp = 3;
      reply.max = start + this.maxReplyBytes;
      const known = this.knownCommand(single);
      const verdict = known ? dispatcher.dispatchCommand(session, known, args) : dispatcher.dispatch(session, args);
      const fits = !reply.isTruncated && reply.pos <= reply.max;
      reply.max = Number.POSITIVE_INFINITY;
      if (verdict !== ANSWERED) return false;
      if (fits && this.isStored()) {
        executor.dependencies.clear();
        return true;
      }
      dispatcher.replies.complete(session, start);
      return false;
    } catch (error) {
      throw this.failure(error);
    }
  }

  /** Returns `command` if the dispatcher can skip looking up its name, and otherwise null. */
  private knownCommand(command: Command | null): Command | null {
    return command?.oneKey === true && !this.hasRenames ? command : null;
  }

  /**
   * Writes the journals whose changes the reply exposes, and syncs them after a write under `appendfsync always`.
   * Returns true if the reply need not wait any longer.
   */
  private isStored(): boolean {
    const { durability, executor } = this.worker;
    const { dependencies, ctx } = executor;
    let mustSync = false;
    for (let i = 0; i < dependencies.touchedCount; i++) {
      const shard = dependencies.touched[i];
      const journal = durability.journals[shard];
      if (!journal.enabled) continue;
      if (!journal.drain() || durability.diskBroken()) return false;
      const needsSync =
        dependencies.waits[shard] !== 0 && (durability.isAlways(shard) || ctx.rules?.hasAlways === true);
      if (!needsSync || journal.durable() >= Math.min(dependencies.shown[shard], journal.head())) continue;
      // A read must be able to time out, so it leaves the fsync to the journal thread instead of blocking in it.
      if (!dependencies.wrote) return false;
      durability.control.requestSyncOf(shard);
      mustSync = true;
    }
    return !mustSync || durability.syncBlocking();
  }

  /** Wakes the blocked clients that the command has served, and notifies subscribers and replicas. */
  private publish(): void {
    try {
      this.worker.dispatcher.notifyThreads();
    } catch (error) {
      throw this.failure(error);
    }
  }

  /** Blocks until a parked command has completed, or the outbox has released its reply. Returns the reply. */
  private awaitReply(session: Session): Buffer {
    const { worker } = this;
    const { uptimeMs } = worker.host.clock;
    const slicesBefore = worker.dispatcher.slices;
    let waitsSinceMs = uptimeMs();
    for (let attempt = 0; ; attempt++) {
      const { slices } = worker.dispatcher;
      const answer = this.takeAnswer(session);
      if (answer !== null) return answer;
      // Restart the timeout after each step: a command that runs in steps is making progress, however long it takes.
      if (worker.dispatcher.slices !== slices) {
        waitsSinceMs = uptimeMs();
        attempt = 0;
      }
      // Only parked commands and reads may time out. An executed write cannot be undone, so its caller must wait for
      // the disk.
      const mayGiveUp = session.parked || this.connection!.output.heldOutputs[0]?.wrote === false;
      const obstacle = this.waitErrorOf(session.parked, mayGiveUp, uptimeMs() - waitsSinceMs);
      if (obstacle !== null) {
        const begun =
          worker.dispatcher.slices === slicesBefore ? null : worker.executor.commands.byId[session.lastCommand];
        throw this.giveUp(begun?.hasSteps && begun.isWrite ? replyError(INTERRUPTED) : obstacle);
      }
      if (attempt >= EAGER_ATTEMPTS) this.host.sleep(SLEEP_MS);
    }
  }

  /**
   * Does the event loop's work once. Returns the reply, or null if it has not arrived yet. Throws if it can no longer
   * arrive.
   */
  private takeAnswer(session: Session): Buffer | null {
    const { access, durability } = this.worker;
    if (session.parked && access.latches.some((latch) => latch.holder() === ACCEPTOR))
      throw this.giveUp(this.unusableError());
    this.guarded(() => {
      this.upkeep.run();
      this.upkeep.serveOthers();
    });
    const { answer } = this;
    this.answer = null;
    if (answer !== null || session.peer !== null) return answer;
    if (!durability.syncFailed()) throw this.closedError();
    throw replyError('UNKNOWN The disk has failed, so the outcome of the call is not known');
  }

  /**
   * Returns the error with which a call should fail after waiting for `waitedMs`, or null if it should keep waiting.
   */
  private waitErrorOf(isParked: boolean, mayGiveUp: boolean, waitedMs: number): Error | null {
    // A shutdown, a pause or a brief load ends only when the event loop runs, so blocking would never succeed.
    const bits = isParked ? this.worker.access.stateBits() : 0;
    if ((bits & STATE.shuttingDown) !== 0) return serverClosed();
    if ((bits & PAUSE_BITS) !== 0) return mustWait('clients are paused');
    if ((bits & STATE.briefLoad) !== 0) return replyError(LOADING);
    const maxMs = THRESHOLDS.synchronousWaitMs;
    return mayGiveUp && waitedMs > maxMs ? mustWait(`the server has been busy for ${maxMs} ms`) : null;
  }

  /** Cancels the waiting command by closing the connection, as if the client had disconnected. Returns `error`. */
  private giveUp(error: Error): Error {
    this.connection?.close();
    return error;
  }

  private guarded(run: () => void): void {
    try {
      run();
    } catch (error) {
      throw this.failure(error);
    }
  }

  /**
   * Stops the server after an internal error, as the host does for errors in event loop callbacks (embedded-host.ts).
   * Returns the error to throw to the caller.
   */
  private failure(error: unknown): Error {
    this.host.fail(error);
    return skeinError('SKEIN_SERVER_FAILED', 'The server failed. See server.closed for the cause', { cause: error });
  }

  private unusableError(): Error {
    if (this.host.hasEnded) return this.closedError();
    return skeinError(
      'SKEIN_INVALID_STATE',
      'Synchronous calls are not possible in a callback invoked by the server. Use db.async',
    );
  }

  private closedError(): Error {
    // Also check `stopping`: a server with an AOF closes its connections some time before it has fully stopped.
    if (this.host.hasEnded || this.worker.access.process[PROCESS.stopping] !== 0) return serverClosed();
    return skeinError(
      'SKEIN_CONNECTION_CLOSED',
      'The connection was closed by CLIENT KILL or a client limit. A command that was in flight may have been executed',
    );
  }
}
