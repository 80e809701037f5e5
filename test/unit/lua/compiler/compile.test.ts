import { beforeEach, describe, expect, test } from 'vitest';
import { type Library, STANDARD_RESULTS } from '../../../../src/lua/compiler/bindings.ts';
import { compile } from '../../../../src/lua/compiler/compile.ts';
import { baseFunctions } from '../../../../src/lua/library/base-library.ts';
import { coroutineLibrary } from '../../../../src/lua/library/coroutine-library.ts';
import { loadFunctions } from '../../../../src/lua/library/load-library.ts';
import { stringLibrary } from '../../../../src/lua/library/string-library.ts';
import { resetLimits, run, SCRIPT_ENDED } from '../../../../src/lua/runtime/limits.ts';
import { all } from '../../../../src/lua/runtime/lua-values.ts';
import { setStringMethods } from '../../../../src/lua/runtime/operators.ts';
import { errorOf } from '../../../../src/lua/runtime/protected-call.ts';
import { LuaTable } from '../../../../src/lua/runtime/table.ts';

import { PROGRAMS } from './programs.ts';

/** With `readonly`, library calls are bound at compile time, as in Redis scripts. */
function library(readonly: boolean): Library {
  const globals = LuaTable.of({ ...baseFunctions, string: stringLibrary, coroutine: coroutineLibrary });
  const made: Library = { globals, changing: new Set(), results: STANDARD_RESULTS };
  for (const [name, f] of Object.entries(loadFunctions(made))) globals.set(name, f);
  for (const table of [stringLibrary, coroutineLibrary]) table.isReadonly = readonly;
  globals.isReadonly = readonly;
  return made;
}

beforeEach(() => resetLimits());

/** The results of a chunk, or the text of its error. */
function results(source: string, readonly = true, describesClosures = false): readonly unknown[] | string {
  setStringMethods(stringLibrary);
  try {
    return all(compile(source, 'chunk', { ...library(readonly), describesClosures })());
  } catch (error) {
    return String(errorOf(error).value);
  }
}

describe.each([true, false])('a compiled program returns the expected results (library read-only: %s)', (readonly) => {
  test.each(PROGRAMS)('%s', (_, source, expected) => {
    expect(results(source, readonly)).toEqual(expected);
    expect(results(source, readonly, true)).toEqual(expected);
  });
});

test.each([
  'while true do end',
  'local function f() return f() end f()',
  "while true do pcall(error, 'x') end",
  'repeat local t = {} until false',
])('an infinite loop can be killed: %s', (source) => {
  let looks = 0;
  run.mayGoOn = () => ++looks < 10;
  try {
    expect(() => results(source)).toThrow(SCRIPT_ENDED as unknown as Error);
  } finally {
    run.mayGoOn = () => true;
  }
});

test('functions that are nested in assignments of several values do not take exponential time', () => {
  const source = `${'local ok, n = pcall(function() '.repeat(50)}return 0${' end) return n + 1'.repeat(50)}`;
  expect(results(source)).toEqual([50]);
});
