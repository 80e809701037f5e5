/**
 * What the parser makes of a chunk. Names are resolved: a `local` refers to its Variable, everything else is global.
 *
 * `line` is the line that Lua names in an error of this expression: for a call that of its opening bracket (or of the
 * string or table that stands for it), otherwise that of the last token that was read when Lua generates the
 * instruction.
 *
 * Chains can be as deep as the source is long: a+a+a… in `left`, a.b.c… in `object`, f()()()… in `callee`. Lua accepts
 * 100,000 of them. All else nests at most 200 levels deep.
 */

export interface Variable {
  readonly name: string;
  /** A number that is unique in the chunk. */
  readonly id: number;
  /** True if something assigns to it after its declaration. */
  isAssigned: boolean;
  /** True if an inner function uses it. */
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
  /** `isMain` is true outside of all inner functions. */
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
   * The items are in source order, and a null key stands for the next position. An item's `line` is for the error that
   * its key is nil or NaN.
   */
  | { type: 'table'; items: { key: Expression | null; value: Expression; line: number }[]; line: number }
  /** A call or ... in brackets, which has exactly one value. Other brackets leave no trace. */
  | { type: 'single'; expression: Expression };

export type Call = Extract<Expression, { type: 'call' | 'method' }>;

/** What stands on the left side of an assignment. */
export type Target = Extract<Expression, { type: 'local' | 'global' | 'index' }>;

export type Statement =
  /** Values are evaluated before the variables exist. */
  | { type: 'local'; variables: Variable[]; values: Expression[]; line: number }
  /** The function sees its own variable. */
  | { type: 'localFunction'; variable: Variable; body: FunctionBody; line: number }
  | { type: 'assign'; targets: Target[]; values: Expression[]; line: number }
  /** A call or method as a statement. */
  | { type: 'call'; call: Call; line: number }
  | { type: 'do'; body: Statement[]; line: number }
  | { type: 'while'; condition: Expression; body: Statement[]; line: number }
  /** The condition sees the variables of the body. */
  | { type: 'repeat'; body: Statement[]; condition: Expression; line: number }
  | { type: 'if'; clauses: { condition: Expression; body: Statement[] }[]; otherwise: Statement[] | null; line: number }
  /** `line` is that of `do`, for errors of the range. */
  | {
      type: 'for';
      variable: Variable;
      start: Expression;
      end: Expression;
      step: Expression | null;
      body: Statement[];
      line: number;
    }
  /** `line` is that of the first value, for errors of the call. */
  | { type: 'forIn'; variables: Variable[]; values: Expression[]; body: Statement[]; line: number }
  | { type: 'return'; values: Expression[]; line: number }
  | { type: 'break'; line: number };

export interface FunctionBody {
  parameters: Variable[];
  isVararg: boolean;
  /** Lua 5.0's table `arg`, which a function with ... has if it does not use ... itself. */
  argTable: Variable | null;
  body: Statement[];
  line: number;
}

export interface Chunk {
  main: FunctionBody;
  /** Names of all globals that it uses. */
  globals: ReadonlySet<string>;
}
