/**
 * The timers of Node.js itself. The program around an embedded server may replace them for its tests, before or after
 * this module is loaded, and jsdom hides some of the global ones.
 */
import timers from 'node:timers';

/**
 * Returns a function of `node:timers`. The fake timers of Vitest, Jest and Sinon keep the functions that they have
 * replaced in `clock`, with an underscore before the name.
 */
export function realTimer<Name extends keyof typeof timers>(name: Name): (typeof timers)[Name] {
  const { clock } = timers[name] as { clock?: Record<string, (typeof timers)[Name]> };
  return clock?.[`_${name}`] ?? timers[name];
}
