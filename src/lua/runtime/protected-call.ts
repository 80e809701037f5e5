/** Calls whose errors Lua code can catch. */

import { isRangeError } from '../../env/thrown.ts';
import { checkAny } from './arguments.ts';
import { counted, run } from './limits.ts';
import { callFromLibrary, LuaError, MAX_NESTED, PROTECTED, whereThrown } from './lua-errors.ts';
import { first, type LuaFunction, type LuaResults, type LuaValue } from './lua-values.ts';
import { callable, index } from './operators.ts';
import { LuaTable } from './table.ts';

/** RangeErrors of V8 for strings, arrays and maps that are too large. */
const TOO_LARGE =
  /^(?:Invalid (?:string|array|typed array) length|(?:Map|Set) maximum size exceeded|Array buffer allocation failed)/;
const TOO_DEEP = 'Maximum call stack size exceeded';

/**
 * Converts `thrown` to a Lua error. Rethrows anything that Lua code must not catch: SCRIPT_ENDED, internal errors, and
 * any exception thrown inside a server command.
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

/**
 * Calls `f` in protected mode, and returns its results or the LuaError that it raised. Also works inside coroutines.
 */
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
 * Implements Lua's pcall: returns true and the results, or false and the error. An error table from redis.call is
 * replaced by its message string.
 */
export function pcall(f: LuaValue, ...args: readonly LuaValue[]): LuaResults {
  // Without arguments, Redis's pcall attempts to call the `true` that it has already pushed as the first result.
  const called = arguments.length === 0 ? true : f;
  const results = typeof called === 'function' ? attempt(called, ...args) : attempt(callValue, called, ...args);
  if (!(results instanceof LuaError)) return success(results);
  const { value } = results;
  if (!(value instanceof LuaTable)) return [false, value];
  // Replace an error table from redis.call by its `err` string. For any other table, Redis returns the table and the
  // field.
  const text = index(value, 'err');
  return typeof text === 'string' || typeof text === 'number' ? [false, text] : [false, value, text];
}

/**
 * Implements Lua's xpcall: returns true and the results, or false and the result of calling `handler` with the error.
 */
export function xpcall(f: LuaValue, handler: LuaValue): LuaResults {
  checkAny(2, 'xpcall', arguments.length);
  const results = attempt(callValue, f);
  if (!(results instanceof LuaError)) return success(results);
  const { nested } = run;
  // As in Lua, the handler may exceed the limit of nested calls, so that it can handle "C stack overflow".
  run.nested = Math.min(nested, MAX_NESTED - 1);
  const handled = typeof handler === 'function' ? attempt(handler, results.value) : results;
  run.nested = nested;
  return [false, handled instanceof LuaError ? 'error in error handling' : first(handled)];
}
