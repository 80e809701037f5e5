/**
 * The timers and the date of Node.js itself. The program around an embedded server may replace the global ones for its
 * tests, before or after this module is loaded, and the server has to go on.
 */
import timers from 'node:timers';

/**
 * The fake timers of Vitest, Jest and Sinon keep the functions that they have replaced in `clock`, with an underscore
 * before the name.
 */
function original<Name extends keyof typeof timers>(name: Name): (typeof timers)[Name] {
  const { clock } = timers[name] as { clock?: Record<string, (typeof timers)[Name]> };
  return clock?.[`_${name}`] ?? timers[name];
}

export const setTimeout = original('setTimeout');
export const clearTimeout = original('clearTimeout');
export const setInterval = original('setInterval');
export const clearInterval = original('clearInterval');
export const setImmediate = original('setImmediate');

/** Returns false for a function that a program has put in the place of a built-in one. */
export function isBuiltIn(run: () => unknown): boolean {
  return Function.prototype.toString.call(run).includes('[native code]');
}

/** Returns the Unix time of the system in ms. */
export const realNow: () => number = isBuiltIn(Date.now)
  ? Date.now
  : process.getBuiltinModule('node:vm').runInNewContext('Date.now');
