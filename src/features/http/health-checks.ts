/** The health checks for load balancers and Kubernetes. */
import type { HttpExchange } from './http-exchange.ts';

/** Answers 200, which shows that the process serves requests. */
export function answerLiveness(exchange: HttpExchange): void {
  exchange.send(200, 'text/plain', 'ok\n');
}

/**
 * Answers 200 if the server has loaded its data (so commands do not get LOADING), has not stopped at an error as a replica, and needs no repair as
 * a Raft member. Otherwise it answers 503. A server at maxmemory or at its container's limit is ready, because clients must reach it to read and to delete.
 */
export function answerReadiness(exchange: HttpExchange): void {
  const { loading, replication, features } = exchange.client.server;
  // The path needs no login, so it does not quote the error, which can name a key.
  if (replication.isStopped) exchange.send(503, 'text/plain', 'replication has stopped\n');
  else if (features.raft?.isRepairing) exchange.send(503, 'text/plain', 'repairing\n');
  else exchange.send(loading ? 503 : 200, 'text/plain', loading ? 'loading\n' : 'ok\n');
}
