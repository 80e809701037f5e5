/** The metrics of health, disk waits, stalls, workers and shards, which redis_exporter does not have. */
import { SKEIN_VERSION } from '../../../config/version.ts';
import type { ServerContext } from '../../../engine/api/session/session.ts';
import { failedChecks } from '../../../engine/stats/health.ts';
import { STALL_CAUSES } from '../../../engine/stats/stalls.ts';
import type { DiskWaitStats } from '../../../storage/journal/disk-waits.ts';
import { type ShardStats, shardStats, type WorkerStats, workerStats } from '../server-stats.ts';
import type { MetricTable, MetricText } from './metric-text.ts';

const VERSIONS: MetricTable<{ version: string; node_version: string }> = {
  labels: ['version', 'node_version'],
  rows: [['skein_info', 'gauge', 'The Skein and Node.js versions, as labels.', () => 1]],
};

const CHECKS: MetricTable<{ reason: string; isFailing: boolean }> = {
  labels: ['reason'],
  rows: [['skein_not_ready', 'gauge', 'Whether the readiness check is failing.', (one) => +one.isFailing]],
};

const DISK_WAITS: MetricTable<DiskWaitStats> = {
  labels: ['cause'],
  rows: [
    ['skein_disk_slow', 'gauge', 'Whether the disk is considered slow.', (one) => +one.isSlow],
    [
      'skein_disk_wait_seconds_total',
      'counter',
      'Total duration of completed disk waits.',
      (one) => one.totalMs / 1000,
    ],
    ['skein_disk_slow_waits_total', 'counter', 'Number of disk waits that were slow.', (one) => one.slowWaits],
    ['skein_disk_current_wait_seconds', 'gauge', 'Age of the oldest wait in progress.', (one) => one.currentMs / 1000],
  ],
};

const STALLS: MetricTable<{ cause: string; count: number; ms: number }> = {
  labels: ['cause'],
  rows: [
    ['skein_stalls_total', 'counter', 'Stalls of workers.', (one) => one.count],
    ['skein_stall_seconds_total', 'counter', 'Total duration of the stalls.', (one) => one.ms / 1000],
  ],
};

const WORKERS: MetricTable<WorkerStats & { worker: number }> = {
  labels: ['worker'],
  rows: [
    ['skein_worker_clients', 'gauge', 'Client connections served by the worker.', (one) => one.clients],
    ['skein_worker_commands_total', 'counter', 'Commands that the worker has run.', (one) => one.commands],
    [
      'skein_worker_busy_seconds_total',
      'counter',
      'Time for which its event loop was busy.',
      (one) => one.busyMs / 1000,
    ],
  ],
};

const SHARDS: MetricTable<ShardStats & { shard: number }> = {
  labels: ['shard'],
  rows: [
    ['skein_shard_keys', 'gauge', 'Number of keys in the shard.', (one) => one.keys],
    ['skein_shard_memory_bytes', 'gauge', 'Memory used by the data in the shard.', (one) => one.bytes],
    ['skein_shard_busy_seconds_total', 'counter', 'Estimated time of its commands.', (one) => one.busyMicros / 1e6],
    [
      'skein_shard_latch_held_seconds_total',
      'counter',
      'Estimated time for which commands held its latch exclusively.',
      (one) => one.heldMicros / 1e6,
    ],
    ['skein_shard_latch_waits_total', 'counter', 'Commands that waited for its latch.', (one) => one.latchWaits],
    [
      'skein_shard_journal_unwritten_bytes',
      'gauge',
      'AOF bytes of the shard not yet written to the file.',
      (one) => one.journalHead - one.journalWritten,
    ],
    [
      'skein_shard_journal_unsynced_bytes',
      'gauge',
      'AOF bytes of the shard not yet on stable storage.',
      (one) => one.journalHead - one.journalDurable,
    ],
    ['skein_shard_fsyncs_total', 'counter', 'Group commits that synced the shard.', (one) => one.syncs],
    ['skein_shard_fsync_seconds_total', 'counter', 'Time spent in syncs of the shard.', (one) => one.syncMs / 1000],
  ],
};

const POLICIES: MetricTable<{ shard: number; policy: string }> = {
  labels: ['shard', 'policy'],
  rows: [['skein_shard_fsync_policy', 'gauge', 'The fsync policy of the shard, as a label.', () => 1]],
};

/** The tables of this file, for the reference. */
export const SKEIN_METRICS = [VERSIONS, CHECKS, DISK_WAITS, STALLS, WORKERS, SHARDS, POLICIES];

/** Adds the metrics of SKEIN_METRICS. */
export function addSkeinMetrics(metrics: MetricText, server: ServerContext): void {
  const { counters } = server;
  const failed = new Set(failedChecks(server).map(({ reason }) => reason));
  // Every possible reason is always exposed, so that its time series exists before the first failure.
  const reasons = new Set(server.health.checks.map(({ reason }) => reason));
  const checks = Array.from(reasons, (reason) => ({ reason, isFailing: failed.has(reason) }));
  const stalls = STALL_CAUSES.map((cause) => ({
    cause,
    count: counters.sum(`stalls_${cause}`),
    ms: counters.sum(`stallMs_${cause}`),
  }));
  const workers = workerStats(server).map((stats, worker) => ({ worker, ...stats }));
  const shards = Array.from(server.spaces.keys(), (shard) => ({ shard, ...shardStats(server, shard) }));
  const policies = shards.map(({ shard, fsync }) => ({ shard, policy: fsync }));
  metrics.table(VERSIONS, [{ version: SKEIN_VERSION, node_version: process.versions.node }]);
  metrics.table(CHECKS, checks);
  metrics.table(DISK_WAITS, server.diskWaits.all());
  metrics.table(STALLS, stalls);
  metrics.table(WORKERS, workers);
  metrics.table(SHARDS, shards);
  metrics.table(POLICIES, policies);
}
