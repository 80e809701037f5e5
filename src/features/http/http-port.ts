/**
 * The HTTP server of a worker.
 *
 *   socket ──► adopt ──► node:http ──► HttpExchange ──► guard ──► route ──► HttpClient ──► commands, on this thread
 *
 * It does not listen on a port: the worker passes it connections that have already been accepted.
 */
import { createServer, type Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { HEAP_SHARE, HeapBudget } from '../../../native-free-shm/heap-budget.ts';
import { mayRun } from '../../engine/api/session/permission.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { Args } from '../../resp/args.ts';
import { checkCsrfProtection, checkOrigin } from './browser-guard.ts';
import type { DashboardStats, HttpWorker } from './command-connection.ts';
import { handshakeAuthorization, isConsoleHandshake } from './dashboard/console-socket.ts';
import { DashboardLoad } from './dashboard-load.ts';
import { HttpClient } from './http-client.ts';
import { HttpExchange } from './http-exchange.ts';
import { findRoute, type Route } from './http-routes.ts';
import { IncomingRequest } from './incoming-request.ts';
import { LoadHistory } from './load-history.ts';

/** The timeouts for receiving a request's headers, and for receiving the whole request. */
const HEADERS_MS = 10_000;
const REQUEST_MS = 300_000;
/**
 * The keep-alive timeout. It is longer than that of clients and proxies, so they do not reuse a connection that the
 * server has closed.
 */
const IDLE_MS = 75_000;
const CHECK_MS = 2000;
const MAX_HEADER_BYTES = 16 * 1024;
/** Limits the number of headers, because Node.js stores two strings per header, however short the header is. */
const MAX_HEADERS = 128;
/**
 * The maximum number of unauthenticated connections. Node.js buffers the headers of an incomplete request, so each such
 * connection can use up to 64 KiB of heap.
 */
const MAX_UNAUTHENTICATED = HEAP_SHARE.request / (64 * 1024);

/**
 * Owns the adopted sockets until they close. If too many are unauthenticated, it closes the oldest unauthenticated
 * socket.
 */
export class HttpPort {
  private readonly worker: HttpWorker;
  private readonly figures: DashboardStats;
  private readonly server: Server<typeof IncomingRequest>;
  private readonly clients = new Map<Socket, HttpClient>();
  /** The connections that have not authenticated, oldest first. */
  private readonly unauthenticated = new Set<Socket>();
  private readonly budgets = {
    anonymous: new HeapBudget(HEAP_SHARE.anonymousHttpRequests),
    users: new HeapBudget(HEAP_SHARE.httpRequests),
  };

  constructor(worker: HttpWorker) {
    this.worker = worker;
    const { history, dashboardLoad } = worker.memory;
    this.figures = {
      history: new LoadHistory(history),
      dashboardLoad: new DashboardLoad(dashboardLoad, worker.server),
    };
    this.server = createServer(
      {
        headersTimeout: HEADERS_MS,
        requestTimeout: REQUEST_MS,
        keepAliveTimeout: IDLE_MS,
        connectionsCheckingInterval: CHECK_MS,
        maxHeaderSize: MAX_HEADER_BYTES,
        IncomingMessage: IncomingRequest,
        requireHostHeader: false,
        shouldUpgradeCallback: isConsoleHandshake,
      },
      (request, response) => this.onRequest(request, response),
    );
    // By default, Node.js itself responds to an unknown Expect header (and to a missing Host header, see
    // `requireHostHeader`). Those responses would accumulate outside the limits of HttpClient.
    this.server.on('checkExpectation', (request, response) => this.onRequest(request, response));
    this.server.on('upgrade', (request, stream, head) => this.onUpgrade(request, stream, head));
    this.server.maxHeadersCount = MAX_HEADERS + 1;
    // Emitting 'listening' starts the server's periodic timeout checks, although the server never listens.
    this.server.emit('listening');
  }

  /** Serves a new, paused connection. */
  adopt(socket: Socket): void {
    if (socket.destroyed) return;
    const client = new HttpClient(socket, this.worker, this.figures, this.budgets, answer);
    this.clients.set(socket, client);
    this.trackUnauthenticated(socket);
    socket.on('close', () => {
      this.clients.delete(socket);
      this.unauthenticated.delete(socket);
      client.close();
    });
    this.server.emit('connection', socket);
    // node:http expects a socket in flowing mode.
    socket.resume();
  }

  /**
   * Tracks a new unauthenticated connection, and closes the oldest one if there are too many. Rejecting the newest
   * instead would let an attacker lock out all users.
   */
  private trackUnauthenticated(socket: Socket): void {
    this.unauthenticated.add(socket);
    if (this.unauthenticated.size <= MAX_UNAUTHENTICATED) return;
    const [oldest] = this.unauthenticated;
    this.unauthenticated.delete(oldest);
    if (this.clients.get(oldest)?.hasLoggedIn === false) oldest.destroy();
  }

  /** Adds a sample to the chart history. Only one worker may call this. */
  sample(): void {
    this.figures.history.add(this.figures.dashboardLoad.totals());
  }

  /** Closes all connections. */
  close(): void {
    this.server.close();
    // `closeAllConnections` would miss the WebSockets.
    for (const socket of this.clients.keys()) socket.destroy();
  }

  /**
   * Handles a WebSocket handshake like any other request, so that the same access control applies. node:http has
   * released the socket, and has created no response.
   */
  private onUpgrade(request: IncomingRequest, stream: Duplex, head: Buffer): void {
    const { socket } = request;
    // A handshake has no body, and is not pipelined with other data.
    if (stream !== socket || head.length > 0) return void stream.destroy();
    const response = new ServerResponse(request);
    try {
      response.assignSocket(socket);
    } catch {
      // The response to an earlier request is still being sent.
      return void socket.destroy();
    }
    response.shouldKeepAlive = false;
    response.on('finish', () => socket.destroySoon());
    request.headers.authorization = handshakeAuthorization(request);
    this.onRequest(request, response);
  }

  private onRequest(request: IncomingRequest, response: ServerResponse): void {
    const client = this.clients.get(request.socket);
    if (client === undefined) return void response.destroy();
    const exchange = new HttpExchange(request, response, client);
    request.holder = exchange;
    client.begin(exchange);
    if (client.hasLoggedIn) this.unauthenticated.delete(client.socket);
  }
}

function answer(exchange: HttpExchange): void {
  exchange.attempt(() => {
    const route = findRoute(exchange.request.method ?? '', exchange.path);
    return isAllowed(exchange, route) ? route.answer(exchange) : undefined;
  });
}

/** Responds with an error and returns false if the headers violate HTTP/1.1 or exceed the header limit. */
function hasValidHeaders(exchange: HttpExchange): boolean {
  const { rawHeaders, headers, httpVersion } = exchange.request;
  // The parser drops headers beyond the limit, and later checks might depend on them, so reject the request.
  if (rawHeaders.length > 2 * MAX_HEADERS) exchange.fail(431, `ERR the request has more than ${MAX_HEADERS} headers`);
  else if (httpVersion !== '1.1') return true;
  else if (headers.host === undefined) exchange.fail(400, 'ERR the request has no Host header');
  else if (headers.expect !== undefined && headers.expect.toLowerCase() !== '100-continue')
    exchange.fail(417, 'ERR unsupported Expect header: only 100-continue is supported');
  else return true;
  return false;
}

/**
 * Checks the headers, method, origin, credentials and permissions of a request. On failure, responds with an error and
 * returns false.
 */
function isAllowed(exchange: HttpExchange, route: Route): boolean {
  const { request, client } = exchange;
  if (!hasValidHeaders(exchange)) return false;
  if (!route.methods.includes(request.method ?? '')) {
    exchange.response.setHeader('Allow', route.methods.join(', '));
    exchange.fail(405, `ERR the method must be ${route.methods.join(' or ')}`);
    return false;
  }
  const { settings } = client.server;
  if (route.needs === 'nobody' || (route.needs === 'metrics' && settings.flag('http-open-metrics'))) return true;
  if (!passesGuard(exchange, route, false) || !exchange.authenticate()) return false;
  const { session } = client;
  client.recordSender(request.headers['skein-dashboard'] !== undefined);
  // A user without a password accepts any token, so the token did not rule out CSRF. Repeat the check without it.
  if (session.user.hasNoPassword && !passesGuard(exchange, route, true)) return false;
  if (route.needs === 'commands' || route.needs === 'socket' || mayRunInfo(session)) return true;
  exchange.fail(403, `NOPERM User ${session.user.name} has no permissions to run the 'info' command`);
  return false;
}

/**
 * Responds with status 403 and returns false if a cross-origin page may have sent the request. `hasNoPassword` is true
 * if the request's user is known to have no password.
 */
function passesGuard(exchange: HttpExchange, route: Route, hasNoPassword: boolean): boolean {
  const { headers } = exchange.request;
  const error =
    checkOrigin(headers, hasNoPassword || exchange.client.server.users.isOpen) ??
    (route.needs === 'commands' ? checkCsrfProtection(headers, exchange.hasQueryToken && !hasNoPassword) : null);
  if (error !== null) exchange.fail(403, `ERR ${error}`);
  return error === null;
}

function mayRunInfo({ user, server, db }: Session): boolean {
  return mayRun(user, server.commands.byId.find(({ fullName }) => fullName === 'info')!, Args.of('info'), db);
}
