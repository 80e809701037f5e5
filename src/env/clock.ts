/** The clocks of a server. Tests replace them. */
// `performance` is imported because each access to the global of the same name costs a getter call.
import { performance } from 'node:perf_hooks';

export interface Clock {
  /** Returns the Unix time in ms. It can jump in either direction when the system clock is set. */
  wallMs(): number;
  /** Returns the milliseconds since an arbitrary origin. It is monotonic. */
  uptimeMs(): number;
  /**
   * Returns a monotonic time in whole ms: the Unix time at process start plus the uptime. It is the same in all threads
   * and never 0. Use it for timeouts and ages. Never display it as a date, because it does not follow changes of the
   * system clock.
   */
  monotonicMs(): number;
}

const ORIGIN_MS = performance.timeOrigin;

export const systemClock: Clock = {
  wallMs: () => Date.now(),
  uptimeMs: () => performance.now(),
  monotonicMs: () => Math.floor(ORIGIN_MS + performance.now()),
};

/**
 * Returns the CPU time of this thread in ms, at the cost of a system call. The kernel may account it one scheduler tick
 * late.
 */
export function threadCpuMs(): number {
  const usage = process.threadCpuUsage();
  return (usage.user + usage.system) / 1000;
}

/**
 * Returns a function that reads the Unix time in µs. The wall clock has only millisecond resolution, so the fraction is
 * derived from the uptime.
 */
export function microsecondClock({ wallMs, uptimeMs }: Clock): () => number {
  let originMs = ORIGIN_MS;
  return () => {
    const before = wallMs();
    const elapsedMs = uptimeMs();
    const after = wallMs();
    const ms = originMs + elapsedMs;
    // Adjust the origin only if the wall clock was set or has drifted, and then by as little as possible.
    if (ms < before) originMs = before - elapsedMs;
    else if (ms >= after + 1) originMs = after + 0.999 - elapsedMs;
    return Math.round((originMs + elapsedMs) * 1000);
  };
}
