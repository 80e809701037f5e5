/** Delays between steps of work. They use real timers, even if a test has installed fake timers. */

import { systemScheduler } from '../../native-free-shm/sync/scheduler.ts';
import { setImmediate, setTimeout } from './real-time.ts';

/** Resolves after `ms` milliseconds. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Resolves in the next iteration of the event loop. */
export function nextIteration(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Blocks the calling thread for `ms` milliseconds, which may be fractional. */
export const { sleep } = systemScheduler;

/** Runs an iterator of steps to completion without pausing between them, and returns its result. */
export function runToEnd<Result>(steps: Iterator<unknown, Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}
