/** The globals of scripts: Lua's libraries and those of Redis, all read-only. */

import { type Library, STANDARD_RESULTS } from '../../lua/compiler/bindings.ts';
import { baseFunctions } from '../../lua/library/base-library.ts';
import { bitLibrary } from '../../lua/library/bit-library.ts';
import { coroutineLibrary, WRAPPER_CODE } from '../../lua/library/coroutine-library.ts';
import { ARRAY_METATABLE } from '../../lua/library/json/json-decode.ts';
import { INSTANCE_CODE, jsonLibrary } from '../../lua/library/json/json-library.ts';
import { loadFunctions } from '../../lua/library/load-library.ts';
import { mathLibrary } from '../../lua/library/math-library.ts';
import { msgpackLibrary } from '../../lua/library/msgpack/msgpack-library.ts';
import { MATCHER_CODE, stringLibrary } from '../../lua/library/string-library.ts';
import { structLibrary } from '../../lua/library/struct-library.ts';
import { tableLibrary } from '../../lua/library/table-library.ts';
import { LuaError } from '../../lua/runtime/lua-errors.ts';
import { all, type LuaFunction, type LuaValue } from '../../lua/runtime/lua-values.ts';
import { setStringMethods } from '../../lua/runtime/operators.ts';
import { LuaTable, TableCursor } from '../../lua/runtime/table.ts';

/** The globals that are replaced for each script invocation. */
const PER_SCRIPT = ['KEYS', 'ARGV'] as const;
const RESULTS = new Map([
  ...STANDARD_RESULTS,
  ...['call', 'pcall', 'error_reply', 'status_reply'].flatMap((name) =>
    [`redis.${name}`, `server.${name}`].map((path) => [path, null] as const),
  ),
]);

/** Makes a table and all tables in it read-only. */
function lock(table: LuaTable): LuaTable {
  if (table.isReadonly) return table;
  table.isReadonly = true;
  if (table.metatable !== null) lock(table.metatable);
  const cursor = new TableCursor(table, undefined);
  while (cursor.advance()) if (cursor.value instanceof LuaTable) lock(cursor.value);
  return table;
}

const refuseUnknown: LuaFunction = (_table: LuaValue, name: LuaValue) => {
  if (typeof name !== 'string' && typeof name !== 'number')
    throw new LuaError('Second argument to luaProtectedTableError must be a string or number', 1);
  throw new LuaError(`Script attempted to access nonexistent global variable '${name}'`, 1);
};

function environment(fields: Readonly<Record<string, LuaValue>>): LuaTable {
  const table = LuaTable.of(fields);
  table.metatable = LuaTable.of({ __index: refuseUnknown });
  return table;
}

/**
 * Builds the globals that scripts and functions see, as a `Library` for the compiler. `redis` becomes the global table
 * `redis`, and also `server`, its name in Valkey. `uptimeMs` is the clock behind os.clock: scripts use os.clock to time
 * themselves, and the process's CPU time would include all threads.
 */
export function scriptLibrary(
  redis: LuaTable,
  withoutResults: Library['withoutResults'],
  uptimeMs: () => number,
): Library {
  const globals = environment({
    ...baseFunctions,
    _VERSION: 'Lua 5.1',
    string: stringLibrary,
    table: tableLibrary,
    math: mathLibrary,
    coroutine: coroutineLibrary,
    cjson: jsonLibrary,
    cmsgpack: msgpackLibrary,
    struct: structLibrary,
    bit: bitLibrary,
    os: LuaTable.of({ clock: () => uptimeMs() / 1000 }),
    redis,
    server: redis,
  });
  const library: Library = { globals, changing: new Set(PER_SCRIPT), results: RESULTS, withoutResults };
  for (const [name, f] of Object.entries(loadFunctions(library))) globals.set(name, f);
  globals.set('_G', globals);
  for (const name of PER_SCRIPT) globals.set(name, new LuaTable());
  lock(globals);
  setStringMethods(stringLibrary);
  return library;
}

/**
 * Returns all objects that Lua code can obtain without creating them, and the code of the closures that library
 * functions create. The order is the same in every thread.
 */
export function builtinObjects({ globals, mainGlobals }: Library): object[] {
  const found = new Set<unknown>([globals, mainGlobals, ARRAY_METATABLE, WRAPPER_CODE, INSTANCE_CODE, MATCHER_CODE]);
  found.add(baseFunctions.getmetatable('')).add(all(baseFunctions.ipairs(globals))[0]);
  for (const table of found) {
    if (!(table instanceof LuaTable)) continue;
    found.add(table.metatable);
    for (const [key, value] of table.hash ?? []) if (!PER_SCRIPT.some((name) => name === key)) found.add(value);
  }
  return [...found].filter((value) => Object(value) === value) as object[];
}

/** Returns the globals that the code of a library sees while it is loaded. */
export function loadingGlobals(redis: LuaTable): LuaTable {
  redis.metatable = LuaTable.of({ __index: refuseUnknown });
  return lock(environment({ redis, server: redis }));
}
