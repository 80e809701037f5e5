/**
 * Infers which local variables always hold values of the same type, so that compiled code can omit their type checks.
 *
 * The analysis is an optimistic fixed-point iteration. It assumes that each variable has the type of the first value
 * assigned to it, and drops contradicted assumptions until nothing changes.
 */
import type { Expression, FunctionBody, Statement, Variable } from './ast.ts';
import { countNode } from './chunk-limits.ts';

/** The type of a value, or null if it is unknown or not always the same. */
export type StaticType = 'number' | 'string' | 'boolean' | 'table' | 'function' | null;

/** 'any' means that the type has not been computed yet, so it is compatible with every type. */
type Assumed = StaticType | 'any';

/** Returns the type that a call always returns, or null. */
export type CallTypes = (callee: Expression) => StaticType;

const ARITHMETIC = new Set(['+', '-', '*', '/', '%', '^']);
/**
 * If the inference has not converged after this many rounds, all types are unknown. Real programs need fewer than ten
 * rounds.
 */
const MAX_ROUNDS = 50;

/** The types of one chunk. The constructor only collects the assignments; `infer` must follow. */
export class VariableTypes {
  private readonly types = new Map<Variable, Assumed>();
  /** The expressions assigned to each variable. Null represents a value without an expression, such as a parameter. */
  private readonly values = new Map<Variable, (Expression | null)[]>();
  private readonly callTypes: CallTypes;
  /** Caches the types of unary, binary and logical expressions, which can form very long chains. */
  private readonly found = new Map<Expression, Assumed>();

  constructor(main: FunctionBody, callTypes: CallTypes) {
    this.callTypes = callTypes;
    this.visitFunction(main);
  }

  /** Returns the only value that a variable ever has, or null. */
  constantValue(variable: Variable): Expression | null {
    const values = this.values.get(variable);
    return values === undefined || values.length !== 1 || variable.isAssigned ? null : values[0];
  }

  /** Infers the types of all variables. Call this once, before `typeOf`. */
  infer(): void {
    for (const variable of this.values.keys()) this.types.set(variable, 'any');
    for (let round = 0; this.refute(); round++) {
      if (round < MAX_ROUNDS) continue;
      this.types.clear();
      this.found.clear();
      return;
    }
  }

  /**
   * Runs one round: merges the types of each variable's values into its assumed type. Returns false if no type changed.
   */
  private refute(): boolean {
    const { found, types } = this;
    let hasChanged = false;
    found.clear();
    for (const [variable, values] of this.values) {
      const before = types.get(variable)!;
      // Merge with the previous type so that an unknown type stays unknown. Otherwise the iteration could cycle.
      const type = values.map((value) => (value === null ? null : this.assumedType(value))).reduce(common, before);
      if (type === before) continue;
      types.set(variable, type);
      hasChanged = true;
    }
    return hasChanged;
  }

  typeOf(expression: Expression): StaticType {
    const type = this.assumedType(expression);
    return type === 'any' ? null : type;
  }

  private assumedType(e: Expression): Assumed {
    countNode();
    if (e.type !== 'binary' && e.type !== 'logical' && e.type !== 'unary') return this.computedType(e);
    const known = this.found.get(e);
    if (known !== undefined) return known;
    const type = this.computedType(e);
    this.found.set(e, type);
    return type;
  }

  private computedType(e: Expression): Assumed {
    switch (e.type) {
      case 'number':
      case 'string':
      case 'boolean':
      case 'table':
      case 'function':
        return e.type;
      case 'local':
        return this.types.get(e.variable) ?? null;
      case 'unary':
        if (e.operator === 'not') return 'boolean';
        return e.operator === '#' || this.isNumber(e.operand) ? 'number' : null;
      case 'binary':
        return this.binaryType(e);
      case 'logical':
        return this.logicalType(e);
      case 'single':
        return this.assumedType(e.expression);
      case 'call':
        return this.callTypes(e.callee);
      default:
        return null;
    }
  }

  private isNumber(e: Expression): boolean {
    const type = this.assumedType(e);
    return type === 'number' || type === 'any';
  }

  private binaryType({ operator, left, right }: Extract<Expression, { type: 'binary' }>): Assumed {
    if (ARITHMETIC.has(operator)) return this.isNumber(left) && this.isNumber(right) ? 'number' : null;
    if (operator !== '..') return 'boolean';
    const isText = (e: Expression): boolean => this.isNumber(e) || this.assumedType(e) === 'string';
    return isText(left) && isText(right) ? 'string' : null;
  }

  private logicalType({ operator, left, right }: Extract<Expression, { type: 'logical' }>): Assumed {
    const first = this.assumedType(left);
    if (first === 'any') return 'any';
    const isAlwaysTrue = first !== null && first !== 'boolean';
    if (isAlwaysTrue) return operator === 'or' ? first : this.assumedType(right);
    return common(first, this.assumedType(right));
  }

  // ---- collecting assignments

  private record(variable: Variable, value: Expression | null): void {
    const values = this.values.get(variable);
    if (values === undefined) this.values.set(variable, [value]);
    else values.push(value);
  }

  /**
   * Records the value assigned to each variable. Variables beyond the last expression receive extra call results or
   * nil, so their type is unknown.
   */
  private markAll(variables: readonly (Variable | null)[], values: readonly Expression[]): void {
    variables.forEach((variable, i) => {
      if (variable === null) return;
      const value = values[i] ?? null;
      const isMultiple = value !== null && (value.type === 'vararg' || value.type === 'method');
      this.record(variable, isMultiple ? null : value);
    });
  }

  private visitFunction({ parameters, argTable, body }: FunctionBody): void {
    for (const parameter of parameters) this.record(parameter, null);
    if (argTable !== null) this.record(argTable, null);
    this.visitBlock(body);
  }

  private visitBlock(statements: readonly Statement[]): void {
    for (const statement of statements) this.visitStatement(statement);
  }

  private visitAll(expressions: readonly (Expression | null)[]): void {
    for (const expression of expressions) if (expression !== null) this.visit(expression);
  }

  private visitStatement(s: Statement): void {
    countNode();
    switch (s.type) {
      case 'local':
        this.markAll(s.variables, s.values);
        return this.visitAll(s.values);
      case 'localFunction':
        this.record(s.variable, { type: 'function', body: s.body });
        return this.visitFunction(s.body);
      case 'assign':
        this.markAll(
          s.targets.map((target) => (target.type === 'local' ? target.variable : null)),
          s.values,
        );
        return this.visitAll([...s.targets, ...s.values]);
      case 'call':
        return this.visit(s.call);
      case 'do':
        return this.visitBlock(s.body);
      case 'while':
      case 'repeat':
        this.visit(s.condition);
        return this.visitBlock(s.body);
      case 'if':
        for (const { condition, body } of s.clauses) {
          this.visit(condition);
          this.visitBlock(body);
        }
        return this.visitBlock(s.otherwise ?? []);
      case 'for':
        this.record(s.variable, { type: 'number', value: 0 });
        this.visitAll([s.start, s.end, s.step]);
        return this.visitBlock(s.body);
      case 'forIn':
        for (const variable of s.variables) this.record(variable, null);
        this.visitAll(s.values);
        return this.visitBlock(s.body);
      case 'return':
        return this.visitAll(s.values);
    }
  }

  private visit(e: Expression): void {
    switch (e.type) {
      case 'index':
        return this.visitAll([e.object, e.key]);
      case 'call':
        return this.visitAll([e.callee, ...e.args]);
      case 'method':
        return this.visitAll([e.object, ...e.args]);
      case 'function':
        return this.visitFunction(e.body);
      case 'logical':
      case 'binary':
        return this.visitAll([e.left, e.right]);
      case 'unary':
        return this.visit(e.operand);
      case 'table':
        return this.visitAll(e.items.flatMap(({ key, value }) => [key, value]));
      case 'single':
        return this.visit(e.expression);
    }
  }
}

function common(a: Assumed, b: Assumed): Assumed {
  if (a === 'any') return b;
  return b === 'any' || a === b ? a : null;
}
