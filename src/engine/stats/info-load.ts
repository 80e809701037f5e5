/** INFO load: the counters that src/diagnosis needs beyond the other sections. */

import type { InfoFields } from './info-fields.ts';
import type { InfoCommand, InfoSource } from './info-source.ts';
import { sum } from './memory-use.ts';
import { STALL_CAUSES } from './stalls.ts';

/** Writes INFO load. It is not a default section, because it reads operating system files. */
export function loadSection(source: InfoSource, fields: InfoFields, commands: readonly InfoCommand[]): void {
  const { settings, counters, commandStats, machine } = source;
  const cores = machine.availableCores();
  const times = machine.cpuTimes();
  // Report the real process uptime as the time base for rates, because a program that embeds the server can shift the
  // server's own clock.
  fields.add('process_uptime_usec', Math.round(machine.uptimeMs() * 1000));
  fields.add('stat_resets', commandStats.resets);
  fields.add(
    'total_changes',
    source.samples.marks.raise('changes', () => counters.sum('changes')),
  );
  fields.add('machine_cpu_ms', `idle=${times.idle},total=${times.all}`);
  fields.add('available_cores', cores);
  fields.add(
    'available_workers',
    settings.number('workers') || Math.min(cores, settings.number('max-workers') || cores),
  );
  const { periods, throttledPeriods } = machine.cpuThrottling();
  fields.add('cpu_quota_periods', periods);
  fields.add('cpu_quota_throttled_periods', throttledPeriods);
  fields.add('protocol_errors', counters.sum('protocolErrors'));
  fields.add('watch_conflicts', counters.sum('watchConflicts'));
  fields.add('wait_timeouts', counters.sum('waitTimeouts'));
  fields.add('indexing_failures', counters.sum('indexingFailures'));
  fields.add('local_writes', counters.sum('localWrites'));
  fields.add('tls_failed_handshakes', counters.sum('failedHandshakes'));
  const certificateSeconds = source.certificateSeconds();
  if (certificateSeconds !== null) fields.add('tls_server_cert_expires_in_seconds', certificateSeconds);
  for (const cause of STALL_CAUSES) {
    const ms = Math.round(counters.sum(`stallMs_${cause}`));
    fields.add(`stalls_${cause}`, `count=${counters.sum(`stalls_${cause}`)},total_ms=${ms}`);
  }
  // Include stopped workers; otherwise the entire busy time of a restarted worker would appear within one sampling
  // interval.
  for (const [worker, ms] of counters.perThread('busyMs').entries())
    if (ms > 0) fields.add(`worker${worker}_busy_usec`, Math.round(ms * 1000));
  for (const { name, ids } of commands) {
    const slow = ids.map((id) => commandStats.slowCalls(id));
    const calls = sum(slow, (one) => one.calls);
    if (calls > 0)
      fields.add(`slow_calls_${name}`, `calls=${calls},usec=${Math.round(sum(slow, (one) => one.micros))}`);
  }
}
