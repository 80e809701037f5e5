/**
 * Serves `/metrics` for Prometheus. The `redis_…` metrics match those of redis_exporter; the `skein_…` metrics are
 * specific to Skein.
 *
 * prom-client is not used: it maintains its own counters, whereas these already exist in shared memory, and it cannot
 * expose a histogram that was counted elsewhere.
 */

import type { ServerResponse } from 'node:http';
import { SKEIN_VERSION } from '../../../config/version.ts';
import type { ServerContext } from '../../../engine/api/session/session.ts';
import { failedChecks } from '../../../engine/stats/health.ts';
import { infoText } from '../../../engine/stats/info.ts';
import { STALL_CAUSES, type StallCause } from '../../../engine/stats/stalls.ts';
import type { DiskWaitStats } from '../../../storage/journal/disk-waits.ts';
import type { HttpExchange } from '../http-exchange.ts';
import { type ShardStats, shardStats, workerStats } from '../server-stats.ts';
import { addCommandMetrics, addDatabaseMetrics, addLogMetrics } from './command-metrics.ts';
import { addInfoMetrics } from './info-metrics.ts';
import { MetricText } from './metric-text.ts';
import { addRaftMetrics } from './raft-metrics.ts';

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
  addHealthMetrics(metrics, server);
  addDiskMetrics(metrics, server);
  addStallMetrics(metrics, server);
  addSkeinMetrics(metrics, server);
  addRaftMetrics(metrics, server);
  return metrics.text;
}

/**
 * Adds the readiness metrics. Every possible reason is always exposed, so that its time series exists before the first
 * failure.
 */
function addHealthMetrics(metrics: MetricText, server: ServerContext): void {
  const failed = new Set(failedChecks(server).map(({ reason }) => reason));
  metrics.single('skein_ready', 'gauge', 'Whether all readiness checks pass.', +(failed.size === 0));
  metrics.begin('skein_not_ready', 'gauge', 'Whether the readiness check named by the reason label is failing.');
  for (const reason of new Set(server.health.checks.map((check) => check.reason)))
    metrics.sample('skein_not_ready', { reason }, +failed.has(reason));
}

function addDiskMetrics(metrics: MetricText, server: ServerContext): void {
  const waits = server.diskWaits.all();
  const add = (name: string, type: 'gauge' | 'counter', help: string, value: (one: DiskWaitStats) => number): void =>
    metrics.each(`skein_disk_${name}`, type, help, waits, ({ cause }) => ({ cause }), value);
  add(
    'slow',
    'gauge',
    'Whether the disk is considered slow for the operation in the cause label.',
    ({ isSlow }) => +isSlow,
  );
  add('wait_seconds_total', 'counter', 'Total duration of completed disk waits.', ({ totalMs }) => totalMs / 1000);
  add('slow_waits_total', 'counter', 'Number of disk waits that were slow.', ({ slowWaits }) => slowWaits);
  add('current_wait_seconds', 'gauge', 'Age of the oldest disk wait in progress.', ({ currentMs }) => currentMs / 1000);
}

function addStallMetrics(metrics: MetricText, { counters }: ServerContext): void {
  const add = (name: string, help: string, value: (cause: StallCause) => number): void =>
    metrics.each(name, 'counter', help, STALL_CAUSES, (cause) => ({ cause }), value);
  add('skein_stalls_total', 'Stalls of workers, by cause.', (cause) => counters.sum(`stalls_${cause}`));
  add('skein_stall_seconds_total', 'Total duration of the stalls.', (cause) => counters.sum(`stallMs_${cause}`) / 1000);
}

function addSkeinMetrics(metrics: MetricText, server: ServerContext): void {
  metrics.begin('skein_info', 'gauge', 'The Skein and Node.js versions, as labels.');
  metrics.sample('skein_info', { version: SKEIN_VERSION, node_version: process.versions.node }, 1);
  const workers = workerStats(server).map((stats, worker) => ({ worker, ...stats }));
  const byWorker = ({ worker }: { worker: number }): { worker: number } => ({ worker });
  const worker = (name: string, type: 'gauge' | 'counter', help: string, value: (one: (typeof workers)[0]) => number) =>
    metrics.each(`skein_worker_${name}`, type, help, workers, byWorker, value);
  worker('clients', 'gauge', 'Client connections served by the worker.', ({ clients }) => clients);
  worker('commands_total', 'counter', 'Commands that the worker has run.', ({ commands }) => commands);
  worker(
    'busy_seconds_total',
    'counter',
    'Time for which the event loop of the worker was busy.',
    ({ busyMs }) => busyMs / 1000,
  );

  const shards = Array.from(server.spaces.keys(), (shard) => ({ shard, ...shardStats(server, shard) }));
  const shard = (name: string, type: 'gauge' | 'counter', help: string, value: (one: ShardStats) => number): void =>
    metrics.each(`skein_shard_${name}`, type, help, shards, ({ shard }) => ({ shard }), value);
  shard('keys', 'gauge', 'Number of keys in the shard.', ({ keys }) => keys);
  shard('memory_bytes', 'gauge', 'Memory used by the data in the shard.', ({ bytes }) => bytes);
  shard(
    'busy_seconds_total',
    'counter',
    'Estimated execution time of commands on the shard.',
    ({ busyMicros }) => busyMicros / 1e6,
  );
  shard(
    'latch_held_seconds_total',
    'counter',
    'Estimated time for which commands held the lock of the shard exclusively.',
    ({ heldMicros }) => heldMicros / 1e6,
  );
  shard(
    'latch_waits_total',
    'counter',
    'Commands that waited for the lock of the shard.',
    ({ latchWaits }) => latchWaits,
  );
  shard('journal_unwritten_bytes', 'gauge', 'AOF bytes of the shard not yet written to the file.', (one) => {
    return one.journalHead - one.journalWritten;
  });
  shard('journal_unsynced_bytes', 'gauge', 'AOF bytes of the shard not yet on stable storage.', (one) => {
    return one.journalHead - one.journalDurable;
  });
  shard('fsyncs_total', 'counter', 'Group commits that synced the shard.', ({ syncs }) => syncs);
  shard('fsync_seconds_total', 'counter', 'Time spent in syncs of the shard.', ({ syncMs }) => syncMs / 1000);
  metrics.begin('skein_shard_fsync_policy', 'gauge', 'The fsync policy of the shard, as a label.');
  for (const one of shards) metrics.sample('skein_shard_fsync_policy', { shard: one.shard, policy: one.fsync }, 1);
  const { snapshotMemory, counters } = server;
  metrics.single(
    'skein_snapshot_memory_limit_bytes',
    'gauge',
    'Memory limit for snapshots (the snapshot-memory setting).',
    snapshotMemory.boundBytes(),
  );
  const waited = counters.sum('throttledWrites');
  metrics.single('skein_snapshot_throttled_writes_total', 'counter', 'Writes that waited for a snapshot.', waited);
}
