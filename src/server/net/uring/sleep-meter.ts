/**
 * Measures idle time that the event loop misreports as active. An io_uring completion interrupts epoll_wait with EINTR,
 * and libuv then omits that wait from its idle time. Without this correction, a worker with 100 requests per second
 * looks saturated.
 *
 * The result is an estimate: Linux may account CPU time one scheduler tick late, and a blocking call in another
 * callback of the same period counts as idle.
 */
import { performance } from 'node:perf_hooks';
import { threadCpuMs } from '../../../env/clock.ts';

/** Returns the active time of this thread's event loop in which the thread has used no CPU, in ms. */
function activeOffCpuMs(): number {
  return performance.eventLoopUtilization().active - threadCpuMs();
}

/**
 * Accumulates the misreported idle time over the periods in which the thread waits in the event loop instead of in
 * io_uring.
 */
export class SleepMeter {
  private missedMs = 0;
  private baselineMs = activeOffCpuMs();

  /** Begins a measurement period, when the thread returns to the event loop to wait. */
  sleep(): void {
    this.baselineMs = activeOffCpuMs();
  }

  /** Ends the period, when an io_uring completion has woken the event loop. */
  wake(): void {
    this.missedMs += Math.max(activeOffCpuMs() - this.baselineMs, 0);
  }

  /**
   * Returns the total misreported idle time in ms. Also restarts the current period, so that later corrections cover
   * only time after this call.
   */
  read(): number {
    this.sleep();
    return this.missedMs;
  }
}
