/**
 * Serves the dashboard's statistics at `/figures` and `/figures/history`. All counters are cumulative since the process
 * started, so that clients can compute rates from differences.
 */

import type { ServerContext } from '../../engine/api/session/session.ts';
import { infoCommands } from '../../engine/api/spec/info-commands.ts';
import { infoText } from '../../engine/stats/info.ts';
import { unixMsOf } from '../../engine/stats/info-source.ts';
import { POLICY_NAMES } from '../../storage/journal/journal-memory.ts';
import type { DashboardStats } from './command-connection.ts';
import type { HttpExchange } from './http-exchange.ts';

const INFO_SECTIONS = ['default', 'commandstats', 'shards', 'load'];

/**
 * Sends the statistics or their history as JSON, or status 404 for any other path. The caller must have checked the
 * user's permissions.
 */
export function answerStats(exchange: HttpExchange): void {
  const { server, figures } = exchange.client;
  if (exchange.path === '/figures') exchange.sendJson(200, JSON.stringify(serverStats(server, figures)));
  else if (exchange.path === '/figures/history')
    exchange.sendJson(200, JSON.stringify(figures.history.read(server.nowMs())));
  else exchange.fail(404, 'ERR unknown path: use /figures or /figures/history');
}

/**
 * Collects the statistics. They include the INFO text, so that an open dashboard does not have to run a command to
 * refresh.
 */
function serverStats(server: ServerContext, { dashboardLoad }: DashboardStats): object {
  return {
    ...dashboardLoad.totals(),
    startedMs: unixMsOf(server, server.startedMs),
    runId: server.runId,
    info: infoText(server, INFO_SECTIONS, infoCommands(server.commands)),
    ownCommands: dashboardLoad.commands(),
    workers: workerStats(server),
    shards: Array.from(server.spaces.keys(), (shard) => shardStats(server, shard)),
  };
}

export interface WorkerStats {
  /** The total time for which the worker's event loop was not idle. */
  busyMs: number;
  commands: number;
  clients: number;
}

/**
 * Returns the statistics indexed by worker number, up to the highest running worker. Stopped workers with a lower
 * number are included.
 */
export function workerStats({ counters, clients, owners }: ServerContext): WorkerStats[] {
  const [commands, busyMs] = [counters.perThread('commandsProcessed'), counters.perThread('busyMs')];
  return Array.from({ length: Math.max(...owners.running()) + 1 }, (_, worker) => ({
    busyMs: busyMs[worker],
    commands: commands[worker],
    clients: clients.countOf(worker),
  }));
}

export interface ShardStats {
  keys: number;
  bytes: number;
  latchWaits: number;
  /** The estimated total execution time of the shard's commands. */
  busyMicros: number;
  /** The estimated total time for which commands have held the shard's latch exclusively. */
  heldMicros: number;
  /** The journal offsets up to which bytes are published, written to the file, and on stable storage. */
  journalHead: number;
  journalWritten: number;
  journalDurable: number;
  fileBytes: number;
  /** The fsync policy: always, everysec, no, or none without a journal. */
  fsync: string;
  /** The number of syncs since the server started, and their total duration. */
  syncs: number;
  syncMs: number;
}

/**
 * Returns the statistics of a shard, counting the keys of all databases. It takes no latch, so the values may be
 * mutually inconsistent.
 */
export function shardStats(server: ServerContext, shard: number): ShardStats {
  const space = server.spaces[shard];
  const journal = server.journals[shard];
  let keys = 0;
  for (let db = 0; db < server.databases; db++) keys += space.visibleCount(db);
  return {
    keys,
    bytes: space.arena.liveBytes(),
    latchWaits: server.latchWaits(shard),
    busyMicros: server.shardLoads.busyMicros(shard),
    heldMicros: server.shardLoads.heldMicros(shard),
    journalHead: journal.head(),
    journalWritten: journal.written(),
    journalDurable: journal.durable(),
    fileBytes: journal.fileBytes(),
    fsync: POLICY_NAMES[journal.policy],
    syncs: journal.syncs(),
    syncMs: journal.syncMs(),
  };
}
