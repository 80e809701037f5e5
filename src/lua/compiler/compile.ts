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
import { Cell, type ClosureCode, described } from '../runtime/observed-values.ts';
import * as operators from '../runtime/operators.ts';
import { LuaTable } from '../runtime/table.ts';
import { Bindings, type Library } from './bindings.ts';
import { CodeContext, type DescribedFunction, withLines } from './code-context.ts';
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
  described,
  Cell,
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

/** The generated code of a chunk. The constants and the long strings are those that the code refers to. */
interface Generated {
  /** An expression for the main function. */
  readonly code: string;
  readonly constants: readonly unknown[];
  readonly texts: readonly string[];
  readonly functions: readonly DescribedFunction[];
}

/** Generates the JavaScript of a chunk, with line markers. See `CodeContextDeps` for `closureCode`. */
export function generate(source: string, name: string, library: Library, closureCode: ClosureCode | null): Generated {
  // Charge memory for a syntax error message, which can quote a token as long as the source.
  allocate(source.length);
  const { main, globals } = parse(source, name);
  const bindings = new Bindings(library, (variable) => types.constantValue(variable));
  const types: VariableTypes = new VariableTypes(main, (callee) => bindings.resultOf(callee) ?? null);
  types.infer();
  const hasCoroutines = COROUTINE_NAMES.some((one) => globals.has(one));
  const ctx = new CodeContext({ name, types, bindings, hasCoroutines, closureCode });
  const code = functionCode(ctx, main);
  return { code, constants: ctx.constants, texts: ctx.texts, functions: ctx.functions };
}

/**
 * Returns the function that `generated.code` evaluates to, in a scope with the runtime, the globals and the constants.
 */
function evaluate(generated: Generated, name: string, library: Library): LuaFunction {
  const { constants, texts } = generated;
  const names = [...SCOPE_NAMES, 'G', 'M', 'S', ...constants.map((_, i) => `L${i}`)];
  const code = `(function(${names.join()}){'use strict';return ${withLines(generated.code, name)}})`;
  allocate(code.length * HEAP_BYTES_PER_CHARACTER);
  compiled.codeLength += code.length;
  const filename = newFileName(name);
  const make = new Script(code, { filename }).runInThisContext() as (...values: readonly unknown[]) => LuaFunction;
  const result = make(...SCOPE_VALUES, library.globals, library.mainGlobals ?? library.globals, texts, ...constants);
  registerCode(filename, code, result);
  return result;
}

/**
 * A chunk whose closures describe themselves. To make a closure outside the function that contains it, its code is
 * compiled once more, on its own.
 */
export class DescribedChunk implements ClosureCode {
  readonly source: string;
  readonly name: string;
  private readonly library: Library;
  private generated: Generated | null = null;
  private readonly factories = new Map<number, unknown>();

  constructor(source: string, name: string, library: Library) {
    this.source = source;
    this.name = name;
    this.library = library;
  }

  instantiate(index: number): ReturnType<ClosureCode['instantiate']> {
    const { source, name, library, factories } = this;
    if (!factories.has(index)) {
      this.generated ??= generate(source, name, library, this);
      const { code, upvalues } = this.generated.functions[index];
      const factory = `()=>{${upvalues && `let ${upvalues};`}return[${code},(values)=>{[${upvalues}]=values}]}`;
      factories.set(index, evaluate({ ...this.generated, code: factory }, name, library));
    }
    return (factories.get(index) as () => ReturnType<ClosureCode['instantiate']>)();
  }
}

/**
 * Compiles a chunk (latin1) and returns its main function, whose arguments become the chunk's `...`. `name` precedes
 * the line number in error messages. Throws LuaSyntaxError. Compilation is charged to the script's step and memory
 * limits, so it can also throw their errors.
 */
export function compile(source: string, name: string, library: Library): LuaFunction {
  try {
    const closureCode = library.describesClosures ? new DescribedChunk(source, name, library) : null;
    return evaluate(generate(source, name, library, closureCode), name, library);
  } catch (error) {
    if (isAllocationFailure(error)) throw new LuaSyntaxError(`${name}: not enough memory`);
    // A chain of thousands of operators overflows the stack, because each operator adds a level to the syntax tree.
    if (isRangeError(error)) throw new LuaSyntaxError(`${name}: chunk has too many syntax levels`);
    throw error;
  }
}
