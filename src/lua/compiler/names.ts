/**
 * Tracks the lexical scopes during parsing, and enforces Lua's limits on locals and upvalues.
 *
 * A Map stores the innermost binding of each name. Each binding links to the binding that it shadows.
 */
import type { Variable } from './ast.ts';
import type { Lexer } from './lexer.ts';

const MAX_LOCALS = 200;
const MAX_UPVALUES = 60;
/** The maximum number of locals declared in one function, including locals that are not in scope at the same time. */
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
  /** The line on which the function begins, or 0 for the main function. */
  readonly line: number;
  /** The function's local variables that are currently in scope. */
  readonly locals: Binding[];
  /** The number of hidden control variables: three for each enclosing `for` loop. */
  unnamed: number;
  localsInAll: number;
  /** Variables of outer functions that this function or its inner functions use. */
  readonly upvalues: Variable[];
  isVararg: boolean;
  usesVararg: boolean;
  /** The number of loops around the current position. */
  loops: number;
}

/** The scopes of one chunk, starting in the main function. Throws LuaSyntaxError when a limit is exceeded. */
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

  /**
   * Creates a variable that is not in scope until `activate`. `pending` is the number of other variables that are not
   * in scope yet.
   */
  create(name: string, pending: number): Variable {
    this.checkLocals(pending + 1);
    return { name, id: ++this.lastId, isAssigned: false, isCaptured: false };
  }

  /** Brings a variable into scope. */
  activate(variable: Variable): void {
    const { name } = variable;
    const binding = { variable, owner: this.current, hidden: this.bindings.get(name), isUsed: false };
    this.bindings.set(name, binding);
    this.current.locals.push(binding);
  }

  /** Creates a variable and immediately brings it into scope. */
  declare(name: string): Variable {
    const variable = this.create(name, 0);
    this.activate(variable);
    return variable;
  }

  /**
   * Returns the number of the current function's locals in scope, including the hidden control variables of its loops.
   */
  localCount(): number {
    return this.current.locals.length + this.current.unnamed;
  }

  /**
   * Counts one new local and checks the limits. `more` is the number of locals, including this one, that are not in
   * scope yet.
   */
  checkLocals(more: number): void {
    const { current } = this;
    if (this.localCount() + more > MAX_LOCALS) this.tooMany(current, MAX_LOCALS, 'local variables');
    if (++current.localsInAll > MAX_LOCALS_IN_ALL) this.lexer.failWithoutLocation('too many local variables');
  }

  tooMany(owner: FunctionNames, limit: number, what: string): never {
    const name = owner.line === 0 ? 'main function' : `function at line ${owner.line}`;
    return this.lexer.fail(`${name} has more than ${limit} ${what}`);
  }

  /** Closes a block: removes all but the first `remaining` locals of the current function from scope. */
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

  /** Returns false if the variable is an upvalue of the current function. */
  isOwn(variable: Variable): boolean {
    return !variable.isCaptured || !this.current.upvalues.includes(variable);
  }

  /** Registers `variable` as an upvalue of `user` and of every function between `user` and `owner`, outermost first. */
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
