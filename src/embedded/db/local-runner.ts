/**
 * Runs requests on the thread of the server. It is a client like any other, with a connection, but its commands go
 * straight to the dispatcher and its replies are read where they are written.
 *
 *   run ──► would it wait for long? refuse ──► Dispatcher ──► write the journal ──► reply buffer ──► value
 *                                                  │ parked            │ not written or synced yet
 *                                                  ▼                   ▼
 *                                               `awaitReply`: does the event loop's work, until the outbox hands over the reply
 *
 * Invariant 1: a result is returned only when the outbox would send it (rule "durable before visible").
 * Invariant 2: a call that throws SKEIN_MUST_WAIT has changed nothing.
 */
import type { Command } from '../../engine/api/command.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { ANSWERED } from '../../engine/api/session/verdict.ts';
import { LOADING } from '../../engine/dispatch/gate.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { sleep } from '../../env/pauses.ts';
import { Args } from '../../resp/args.ts';
import { RequestReader } from '../../resp/request-reader.ts';
import type { Acceptor } from '../../server/main/acceptor.ts';
import type { Connection } from '../../server/net/connection.ts';
import { MAX_CLIENT_ARGUMENTS } from '../../server/net/connection-limits.ts';
import { SinkSocket } from '../../server/net/local-socket.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { ACCEPTOR, PAUSE_BITS, PROCESS, STATE } from '../../storage/shard/shared-memory.ts';
import type { EmbeddedHost } from '../embedded-host.ts';
import { replyError, serverClosed, skeinError } from '../errors.ts';
import { mustWait } from './command-forms.ts';
import type { CommandRunner, LeasedConnection, RunBody } from './command-runner.ts';
import { ConnectionPool } from './connection-pool.ts';
import { GetFastPath } from './get-fast-path.ts';
import { LocalConnection } from './local-connection.ts';
import { LoopUpkeep } from './loop-upkeep.ts';
import { makeOwnClient } from './own-client.ts';
import { replyValue, withCause } from './reply-values.ts';
import { Request } from './request.ts';
import { checkSize, SMALL_BYTES } from './request-size.ts';
import { checkStack } from './stack-check.ts';
import { LocalTransaction, type LocalTransactionDeps } from './transactions/local-transaction.ts';

/** A call gives up if it could not begin within this time. */
const MAX_WAIT_MS = 5000;
/** A call that waits tries this often before it begins to sleep between the attempts. */
const EAGER_ATTEMPTS = 16;
const SLEEP_MS = 0.1;
const MINUS = 45;
const [MULTI, EXEC] = [Args.of('MULTI'), Args.of('EXEC')];
/** Stands for a transaction where a request is needed. */
const TRANSACTION_REQUEST = new Request();
const INTERRUPTED = 'UNKNOWN The server is too busy to finish the command. Some of its steps may have run';

/**
 * The CommandRunner of `server.db`. `run` blocks the thread until the reply may leave; `runAsync` uses a
 * ConnectionPool.
 */
export class LocalRunner implements CommandRunner {
  private readonly worker: WorkerThread;
  private readonly host: EmbeddedHost;
  private readonly upkeep: LoopUpkeep;
  private readonly pool: ConnectionPool<LocalConnection>;
  private readonly fastPath: GetFastPath;
  private readonly transactionDeps: LocalTransactionDeps;
  /** With `rename-command`, only the dispatcher knows which command a name stands for. */
  private readonly hasRenames: boolean;
  private readonly databases: number;
  /** Null before the first call, and after the server has closed it (CLIENT KILL, a limit). */
  private connection: Connection | null = null;
  /** A reply that has come through the outbox. */
  private answer: Buffer | null = null;
  private isRunning = false;
  /** True if a connection with watched keys has been closed, so that its transaction must not run. */
  private hasLostWatch = false;
  private isWatching = false;
  /** The max size of a reply, as for any other client. */
  private maxReplyBytes = 0;

  constructor(worker: WorkerThread, acceptor: Acceptor, host: EmbeddedHost) {
    this.worker = worker;
    this.host = host;
    this.upkeep = new LoopUpkeep(worker, acceptor);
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
    // The program may keep its `db`. Each call asks `hasEnded` before it uses one of these.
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
    checkStack(request);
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
      // EXEC leaves MULTI open if rename-command has removed it.
      if (!this.host.hasEnded) session?.endMulti();
      this.isRunning = false;
    }
  }

  /** True while the function of `transaction()` may be running, with all latches held. */
  get isInTransaction(): boolean {
    return this.connection !== null && this.connection.session.transactionBody !== null;
  }

  private checkUsable(): void {
    if (this.isRunning || this.host.hasEnded || this.worker.executor.ctx.inScript) throw this.unusableError();
  }

  /** Does the event loop's work until the earlier calls of `db.async` have run. Throws if they cannot run now. */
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
      if (active.awaitsEventLoop) throw mustWait('earlier calls of db.async wait for a command for operators');
      const obstacle = this.obstacleOf(active.isParked, true, uptimeMs() - waitsSinceMs);
      if (obstacle !== null) throw obstacle;
      sleep(SLEEP_MS);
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

  /** Runs WATCH or UNWATCH. No UNWATCH follows a first WATCH that fails, so that must leave nothing behind. */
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
      // Even a read has something for replicas, if it has removed a key that had expired.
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
    for (let pos = 0; pos < request.args.frameStart; ) {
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
   * Returns true if the reply is at the end of the reply buffer and may be used. Otherwise `awaitReply` gets it.
   * `single` is the command, unless it is unknown or part of a transaction.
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
      const fits = !reply.isCut && reply.pos <= reply.max;
      reply.max = Number.POSITIVE_INFINITY;
      if (verdict !== ANSWERED) return false;
      if (fits && this.isStored()) {
        executor.batch.clear();
        return true;
      }
      dispatcher.replies.complete(session, start);
      return false;
    } catch (error) {
      throw this.failure(error);
    }
  }

  /** Returns the command if the lookup of its name can be skipped, and otherwise null. */
  private knownCommand(command: Command | null): Command | null {
    return command?.oneKey === true && !this.hasRenames ? command : null;
  }

  /**
   * Writes the journals that the reply shows, and syncs them after a write under `always`. Returns true if it need not
   * wait for anything else.
   */
  private isStored(): boolean {
    const { durability, executor } = this.worker;
    const { batch, ctx } = executor;
    let mustSync = false;
    for (let i = 0; i < batch.touchedCount; i++) {
      const shard = batch.touched[i];
      const journal = durability.journals[shard];
      if (!journal.enabled) continue;
      if (!journal.drain() || durability.diskBroken()) return false;
      const needsSync = batch.waits[shard] !== 0 && (durability.isAlways(shard) || ctx.rules?.hasAlways === true);
      if (!needsSync || journal.durable() >= Math.min(batch.shown[shard], journal.head())) continue;
      // A read must be able to give up, so it leaves the sync to the journal thread.
      if (!batch.wrote) return false;
      durability.control.requestSyncOf(shard);
      mustSync = true;
    }
    return !mustSync || durability.syncBlocking();
  }

  /** Wakes the clients that the command has served, subscribers, and replicas. */
  private publish(): void {
    try {
      this.worker.dispatcher.publish();
    } catch (error) {
      throw this.failure(error);
    }
  }

  /** Waits for a command that is parked, or whose reply the outbox holds. Returns the reply. */
  private awaitReply(session: Session): Buffer {
    const { worker } = this;
    const { uptimeMs } = worker.host.clock;
    const slicesBefore = worker.dispatcher.slices;
    let waitsSinceMs = uptimeMs();
    for (let attempt = 0; ; attempt++) {
      const { slices } = worker.dispatcher;
      const answer = this.takeAnswer(session);
      if (answer !== null) return answer;
      // A command that runs in steps is not waiting, however long it takes.
      if (worker.dispatcher.slices !== slices) {
        waitsSinceMs = uptimeMs();
        attempt = 0;
      }
      // A write that has run cannot be taken back, so its caller must wait for the disk.
      const mayGiveUp = session.parked || this.connection!.output.heldOutputs[0]?.wrote === false;
      const obstacle = this.obstacleOf(session.parked, mayGiveUp, uptimeMs() - waitsSinceMs);
      if (obstacle !== null) {
        const begun =
          worker.dispatcher.slices === slicesBefore ? null : worker.executor.commands.byId[session.lastCommand];
        throw this.giveUp(begun?.hasSteps && begun.isWrite ? replyError(INTERRUPTED) : obstacle);
      }
      if (attempt >= EAGER_ATTEMPTS) sleep(SLEEP_MS);
    }
  }

  /** Does the event loop's work once. Returns the reply, or null if it has not come. Throws if it never will. */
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

  /** Returns the error with which a call gives up after it has waited for `waitedMs`, or null if it goes on waiting. */
  private obstacleOf(isParked: boolean, mayGiveUp: boolean, waitedMs: number): Error | null {
    // These states end only when the event loop turns.
    const bits = isParked ? this.worker.access.stateBits() : 0;
    if ((bits & PAUSE_BITS) !== 0) return mustWait('clients are paused');
    if ((bits & STATE.briefLoad) !== 0) return replyError(LOADING);
    return mayGiveUp && waitedMs > MAX_WAIT_MS ? mustWait(`the server has been busy for ${MAX_WAIT_MS} ms`) : null;
  }

  /** Takes back the command that waits, as the end of any client does. Returns `error`. */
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
   * Ends the server for an error of its own, as the event loop would (embedded-host.ts). Returns the error for the
   * caller.
   */
  private failure(error: unknown): Error {
    this.host.fail(error);
    return skeinError('SKEIN_SERVER_FAILED', 'The server has failed; server.closed has the cause', { cause: error });
  }

  private unusableError(): Error {
    if (this.host.hasEnded) return this.closedError();
    return skeinError(
      'SKEIN_INVALID_STATE',
      'The server is in the middle of other work, and has called this code. Use db.async',
    );
  }

  private closedError(): Error {
    // A server with a journal closes its connections some time before its end.
    if (this.host.hasEnded || this.worker.access.process[PROCESS.stopping] !== 0) return serverClosed();
    return skeinError(
      'SKEIN_CONNECTION_CLOSED',
      'CLIENT KILL or a limit has closed the connection. A command that was under way may have run',
    );
  }
}
