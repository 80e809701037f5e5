/** Pauses between the steps of work. They take real time, whatever a test has done to the timers. */
import { setImmediate, setTimeout } from './real-time.ts';

/** Resolves after some milliseconds. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Resolves in the next iteration of the event loop. */
export function nextIteration(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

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
