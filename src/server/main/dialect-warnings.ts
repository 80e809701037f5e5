/**
 * Logs a warning when data was sent to a peer without the attributes that the peer's dialect does not support. Any
 * thread, even one that holds latches, only increments a counter, which this task reads.
 */
import type { Log } from '../../engine/stats/log.ts';
import type { ServerCounters } from '../../engine/stats/server-counters.ts';
import type { PeriodicTask } from '../threads/periodic-tasks.ts';

const MIN_WARNING_INTERVAL_MS = 60_000;

/** Returns the periodic task that logs new omissions, at most once per MIN_WARNING_INTERVAL_MS. */
export function dialectWarnings(counters: Pick<ServerCounters, 'sum'>, log: Pick<Log, 'line'>): PeriodicTask {
  let reported = 0;
  let quietUntilMs = Number.NEGATIVE_INFINITY;
  const run = (nowMs: number): void => {
    const omissions = counters.sum('dialectOmissions');
    // CONFIG RESETSTAT has reset the counter.
    if (omissions < reported) reported = 0;
    if (omissions === reported || nowMs < quietUntilMs) return;
    log.line(
      'warning',
      `Hash field expiry times, stream producer ids, nacked entries, arrays or module commands were omitted from ${omissions - reported} values or changes sent to a peer, ` +
        'because its dialect does not support them. WAIT does not count such a replica. See the settings repl-dialect and dump-dialect',
    );
    reported = omissions;
    quietUntilMs = nowMs + MIN_WARNING_INTERVAL_MS;
  };
  return { name: 'warn of data that peers could not take', everyMs: 1000, run };
}
