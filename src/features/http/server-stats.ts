/**
 * Serves `/figures`, the dashboard's statistics, and `/figures/history`. All counts begin with the process, so that
 * readers can compute differences.
 */

import type { ServerContext } from '../../engine/api/session/session.ts';
import { infoCommands } from '../../engine/api/spec/info-commands.ts';
import { infoText } from '../../engine/stats/info.ts';
import { unixMsOf } from '../../engine/stats/info-source.ts';
import { POLICY_NAMES } from '../../storage/journal/journal-memory.ts';
import type { Figures } from './command-connection.ts';
import type { HttpExchange } from './http-exchange.ts';

const INFO_SECTIONS = ['default', 'commandstats', 'shards', 'load'];

/**
 * Sends the figures or their history as JSON, and status 404 for any other path. It does not check the user's rights.
 */
export function answerStats(exchange: HttpExchange): void {
  const { server, figures } = exchange.client;
  if (exchange.path === '/figures') exchange.sendJson(200, JSON.stringify(serverStats(server, figures)));
  else if (exchange.path === '/figures/history')
    exchange.sendJson(200, JSON.stringify(figures.history.read(server.nowMs())));
  else exchange.fail(404, 'ERR the paths are /figures and /figures/history');
}

/** The text of INFO is a part of the answer, so that a page which is only watched runs no command. */
function serverStats(server: ServerContext, { dashboardLoad }: Figures): object {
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
  /** The time in which its event loop was not idle. */
  busyMs: number;
  commands: number;
  clients: number;
}

/** Returns an entry for each worker number up to the highest running one, so stopped workers below it have one, too. */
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
  /** The estimated time that its commands took. */
  busyMicros: number;
  /** The bytes of the journal that are published, in the file, and on stable storage. */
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
 * Returns the figures of a shard, with the keys of all databases. It takes no latch, so they may not fit each other.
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
    journalHead: journal.head(),
    journalWritten: journal.written(),
    journalDurable: journal.durable(),
    fileBytes: journal.fileBytes(),
    fsync: POLICY_NAMES[journal.policy],
    syncs: journal.syncs(),
    syncMs: journal.syncMs(),
  };
}
