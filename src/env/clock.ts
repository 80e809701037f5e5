/** The clocks of a server. Tests replace them. */
// This is imported because the global of the same name costs a call each time.
import { performance } from 'node:perf_hooks';

export interface Clock {
  /** Returns the Unix time in ms. It may jump. */
  wallMs(): number;
  /** Returns the milliseconds since some start. It never runs backwards. */
  uptimeMs(): number;
  /**
   * Returns the uptime in whole ms, counted on from the Unix time at which the process began. It is the same in all
   * threads and never 0. Use it for timeouts and ages, and never show it as a date: it does not follow when the system
   * clock is set.
   */
  monotonicMs(): number;
}

const ORIGIN_MS = performance.timeOrigin;

export const systemClock: Clock = {
  wallMs: () => Date.now(),
  uptimeMs: () => performance.now(),
  monotonicMs: () => Math.floor(ORIGIN_MS + performance.now()),
};

/** Returns a function that reads the Unix time in µs. The uptime gives the digits that the wall clock lacks. */
export function microsecondClock({ wallMs, uptimeMs }: Clock): () => number {
  let originMs = ORIGIN_MS;
  return () => {
    const before = wallMs();
    const elapsedMs = uptimeMs();
    const after = wallMs();
    const ms = originMs + elapsedMs;
    // The origin moves only if the wall clock was set or has drifted, and then by as little as possible.
    if (ms < before) originMs = before - elapsedMs;
    else if (ms >= after + 1) originMs = after + 0.999 - elapsedMs;
    return Math.round((originMs + elapsedMs) * 1000);
  };
}
