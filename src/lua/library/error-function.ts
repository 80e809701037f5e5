/**
 * The function `error`. Its text begins with the line of its caller, which the stack of JavaScript tells, but slowly.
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
  // In pcall(error, 'text') the caller has no line.
  const found = new LuaError(text, checkedLevel === 1 ? 0 : checkedLevel);
  run.calledByLibrary = null;
  return raise(this, found);
};
