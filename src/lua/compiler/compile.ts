/**
 * Compiles Lua 5.1 to JavaScript.
 *
 *   source ──► parser.ts: Chunk ──► variable-types.ts, bindings.ts ──► generate-*.ts: text ──► function
 */
import { Script } from 'node:vm';
import { isAllocationFailure, isRangeError } from '../../env/thrown.ts';
import { newFileName, registerCode } from '../runtime/code-files.ts';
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

/** The runtime members that generated code refers to by name. Renaming one requires changing the code generator. */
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
/** A chunk that refers to one of these globals may use coroutines. */
const COROUTINE_NAMES = ['coroutine', '_G', 'load', 'loadstring'];
/** The heap that V8 retains per character of executed code: source text, bytecode and type feedback. */
export const HEAP_BYTES_PER_CHARACTER = 4;

/** The total length of the code that this thread has passed to V8 for compilation. */
export const compiled = { codeLength: 0 };

/**
 * Generates the JavaScript source of a factory function. The factory takes the values of SCOPE, the globals, the long
 * strings and the constants, and returns the chunk's main function.
 */
export function generate(
  source: string,
  name: string,
  library: Library,
): { code: string; constants: readonly unknown[]; texts: readonly string[] } {
  // Charge memory for a syntax error message, which can quote a token as long as the source.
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
 * Compiles a chunk (latin1) and returns its main function, whose arguments become the chunk's `...`. `name` precedes
 * the line number in error messages. Throws LuaSyntaxError. Compilation is charged to the script's step and memory
 * limits, so it can also throw their errors.
 */
export function compile(source: string, name: string, library: Library): LuaFunction {
  try {
    const { code, constants, texts } = generate(source, name, library);
    allocate(code.length * HEAP_BYTES_PER_CHARACTER);
    compiled.codeLength += code.length;
    const filename = newFileName(name);
    const make = new Script(code, { filename }).runInThisContext() as (...values: readonly unknown[]) => LuaFunction;
    const main = make(...SCOPE_VALUES, library.globals, library.mainGlobals ?? library.globals, texts, ...constants);
    registerCode(filename, code, main);
    return main;
  } catch (error) {
    if (isAllocationFailure(error)) throw new LuaSyntaxError(`${name}: not enough memory`);
    // A chain of thousands of operators overflows the stack, because each operator adds a level to the syntax tree.
    if (isRangeError(error)) throw new LuaSyntaxError(`${name}: chunk has too many syntax levels`);
    throw error;
  }
}
