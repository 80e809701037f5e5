/** The health checks for load balancers and Kubernetes. */
import { failedChecks } from '../../engine/stats/health.ts';
import type { HttpExchange } from './http-exchange.ts';

/**
 * The liveness probe: always responds with 200, which shows that the process serves requests. It does not check the
 * data or other nodes, because a restart would repair neither.
 */
export function answerLiveness(exchange: HttpExchange): void {
  exchange.send(200, 'text/plain', 'ok\n');
}

/**
 * The readiness probe: responds with 200 if all health checks pass, otherwise with 503 and one `reason: text` line per
 * failed check.
 */
export function answerReadiness(exchange: HttpExchange): void {
  const lines = failedChecks(exchange.client.server).map(({ reason, text }) => `${reason}: ${text}\n`);
  exchange.send(lines.length === 0 ? 200 : 503, 'text/plain', lines.join('') || 'ok\n');
}
