/**
 * The routes of the HTTP server. A path whose first segment is not in the table is run as a command, as in Upstash's
 * REST API.
 */

import { answerConsole } from './dashboard/console-socket.ts';
import { streamEvents } from './event-streams.ts';
import { answerLiveness, answerReadiness } from './health-checks.ts';
import type { HttpExchange } from './http-exchange.ts';
import { answerMetrics } from './metrics/metrics.ts';
import { runFromBody, runFromPath, runPipeline, runTransaction } from './rest-commands.ts';
import { answerStats } from './server-stats.ts';

export interface Route {
  readonly methods: readonly string[];
  /**
   * The access control of the route. 'nobody' requires no authentication. 'info' requires a user who may run INFO, and
   * so does 'metrics' unless http-open-metrics is set. 'commands' requires a user and CSRF protection, because the
   * route runs commands. 'socket' requires a user, and the route must itself refuse anything but a WebSocket handshake.
   */
  readonly needs: 'nobody' | 'info' | 'metrics' | 'commands' | 'socket';
  /**
   * The request handler. It must complete the exchange, for example with `exchange.send`. A rejected promise becomes
   * status 500.
   */
  readonly answer: (exchange: HttpExchange) => void | Promise<void>;
}

const READ = ['GET', 'HEAD'];
const WRITE = ['POST', 'PUT'];
const RUN = [...READ, ...WRITE];

const COMMAND: Route = { methods: RUN, needs: 'commands', answer: runFromPath };

const STREAM: Route = { methods: RUN, needs: 'commands', answer: streamEvents };

/** The routes, keyed by the first path segment. */
const ROUTES: ReadonlyMap<string, Route> = new Map<string, Route>([
  ['healthz', { methods: READ, needs: 'nobody', answer: answerLiveness }],
  ['readyz', { methods: READ, needs: 'nobody', answer: answerReadiness }],
  ['', { methods: WRITE, needs: 'commands', answer: runFromBody }],
  ['pipeline', { methods: WRITE, needs: 'commands', answer: runPipeline }],
  ['multi-exec', { methods: WRITE, needs: 'commands', answer: runTransaction }],
  ['dashboard', { methods: READ, needs: 'nobody', answer: answerDashboard }],
  ['console', { methods: ['GET'], needs: 'socket', answer: answerConsole }],
  ...['subscribe', 'psubscribe', 'monitor'].map((name) => [name, STREAM] as const),
  ['metrics', { methods: READ, needs: 'metrics', answer: answerMetrics }],
  ['figures', { methods: READ, needs: 'info', answer: answerStats }],
  ['compression-estimate', { methods: WRITE, needs: 'commands', answer: answerCompressionEstimate }],
  ['dashboard-data', { methods: WRITE, needs: 'commands', answer: answerDashboardData }],
]);

const HOME: Route = { methods: READ, needs: 'nobody', answer: (exchange) => exchange.redirect('/dashboard/') };

/**
 * Serves the dashboard's static files. They need no authentication: they contain no data, and the page sends
 * credentials with its commands.
 */
async function answerDashboard(exchange: HttpExchange): Promise<void> {
  const { request, response } = exchange;
  response.on('close', () => exchange.end());
  const { serveDashboard } = await import('./dashboard/serve-dashboard.ts');
  await serveDashboard(request, response);
}

async function answerCompressionEstimate(exchange: HttpExchange): Promise<void> {
  const { answerEstimate } = await import('./dashboard/estimate-answer.ts');
  await answerEstimate(exchange);
}

async function answerDashboardData(exchange: HttpExchange): Promise<void> {
  const { answerData } = await import('./dashboard/data-routes.ts');
  answerData(exchange);
}

/** Returns the route for a path without its query. The caller must check that the route allows the method. */
export function findRoute(method: string, path: string): Route {
  if (path === '/' && READ.includes(method)) return HOME;
  const slash = path.indexOf('/', 1);
  return ROUTES.get(slash < 0 ? path.slice(1) : path.slice(1, slash)) ?? COMMAND;
}
