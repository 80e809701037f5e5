/**
 * Measures idle time that the event loop reports as active. A completion of the ring interrupts epoll_wait with EINTR,
 * and libuv then omits that wait from its idle time. Uncorrected, a worker with 100 requests a second looks saturated.
 *
 * The result is an estimate: Linux may book CPU time one scheduler tick late, and a blocking call in another callback
 * of the same period counts as idle.
 */
import { performance } from 'node:perf_hooks';

/** Returns the active time of this thread's event loop in which the thread has used no CPU, in ms. */
function activeOffCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return performance.eventLoopUtilization().active - (user + system) / 1000;
}

/** Covers the periods in which a transport has left the waiting to the event loop. */
export class SleepMeter {
  private missedMs = 0;
  private baselineMs = activeOffCpuMs();

  /** Begins a period. */
  sleep(): void {
    this.baselineMs = activeOffCpuMs();
  }

  /** Ends a period, because the ring has woken the event loop. */
  wake(): void {
    this.missedMs += Math.max(activeOffCpuMs() - this.baselineMs, 0);
  }

  /** Returns the total missed idle time. It restarts the period, so later corrections concern only later time. */
  read(): number {
    this.sleep();
    return this.missedMs;
  }
}
