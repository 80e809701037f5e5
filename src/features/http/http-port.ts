/**
 * The HTTP server of a worker.
 *
 *   socket ──► adopt ──► node:http ──► HttpExchange ──► guard ──► route ──► HttpClient ──► commands, on this thread
 *
 * It does not listen itself: the worker gives it connections that somebody has accepted.
 */
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { HEAP_SHARE, HeapBudget } from '../../../native-free-shm/heap-budget.ts';
import { mayRun } from '../../engine/api/session/permission.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { Args } from '../../resp/args.ts';
import { findForeign, findUnproven } from './browser-guard.ts';
import type { Figures, HttpWorker } from './command-connection.ts';
import { DashboardLoad } from './dashboard-load.ts';
import { HttpClient } from './http-client.ts';
import { HttpExchange } from './http-exchange.ts';
import { findRoute, type Route } from './http-routes.ts';
import { IncomingRequest } from './incoming-request.ts';
import { LoadHistory } from './load-history.ts';

/** The timeouts for a slow client: until its headers are here, and until the whole request is here. */
const HEADERS_MS = 10_000;
const REQUEST_MS = 300_000;
/** This is longer than clients and proxies keep an idle connection, so that they do not send into a closed one. */
const IDLE_MS = 75_000;
const CHECK_MS = 2000;
const MAX_HEADER_BYTES = 16 * 1024;
/** Node.js keeps two strings for each header, however short it is. */
const MAX_HEADERS = 128;
/**
 * Node.js keeps the headers of an unfinished request, so a connection can take up to 64 KiB of the heap without a
 * login.
 */
const MAX_STRANGERS = HEAP_SHARE.request / (64 * 1024);

/** Owns the adopted sockets until they close. With too many that have not logged in, it drops the oldest of those. */
export class HttpPort {
  private readonly worker: HttpWorker;
  private readonly figures: Figures;
  private readonly server: Server<typeof IncomingRequest>;
  private readonly clients = new Map<Socket, HttpClient>();
  /** The connections that have not logged in, the oldest first. */
  private readonly strangers = new Set<Socket>();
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
      },
      (request, response) => this.onRequest(request, response),
    );
    // Node.js would itself answer this and a missing Host header, and its answers would pile up past the limits of
    // HttpClient.
    this.server.on('checkExpectation', (request, response) => this.onRequest(request, response));
    this.server.maxHeadersCount = MAX_HEADERS + 1;
    // This event makes the server check its timeouts, although it does not listen.
    this.server.emit('listening');
  }

  /** Serves a new, paused connection. */
  adopt(socket: Socket): void {
    if (socket.destroyed) return;
    const client = new HttpClient(socket, this.worker, this.figures, this.budgets, answer);
    this.clients.set(socket, client);
    this.addStranger(socket);
    socket.on('close', () => {
      this.clients.delete(socket);
      this.strangers.delete(socket);
      client.close();
    });
    this.server.emit('connection', socket);
    // The HTTP server expects a socket that is being read.
    socket.resume();
  }

  /**
   * Adds a stranger, and drops the oldest if there are too many. Refusing the newest would let strangers lock out all
   * users.
   */
  private addStranger(socket: Socket): void {
    this.strangers.add(socket);
    if (this.strangers.size <= MAX_STRANGERS) return;
    const [oldest] = this.strangers;
    this.strangers.delete(oldest);
    if (this.clients.get(oldest)?.hasLoggedIn === false) oldest.destroy();
  }

  /** Adds a sample to the history of the charts. Only one worker may do that. */
  sample(): void {
    this.figures.history.add(this.figures.dashboardLoad.totals());
  }

  /** Ends all connections. */
  close(): void {
    this.server.close();
    this.server.closeAllConnections();
  }

  private onRequest(request: IncomingRequest, response: ServerResponse): void {
    const client = this.clients.get(request.socket);
    if (client === undefined) return void response.destroy();
    const exchange = new HttpExchange(request, response, client);
    request.holder = exchange;
    client.begin(exchange);
    if (client.hasLoggedIn) this.strangers.delete(client.socket);
  }
}

function answer(exchange: HttpExchange): void {
  exchange.attempt(() => {
    const route = findRoute(exchange.request.method ?? '', exchange.path);
    return isAllowed(exchange, route) ? route.answer(exchange) : undefined;
  });
}

/** Answers with an error and returns false if the headers break the rules of HTTP or of this server. */
function hasValidHeaders(exchange: HttpExchange): boolean {
  const { rawHeaders, headers, httpVersion } = exchange.request;
  // The parser has dropped the further headers, which later checks might need.
  if (rawHeaders.length > 2 * MAX_HEADERS) exchange.fail(431, `ERR the request has more than ${MAX_HEADERS} headers`);
  else if (httpVersion !== '1.1') return true;
  else if (headers.host === undefined) exchange.fail(400, 'ERR the request has no Host header');
  else if (headers.expect !== undefined && headers.expect.toLowerCase() !== '100-continue')
    exchange.fail(417, 'ERR the only expectation that the server can meet is 100-continue');
  else return true;
  return false;
}

/** Answers with an error and returns false if the request is refused. */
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
  if (!passesGuard(exchange, route, false) || !exchange.enter()) return false;
  const { session } = client;
  client.recordSender(request.headers['skein-dashboard'] !== undefined);
  // Any token is right for a user without a password, so the token has proved nothing.
  if (session.user.hasNoPassword && !passesGuard(exchange, route, true)) return false;
  if (route.needs === 'commands' || mayRunInfo(session)) return true;
  exchange.fail(403, `NOPERM User ${session.user.name} has no permissions to run the 'info' command`);
  return false;
}

/**
 * Answers with an error and returns false if a foreign web page may have sent the request. `hasNoPassword` concerns its
 * user.
 */
function passesGuard(exchange: HttpExchange, route: Route, hasNoPassword: boolean): boolean {
  const { headers } = exchange.request;
  const error =
    findForeign(headers, hasNoPassword || exchange.client.server.users.isOpen) ??
    (route.needs === 'commands' ? findUnproven(headers, exchange.hasQueryToken && !hasNoPassword) : null);
  if (error !== null) exchange.fail(403, `ERR ${error}`);
  return error === null;
}

function mayRunInfo({ user, server, db }: Session): boolean {
  return mayRun(user, server.commands.byId.find(({ fullName }) => fullName === 'info')!, Args.of('info'), db);
}
