/**
 * The abstract syntax tree of a chunk. Names are already resolved: a `local` node refers to its Variable, and every
 * other name is a global.
 *
 * `line` is the line that Lua reports for an error in the expression. For a call, it is the line of the opening
 * parenthesis (or of the string or table argument that replaces the parentheses). Otherwise it is the line of the last
 * token that Lua has read when it emits the instruction.
 *
 * The depth of a chain is limited only by the length of the source: a+a+a… nests in `left`, a.b.c… in `object`, and
 * f()()()… in `callee`. Lua accepts chains of 100,000 elements. All other constructs nest at most 200 levels deep.
 */

export interface Variable {
  readonly name: string;
  /** A number that is unique in the chunk. */
  readonly id: number;
  /** True if the variable is assigned after its declaration. */
  isAssigned: boolean;
  /** True if an inner function uses the variable as an upvalue. */
  isCaptured: boolean;
}

export type BinaryOperator = '+' | '-' | '*' | '/' | '%' | '^' | '..' | '==' | '~=' | '<' | '<=' | '>' | '>=';

export type Expression =
  | { type: 'nil' }
  | { type: 'boolean'; value: boolean }
  | { type: 'number'; value: number }
  /** `value` has one character per byte. */
  | { type: 'string'; value: string }
  | { type: 'vararg' }
  | { type: 'local'; variable: Variable }
  /** `isMain` is true if the global is accessed in the main function, outside all inner functions. */
  | { type: 'global'; name: string; isMain: boolean; line: number }
  /** Stands for object[key], and also for object.key. */
  | { type: 'index'; object: Expression; key: Expression; line: number }
  | { type: 'call'; callee: Expression; args: Expression[]; line: number }
  /** Stands for object:name(args). */
  | { type: 'method'; object: Expression; name: string; args: Expression[]; line: number }
  | { type: 'function'; body: FunctionBody }
  | { type: 'logical'; operator: 'and' | 'or'; left: Expression; right: Expression }
  | { type: 'binary'; operator: BinaryOperator; left: Expression; right: Expression; line: number }
  | { type: 'unary'; operator: '-' | '#' | 'not'; operand: Expression; line: number }
  /**
   * A table constructor. The items are in source order, and a null key marks a positional item. An item's `line` is
   * reported if its key is nil or NaN.
   */
  | { type: 'table'; items: { key: Expression | null; value: Expression; line: number }[]; line: number }
  /** A call or `...` in parentheses, which truncate it to exactly one value. Other parentheses produce no node. */
  | { type: 'single'; expression: Expression };

export type Call = Extract<Expression, { type: 'call' | 'method' }>;

/** The left side of an assignment. */
export type Target = Extract<Expression, { type: 'local' | 'global' | 'index' }>;

export type Statement =
  /** The values are evaluated before the variables come into scope. */
  | { type: 'local'; variables: Variable[]; values: Expression[]; line: number }
  /** The variable is in scope inside the function body, so the function can call itself. */
  | { type: 'localFunction'; variable: Variable; body: FunctionBody; line: number }
  | { type: 'assign'; targets: Target[]; values: Expression[]; line: number }
  /** A function or method call used as a statement. */
  | { type: 'call'; call: Call; line: number }
  | { type: 'do'; body: Statement[]; line: number }
  | { type: 'while'; condition: Expression; body: Statement[]; line: number }
  /** The local variables of the body are in scope in the condition. */
  | { type: 'repeat'; body: Statement[]; condition: Expression; line: number }
  | { type: 'if'; clauses: { condition: Expression; body: Statement[] }[]; otherwise: Statement[] | null; line: number }
  /** Numeric `for`. `line` is the line of `do`, which is reported if the start, end or step is not a number. */
  | {
      type: 'for';
      variable: Variable;
      start: Expression;
      end: Expression;
      step: Expression | null;
      body: Statement[];
      line: number;
    }
  /** Generic `for`. `line` is the line of the first value, which is reported for errors in the call of the iterator. */
  | { type: 'forIn'; variables: Variable[]; values: Expression[]; body: Statement[]; line: number }
  | { type: 'return'; values: Expression[]; line: number }
  | { type: 'break'; line: number };

export interface FunctionBody {
  parameters: Variable[];
  isVararg: boolean;
  /**
   * The Lua 5.0 compatibility table `arg`. It exists only in a vararg function that uses `arg` and does not use `...`.
   */
  argTable: Variable | null;
  /** The variables of outer functions that this function or its inner functions use. */
  upvalues: readonly Variable[];
  body: Statement[];
  line: number;
}

export interface Chunk {
  main: FunctionBody;
  /** The names of all globals that the chunk uses. */
  globals: ReadonlySet<string>;
}
