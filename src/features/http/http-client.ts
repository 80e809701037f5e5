/**
 * The client behind one HTTP connection. It keeps a session with the user of the last request, so that the next one has
 * nothing to set up.
 *
 * HTTP requests are independent of each other. So a request that leaves something behind in the session (SELECT, WATCH,
 * an open MULTI, RESET) ends it, and so does another user, or a change of the user's password or rights.
 */

import type { Socket } from 'node:net';
import Denque from 'denque';
import { HeapAccount, type HeapBudget } from '../../../native-free-shm/heap-budget.ts';
import type { User } from '../../engine/acl/user.ts';
import { authenticate, WRONG_PASSWORD } from '../../engine/api/session/authentication.ts';
import { REPLY_MODE } from '../../engine/api/session/reply-mode.ts';
import type { ServerContext, Session } from '../../engine/api/session/session.ts';
import { setImmediate } from '../../env/real-time.ts';
import { isError } from '../../env/thrown.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import type { CommandConnection, ReplySink } from '../../server/net/local-socket.ts';
import type { Figures, HttpWorker } from './command-connection.ts';
import { type CommandWords, writeFrames } from './command-frames.ts';
import type { Credentials } from './credentials.ts';
import type { HttpExchange } from './http-exchange.ts';

const frames = new ReplyWriter(64 * 1024);

/** A client that sends more requests before it gets an answer is disconnected. */
const MAX_WAITING = 1000;
/** The waiting requests of a client that has not logged in may use this much of the heap. */
const MAX_ANONYMOUS_WAITING_BYTES = 64 * 1024;

/**
 * The rest of a longer request of the dashboard counts as load, because a measured one does not pause for other
 * clients.
 */
const MAX_MEASURED_MS = 50;
const MAX_MEASURED_COMMANDS = 2000;
const DASHBOARD_LIBRARY = 'skein-dashboard';

/**
 * node:http keeps its parser on the socket. If `onIncoming` returns this value, the parser ends its run as it does for
 * an upgrade.
 */
const STOP_PARSING = 2;
type ParsedSocket = Socket & { parser?: { onIncoming: () => number } | null };

const NO_PASSWORD = 'NOAUTH Authentication required.';
export const TOO_MANY_CLIENTS = 'ERR max number of clients reached';

/** The heap memory for waiting requests, before and after the login. */
export interface RequestBudgets {
  readonly anonymous: HeapBudget;
  readonly users: HeapBudget;
}

/** Has its requests answered one at a time, in order. It disconnects a client whose waiting requests pass a limit. */
export class HttpClient implements ReplySink {
  readonly socket: Socket;
  readonly figures: Figures;
  private readonly worker: HttpWorker;
  private connection: CommandConnection | null = null;
  /** The sink of the request that is being answered. */
  private sink: ReplySink | null = null;
  /** The Authorization header with which the session began. */
  private authorization = '';
  private user: User | null = null;
  /** The passwords of `user` when the session began. The array is replaced with each change of the user. */
  private passwords: readonly string[] = [];
  /** True if the dashboard has sent the current request for itself, and if it has sent any request of the session. */
  private isDashboardRequest = false;
  private isDashboardSession = false;
  private isBusy = false;
  private isClosed = false;
  /** The requests that arrived while an earlier one was being answered. */
  private waiting: Denque<HttpExchange> | null = null;
  /** The heap memory of the waiting requests. */
  private readonly account: HeapAccount;
  private readonly budgets: RequestBudgets;
  private readonly answer: (exchange: HttpExchange) => void;

  /** `answer` gets the requests. Each must end with a call of `finish`. */
  constructor(
    socket: Socket,
    worker: HttpWorker,
    figures: Figures,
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

  // ---- requests, one after the other

  /** Has the request answered as soon as all earlier ones have been. */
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

  /** Reserves `bytes` until the request is answered. Returns false, and disconnects the client, if that is too much. */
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
    // Node.js would parse the rest of its read, which can be thousands of requests, and keep them until all other
    // sockets have been read.
    const { parser } = this.socket as ParsedSocket;
    if (parser) parser.onIncoming = () => STOP_PARSING;
  }

  /**
   * Ends an answered request. The next one waits until the system has taken the response, so unread responses do not
   * pile up.
   */
  finish(exchange: HttpExchange): void {
    this.sink = null;
    if (!this.isClosed) this.account.release(exchange.reservedBytes);
    const { response } = exchange;
    const { connection } = this;
    // The next request may begin before the next tick, and must then keep the session that it has opened.
    if (connection !== null && !isClean(connection.session, this.user))
      process.nextTick(() => this.connection === connection && this.leave());
    if (response.writableLength > 0) response.once('finish', () => this.answerNext());
    else this.answerNext();
  }

  private answerNext(): void {
    const next = this.waiting?.shift();
    this.isBusy = next !== undefined;
    if (next === undefined) return;
    // The next request waits for a later turn: replies are being sent now, and no command may run meanwhile.
    setImmediate(() => this.isClosed || this.answer(next));
  }

  /** Releases the memory and the session. Call it when the HTTP connection has ended. */
  close(): void {
    this.isClosed = true;
    this.waiting = null;
    this.account.release(this.account.bytes);
    this.leave();
  }

  // ---- the session

  /** True if a request of this connection has ever had a user. */
  get hasLoggedIn(): boolean {
    return this.user !== null;
  }

  get server(): ServerContext {
    return this.worker.server;
  }

  /**
   * Returns true if the session is that of a request with this header or token, is as new, and the user has not changed
   * since it began.
   */
  isEntered(authorization: string): boolean {
    this.worker.server.users.sync();
    const { connection, user } = this;
    if (connection === null || !isClean(connection.session, user)) return false;
    return this.authorization === authorization && user?.passwords === this.passwords;
  }

  /**
   * Begins a session. Returns null, or the error. `credentials` are those in `authorization`, which is '' for the
   * default user.
   */
  enter(authorization: string, credentials: Credentials | null): string | null {
    this.leave();
    this.connection = this.worker.open(this.socket, this);
    if (this.connection === null) return TOO_MANY_CLIENTS;
    const { session } = this.connection;
    const errorText = authorization === '' ? null : this.authenticate(session, credentials);
    if (errorText !== null || !session.authenticated) {
      this.leave();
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

  /** The current session. It exists only after `enter`. */
  get session(): Session {
    return this.connection!.session;
  }

  /** Runs commands for the current request. */
  run(commands: readonly CommandWords[], sink: ReplySink): void {
    // The server may have closed the connection while the request was read.
    if (this.connection === null) return sink.onClosed();
    this.sink = sink;
    if (!this.isDashboardRequest || commands.length > MAX_MEASURED_COMMANDS) return this.send(commands);
    // A batch that takes too long goes on in a later turn, where it is not measured. So each command is a batch.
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
   * Notes whether the current request is one that the dashboard leaves out of its charts. The session must have begun.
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

  /** Reports that the client has taken `bytes` of the replies. See `CommandConnection.taken`. */
  taken(bytes: number): void {
    this.connection?.taken(bytes);
  }

  /** Ends the session. The next request begins another one. */
  readonly leave = (): void => {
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
      // The error must not escape, because other clients' replies are being sent, too.
      this.server.control.log(`An HTTP answer has failed: ${isError(error) ? error.stack : error}`);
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

/** Returns true if the next request cannot see anything of the last one. */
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
