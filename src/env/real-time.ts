/**
 * The timers and the date of Node.js itself. The program around an embedded server may replace the global ones for its
 * tests, before or after this module is loaded, and the server has to go on.
 */
import { realTimer } from '../../native-free-shm/sync/real-timers.ts';

export const setTimeout = realTimer('setTimeout');
export const clearTimeout = realTimer('clearTimeout');
export const setInterval = realTimer('setInterval');
export const clearInterval = realTimer('clearInterval');
export const setImmediate = realTimer('setImmediate');

/** Returns false for whatever a program has put in the place of a built-in function. */
export function isBuiltIn(run: unknown): boolean {
  return typeof run === 'function' && Function.prototype.toString.call(run).includes('[native code]');
}

/** The class Date. A test's stand-in may ignore its arguments, and need not have `now` or `parse`. */
export const RealDate: DateConstructor =
  isBuiltIn(Date) && isBuiltIn(Date.now) ? Date : process.getBuiltinModule('node:vm').runInNewContext('Date');

/** Returns the Unix time of the system in ms. */
export const realNow: () => number = RealDate.now;
