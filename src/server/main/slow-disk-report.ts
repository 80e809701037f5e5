/**
 * Reports disk waits to the LATENCY monitor and the log. The waiting threads cannot do this themselves, because they
 * may be blocked.
 */
import type { LatencyEvents } from '../../engine/stats/latency-events.ts';
import type { Log } from '../../engine/stats/log.ts';
import { DISK_WAIT_REPORTS, describeDiskWaits } from '../../engine/stats/slow-disk.ts';
import { DISK_WAIT_CAUSES, type DiskWaitCause, type DiskWaits } from '../../storage/journal/disk-waits.ts';

/** At most one warning per cause is logged in this interval. */
const WARNING_INTERVAL_MS = 30_000;

interface SlowDiskReportDeps {
  waits: DiskWaits;
  events: LatencyEvents;
  log: Pick<Log, 'line'>;
  /** Returns latency-monitor-threshold. */
  thresholdMs: () => number;
  wallMs: () => number;
}

/** Reports slow disk operations. The acceptor calls `tick` periodically with the monotonic time. */
export class SlowDiskReport {
  private readonly deps: SlowDiskReportDeps;
  private readonly nextWarningMs = new Map<DiskWaitCause, number>();
  private hasWarned = false;

  constructor(deps: SlowDiskReportDeps) {
    this.deps = deps;
  }

  tick(nowMs: number): void {
    this.addLatencyEvents();
    const { waits, log } = this.deps;
    const slow = waits.all().filter(({ isSlow }) => isSlow);
    for (const stats of slow) {
      if (nowMs < (this.nextWarningMs.get(stats.cause) ?? 0)) continue;
      this.nextWarningMs.set(stats.cause, nowMs + WARNING_INTERVAL_MS);
      this.hasWarned = true;
      log.line('warning', `Slow disk (${stats.cause}): ${describeDiskWaits(stats)}`);
    }
    if (slow.length > 0 || !this.hasWarned) return;
    this.hasWarned = false;
    log.line('notice', 'There are no more slow waits for the disk');
  }

  private addLatencyEvents(): void {
    const { waits, events, wallMs } = this.deps;
    const thresholdMs = this.deps.thresholdMs();
    for (const cause of DISK_WAIT_CAUSES) {
      const { event } = DISK_WAIT_REPORTS[cause];
      const peakMs = waits.takePeakMs(cause);
      if (event !== null && thresholdMs > 0 && peakMs >= thresholdMs) events.add(event, peakMs, wallMs());
    }
  }
}
