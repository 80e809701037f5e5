/** Implements redis.register_function, which collects the functions of a library while its code runs. */

import { allocate, detachedText } from '../../lua/runtime/limits.ts';
import { type LuaFunction, type LuaValue, NO_RESULTS } from '../../lua/runtime/lua-values.ts';
import { LuaTable, TableCursor } from '../../lua/runtime/table.ts';
import type { LibraryFunction } from './engine.ts';
import { fail } from './redis-library.ts';
import { isLibraryName, SCRIPT_FLAGS } from './script-header.ts';

const NOT_LOADING = 'ERR redis.register_function can only be called on FUNCTION LOAD command';
const BAD_NAME =
  'ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long';
const ONE_ARGUMENT =
  'ERR calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).';
/**
 * The maximum length of a function's flag list. There are only five distinct flags, but a library could repeat them.
 */
const MAX_FLAGS = 32;

/** A registered function with its code. */
export interface Registered extends LibraryFunction {
  readonly callback: LuaFunction;
}

/**
 * Collects a library's functions. `register` is the Lua function redis.register_function; it raises an error if it is
 * called outside `load`, or with an invalid or duplicate name.
 */
export class FunctionLoader {
  private found: Map<string, Registered> | null = null;

  /** Runs the code of a library, and returns what it has registered. */
  load(run: () => void): Registered[] {
    const found = new Map<string, Registered>();
    this.found = found;
    try {
      run();
    } finally {
      this.found = null;
    }
    return [...found.values()];
  }

  readonly register: LuaFunction = (...values: LuaValue[]) => {
    const { found } = this;
    if (found === null) return fail(NOT_LOADING);
    const one = registeredBy(values);
    if (!isLibraryName(one.name)) fail(BAD_NAME);
    if (found.has(one.name)) fail('ERR Function already exists in the library');
    const { name, description } = one;
    allocate(name.length + (description?.length ?? 0));
    // Copy the strings so that they do not keep the library's source alive. They are retained even after the library's
    // code has been evicted.
    found.set(name, { ...one, name: detachedText(name), description: description && detachedText(description) });
    return NO_RESULTS;
  };
}

function registeredBy(values: readonly LuaValue[]): Registered {
  const [name, callback] = values;
  if (values.length === 1) return name instanceof LuaTable ? fromFields(name) : fail(ONE_ARGUMENT);
  if (values.length !== 2) return fail('ERR wrong number of arguments to redis.register_function');
  if (typeof name !== 'string') return fail('ERR first argument to redis.register_function must be a string');
  if (typeof callback !== 'function') return fail('ERR second argument to redis.register_function must be a function');
  return { name, callback, description: null, flags: [] };
}

function fromFields(fields: LuaTable): Registered {
  let name: string | null = null;
  let description: string | null = null;
  let callback: LuaFunction | null = null;
  let flags: string[] = [];
  const cursor = new TableCursor(fields, undefined);
  while (cursor.advance()) {
    const { key, value } = cursor;
    if (typeof key !== 'string') return fail('ERR named argument key given to redis.register_function is not a string');
    if (key === 'function_name') name = textOf(key, value);
    else if (key === 'description') description = textOf(key, value);
    else if (key === 'flags') flags = flagsOf(value);
    else if (key !== 'callback') return fail('ERR unknown argument given to redis.register_function');
    else if (typeof value === 'function') callback = value;
    else return fail('ERR callback argument given to redis.register_function must be a function');
  }
  if (name === null) return fail('ERR redis.register_function must get a function name argument');
  if (callback === null) return fail('ERR redis.register_function must get a callback argument');
  return { name, callback, description, flags };
}

function textOf(key: string, value: LuaValue): string {
  return typeof value === 'string'
    ? value
    : fail(`ERR ${key} argument given to redis.register_function must be a string`);
}

function flagsOf(value: LuaValue): string[] {
  if (!(value instanceof LuaTable))
    return fail('ERR flags argument to redis.register_function must be a table representing function flags');
  if (value.array.length > MAX_FLAGS) return fail('ERR too many flags given');
  return value.array.map((flag) =>
    (SCRIPT_FLAGS as readonly LuaValue[]).includes(flag) ? (flag as string) : fail('ERR unknown flag given'),
  );
}
