/** The health checks for load balancers and Kubernetes. */
import { failedChecks } from '../../engine/stats/health.ts';
import type { HttpExchange } from './http-exchange.ts';

/**
 * Answers 200, which shows that the process serves requests. It depends on no data and no other node, because a restart
 * would repair neither.
 */
export function answerLiveness(exchange: HttpExchange): void {
  exchange.send(200, 'text/plain', 'ok\n');
}

/**
 * Answers 200 if the server can do its job now. Otherwise it answers 503, with a line `reason: text` for each reason.
 */
export function answerReadiness(exchange: HttpExchange): void {
  const lines = failedChecks(exchange.client.server).map(({ reason, text }) => `${reason}: ${text}\n`);
  exchange.send(lines.length === 0 ? 200 : 503, 'text/plain', lines.join('') || 'ok\n');
}
