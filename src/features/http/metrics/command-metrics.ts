/** Metrics with a label for each command, database, error or event, with the names and types of redis_exporter. */

import type { ServerContext } from '../../../engine/api/session/session.ts';
import { infoCommands } from '../../../engine/api/spec/info-commands.ts';
import { SERVER_ERROR_CODES } from '../../../engine/stats/error-stats.ts';
import type { LatencySample } from '../../../engine/stats/latency-events.ts';
import type { MetricTable, MetricText } from './metric-text.ts';

/** Alerts count single calls of these commands, and Prometheus sees no increase in the first sample of a series. */
const ALWAYS_EXPORTED = ['flushdb', 'flushall'];

/** The slow calls of each command. */
export const SLOW_CALLS: MetricTable<{ cmd: string; calls: number; micros: number }> = {
  labels: ['cmd'],
  rows: [
    ['skein_slow_calls_total', 'counter', 'Timed calls that took a millisecond or more.', (one) => one.calls],
    ['skein_slow_call_seconds_total', 'counter', 'Total duration of the slow calls.', (one) => one.micros / 1e6],
  ],
};

/** Adds the counters of each command that has been used and, with latency-tracking, its histogram and percentiles. */
export function addCommandMetrics(metrics: MetricText, server: ServerContext): void {
  const { commandStats, latencyHistograms, settings } = server;
  const used = infoCommands(server.commands).flatMap(({ name, ids }) => {
    const stats = ids.map((id) => commandStats.stats(id));
    const sum = (key: 'calls' | 'micros' | 'rejected' | 'failed'): number =>
      stats.reduce((total, one) => total + one[key], 0);
    const [calls, rejected, failed] = [sum('calls'), sum('rejected'), sum('failed')];
    if (calls + rejected + failed === 0 && !ALWAYS_EXPORTED.includes(name)) return [];
    return [{ name, ids, calls, rejected, failed, micros: sum('micros') }];
  });
  const add = (name: string, help: string, value: (command: (typeof used)[number]) => number): void =>
    metrics.each(`redis_commands_${name}`, 'counter', help, used, ({ name }) => ({ cmd: name }), value);
  add('total', 'Number of calls of the command.', ({ calls }) => calls);
  add('duration_seconds_total', 'Total execution time of the command.', ({ micros }) => micros / 1e6);
  add('rejected_calls_total', 'Calls that were rejected before the command ran.', ({ rejected }) => rejected);
  add('failed_calls_total', 'Calls that returned an error.', ({ failed }) => failed);
  const slow = used.map(({ name, ids }) => {
    const sum = (key: 'calls' | 'micros') => ids.reduce((total, id) => total + commandStats.slowCalls(id)[key], 0);
    return { cmd: name, calls: sum('calls'), micros: sum('micros') };
  });
  metrics.table(SLOW_CALLS, slow);
  if (!settings.flag('latency-tracking')) return;

  const histogram = 'redis_commands_latencies_usec';
  metrics.begin(histogram, 'histogram', 'Calls of the command by duration in microseconds.');
  for (const { name, ids, micros } of used) {
    const steps = latencyHistograms.cumulative(ids, commandStats);
    if (steps.length === 0) continue;
    const [, calls] = steps.at(-1)!;
    for (const [limit, count] of steps) metrics.sample(`${histogram}_bucket`, { cmd: name, le: limit }, count);
    metrics.sample(`${histogram}_bucket`, { cmd: name, le: '+Inf' }, calls);
    metrics.sample(`${histogram}_sum`, { cmd: name }, micros);
    metrics.sample(`${histogram}_count`, { cmd: name }, calls);
  }
  const percents = settings.text('latency-tracking-info-percentiles').split(' ').filter(Boolean).map(Number);
  const summary = 'redis_latency_percentiles_usec';
  metrics.begin(summary, 'summary', 'Percentiles of the duration of the command in microseconds.');
  for (const { name, ids, calls, micros } of used) {
    const values = latencyHistograms.percentiles(ids, percents);
    if (values === null) continue;
    for (const [i, percent] of percents.entries()) metrics.sample(summary, { cmd: name, quantile: percent }, values[i]);
    metrics.sample(`${summary}_sum`, { cmd: name }, micros);
    metrics.sample(`${summary}_count`, { cmd: name }, calls);
  }
}

/** Adds the key counts of each database, summed over the shards. It takes no latch. */
export function addDatabaseMetrics(metrics: MetricText, server: ServerContext): void {
  const sum = (of: (space: ServerContext['spaces'][number]) => number): number =>
    server.spaces.reduce((total, space) => total + of(space), 0);
  const databases = Array.from({ length: server.databases }, (_, db) => db);
  const add = (name: string, help: string, only: readonly number[], value: (db: number) => number): void =>
    metrics.each(`redis_db_${name}`, 'gauge', help, only, (db) => ({ db: `db${db}` }), value);
  const filled = databases.filter((db) => sum((space) => space.visibleCount(db)) > 0);
  add('keys', 'Number of keys in the database.', databases, (db) => sum((space) => space.visibleCount(db)));
  add('keys_expiring', 'Keys with an expiry time.', databases, (db) => sum((space) => space.visibleExpiries(db)));
  add('avg_ttl_seconds', 'Estimated average time to live.', filled, (db) => server.averageTtl(db) / 1000);
  add('keys_with_expiring_items', 'Hashes that have fields with an expiry time.', filled, (db) =>
    sum((space) => space.fieldExpiries.count(db)),
  );
}

/** Adds the metrics of errors, SLOWLOG, LATENCY and some settings. */
export function addLogMetrics(metrics: MetricText, server: ServerContext): void {
  const { slowLog, latencyEvents, errorStats, settings } = server;
  const errors = errorStats.stats();
  // Prometheus computes no increase for the first sample of a series, so the series must exist before the first error.
  for (const code of SERVER_ERROR_CODES) if (!errors.some((one) => one.code === code)) errors.push({ code, count: 0 });
  metrics.each(
    'redis_errors_total',
    'counter',
    'Error replies by error code.',
    errors,
    ({ code }) => ({ err: code }),
    ({ count }) => count,
  );
  const [last] = slowLog.newest(1);
  metrics.single('redis_slowlog_length', 'gauge', 'Number of entries in the slow log.', slowLog.length());
  metrics.single('redis_slowlog_last_id', 'gauge', 'ID of the latest slow log entry.', last?.id ?? 0);
  const seconds = (last?.micros ?? 0) / 1e6;
  metrics.single('redis_last_slow_execution_duration_seconds', 'gauge', 'Duration of the last slow command.', seconds);
  const events = latencyEvents.all();
  const spike = (name: string, help: string, value: (sample: LatencySample) => number): void =>
    metrics.each(
      `redis_latency_spike_${name}`,
      'gauge',
      help,
      events,
      (one) => ({ event_name: one.event }),
      (one) => value(one.samples.at(-1)!),
    );
  spike('last', 'Unix time of the latest latency spike.', ({ unixSeconds }) => unixSeconds);
  spike('duration_seconds', 'Duration of the latest latency spike.', ({ latencyMs }) => latencyMs / 1000);
  for (const name of ['maxclients', 'maxmemory'] as const)
    metrics.single(`redis_config_${name}`, 'gauge', `Value of the ${name} setting.`, settings.number(name));
}
