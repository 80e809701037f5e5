/**
 * Access to Node.js's real timer functions. An application that embeds the server may install fake timers in its tests,
 * before or after this module is loaded, and jsdom hides some of the global timer functions.
 */
import timers from 'node:timers';

/**
 * Returns the original function of `node:timers`, even if fake timers are installed. Vitest, Jest and Sinon store the
 * replaced functions in `clock`, with an underscore before the name.
 */
export function realTimer<Name extends keyof typeof timers>(name: Name): (typeof timers)[Name] {
  const { clock } = timers[name] as { clock?: Record<string, (typeof timers)[Name]> };
  return clock?.[`_${name}`] ?? timers[name];
}
