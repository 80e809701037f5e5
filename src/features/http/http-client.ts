/**
 * The state of one HTTP connection. The session of the last request stays open, so that the next request by the same
 * user does not have to connect and authenticate again.
 *
 * HTTP requests must be independent of each other. The session is therefore closed when a request leaves state in it
 * (SELECT, WATCH, an open MULTI, RESET), when a request names a different user, and when the user's password or
 * permissions change.
 */

import type { Socket } from 'node:net';
import Denque from 'denque';
import { HeapAccount, type HeapBudget } from '../../../native-free-shm/heap-budget.ts';
import type { User } from '../../engine/acl/user.ts';
import { authenticate, WRONG_PASSWORD } from '../../engine/api/session/authentication.ts';
import { REPLY_MODE } from '../../engine/api/session/reply-mode.ts';
import type { ServerContext, Session } from '../../engine/api/session/session.ts';
import { reused } from '../../env/module-state.ts';
import { setImmediate } from '../../env/real-time.ts';
import { isError } from '../../env/thrown.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import type { CommandConnection, ReplySink } from '../../server/net/local-socket.ts';
import type { DashboardStats, HttpWorker } from './command-connection.ts';
import { type CommandWords, writeFrames } from './command-frames.ts';
import type { Credentials } from './credentials.ts';
import type { HttpExchange } from './http-exchange.ts';

const frames = reused(new ReplyWriter(64 * 1024));

/** The maximum number of queued (pipelined) requests per connection. A client that exceeds it is disconnected. */
const MAX_WAITING = 1000;
/** The heap limit for the queued requests of a client that has not authenticated. */
const MAX_ANONYMOUS_WAITING_BYTES = 64 * 1024;

/**
 * Limits on the part of a dashboard request that is measured as the dashboard's own load. The remainder counts as
 * ordinary load. The limits exist because a request does not yield to other clients while it is measured.
 */
const MAX_MEASURED_MS = 50;
const MAX_MEASURED_COMMANDS = 2000;
const DASHBOARD_LIBRARY = 'skein-dashboard';

/**
 * node:http stores its parser on the socket. If `onIncoming` returns this value, the parser stops parsing the current
 * buffer, as it does for a protocol upgrade.
 */
const STOP_PARSING = 2;
type ParsedSocket = Socket & { parser?: { onIncoming: () => number } | null };

const NO_PASSWORD = 'NOAUTH Authentication required.';
export const TOO_MANY_CLIENTS = 'ERR max number of clients reached';

/** The heap budgets for queued requests, before and after authentication. */
export interface RequestBudgets {
  readonly anonymous: HeapBudget;
  readonly users: HeapBudget;
}

/**
 * Processes the requests of a connection one at a time, in order. Disconnects the client if its queued requests exceed
 * a limit.
 */
export class HttpClient implements ReplySink {
  readonly socket: Socket;
  readonly figures: DashboardStats;
  private readonly worker: HttpWorker;
  private connection: CommandConnection | null = null;
  /** Receives the command replies for the current request. */
  private sink: ReplySink | null = null;
  /** The Authorization header (or URL token) with which the session was opened. */
  private authorization = '';
  private user: User | null = null;
  /**
   * The passwords of `user` when the session was opened. Every change to the user replaces this array, so comparing its
   * identity detects changes.
   */
  private passwords: readonly string[] = [];
  /** Whether the current request, and whether any request of the session, is one of the dashboard's own requests. */
  private isDashboardRequest = false;
  private isDashboardSession = false;
  private isBusy = false;
  private isClosed = false;
  /** The requests that arrived while an earlier one was being answered. */
  private waiting: Denque<HttpExchange> | null = null;
  /** Tracks the heap memory used by the queued requests. */
  private readonly account: HeapAccount;
  private readonly budgets: RequestBudgets;
  private readonly answer: (exchange: HttpExchange) => void;

  /** `answer` handles each request, and must cause `finish` to be called for it. */
  constructor(
    socket: Socket,
    worker: HttpWorker,
    figures: DashboardStats,
    budgets: RequestBudgets,
    answer: (exchange: HttpExchange) => void,
  ) {
    this.account = new HeapAccount(budgets.anonymous);
    this.budgets = budgets;
    this.socket = socket;
    this.worker = worker;
    this.figures = figures;
    this.answer = answer;
  }

  // ---- request queue

  /** Handles the request now, or queues it until all earlier requests have been answered. */
  begin(exchange: HttpExchange): void {
    if (this.socket.destroyed) return this.disconnect();
    if (this.isBusy) return this.enqueue(exchange);
    this.isBusy = true;
    this.answer(exchange);
  }

  private enqueue(exchange: HttpExchange): void {
    const waiting = (this.waiting ??= new Denque());
    if (waiting.length >= MAX_WAITING) this.disconnect();
    else if (this.reserve(exchange, exchange.heapBytes)) waiting.push(exchange);
  }

  /**
   * Reserves `bytes` of heap until the request is answered. If a limit is exceeded, disconnects the client and returns
   * false.
   */
  reserve(exchange: HttpExchange, bytes: number): boolean {
    const { account } = this;
    const isAnonymous = !this.hasLoggedIn && !this.server.users.isOpen;
    if (!isAnonymous) account.moveTo(this.budgets.users);
    const isTooMuch = isAnonymous && account.bytes + bytes > MAX_ANONYMOUS_WAITING_BYTES;
    if (this.socket.destroyed || isTooMuch || !account.reserve(bytes)) {
      this.disconnect();
      return false;
    }
    exchange.reservedBytes += bytes;
    return true;
  }

  private disconnect(): void {
    this.socket.destroy();
    // Stop the parser. Otherwise Node.js would parse the rest of the read buffer, possibly thousands of requests, and
    // retain them until all other sockets have been read.
    const { parser } = this.socket as ParsedSocket;
    if (parser) parser.onIncoming = () => STOP_PARSING;
  }

  /**
   * Completes an answered request. The next request starts only after the response has been handed to the operating
   * system, so unread responses do not accumulate.
   */
  finish(exchange: HttpExchange): void {
    this.sink = null;
    if (!this.isClosed) this.account.release(exchange.reservedBytes);
    const { response } = exchange;
    const { connection } = this;
    // Close a session that the request has modified. The next request may open a new session before the next tick, and
    // that session must not be closed.
    if (connection !== null && !isClean(connection.session, this.user))
      process.nextTick(() => this.connection === connection && this.closeSession());
    if (response.writableLength > 0) response.once('finish', () => this.answerNext());
    else this.answerNext();
  }

  private answerNext(): void {
    const next = this.waiting?.shift();
    this.isBusy = next !== undefined;
    if (next === undefined) return;
    // Defer the next request to a later event loop turn: replies are being flushed now, and no command may run during
    // the flush.
    setImmediate(() => this.isClosed || this.answer(next));
  }

  /** Releases the reserved memory and ends the session. Call it when the HTTP connection has closed. */
  close(): void {
    this.isClosed = true;
    this.waiting = null;
    this.account.release(this.account.bytes);
    this.connection?.onClose();
  }

  // ---- the session

  /** True if any request on this connection has authenticated successfully. */
  get hasLoggedIn(): boolean {
    return this.user !== null;
  }

  get server(): ServerContext {
    return this.worker.server;
  }

  /**
   * Returns true if the open session can be reused: it was opened with the same Authorization header or token, it is
   * still in its initial state, and its user has not been modified since.
   */
  canReuseSession(authorization: string): boolean {
    this.worker.server.users.sync();
    const { connection, user } = this;
    if (connection === null || !isClean(connection.session, user)) return false;
    return this.authorization === authorization && user?.passwords === this.passwords;
  }

  /**
   * Closes the current session and opens a new one. Returns an error message, or null on success. `credentials` were
   * parsed from `authorization`, which is '' for the default user.
   */
  openSession(authorization: string, credentials: Credentials | null): string | null {
    this.closeSession();
    this.connection = this.worker.open(this.socket, this);
    if (this.connection === null) return TOO_MANY_CLIENTS;
    const { session } = this.connection;
    const errorText = authorization === '' ? null : this.authenticate(session, credentials);
    if (errorText !== null || !session.authenticated) {
      this.closeSession();
      return errorText ?? NO_PASSWORD;
    }
    this.authorization = authorization;
    this.user = session.user;
    this.passwords = session.user.passwords;
    return null;
  }

  private authenticate(session: Session, credentials: Credentials | null): string | null {
    if (credentials === null) return WRONG_PASSWORD;
    const { name, password } = credentials;
    return authenticate(session, name, Buffer.from(password, 'latin1'), 'HTTP') ? null : WRONG_PASSWORD;
  }

  /** The current session. Valid only after `openSession` has succeeded. */
  get session(): Session {
    return this.connection!.session;
  }

  /** Makes `sink` the receiver of the session's replies and of its end. Returns false if it has already ended. */
  attach(sink: ReplySink): boolean {
    // The server may have closed the connection while the request was read.
    if (this.connection === null) sink.onClosed();
    else this.sink = sink;
    return this.connection !== null;
  }

  /** Runs commands for the current request. */
  run(commands: readonly CommandWords[], sink: ReplySink): void {
    if (!this.attach(sink)) return;
    if (!this.isDashboardRequest || commands.length > MAX_MEASURED_COMMANDS) return this.send(commands);
    // Send the commands one at a time, because a quantum that runs too long continues in a later event loop turn, where
    // it would not be measured.
    const endMs = this.server.uptimeMs() + MAX_MEASURED_MS;
    let sent = 0;
    this.figures.dashboardLoad.measure(commands, () => {
      while (sent < commands.length && (sent === 0 || this.server.uptimeMs() < endMs)) this.send([commands[sent++]]);
    });
    if (sent < commands.length) this.send(commands.slice(sent));
  }

  private send(commands: readonly CommandWords[]): void {
    writeFrames(frames, commands);
    this.connection?.run(frames.buf, 0, frames.pos);
  }

  /**
   * Records whether the current request is one of the dashboard's own, which its charts exclude. Requires an open
   * session.
   */
  recordSender(isDashboard: boolean): void {
    this.isDashboardRequest = isDashboard;
    if (!isDashboard || this.isDashboardSession) return;
    this.isDashboardSession = true;
    this.figures.dashboardLoad.add('clients', 1);
    this.session.libName = DASHBOARD_LIBRARY;
    this.server.clients.describe(this.session.record, { libName: DASHBOARD_LIBRARY });
  }

  private forgetSession(): void {
    this.connection = null;
    if (this.isDashboardSession) this.figures.dashboardLoad.add('clients', -1);
    this.isDashboardSession = false;
  }

  /** Reports that the HTTP client has consumed `bytes` of the replies. See `CommandConnection.taken`. */
  taken(bytes: number): void {
    this.connection?.taken(bytes);
  }

  /** Ends the session after its last reply, and cancels a blocked command. See `CommandConnection.onEnd`. */
  endInput(): void {
    this.connection?.onEnd();
  }

  /** Closes the session. The next request opens a new one. */
  readonly closeSession = (): void => {
    const { connection } = this;
    this.forgetSession();
    connection?.close();
  };

  // ---- ReplySink

  onReplies(buf: Buffer, start: number, end: number): boolean {
    if (this.isDashboardRequest) this.figures.dashboardLoad.add('sent', end - start);
    try {
      return this.sink === null || this.sink.onReplies(buf, start, end);
    } catch (error) {
      // Do not rethrow: the caller is also flushing the replies of other clients.
      this.server.control.log(`Failed to send an HTTP response: ${isError(error) ? error.stack : error}`);
      this.socket.destroy();
      return true;
    }
  }

  onClosed(): void {
    this.forgetSession();
    const { sink } = this;
    this.sink = null;
    sink?.onClosed();
  }
}

/**
 * Returns true if the session is in its initial state, so the next request cannot observe any state of the previous
 * one.
 */
function isClean(session: Session, user: User | null): boolean {
  return (
    session.user === user &&
    session.authenticated &&
    session.db === 0 &&
    session.resp === 2 &&
    session.multi === null &&
    session.watched.length === 0 &&
    session.tracking === null &&
    session.name === '' &&
    session.replyMode === REPLY_MODE.on &&
    session.stateList.every((state) => state.isClean) &&
    !session.hasMode &&
    !session.isSubscriber &&
    !session.isMonitor &&
    !session.noTouch &&
    !session.noEvict &&
    !session.parked
  );
}
