/**
 * Compiles Lua 5.1 to JavaScript.
 *
 *   source ──► parser.ts: Chunk ──► variable-types.ts, bindings.ts ──► generate-*.ts: text ──► function
 */
import { Script } from 'node:vm';
import { isRangeError } from '../../env/thrown.ts';
import { keepCode, newFileName } from '../runtime/code-files.ts';
import * as coroutines from '../runtime/coroutine.ts';
import { allocate, counted, look, MAX_DEPTH, overflow, run } from '../runtime/limits.ts';
import { all, type LuaFunction, NO_RESULTS } from '../runtime/lua-values.ts';
import * as operators from '../runtime/operators.ts';
import { LuaTable } from '../runtime/table.ts';
import { Bindings, type Library } from './bindings.ts';
import { CodeContext, withLines } from './code-context.ts';
import * as codeFunctions from './code-functions.ts';
import { functionCode } from './generate-functions.ts';
import { LuaSyntaxError } from './lexer.ts';
import { parse } from './parser.ts';
import { VariableTypes } from './variable-types.ts';

/** What compiled code calls by name. */
const SCOPE: Record<string, unknown> = {
  ...operators,
  ...codeFunctions,
  ...coroutines,
  run,
  look,
  overflow,
  MAX_DEPTH,
  all,
  counted,
  Table: LuaTable,
  NONE: NO_RESULTS,
};
const SCOPE_NAMES = Object.keys(SCOPE);
const SCOPE_VALUES = Object.values(SCOPE);
/** A chunk that names one of these may use coroutines. */
const COROUTINE_NAMES = ['coroutine', '_G', 'load', 'loadstring'];
/** What V8 keeps for a character of code that has run: the text, bytecode and feedback. */
export const HEAP_BYTES_PER_CHARACTER = 4;

/** The length of all code that this thread has given to V8. */
export const compiled = { codeLength: 0 };

/**
 * Returns the text of a function that takes the values of SCOPE, the globals, the long strings and the constants, and
 * returns the chunk's function.
 */
export function generate(
  source: string,
  name: string,
  library: Library,
): { code: string; constants: readonly unknown[]; texts: readonly string[] } {
  // An error can quote a token, which can be as long as the source.
  allocate(source.length);
  const { main, globals } = parse(source, name);
  const bindings = new Bindings(library, (variable) => types.constantValue(variable));
  const types: VariableTypes = new VariableTypes(main, (callee) => bindings.resultOf(callee) ?? null);
  types.infer();
  const hasCoroutines = COROUTINE_NAMES.some((one) => globals.has(one));
  const ctx = new CodeContext({ name, types, bindings, hasCoroutines });
  const code = withLines(functionCode(ctx, main), name);
  const { constants, texts } = ctx;
  const names = [...SCOPE_NAMES, 'G', 'M', 'S', ...constants.map((_, i) => `L${i}`)];
  return { code: `(function(${names.join()}){'use strict';return ${code}})`, constants, texts };
}

/**
 * Compiles a chunk (latin1). `name` stands before lines in errors. The function takes the chunk's `...`.
 * Counts steps and memory, so it throws what a script's limits throw, besides LuaSyntaxError.
 */
export function compile(source: string, name: string, library: Library): LuaFunction {
  try {
    const { code, constants, texts } = generate(source, name, library);
    allocate(code.length * HEAP_BYTES_PER_CHARACTER);
    compiled.codeLength += code.length;
    const filename = newFileName(name);
    const make = new Script(code, { filename }).runInThisContext() as (...values: readonly unknown[]) => LuaFunction;
    const main = make(...SCOPE_VALUES, library.globals, library.mainGlobals ?? library.globals, texts, ...constants);
    keepCode(filename, code, main);
    return main;
  } catch (error) {
    // A chain of thousands of operators is as deep as it is long.
    if (isRangeError(error)) throw new LuaSyntaxError(`${name}: chunk has too many syntax levels`);
    throw error;
  }
}
