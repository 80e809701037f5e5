/** The functions load and loadstring, which compile source code at run time. */

import type { Library } from '../compiler/bindings.ts';
import { compile } from '../compiler/compile.ts';
import { LuaSyntaxError } from '../compiler/lexer.ts';
import { checkFunction, checkText } from '../runtime/arguments.ts';
import { allocate, joinedText, spend } from '../runtime/limits.ts';
import { callFromLibrary, LuaError } from '../runtime/lua-errors.ts';
import { first, type LuaFunction, type LuaResults, type LuaValue } from '../runtime/lua-values.ts';

/** Lua truncates chunk names to this length, including the terminating NUL byte (LUA_IDSIZE). */
const NAME_BYTES = 60;
/** The bytes that Lua reserves for the wrapper [string "…"] and an ellipsis when it names a chunk after its source. */
const FRAME_BYTES = 17;
const DOTS_BYTES = 8;
/** Compiling a chunk takes 100 µs or more. */
const CHUNK_STEPS = 20_000;

/**
 * Returns the chunk name for error messages: '=name' and '@file' without their prefix, and anything else as [string
 * "first line..."].
 */
function chunkName(given: string): string {
  // The name is a C string, so it ends at a zero byte.
  const name = given.split('\0', 1)[0];
  if (name.startsWith('=')) return name.slice(1, NAME_BYTES);
  if (name.startsWith('@')) {
    const max = NAME_BYTES - DOTS_BYTES;
    return name.length - 1 > max ? `...${name.slice(-max)}` : name.slice(1);
  }
  const line = /^[^\r\n\0]*/.exec(name)![0];
  const shown = line.slice(0, NAME_BYTES - FRAME_BYTES);
  return `[string "${shown}${shown.length < name.length ? '...' : ''}"]`;
}

/** Returns the functions load and loadstring. `library` provides the globals of the loaded code. */
export function loadFunctions(library: Library): Record<'load' | 'loadstring', LuaFunction> {
  // A function library can keep the loaded code in its variables.
  const described = { ...library, describesClosures: true };
  const load = (source: string, name: string): LuaResults => {
    spend(CHUNK_STEPS);
    try {
      return compile(source, chunkName(name), described);
    } catch (error) {
      if (error instanceof LuaSyntaxError) return [undefined, error.message];
      // As in Lua, an out-of-memory error is returned instead of thrown.
      if (error instanceof LuaError) return [undefined, error.value];
      throw error;
    }
  };
  return {
    loadstring(...args: LuaValue[]): LuaResults {
      const source = checkText(args[0], 1, 'loadstring', args.length);
      return load(source, args[1] === undefined ? source : checkText(args[1], 2, 'loadstring', args.length));
    },
    load(...args: LuaValue[]): LuaResults {
      const read = checkFunction(args[0], 1, 'load', args.length);
      const name = args[1] === undefined ? '=(load)' : checkText(args[1], 2, 'load', args.length);
      let source = '';
      for (;;) {
        const part = first(callFromLibrary(read));
        if (part === undefined || part === '') return load(joinedText(source), name);
        if (typeof part !== 'string') return [undefined, 'reader function must return a string'];
        allocate(part.length);
        source += part;
      }
    },
  };
}
