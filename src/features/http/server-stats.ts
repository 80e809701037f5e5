/** Serves `/figures`, the dashboard's statistics that INFO lacks. All counts begin with the process, so that readers can compute differences. */

import type { ServerContext } from '../../engine/api/session.ts';
import { unixMsOf } from '../../engine/stats/info-source.ts';
import type { HttpExchange } from './http-exchange.ts';

export function answerStats(exchange: HttpExchange): void {
  exchange.sendJson(200, JSON.stringify(serverStats(exchange.client.server)));
}

function serverStats(server: ServerContext): object {
  const { latencyHistograms, commandStats } = server;
  const called = server.commands.byId.filter(({ id }) => commandStats.stats(id).calls > 0);
  // INFO is left out: the dashboard itself asks for it each second, so an idle server would seem to be slow.
  const timed = called.filter(({ fullName }) => fullName !== 'info').map(({ id }) => id);
  return {
    ...{ timeMs: server.nowMs(), startedMs: unixMsOf(server, server.startedMs), runId: server.runId },
    // Each bucket has its upper limit in microseconds, and the number of calls in it of all commands but INFO.
    latency: latencyHistograms.distribution(timed),
    workers: workerStats(server),
    shards: Array.from(server.spaces.keys(), (shard) => shardStats(server, shard)),
  };
}

export interface WorkerStats {
  /** The time in which its event loop was not idle. */
  busyMs: number;
  commands: number;
  clients: number;
}

export function workerStats({ counters, clients, owners }: ServerContext): WorkerStats[] {
  const [commands, busyMs] = [counters.perThread('commandsProcessed'), counters.perThread('busyMs')];
  return Array.from({ length: Math.max(...owners.running()) + 1 }, (_, worker) => ({
    ...{ busyMs: busyMs[worker], commands: commands[worker], clients: clients.countOf(worker) },
  }));
}

export interface ShardStats {
  keys: number;
  bytes: number;
  latchWaits: number;
  /** The estimated time that its commands took. */
  busyMicros: number;
  /** The bytes of the journal that are published, in the file, and on stable storage. */
  journalHead: number;
  journalWritten: number;
  journalDurable: number;
  fileBytes: number;
}

export function shardStats(server: ServerContext, shard: number): ShardStats {
  const space = server.spaces[shard];
  const journal = server.journals[shard];
  let keys = 0;
  for (let db = 0; db < server.databases; db++) keys += space.count(db);
  return {
    ...{
      keys,
      bytes: space.arena.liveBytes(),
      latchWaits: server.latchWaits(shard),
      busyMicros: server.shardLoads.busyMicros(shard),
    },
    ...{ journalHead: journal.head(), journalWritten: journal.written(), journalDurable: journal.durable() },
    fileBytes: journal.fileBytes(),
  };
}
