/** Calls whose errors Lua code can catch. */

import { isRangeError } from '../../env/thrown.ts';
import { checkAny } from './arguments.ts';
import { counted, run } from './limits.ts';
import { callFromLibrary, LuaError, PROTECTED, whereThrown } from './lua-errors.ts';
import { first, type LuaFunction, type LuaResults, type LuaValue } from './lua-values.ts';
import { callable, index } from './operators.ts';
import { LuaTable } from './table.ts';

/** RangeErrors of V8 for strings, arrays and maps that are too large. */
const TOO_LARGE =
  /^(?:Invalid (?:string|array|typed array) length|(?:Map|Set) maximum size exceeded|Array buffer allocation failed)/;
const TOO_DEEP = 'Maximum call stack size exceeded';

/**
 * Returns `thrown` as a Lua error. Throws again what Lua code must not catch: the end of the script, our own bugs, and
 * all that was thrown inside of a command.
 */
export function errorOf(thrown: unknown): LuaError {
  if (run.isInServer) throw thrown;
  if (thrown instanceof LuaError) return thrown;
  if (isRangeError(thrown)) {
    if (thrown.message === TOO_DEEP) return new LuaError(`${whereThrown(thrown)}stack overflow`);
    if (TOO_LARGE.test(thrown.message)) return new LuaError('not enough memory');
  }
  throw thrown;
}

/** Calls `f` and returns its results, or the error that has ended it. It works in coroutines, too. */
export function attempt(f: LuaFunction, ...args: readonly LuaValue[]): LuaResults | LuaError {
  const { depth, nested, guards } = run;
  run.guards = guards + 1;
  try {
    return callFromLibrary.call(PROTECTED, f, ...args);
  } catch (thrown) {
    run.depth = depth;
    run.nested = nested;
    return errorOf(thrown);
  } finally {
    run.guards = guards;
  }
}

/** Calls a function, or a table with __call. */
export function callValue(f: LuaValue, ...args: readonly LuaValue[]): LuaResults {
  return callable(f)(...args);
}

/** Returns the results of pcall and xpcall for a call that has succeeded. */
function success(results: LuaResults): LuaResults {
  return Array.isArray(results) ? [true, ...counted(results)] : [true, results as LuaValue];
}

/**
 * Implements Lua's pcall: returns true and the results, or false and the error. An error table of redis.call becomes
 * its text.
 */
export function pcall(f: LuaValue, ...args: readonly LuaValue[]): LuaResults {
  // Without arguments, Redis calls the `true` that it has put there as the first result.
  const called = arguments.length === 0 ? true : f;
  const results = typeof called === 'function' ? attempt(called, ...args) : attempt(callValue, called, ...args);
  if (!(results instanceof LuaError)) return success(results);
  const { value } = results;
  if (!(value instanceof LuaTable)) return [false, value];
  // What redis.call throws becomes its text. For other tables Redis returns the field, too.
  const text = index(value, 'err');
  return typeof text === 'string' || typeof text === 'number' ? [false, text] : [false, value, text];
}

/** Implements Lua's xpcall: returns true and the results, or false and what `handler` makes of the error. */
export function xpcall(f: LuaValue, handler: LuaValue): LuaResults {
  checkAny(2, 'xpcall', arguments.length);
  const results = attempt(callValue, f);
  if (!(results instanceof LuaError)) return success(results);
  const handled = typeof handler === 'function' ? attempt(handler, results.value) : results;
  return [false, handled instanceof LuaError ? 'error in error handling' : first(handled)];
}
