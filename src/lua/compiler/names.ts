/**
 * What names mean at the position that is being parsed, and Lua's limits for them.
 *
 * A Map holds the innermost variable of every name; what it hides is in its `hidden`.
 */
import type { Variable } from './ast.ts';
import type { Lexer } from './lexer.ts';

const MAX_LOCALS = 200;
const MAX_UPVALUES = 60;
/** The max locals of a function, including those that are not visible at the same time. */
const MAX_LOCALS_IN_ALL = 32_767;

interface Binding {
  variable: Variable;
  owner: FunctionNames;
  hidden: Binding | undefined;
  isUsed: boolean;
}

/** A function that is being parsed. */
export interface FunctionNames {
  readonly outer: FunctionNames | null;
  /** The line on which it begins, or 0 for the main function. */
  readonly line: number;
  /** Visible variables of its own. */
  readonly locals: Binding[];
  /** Locals without a name: three for each `for`. */
  unnamed: number;
  localsInAll: number;
  /** Variables of outer functions that it or its inner functions use. */
  readonly upvalues: Variable[];
  isVararg: boolean;
  usesVararg: boolean;
  /** The number of loops around the current position. */
  loops: number;
}

/** The scopes of one chunk. It begins inside the main function, and throws LuaSyntaxError when a limit is passed. */
export class Names {
  readonly globals = new Set<string>();
  /** The innermost function. */
  current: FunctionNames;
  private readonly lexer: Lexer;
  private readonly bindings = new Map<string, Binding | undefined>();
  private lastId = 0;

  constructor(lexer: Lexer) {
    this.lexer = lexer;
    this.current = functionNames(null, 0);
    this.current.isVararg = true;
  }

  openFunction(line: number): void {
    this.current = functionNames(this.current, line);
  }

  closeFunction(): void {
    this.leave(0);
    this.current = this.current.outer!;
  }

  /** Makes a variable that is not visible yet. `pending` is the number of others that are not. */
  create(name: string, pending: number): Variable {
    this.checkLocals(pending + 1);
    return { name, id: ++this.lastId, isAssigned: false, isCaptured: false };
  }

  /** Makes a variable visible from here on. */
  show(variable: Variable): void {
    const { name } = variable;
    const binding = { variable, owner: this.current, hidden: this.bindings.get(name), isUsed: false };
    this.bindings.set(name, binding);
    this.current.locals.push(binding);
  }

  /** Makes a variable visible at once. */
  declare(name: string): Variable {
    const variable = this.create(name, 0);
    this.show(variable);
    return variable;
  }

  /** Returns the number of visible variables of the function, plus the unnamed ones of its loops. */
  localCount(): number {
    return this.current.locals.length + this.current.unnamed;
  }

  /** Counts new locals: `more` of them are not visible yet. */
  checkLocals(more: number): void {
    const { current } = this;
    if (this.localCount() + more > MAX_LOCALS) this.tooMany(current, MAX_LOCALS, 'local variables');
    if (++current.localsInAll > MAX_LOCALS_IN_ALL) this.lexer.failWithoutLocation('too many local variables');
  }

  tooMany(owner: FunctionNames, limit: number, what: string): never {
    const name = owner.line === 0 ? 'main function' : `function at line ${owner.line}`;
    return this.lexer.fail(`${name} has more than ${limit} ${what}`);
  }

  /** Ends a block. The first `remaining` visible variables of the function stay. */
  leave(remaining: number): void {
    const { locals } = this.current;
    while (locals.length > remaining) {
      const { variable, hidden } = locals.pop()!;
      this.bindings.set(variable.name, hidden);
    }
  }

  /** Returns the variable that a name refers to, or null if it is a global. */
  find(name: string): Variable | null {
    const binding = this.bindings.get(name);
    if (binding === undefined) {
      this.globals.add(name);
      return null;
    }
    const { variable, owner } = binding;
    binding.isUsed = true;
    if (owner !== this.current) this.capture(variable, owner, this.current);
    return variable;
  }

  /** Returns false for a variable of an outer function that the current one has used. */
  isOwn(variable: Variable): boolean {
    return !variable.isCaptured || !this.current.upvalues.includes(variable);
  }

  /** Counts an upvalue in `user` and in all functions between it and the owner, the outermost first. */
  private capture(variable: Variable, owner: FunctionNames, user: FunctionNames): void {
    if (user.upvalues.includes(variable)) return;
    variable.isCaptured = true;
    if (user.outer !== owner) this.capture(variable, owner, user.outer!);
    if (user.upvalues.length === MAX_UPVALUES) this.tooMany(user, MAX_UPVALUES, 'upvalues');
    user.upvalues.push(variable);
  }
}

function functionNames(outer: FunctionNames | null, line: number): FunctionNames {
  return {
    outer,
    line,
    locals: [],
    unnamed: 0,
    localsInAll: 0,
    upvalues: [],
    isVararg: false,
    usesVararg: false,
    loops: 0,
  };
}
