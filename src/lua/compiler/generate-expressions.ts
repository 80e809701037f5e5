/**
 * Generates JavaScript for expressions. The code for an expression evaluates to exactly one value and can be used as an
 * operand or argument: anything other than a name, a literal or a call is parenthesized.
 */
import type { BinaryOperator, Expression } from './ast.ts';
import { atLine, type CodeContext, literal, operatorLine } from './code-context.ts';
import { isMultiple, results, valueList } from './generate-calls.ts';
import { functionCode } from './generate-functions.ts';

type Binary = Extract<Expression, { type: 'binary' }>;

/** Maps an operator to its function in operators.ts, and to JavaScript's operator for numbers where there is one. */
const OPERATORS: Record<BinaryOperator, readonly [name: string, forNumbers: string | null]> = {
  '+': ['add', '+'],
  '-': ['subtract', '-'],
  '*': ['multiply', '*'],
  '/': ['divide', '/'],
  '%': ['modulo', null],
  '^': ['raise', null],
  '..': ['concat', null],
  '==': ['equal', '==='],
  '~=': ['equal', '!=='],
  '<': ['lessThan', '<'],
  '<=': ['lessOrEqual', '<='],
  '>': ['lessThan', '>'],
  '>=': ['lessOrEqual', '>='],
};

/**
 * A table constructor with more fields is compiled to an array for `mixedTable` instead of a chain of `.with()` calls,
 * because V8 uses stack space for each call in a chain.
 */
const MAX_CHAINED_FIELDS = 200;

/** Returns the code of `e`, and counts its length and nesting. Throws LuaSyntaxError if the chunk becomes too long. */
export function expression(ctx: CodeContext, e: Expression): string {
  const { current, codeLength } = ctx;
  current.maxNesting = Math.max(current.maxNesting, ++current.nesting);
  const code = expressionCode(ctx, e);
  current.nesting--;
  return ctx.count(codeLength, code);
}

function expressionCode(ctx: CodeContext, e: Expression): string {
  switch (e.type) {
    case 'nil':
      return 'undefined';
    case 'boolean':
      return String(e.value);
    case 'number':
      return numberLiteral(e.value);
    case 'string':
      return ctx.text(e.value);
    case 'vararg':
      return 'va[0]';
    case 'local':
      return ctx.read(e.variable);
    case 'global':
      return global(ctx, e);
    case 'index':
      return indexed(ctx, e);
    case 'call':
    case 'method':
      return firstResult(ctx, e);
    case 'function':
      return functionCode(ctx, e.body);
    case 'logical':
      return logical(ctx, e);
    case 'unary':
      return unary(ctx, e);
    case 'binary':
      return binary(ctx, e);
    case 'table':
      return table(ctx, e);
    case 'single':
      return expression(ctx, e.expression);
  }
}

function numberLiteral(value: number): string {
  return value < 0 || Object.is(value, -0) ? `(${Object.is(value, -0) ? '-0' : value})` : String(value);
}

/**
 * Returns the code for an expression that resolves to a library value at compile time, or null for any other
 * expression.
 */
function bound(ctx: CodeContext, e: Expression): string | null {
  const binding = ctx.resolve(e);
  if (binding === null) return null;
  const { value } = binding;
  if (typeof value === 'number') return numberLiteral(value);
  return typeof value === 'string' ? literal(value) : ctx.constant(value);
}

function global(ctx: CodeContext, e: Extract<Expression, { type: 'global' }>): string {
  return bound(ctx, e) ?? `${atLine(e.line)}field(${e.isMain ? 'M' : 'G'},${literal(e.name)})`;
}

function indexed(ctx: CodeContext, e: Extract<Expression, { type: 'index' }>): string {
  const known = bound(ctx, e);
  if (known !== null) return known;
  const key = expression(ctx, e.key);
  return isReadLast(ctx, e.object, e.key)
    ? withValue(ctx, key, (name) => indexedBy(ctx, e, name))
    : indexedBy(ctx, e, key);
}

function indexedBy(ctx: CodeContext, e: Extract<Expression, { type: 'index' }>, key: string): string {
  const object = expression(ctx, e.object);
  const { mark, names } = ctx.chainLine(e, e.object, object, key);
  const name = e.key.type === 'string' ? 'field' : 'index';
  return `${mark}${name}(${object},${key},${literal(names + ctx.describe(e.object))})`;
}

function firstResult(ctx: CodeContext, e: Extract<Expression, { type: 'call' | 'method' }>): string {
  const code = results(ctx, e);
  ctx.recordCall(e);
  if (!isMultiple(ctx, e)) return code;
  return `(Array.isArray(t=${code})?t[0]:t)`;
}

// ---- conditions

/** Returns a JavaScript expression that is truthy exactly if the value of `e` is neither nil nor false. */
export function condition(ctx: CodeContext, e: Expression): string {
  if (e.type === 'unary' && e.operator === 'not') return `!${condition(ctx, e.operand)}`;
  if (e.type === 'logical') {
    return `(${condition(ctx, e.left)}${e.operator === 'and' ? '&&' : '||'}${condition(ctx, e.right)})`;
  }
  const code = expression(ctx, e);
  const type = ctx.types.typeOf(e);
  if (type === 'boolean') return code;
  if (type !== null) return `(${code},true)`;
  if (isName(e)) return `(${code}!==undefined&&${code}!==false)`;
  return `((t=${code})!==undefined&&t!==false)`;
}

function logical(ctx: CodeContext, e: Extract<Expression, { type: 'logical' }>): string {
  const left = expression(ctx, e.left);
  const right = expression(ctx, e.right);
  const isAnd = e.operator === 'and';
  if (ctx.types.typeOf(e.left) === 'boolean') return `(${left}${isAnd ? '&&' : '||'}${right})`;
  return isAnd ? `((t=${left})===undefined||t===false?t:${right})` : `((t=${left})!==undefined&&t!==false?t:${right})`;
}

// ---- operators

function unary(ctx: CodeContext, e: Extract<Expression, { type: 'unary' }>): string {
  if (e.operator === 'not') return `(!${condition(ctx, e.operand)})`;
  const operand = expression(ctx, e.operand);
  if (e.operator === '-' && ctx.types.typeOf(e.operand) === 'number') return `(-${operand})`;
  const name = e.operator === '#' ? 'length' : 'negate';
  const { mark, names } = ctx.chainLine(e, e.operand, operand);
  return `${mark}${name}(${operand},${literal(names + ctx.describe(e.operand))})`;
}

/** Returns true if the code for an expression can be emitted twice, because it is cheap and has no side effects. */
function isName(e: Expression): boolean {
  return e.type === 'local' || e.type === 'number';
}

/**
 * Returns true if `operand` must be read after `other` is evaluated. Lua reads a local variable only when the operator
 * executes, so it observes any assignment made by a call in `other`.
 */
export function isReadLast(ctx: CodeContext, operand: Expression, other: Expression): boolean {
  if (operand.type !== 'local' || isName(other) || other.type === 'string' || other.type === 'function') return false;
  const { variable } = operand;
  return variable.isCaptured && variable.isAssigned && ctx.current.owned.has(variable);
}

/** Returns code that first stores `value` in a temporary and then evaluates `code(name of the temporary)`. */
export function withValue(ctx: CodeContext, value: string, code: (name: string) => string): string {
  const [name] = ctx.take(1);
  ctx.release(1);
  return `(${name}=${value},${code(name)})`;
}

function binary(ctx: CodeContext, e: Binary): string {
  const left = expression(ctx, e.left);
  const right = expression(ctx, e.right);
  if (e.operator === '..' || !isReadLast(ctx, e.left, e.right)) return operation(ctx, e, left, right);
  return withValue(ctx, right, (name) => operation(ctx, e, left, name));
}

function operation(ctx: CodeContext, e: Binary, left: string, right: string): string {
  const { operator } = e;
  if (operator === '==' || operator === '~=') return equality(ctx, e, left, right);
  const [name, forNumbers] = OPERATORS[operator];
  const isLeftNumber = ctx.types.typeOf(e.left) === 'number';
  const isRightNumber = ctx.types.typeOf(e.right) === 'number';
  if (isLeftNumber && isRightNumber) {
    if (forNumbers !== null) return `(${left}${forNumbers}${right})`;
    if (operator === '%') return `remainder(${left},${right})`;
    if (operator === '^') return `power(${left},${right})`;
  }
  const slow = slowBinary(ctx, e, name, left, right);
  if (forNumbers === null || !isName(e.left) || !isName(e.right)) return slow;
  const checks = [isLeftNumber ? '' : `typeof ${left}==='number'`, isRightNumber ? '' : `typeof ${right}==='number'`];
  return `(${checks.filter(Boolean).join('&&')}?${left}${forNumbers}${right}:${slow})`;
}

/**
 * Returns a call of the runtime function that implements the operator. Lua compares a > b as b < a, but evaluates a
 * first.
 */
function slowBinary(ctx: CodeContext, e: Binary, name: string, left: string, right: string): string {
  const { mark, names } = ctx.chainLine(e, e.left, left, right);
  if (e.operator === '>' || e.operator === '>=') {
    if (isName(e.left) || isName(e.right)) return `${mark}${name}(${right},${left})`;
    return `${mark}${name}Swapped(${left},${right})`;
  }
  if (e.operator === '<' || e.operator === '<=') return `${mark}${name}(${left},${right})`;
  return `${mark}${name}(${left},${right},${literal(`${names}${ctx.describe(e.left)}|${ctx.describe(e.right)}`)})`;
}

function equality(ctx: CodeContext, e: Binary, left: string, right: string): string {
  const isPlain = (side: Expression): boolean => {
    const type = ctx.types.typeOf(side);
    return side.type === 'nil' || (type !== null && type !== 'table');
  };
  if (isPlain(e.left) || isPlain(e.right)) return `(${left}${OPERATORS[e.operator][1]}${right})`;
  const code = `equal(${left},${right})`;
  return e.operator === '==' ? code : `(!${code})`;
}

// ---- tables

function table(ctx: CodeContext, e: Extract<Expression, { type: 'table' }>): string {
  const positions = e.items.filter(({ key }) => key === null).map(({ value }) => value);
  const fields = e.items.filter(({ key }) => key !== null);
  if (fields.length === 0 || (positions.length === 0 && fields.length <= MAX_CHAINED_FIELDS)) {
    const made = positions.length === 0 ? 'new Table()' : `new Table([${valueList(ctx, positions)}])`;
    return fields.reduce((code, { key, value, line }) => {
      const [keyCode, valueCode] = [expression(ctx, key!), expression(ctx, value)];
      return `${code}${operatorLine(line, keyCode, valueCode).mark}.with(${keyCode},${valueCode})`;
    }, made);
  }
  // Keep the items in source order: first the [key, value …] pairs, then a final item that expands to multiple values.
  const last = e.items.at(-1)!;
  const end = last.key === null && isMultiple(ctx, last.value) ? [last.value] : [];
  const pairs = e.items
    .slice(0, e.items.length - end.length)
    .map(({ key, value }) => `${key === null ? 'POSITION' : expression(ctx, key)},${expression(ctx, value)}`);
  return `mixedTable([${pairs.join()}],[${valueList(ctx, end)}])`;
}
