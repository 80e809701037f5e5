/** The library `coroutine`. */
import { badArgument } from '../runtime/arguments.ts';
import { Coroutine, canYield, yieldFunction } from '../runtime/coroutine.ts';
import { counted, joinedText, run } from '../runtime/limits.ts';
import { LuaError, where } from '../runtime/lua-errors.ts';
import type { LuaFunction, LuaResults, LuaValue } from '../runtime/lua-values.ts';
import { NativeCode } from '../runtime/observed-values.ts';
import { errorOf } from '../runtime/protected-call.ts';
import { LuaTable } from '../runtime/table.ts';

function checkCoroutine(value: LuaValue, name: string): Coroutine {
  return value instanceof Coroutine ? value : badArgument(1, name, 'coroutine expected');
}

function checkBody(value: LuaValue, name: string): LuaFunction {
  return canYield(value) ? value : badArgument(1, name, 'Lua function expected');
}

/**
 * Resumes a coroutine. Like pcall, it returns true and what the coroutine yields or returns, or false and the error.
 */
function resume(...args: LuaValue[]): LuaResults {
  const [coroutine, ...values] = args;
  const found = checkCoroutine(coroutine, 'resume');
  const { guards } = run;
  run.guards = guards + 1;
  try {
    return [true, ...counted(found.resume(values))];
  } catch (thrown) {
    return [false, errorOf(thrown).value];
  } finally {
    run.guards = guards;
  }
}

/** The code of the functions that coroutine.wrap returns. */
export const WRAPPER_CODE = new NativeCode((upvalues: [Coroutine]) => (...values) => {
  try {
    return upvalues[0].resume(values);
  } catch (thrown) {
    const { value } = errorOf(thrown);
    // As in Lua, prefix a string error with the position of this call.
    throw new LuaError(typeof value === 'string' ? joinedText(where(1) + value) : value);
  }
});

function wrap(...args: LuaValue[]): LuaFunction {
  return WRAPPER_CODE.closure([new Coroutine(checkBody(args[0], 'wrap'))]);
}

export const coroutineLibrary = LuaTable.of({
  create: (...args: LuaValue[]) => new Coroutine(checkBody(args[0], 'create')),
  resume,
  running: () => Coroutine.current ?? undefined,
  status: (...args: LuaValue[]) => checkCoroutine(args[0], 'status').status,
  wrap,
  yield: yieldFunction,
});
