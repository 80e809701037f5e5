/** Generates JavaScript for statements. */
import type { Expression, Statement, Target } from './ast.ts';
import { type CodeContext, literal, operatorLine } from './code-context.ts';
import { isMultiple, resultsOf, statementCall, valueList } from './generate-calls.ts';
import { condition, expression, isReadLast, withValue } from './generate-expressions.ts';
import { functionCode, jumpToBegin, returnCode } from './generate-functions.ts';
import { forIn, numericFor } from './generate-loops.ts';

const CHARACTERS_PER_STEP = 128;

/**
 * Returns code that charges the steps for one loop iteration or function call, in proportion to the length of the body
 * `code`.
 */
export function countSteps(code: string): string {
  return `if((run.steps-=${1 + Math.floor(code.length / CHARACTERS_PER_STEP)})<0)look();`;
}

type Of<Type extends Statement['type']> = Extract<Statement, { type: Type }>;

/** Returns the code of the statements, without braces. Throws LuaSyntaxError if the chunk becomes too long. */
export function block(ctx: CodeContext, statements: readonly Statement[]): string {
  return statements.map((one) => ctx.count(ctx.codeLength, statement(ctx, one))).join('');
}

function statement(ctx: CodeContext, s: Statement): string {
  switch (s.type) {
    case 'local':
      return local(ctx, s) + ctx.moveToCells(s.variables);
    case 'localFunction':
      return `let ${ctx.declare(s.variable)}=${functionCode(ctx, s.body)};${ctx.moveToCells([s.variable])}`;
    case 'assign':
      return assign(ctx, s);
    case 'call':
      return `${statementCall(ctx, s.call)};`;
    case 'do':
      return `{${block(ctx, s.body)}}`;
    case 'while': {
      const [test, body] = [condition(ctx, s.condition), block(ctx, s.body)];
      return `while(${test}){${countSteps(test + body)}${body}}`;
    }
    case 'repeat': {
      const body = `${block(ctx, s.body)}if(${condition(ctx, s.condition)})break;`;
      return `for(;;){${countSteps(body)}${body}}`;
    }
    case 'if':
      return conditional(ctx, s);
    case 'for':
      return numericFor(ctx, s);
    case 'forIn':
      return forIn(ctx, s);
    case 'return':
      return returned(ctx, s);
    case 'break':
      return 'break;';
  }
}

function conditional(ctx: CodeContext, { clauses, otherwise }: Of<'if'>): string {
  const parts = clauses.map((clause) => `if(${condition(ctx, clause.condition)}){${block(ctx, clause.body)}}`);
  return parts.join('else ') + (otherwise === null ? '' : `else{${block(ctx, otherwise)}}`);
}

function returned(ctx: CodeContext, { values }: Of<'return'>): string {
  if (values.length === 0) return returnCode('NONE');
  const jump = values.length === 1 ? jumpToBegin(ctx, values[0]) : null;
  if (jump !== null) return jump;
  return returnCode(values.length === 1 ? resultsOf(ctx, values[0], true) : `[${valueList(ctx, values)}]`);
}

// ---- assignments

/**
 * An expression list adjusted to the targets of an assignment: setup code (`before`), and the code of the value for
 * each target.
 */
interface Spread {
  before: string;
  values: string[];
}

/**
 * Generates the code of `values` for `count` targets. If the last expression expands to multiple values, they are
 * stored in the temporary `name`.
 */
function spread(ctx: CodeContext, values: readonly Expression[], count: number, name: string): Spread {
  const last = values.at(-1);
  if (last === undefined || values.length >= count || !isMultiple(ctx, last)) {
    return { before: '', values: values.map((value) => expression(ctx, value)) };
  }
  // Generate each expression only once. Generating it twice would double the compile time with each level of nested
  // functions.
  const codes = values.slice(0, -1).map((value) => expression(ctx, value));
  const from = values.length - 1;
  const many = last.type === 'vararg' ? 'va' : `all(${resultsOf(ctx, last)})`;
  return {
    before: `${name}=${many}`,
    values: [...codes, ...Array.from({ length: count - from }, (_, i) => `${name}[${i}]`)],
  };
}

function local(ctx: CodeContext, { variables, values }: Of<'local'>): string {
  // Generate the values before declaring the variables, which are not in scope in their own initializers.
  const [results] = ctx.take(1);
  const { before, values: codes } = spread(ctx, values, variables.length, results);
  ctx.release(1);
  const extra = codes.slice(variables.length).map((code) => `${code};`);
  if (before === '') {
    return `let ${variables.map((variable, i) => `${ctx.declare(variable)}=${codes[i] ?? 'undefined'}`).join()};${extra.join('')}`;
  }
  const first = values.length - 1;
  const declared = variables.map((variable, i) => `${ctx.declare(variable)}=${codes[i]}`);
  const head = declared.slice(0, first);
  return `${head.length > 0 ? `let ${head.join()};` : ''}${before};let ${declared.slice(first).join()};`;
}

function assign(ctx: CodeContext, { targets, values }: Of<'assign'>): string {
  if (targets.length === 1 && values.length === 1) return `${store(ctx, targets[0], values[0])};`;
  // The tables and keys are evaluated first, then the values. Then the assignments run from right to left.
  const count = targets.length * 2 + values.length + 1;
  const names = ctx.take(count);
  const steps: string[] = [];
  const keep = (code: string): string => {
    const name = names.pop()!;
    steps.push(`${name}=${code}`);
    return name;
  };
  const operands = targets.map((target) =>
    target.type === 'index' ? [keep(expression(ctx, target.object)), keep(expression(ctx, target.key))] : [],
  );
  const { before, values: codes } = spread(ctx, values, targets.length, names[0]);
  const first = before === '' ? codes.length : values.length - 1;
  const kept = codes.map((code, i) => (i < first ? keep(code) : code));
  if (before !== '') steps.push(before);
  ctx.release(count);
  const stores = targets.map((target, i) => storeAt(ctx, target, operands[i], kept[i] ?? 'undefined'));
  return `${[...steps, ...stores.reverse()].join(';')};`;
}

function store(ctx: CodeContext, target: Target, value: Expression): string {
  const code = expression(ctx, value);
  if (target.type !== 'index') return storeAt(ctx, target, [], code);
  const { object, key } = target;
  const operands = [expression(ctx, object), expression(ctx, key)];
  const isLast = isReadLast(ctx, object, value) && (key.type === 'local' || key.type === 'string');
  return isLast
    ? withValue(ctx, code, (name) => storeAt(ctx, target, operands, name))
    : storeAt(ctx, target, operands, code);
}

function storeAt(ctx: CodeContext, target: Target, [object, key]: string[], value: string): string {
  if (target.type === 'local') return ctx.write(target.variable, value);
  if (target.type === 'global')
    return `${operatorLine(target.line, value).mark}setIndex(${target.isMain ? 'M' : 'G'},${literal(target.name)},${value})`;
  const { mark, names } = operatorLine(target.line, object, key, value);
  return `${mark}setIndex(${object},${key},${value},${literal(names + ctx.describe(target.object))})`;
}
