/** The ways in which a thread waits for another thread. A simulation replaces them to run all threads in one. */
// `performance` is imported because each access to the global of the same name costs a getter call.
import { performance } from 'node:perf_hooks';
import { realTimer } from './real-timers.ts';

export interface Scheduler {
  /** Runs `run` in the next iteration of the event loop. */
  setImmediate(run: () => void): void;
  /** Works like `Atomics.wait`: blocks while `words[index]` is `value`, for at most `ms`, which may be fractional. */
  wait(words: Int32Array, index: number, value: number, ms?: number): 'ok' | 'not-equal' | 'timed-out';
  /**
   * Works like `Atomics.waitAsync` without a timeout. Returns null if `words[index]` is not `value`. The promise does
   * not keep the thread alive.
   */
  waitAsync(words: Int32Array, index: number, value: number): Promise<unknown> | null;
  /** Blocks the calling thread for `ms` milliseconds, which may be fractional. */
  sleep(ms: number): void;
  /** Returns the milliseconds since an arbitrary origin. Spin loops poll this clock, so it must advance meanwhile. */
  spinClockMs(): number;
}

const setImmediate = realTimer('setImmediate');
const neverChanged = new Int32Array(new SharedArrayBuffer(4));

export const systemScheduler: Scheduler = {
  setImmediate: (run) => void setImmediate(run),
  wait: (words, index, value, ms) => Atomics.wait(words, index, value, ms),
  waitAsync(words, index, value) {
    const wait = Atomics.waitAsync(words, index, value);
    return wait.async ? wait.value : null;
  },
  sleep: (ms) => void Atomics.wait(neverChanged, 0, 0, ms),
  spinClockMs: () => performance.now(),
};
