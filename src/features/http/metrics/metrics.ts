/**
 * Serves `/metrics` for Prometheus. The `redis_…` metrics match those of redis_exporter; the `skein_…` metrics are
 * specific to Skein.
 *
 * prom-client is not used: it maintains its own counters, whereas these already exist in shared memory, and it cannot
 * expose a histogram that was counted elsewhere.
 */

import type { ServerResponse } from 'node:http';
import type { ServerContext } from '../../../engine/api/session/session.ts';
import { infoText } from '../../../engine/stats/info.ts';
import type { HttpExchange } from '../http-exchange.ts';
import { addCommandMetrics, addDatabaseMetrics, addLogMetrics } from './command-metrics.ts';
import { addInfoMetrics } from './info-metrics.ts';
import { MetricText } from './metric-text.ts';
import { addRaftMetrics } from './raft-metrics.ts';
import { addSkeinMetrics } from './skein-metrics.ts';

const MAX_UNSENT_RESPONSES = 32;
/** This thread's incompletely sent responses to clients that have not authenticated, oldest first. */
const unsentResponses = new Set<ServerResponse>();

/** Sends all metrics in one response. The caller must have checked the user's permissions. */
export function answerMetrics(exchange: HttpExchange): void {
  const { client, response } = exchange;
  exchange.send(200, 'text/plain; version=0.0.4; charset=utf-8', metricsOf(client.server));
  if (!client.hasLoggedIn && response.writableLength > 0) trackUnsent(response);
}

/**
 * Aborts the oldest unsent response if there are too many. The metrics can exceed the output limit of an
 * unauthenticated client, so the number of responses is limited instead.
 */
function trackUnsent(response: ServerResponse): void {
  unsentResponses.add(response.once('close', () => unsentResponses.delete(response)));
  if (unsentResponses.size <= MAX_UNSENT_RESPONSES) return;
  const [oldest] = unsentResponses;
  unsentResponses.delete(oldest);
  oldest.destroy();
}

function metricsOf(server: ServerContext): string {
  const metrics = new MetricText();
  metrics.single('redis_up', 'gauge', 'Always 1 while the server is responding.', 1);
  addInfoMetrics(metrics, infoText(server, ['default', 'load'], []), server.nowMs());
  addDatabaseMetrics(metrics, server);
  addCommandMetrics(metrics, server);
  addLogMetrics(metrics, server);
  addSkeinMetrics(metrics, server);
  addRaftMetrics(metrics, server);
  return metrics.text;
}
