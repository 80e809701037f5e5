/** Runs Lua code with the basic functions and all libraries but redis. */

import { type Library, STANDARD_RESULTS } from '../../../../src/lua/compiler/bindings.ts';
import { compile } from '../../../../src/lua/compiler/compile.ts';
import { baseFunctions } from '../../../../src/lua/library/base-library.ts';
import { bitLibrary } from '../../../../src/lua/library/bit-library.ts';
import { jsonLibrary } from '../../../../src/lua/library/json/json-library.ts';
import { mathLibrary } from '../../../../src/lua/library/math-library.ts';
import { msgpackLibrary } from '../../../../src/lua/library/msgpack/msgpack-library.ts';
import { stringLibrary } from '../../../../src/lua/library/string-library.ts';
import { structLibrary } from '../../../../src/lua/library/struct-library.ts';
import { tableLibrary } from '../../../../src/lua/library/table-library.ts';
import { resetLimits } from '../../../../src/lua/runtime/limits.ts';
import { all } from '../../../../src/lua/runtime/lua-values.ts';
import { setStringMethods } from '../../../../src/lua/runtime/operators.ts';
import { errorOf } from '../../../../src/lua/runtime/protected-call.ts';
import { LuaTable } from '../../../../src/lua/runtime/table.ts';

const libraries = {
  string: stringLibrary,
  table: tableLibrary,
  math: mathLibrary,
  cjson: jsonLibrary,
  cmsgpack: msgpackLibrary,
  struct: structLibrary,
  bit: bitLibrary,
};
const globals = LuaTable.of({ ...baseFunctions, ...libraries });
for (const table of [globals, ...Object.values(libraries)]) table.isReadonly = true;
setStringMethods(stringLibrary);

/** The globals that compiled code sees. */
export const LIBRARY: Library = { globals, changing: new Set(), results: STANDARD_RESULTS };

/** The results of a chunk, or the text of its error. */
export function resultsOf(source: string): readonly unknown[] | string {
  resetLimits();
  try {
    return all(compile(source, 'user_script', LIBRARY)());
  } catch (thrown) {
    return String(errorOf(thrown).value);
  }
}
