/**
 * The state of the code generator: variable names, temporaries and line numbers.
 *
 * The generated JavaScript has each call on the same line as the Lua source, so a JavaScript stack trace contains Lua
 * line numbers. The generator emits the marker `atLine(n)` before a call, and `withLines` finally converts the markers
 * into line breaks. A marker is allowed only where JavaScript allows a line break, so never directly after `return` or
 * `yield`.
 */
import { allocate, spend } from '../runtime/limits.ts';
import type { ClosureCode } from '../runtime/observed-values.ts';
import type { Call, Expression, FunctionBody, Variable } from './ast.ts';
import type { Binding, Bindings } from './bindings.ts';
import { chunkTooLarge, countNode, MAX_CODE_LENGTH } from './chunk-limits.ts';
import type { VariableTypes } from './variable-types.ts';

const MARK = '\u0001';
/** Longer string literals are not embedded in the generated code. They are passed to it in the array `S`. */
const MAX_LITERAL_LENGTH = 1000;
/**
 * Variable names are truncated to this length, because the generated code can repeat a name that occurs only once in
 * the source.
 */
const MAX_NAME_LENGTH = 16;
/** V8 copies or searches this many characters in the time of one step. */
const CHARACTERS_PER_STEP = 64;

/** Returns a marker that places the code after it on the given line of the Lua source. */
export function atLine(line: number): string {
  return `${MARK}${line}${MARK}`;
}

/**
 * Carries the source line of an operator that compiles to a function call, which precedes its operands in the generated
 * code.
 */
export interface OperatorLine {
  readonly mark: string;
  /** The prefix ("17:" or '') for the string that names the operands in error messages. */
  readonly names: string;
}

/**
 * Returns the line marker for an operator. If the operands begin on an earlier line, a marker would move them down to
 * the operator's line, so the line number is instead prefixed to the operand names.
 */
export function operatorLine(line: number, ...operands: readonly string[]): OperatorLine {
  return lineAfter(firstLine(operands) ?? line, line);
}

function lineAfter(first: number, line: number): OperatorLine {
  return first < line ? { mark: '', names: `${line}:` } : { mark: atLine(line), names: '' };
}

/** Returns the line of the first marker in the operands' code, or undefined if there is no marker. */
function firstLine(operands: readonly string[]): number | undefined {
  const code = operands.find((operand) => operand.includes(MARK));
  return code === undefined ? undefined : Number.parseInt(code.slice(code.indexOf(MARK) + 1), 10);
}

/** Returns `code` without its leading line marker, if it has one. */
export function withoutLine(code: string): string {
  return code.startsWith(MARK) ? code.slice(code.indexOf(MARK, 1) + 1) : code;
}

/** Replaces the line markers with line breaks. A marker for a line that has already been reached is dropped. */
export function withLines(code: string, chunk: string): string {
  let line = 1;
  return code
    .split(MARK)
    .map((part, i) => {
      if (i % 2 === 0) return part;
      countNode();
      const missing = Math.max(Number(part) - line, 0);
      line += missing;
      if (line > MAX_CODE_LENGTH) chunkTooLarge(chunk);
      return '\n'.repeat(missing);
    })
    .join('');
}

/** The state of the function whose code is being generated. */
export interface FunctionCode {
  readonly body: FunctionBody;
  /** True if the function has a self tail call, which is compiled as a jump to its start. */
  isLoop: boolean;
  /** True if the function may be re-entered through one of its calls, so it must track the call depth. */
  mayRecurse: boolean;
  readonly owned: Set<Variable>;
  /** The number of temporaries currently in use, and the peak number. */
  temporaries: number;
  maxTemporaries: number;
  /** The nesting depth of the expression being generated, and the peak depth. */
  nesting: number;
  maxNesting: number;
}

export interface CodeContextDeps {
  /** The name of the chunk, as errors show it. */
  name: string;
  types: VariableTypes;
  bindings: Bindings;
  /** True if every function is a generator, so that coroutines can yield in it. */
  hasCoroutines: boolean;
  /** What the closures name as their code, or null if they do not describe themselves. */
  closureCode: ClosureCode | null;
}

/** The code of a closure that describes itself, and the names of its upvalues, separated by commas. */
export interface DescribedFunction {
  readonly code: string;
  readonly upvalues: string;
}

/** The code generator's state for one chunk. `current` is the function whose code is being generated. */
export class CodeContext {
  readonly name: string;
  readonly types: VariableTypes;
  readonly bindings: Bindings;
  readonly hasCoroutines: boolean;
  readonly closureCode: ClosureCode | null;
  /** With `closureCode`, all functions of the chunk by their index. */
  readonly functions: DescribedFunction[] = [];
  /** Values that the code refers to by L0, L1 … */
  readonly constants: unknown[] = [];
  /** Long strings, which the code refers to by S[0], S[1] … */
  readonly texts: string[] = [];
  /** The total length of the code generated so far. */
  codeLength = 0;
  private readonly constantNames = new Map<unknown, string>();
  /**
   * Caches the line on which the code of each operator or call begins. Searching the code of every link of a long chain
   * (a.b.c…) for its first marker would take minutes.
   */
  private readonly firstLines = new Map<Expression, number>();
  current!: FunctionCode;

  constructor({ name, types, bindings, hasCoroutines, closureCode }: CodeContextDeps) {
    this.closureCode = closureCode;
    this.name = name;
    this.types = types;
    this.bindings = bindings;
    this.hasCoroutines = hasCoroutines;
  }

  constant(value: unknown): string {
    const known = this.constantNames.get(value);
    if (known !== undefined) return known;
    const name = `L${this.constants.push(value) - 1}`;
    this.constantNames.set(value, name);
    return name;
  }

  /** Returns the code for a Lua string literal: a JavaScript literal, or a reference into `S` if the string is long. */
  text(value: string): string {
    return value.length > MAX_LITERAL_LENGTH ? `S[${this.texts.push(value) - 1}]` : literal(value);
  }

  /**
   * Adds the finished code of a node, which includes the code of its children, to `codeLength`, charges steps and
   * memory for it, and returns it. `lengthBefore` is the value of `codeLength` before the node was generated. Throws
   * LuaSyntaxError if the chunk becomes too long.
   */
  count(lengthBefore: number, code: string): string {
    this.codeLength = lengthBefore + code.length;
    if (this.codeLength > MAX_CODE_LENGTH) chunkTooLarge(this.name);
    countNode();
    // Charge for the length, because the parent node may copy the code.
    spend((code.length / CHARACTERS_PER_STEP) >>> 0);
    allocate(code.length);
    return code;
  }

  declare(variable: Variable): string {
    this.current.owned.add(variable);
    return nameOf(variable);
  }

  private isInCell({ isCaptured, isAssigned }: Variable): boolean {
    return this.closureCode !== null && isCaptured && isAssigned;
  }

  /** Returns the statements that must follow the declaration of these variables, before any of them is used. */
  moveToCells(variables: readonly Variable[]): string {
    return variables.map((one) => (this.isInCell(one) ? `${nameOf(one)}=new Cell(${nameOf(one)});` : '')).join('');
  }

  read(variable: Variable): string {
    return this.isInCell(variable) ? `${nameOf(variable)}.value` : nameOf(variable);
  }

  write(variable: Variable, value: string): string {
    return this.isInCell(variable) ? `${nameOf(variable)}.set(${value})` : `${nameOf(variable)}=${value}`;
  }

  /** Returns names for `count` temporaries, which are reserved until `release(count)`. */
  take(count: number): string[] {
    const { current } = this;
    const from = current.temporaries;
    current.temporaries += count;
    current.maxTemporaries = Math.max(current.maxTemporaries, current.temporaries);
    return Array.from({ length: count }, (_, i) => `t${from + i}`);
  }

  release(count: number): void {
    this.current.temporaries -= count;
  }

  /**
   * Like `operatorLine`, but caches the first line of `e`, because the operand `first` can be a chain with thousands of
   * links.
   */
  chainLine(e: Expression & { line: number }, first: Expression, ...operands: readonly string[]): OperatorLine {
    const begin = this.firstLines.get(first) ?? firstLine(operands) ?? e.line;
    this.firstLines.set(e, Math.min(begin, e.line));
    return lineAfter(begin, e.line);
  }

  /** Records the line on which a call expression begins, for `chainLine`. */
  recordCall(e: Call): void {
    const first = e.type === 'call' ? e.callee : e.object;
    this.firstLines.set(e, this.firstLines.get(first) ?? e.line);
  }

  /** Returns the description of an expression for error messages, such as "local 'x'", or '' if it has no name. */
  describe(e: Expression): string {
    if (e.type === 'local') return `${this.current.owned.has(e.variable) ? 'local' : 'upvalue'} '${e.variable.name}'`;
    // To name a value, Lua follows the first jump in the bytecode, which leads to `x` in `nil or x` and `y and z or x`.
    if (e.type === 'logical' && e.operator === 'or') return leadsToRight(e.left) ? this.describe(e.right) : '';
    if (e.type === 'global') return `global '${e.name}'`;
    return e.type === 'index'
      ? `field '${e.key.type === 'string' ? e.key.value.slice(0, MAX_LITERAL_LENGTH) : '?'}'`
      : '';
  }

  resolve(e: Expression): Binding | null {
    return this.bindings.resolve(e);
  }
}

function leadsToRight(left: Expression): boolean {
  if (isNever(left)) return true;
  if (left.type !== 'logical' || left.operator !== 'and') return false;
  // Lua's compiler also reduces `true and x` to `x`.
  return isAlways(left.left) ? leadsToRight(left.right) : true;
}

function isAlways(e: Expression): boolean {
  return e.type === 'number' || e.type === 'string' || (e.type === 'boolean' && e.value);
}

function isNever(e: Expression): boolean {
  countNode();
  if (e.type === 'logical') {
    const [left, right] = [isNever(e.left), isNever(e.right)];
    return e.operator === 'and' ? left || right : left && right;
  }
  return e.type === 'nil' || (e.type === 'boolean' && !e.value);
}

/** Returns the JavaScript name of a variable. The id suffix keeps the name unique even if the Lua name is truncated. */
export function nameOf({ name, id }: Variable): string {
  return `${name.slice(0, MAX_NAME_LENGTH)}$${id}`;
}

/** Returns a JavaScript string literal. Characters from 0x80 on need no escape. */
export function literal(text: string): string {
  // Escaping expands a character to at most six characters.
  allocate(text.length * 6);
  return JSON.stringify(text);
}
