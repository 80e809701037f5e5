/**
 * What the code generator knows while it writes a function: names of variables, temporaries, lines.
 *
 * The JavaScript has each call on the line that it has in the Lua source, so that the stack of an error tells Lua's
 * lines. The generator writes `atLine(n)` in front of a call; `withLines` turns these marks into line breaks at the
 * end. A mark may stand wherever JavaScript allows a line break, so never directly after `return` or `yield`.
 */
import { allocate, spend } from '../runtime/limits.ts';
import type { Call, Expression, FunctionBody, Variable } from './ast.ts';
import type { Binding, Bindings } from './bindings.ts';
import { chunkTooLarge, countNode, MAX_CODE_LENGTH } from './chunk-limits.ts';
import type { VariableTypes } from './variable-types.ts';

const MARK = '\u0001';
/** Longer strings of the source are passed to the code as values. */
const MAX_LITERAL_LENGTH = 1000;
/** The code has only the start of a variable's name, because it can repeat a name that the source has once. */
const MAX_NAME_LENGTH = 16;
/** V8 copies or searches this many characters in the time of one step. */
const CHARACTERS_PER_STEP = 64;

/** Returns the mark that puts the code behind it on this line of the Lua source. */
export function atLine(line: number): string {
  return `${MARK}${line}${MARK}`;
}

/** What stands for the line of an operator that is written before its operands. */
export interface OperatorLine {
  readonly mark: string;
  /** A prefix for the text with the operands' names. */
  readonly names: string;
}

/**
 * Returns how to mark an operator's line. If the operands begin on an earlier line, a mark would move them down, so the
 * line goes into the names.
 */
export function operatorLine(line: number, ...operands: readonly string[]): OperatorLine {
  return lineAfter(firstLine(operands) ?? line, line);
}

function lineAfter(first: number, line: number): OperatorLine {
  return first < line ? { mark: '', names: `${line}:` } : { mark: atLine(line), names: '' };
}

/** Returns the line of the first mark. */
function firstLine(operands: readonly string[]): number | undefined {
  const code = operands.find((operand) => operand.includes(MARK));
  return code === undefined ? undefined : Number.parseInt(code.slice(code.indexOf(MARK) + 1), 10);
}

/** Returns code without the mark that it begins with. */
export function withoutLine(code: string): string {
  return code.startsWith(MARK) ? code.slice(code.indexOf(MARK, 1) + 1) : code;
}

/** Replaces the marks by line breaks. A line that has already passed is not marked again. */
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

/** The function that is being written. */
export interface FunctionCode {
  readonly body: FunctionBody;
  /** True if it has a tail call of itself, which becomes a jump to its start. */
  isLoop: boolean;
  /** True if it calls functions that might call it again. */
  mayRecurse: boolean;
  readonly owned: Set<Variable>;
  /** The number of temporaries in use, and the max at one time. */
  temporaries: number;
  maxTemporaries: number;
  /** The number of expressions around the one that is being written, and the max at one time. */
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
}

/** The state of the generator for one chunk. `current` is the function that is being written. */
export class CodeContext {
  readonly name: string;
  readonly types: VariableTypes;
  readonly bindings: Bindings;
  readonly hasCoroutines: boolean;
  /** Values that the code refers to by L0, L1 … */
  readonly constants: unknown[] = [];
  /** Long strings, which the code refers to by S[0], S[1] … */
  readonly texts: string[] = [];
  /** The length of all code that has been written. */
  codeLength = 0;
  private readonly constantNames = new Map<unknown, string>();
  /**
   * Where the code of an operator or call begins. A search in the code of each part of a.b.c… would take minutes if
   * that is long.
   */
  private readonly firstLines = new Map<Expression, number>();
  current!: FunctionCode;

  constructor({ name, types, bindings, hasCoroutines }: CodeContextDeps) {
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

  /** Returns the code for a string of the source. */
  text(value: string): string {
    return value.length > MAX_LITERAL_LENGTH ? `S[${this.texts.push(value) - 1}]` : literal(value);
  }

  /**
   * Counts the finished code of a node, which includes that of its children, and returns it. `lengthBefore` is
   * `codeLength` when the node began. Throws LuaSyntaxError if the chunk becomes too long.
   */
  count(lengthBefore: number, code: string): string {
    this.codeLength = lengthBefore + code.length;
    if (this.codeLength > MAX_CODE_LENGTH) chunkTooLarge(this.name);
    countNode();
    // The parent may copy it.
    spend((code.length / CHARACTERS_PER_STEP) >>> 0);
    allocate(code.length);
    return code;
  }

  declare(variable: Variable): string {
    this.current.owned.add(variable);
    return nameOf(variable);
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

  /** Works like `operatorLine` for `e`, whose first operand can be a chain of thousands. */
  chainLine(e: Expression & { line: number }, first: Expression, ...operands: readonly string[]): OperatorLine {
    const begin = this.firstLines.get(first) ?? firstLine(operands) ?? e.line;
    this.firstLines.set(e, Math.min(begin, e.line));
    return lineAfter(begin, e.line);
  }

  /** Notes a call, for `chainLine`. */
  recordCall(e: Call): void {
    const first = e.type === 'call' ? e.callee : e.object;
    this.firstLines.set(e, this.firstLines.get(first) ?? e.line);
  }

  /** Returns how errors name an expression: "local 'x'", or '' for those without a name. */
  describe(e: Expression): string {
    if (e.type === 'local') return `${this.current.owned.has(e.variable) ? 'local' : 'upvalue'} '${e.variable.name}'`;
    // Lua follows the first jump, which leads to the second operand in `nil or x` and `y and z or x`.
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
  // `true and x` is x for Lua, too.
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

/** Returns the JavaScript name of a variable. Its id makes it unique, even if the Lua name had to be cut. */
export function nameOf({ name, id }: Variable): string {
  return `${name.slice(0, MAX_NAME_LENGTH)}$${id}`;
}

/** Returns a JavaScript string literal. Characters from 0x80 on need no escape. */
export function literal(text: string): string {
  // An escape has up to six characters.
  allocate(text.length * 6);
  return JSON.stringify(text);
}
