/**
 * The expression language of APPLY and FILTER. An expression is compiled to a tree of closures; no code is generated.
 */

import type { Budget } from '../../../engine/api/budget.ts';
import { SearchError } from '../search-error.ts';
import { FUNCTIONS } from './functions.ts';
import {
  asNumber,
  compareValues,
  ENTRY_BYTES,
  isTrue,
  numberText,
  type Row,
  type Value,
  valueBytes,
} from './row-values.ts';

/** Evaluates an expression for a row. Throws SearchError if the row lacks a property, or a value has the wrong type. */
export type Expression = (row: Row) => Value;

/** Resolves the properties and parameters that an expression names. */
export interface Scope {
  /** Called at parse time for each `@name`. Throws SearchError if the property is not available in the rows. */
  use(property: string): void;
  /** Returns the value of `$name`, or throws SearchError. */
  parameter(name: string): string;
}

/** These two limits bound the stack depth of parsing and evaluation. */
const MAX_TOKENS = 2048;
const MAX_DEPTH = 64;
const MAX_LENGTH = 64 * 1024;
const TOKEN =
  /\s*((?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|[@$]?(?:[\w\x80-\xff]|\\.)+|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[<>=!]=|&&|\|\||\S|$)/isy;

type Operator = (left: Expression, right: Expression, budget: Budget) => Expression;

function numberOf(value: Value): number {
  const n = asNumber(value);
  if (n === null) throw new SearchError('Could not convert a value to a number');
  return n;
}

const arithmetic =
  (run: (a: number, b: number) => number): Operator =>
  (left, right) =>
  (row) =>
    run(numberOf(left(row)), numberOf(right(row)));

/**
 * Compares the operands of a comparison operator. A number and a string are compared numerically if the string parses
 * as a number, and otherwise as strings. A numeric comparison with NaN returns NaN.
 */
function order(a: Value, b: Value): number {
  if (typeof a === 'string' && typeof b === 'number') return -order(b, a);
  if (typeof a !== 'number' || (typeof b !== 'number' && typeof b !== 'string')) return compareValues(a, b);
  const n = asNumber(b);
  if (n === null) return compareValues(numberText(a), b);
  return a === n ? 0 : a - n;
}

const comparison =
  (holds: (order: number) => boolean): Operator =>
  (left, right, budget) =>
  (row) => {
    const [a, b] = [left(row), right(row)];
    budget.spend(Math.min(valueBytes(a), valueBytes(b)));
    return Number(holds(order(a, b)));
  };

/** Exponentiation with the semantics of C's `pow`, which returns 1 in some cases where `**` returns NaN. */
const power = (a: number, b: number): number =>
  a === 1 || (a === -1 && Math.abs(b) === Number.POSITIVE_INFINITY) ? 1 : a ** b;

const POWER_LEVEL = 6;
/** The binary operators with their precedence levels. A higher level binds more tightly. */
const OPERATORS = new Map<string, readonly [level: number, make: Operator]>([
  ['||', [1, (left, right) => (row) => Number(isTrue(left(row)) || isTrue(right(row)))]],
  ['&&', [2, (left, right) => (row) => Number(isTrue(left(row)) && isTrue(right(row)))]],
  ['==', [3, comparison((sign) => sign === 0)]],
  ['!=', [3, comparison((sign) => sign !== 0)]],
  ['<', [3, comparison((sign) => sign < 0)]],
  ['<=', [3, comparison((sign) => sign <= 0)]],
  ['>', [3, comparison((sign) => sign > 0)]],
  ['>=', [3, comparison((sign) => sign >= 0)]],
  ['+', [4, arithmetic((a, b) => a + b)]],
  ['-', [4, arithmetic((a, b) => a - b)]],
  ['*', [5, arithmetic((a, b) => a * b)]],
  ['/', [5, arithmetic((a, b) => a / b)]],
  ['%', [5, arithmetic((a, b) => a % b)]],
  ['^', [POWER_LEVEL, arithmetic(power)]],
]);

const unescaped = (text: string): string => text.replace(/\\(.)/gs, '$1');

/**
 * Compiles an expression. The returned evaluator charges its work to `budget`. Throws SearchError if the expression is
 * invalid.
 */
export function parseExpression(text: string, scope: Scope, budget: Budget): Expression {
  if (text.length > MAX_LENGTH) throw new SearchError('Syntax error: the expression is longer than 64 KiB');
  const parser = new Parser(text, scope, budget);
  const expression = parser.binary(0);
  parser.expect('');
  const work = parser.tokens * ENTRY_BYTES;
  budget.hold(2 * work + text.length);
  return (row) => {
    budget.spend(work / 8);
    return expression(row);
  };
}

class Parser {
  tokens = 0;
  /** The lookahead token (empty at the end of the input), and the offset after it. */
  private token = '';
  private end = 0;
  private depth = 0;
  private readonly text: string;
  private readonly scope: Scope;
  private readonly budget: Budget;

  constructor(text: string, scope: Scope, budget: Budget) {
    this.text = text;
    this.scope = scope;
    this.budget = budget;
    this.take();
  }

  private take(): string {
    const taken = this.token;
    if (++this.tokens > MAX_TOKENS)
      throw new SearchError(`Syntax error: the expression has more than ${MAX_TOKENS} tokens`);
    TOKEN.lastIndex = this.end;
    this.token = TOKEN.exec(this.text)![1];
    this.end = TOKEN.lastIndex;
    return taken;
  }

  private takes(token: string): boolean {
    if (this.token !== token) return false;
    this.take();
    return true;
  }

  expect(token: string): void {
    if (!this.takes(token)) throw this.unexpected();
  }

  private unexpected(): SearchError {
    return new SearchError(`Syntax error at offset ${this.end - this.token.length} near '${this.token.slice(0, 40)}'`);
  }

  /** Parses an expression whose binary operators have a precedence of at least `minLevel` (precedence climbing). */
  binary(minLevel: number): Expression {
    if (++this.depth > MAX_DEPTH) throw new SearchError('Syntax error: the expression is nested too deeply');
    let left = this.operand();
    for (
      let next = OPERATORS.get(this.token);
      next !== undefined && next[0] >= minLevel;
      next = OPERATORS.get(this.token)
    ) {
      const [level, make] = next;
      this.take();
      left = make(left, this.binary(level === POWER_LEVEL ? level : level + 1), this.budget);
    }
    this.depth--;
    return left;
  }

  private operand(): Expression {
    if (this.takes('(')) {
      const inner = this.binary(0);
      this.expect(')');
      return inner;
    }
    if (['!', '-', '+'].includes(this.token)) return this.unary(this.take());
    if (/^@./s.test(this.token)) return this.property();
    const constant = this.constant();
    if (constant === undefined) return this.call();
    this.take();
    return () => constant;
  }

  private unary(sign: string): Expression {
    const inner = this.binary(POWER_LEVEL + 1);
    if (sign === '!') return (row) => Number(!isTrue(inner(row)));
    return sign === '-' ? (row) => -numberOf(inner(row)) : (row) => numberOf(inner(row));
  }

  /** Returns the value of the lookahead token if it is a literal or a parameter, otherwise undefined. */
  private constant(): Value | undefined {
    const { token } = this;
    if (/^["']./s.test(token)) return unescaped(token.slice(1, -1));
    if (/^\$./s.test(token)) return this.scope.parameter(token.slice(1));
    return token.toLowerCase() === 'null' ? null : (asNumber(token) ?? undefined);
  }

  private propertyName(): string {
    if (!/^@./s.test(this.token)) throw this.unexpected();
    const name = unescaped(this.take().slice(1));
    this.scope.use(name);
    return name;
  }

  private property(): Expression {
    const name = this.propertyName();
    return ({ values }) => {
      const value = values.get(name);
      if (value !== undefined) return value;
      throw new SearchError(
        `Could not find the value for a parameter name, consider using EXISTS if applicable for ${name}`,
      );
    };
  }

  private call(): Expression {
    if (!/^[a-z_]/i.test(this.token)) throw this.unexpected();
    const name = this.take().toLowerCase().slice(0, 40);
    if (!this.takes('(')) throw new SearchError(`Unknown symbol '${name}'`);
    if (name === 'exists') {
      const property = this.propertyName();
      this.expect(')');
      return ({ values }) => Number((values.get(property) ?? null) !== null);
    }
    if (name === 'case') {
      const [condition, ifTrue, ifFalse] = this.arguments(name, 3, 3);
      return (row) => (isTrue(condition(row)) ? ifTrue(row) : ifFalse(row));
    }
    if (name === 'matched_terms') throw new SearchError('The function matched_terms is not supported');
    const known = FUNCTIONS.get(name);
    if (known === undefined) throw new SearchError(`Unknown function name '${name}'`);
    const [[min, max, run, workOf], { budget }] = [known, this];
    const args = this.arguments(name, min, max);
    return (row) => {
      const values = args.map((argument) => argument(row));
      for (const value of values) budget.spend(4 * valueBytes(value));
      if (workOf !== undefined) budget.spend(workOf(...values));
      return run(...values);
    };
  }

  private arguments(name: string, min: number, max: number): Expression[] {
    const args: Expression[] = [];
    while (!this.takes(')')) {
      if (args.length > 0) this.expect(',');
      args.push(this.binary(0));
    }
    if (args.length < min || args.length > max)
      throw new SearchError(`Wrong number of arguments for function '${name}'`);
    return args;
  }
}
