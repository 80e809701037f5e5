/**
 * Node.js's real timers and Date. An application that embeds the server may replace the globals with fakes in its
 * tests, before or after this module is loaded, and the server must keep working.
 */
import { realTimer } from '../../native-free-shm/sync/real-timers.ts';

export const setTimeout = realTimer('setTimeout');
export const clearTimeout = realTimer('clearTimeout');
export const setInterval = realTimer('setInterval');
export const clearInterval = realTimer('clearInterval');
export const setImmediate = realTimer('setImmediate');

/** Returns true if `run` is a native function, and false for a replacement written in JavaScript. */
export function isBuiltIn(run: unknown): boolean {
  return typeof run === 'function' && Function.prototype.toString.call(run).includes('[native code]');
}

/** The real Date class. A test's fake Date may ignore its arguments, and may lack `now` or `parse`. */
export const RealDate: DateConstructor =
  isBuiltIn(Date) && isBuiltIn(Date.now) ? Date : process.getBuiltinModule('node:vm').runInNewContext('Date');

/** Returns the Unix time of the system in ms. */
export const realNow: () => number = RealDate.now;
