/** Measures the garbage collection pauses of a thread. */
import { PerformanceObserver } from 'node:perf_hooks';

/**
 * Starts to add up this thread's garbage collection pauses. `totalMs` includes a pause only a few event loop turns
 * later, and stays 0 in a runtime that does not report pauses.
 */
export function observeGcPauses(): { totalMs(): number; stop(): void } {
  let totalMs = 0;
  // Node.js's type declarations lack this property.
  const { supportedEntryTypes } = PerformanceObserver as { supportedEntryTypes?: readonly string[] };
  if (!supportedEntryTypes?.includes('gc')) return { totalMs: () => totalMs, stop() {} };
  const observer = new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) totalMs += duration;
  });
  observer.observe({ entryTypes: ['gc'] });
  return { totalMs: () => totalMs, stop: () => observer.disconnect() };
}
