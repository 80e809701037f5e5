/**
 * Pauses between the steps of work. The timers are taken from Node.js once, when this module is loaded: the program
 * around an embedded server may replace them later, for its tests.
 */
import { setImmediate, setTimeout } from 'node:timers/promises';

/** Resolves after some milliseconds. */
export const pause = setTimeout;
/** Resolves in the next iteration of the event loop. */
export const nextIteration = setImmediate;

const neverChanged = new Int32Array(new SharedArrayBuffer(4));

/** Blocks the whole thread for some milliseconds, which may be a fraction. */
export function sleep(ms: number): void {
  Atomics.wait(neverChanged, 0, 0, ms);
}

/** Runs work that yields between its steps without any pause, and returns its result. */
export function runToEnd<Result>(steps: Iterator<unknown, Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}
