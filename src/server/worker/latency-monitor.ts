/** Records LATENCY events other than commands, if their duration reaches latency-monitor-threshold. */
import type { LatencyEvent, LatencyEvents } from '../../engine/stats/latency-events.ts';
import type { Clock } from '../../env/clock.ts';

/**
 * One thread's interface to the shared latency events. Durations are in ms. `time` records nothing if its function
 * throws.
 */
export class LatencyMonitor {
  /** The setting latency-monitor-threshold. 0 turns the monitor off. */
  thresholdMs = 0;
  private readonly events: LatencyEvents;
  private readonly clock: Clock;

  constructor(events: LatencyEvents, clock: Clock) {
    this.clock = clock;
    this.events = events;
  }

  record(event: LatencyEvent, ms: number): void {
    if (this.thresholdMs > 0 && ms >= this.thresholdMs) this.events.add(event, ms, this.clock.wallMs());
  }

  /** Runs and times `run`. */
  time<T>(event: LatencyEvent, run: () => T): T {
    const beganMs = this.clock.uptimeMs();
    const result = run();
    this.record(event, this.clock.uptimeMs() - beganMs);
    return result;
  }
}
