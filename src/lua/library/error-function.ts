/**
 * Implements Lua's `error`. A string message is prefixed with the caller's position, which is read from a JavaScript
 * stack trace and is therefore slow.
 */
import { optionalInt } from '../runtime/arguments.ts';
import { run } from '../runtime/limits.ts';
import { LuaError, raise } from '../runtime/lua-errors.ts';
import type { LuaFunction, LuaValue } from '../runtime/lua-values.ts';
import { textOfNumber } from '../runtime/number-texts.ts';

export const error: LuaFunction = function (this: unknown, value: LuaValue, level: LuaValue) {
  const checkedLevel = optionalInt(level, 1, 2, 'error');
  const text = typeof value === 'number' && checkedLevel > 0 ? textOfNumber(value) : value;
  if (run.calledByLibrary !== error) throw new LuaError(text, checkedLevel);
  // Called directly by a library function, as in pcall(error, 'text'): the caller at level 1 has no line.
  const found = new LuaError(text, checkedLevel === 1 ? 0 : checkedLevel);
  run.calledByLibrary = null;
  return raise(this, found);
};
