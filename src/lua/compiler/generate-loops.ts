/** Generates JavaScript for numeric and generic `for` loops. */
import type { Expression, Statement } from './ast.ts';
import { atLine, type CodeContext, nameOf } from './code-context.ts';
import { valueList } from './generate-calls.ts';
import { expression } from './generate-expressions.ts';
import { block, countSteps } from './generate-statements.ts';

type Of<Type extends Statement['type']> = Extract<Statement, { type: Type }>;

/**
 * Returns the code for `for i = a, b, c` as one block. Emits runtime checks only for values that are not statically
 * known to be numbers.
 */
export function numericFor(ctx: CodeContext, s: Of<'for'>): string {
  const { id } = s.variable;
  const [start, limit, step] = [`$a${id}`, `$e${id}`, `$s${id}`];
  const stepValue: Expression = s.step ?? { type: 'number', value: 1 };
  const values = [s.start, s.end, stepValue].map((value) => expression(ctx, value));
  // Lua evaluates all three expressions before it checks their types.
  const check = (e: Expression, name: string, what: string): string =>
    ctx.types.typeOf(e) === 'number' ? '' : `${atLine(s.line)}${name}=loopNumber(${name},'${what}');`;
  const checks = check(s.start, start, 'initial') + check(s.end, limit, 'limit') + check(stepValue, step, 'step');
  const name = ctx.declare(s.variable);
  // An assignment to the loop variable must not affect the iteration, so such a loop uses a separate counter.
  const counter = s.variable.isAssigned ? `$i${id}` : name;
  const copy = counter === name ? '' : `let ${name}=${counter};${ctx.moveToCells([s.variable])}`;
  const [up, down] = [`${counter}<=${limit}`, `${counter}>=${limit}`];
  const test = stepValue.type === 'number' && stepValue.value > 0 ? up : `(${step}>0?${up}:${down})`;
  // Lua subtracts the step from the start and then adds it again. The rounding error is observable, so do the same.
  const head = `let ${counter}=${start}-${step}+${step};${test};${counter}+=${step}`;
  const declared = `let ${start}=${values[0]},${limit}=${values[1]},${step}=${values[2]};${checks}`;
  const body = block(ctx, s.body);
  return `{${declared}for(${head}){${countSteps(body)}${copy}${body}}}`;
}

/** Returns the code of `for … in`. Without coroutines, `pairs` and `ipairs` use a cursor instead of calls. */
export function forIn(ctx: CodeContext, s: Of<'forIn'>): string {
  const [only] = s.values;
  const path = s.values.length === 1 && only.type === 'call' ? ctx.resolve(only.callee)?.path : undefined;
  if ((path === 'pairs' || path === 'ipairs') && !ctx.hasCoroutines) return overTable(ctx, s, only as Call, path);
  const id = s.variables[0].id;
  const [f, state, control, results] = [`$f${id}`, `$s${id}`, `$c${id}`, `$r${id}`];
  const head = `{let [${f},${state},${control}]=[${valueList(ctx, s.values)}],${results};`;
  const [first] = s.variables;
  const names = s.variables.map((variable, i) => `${ctx.declare(variable)}=${results}[${i}]`);
  const next = `${results}=all(callFromLoop(${atLine(s.line)}${f},${state},${control}));`;
  const body = `let ${names.join()};if(${nameOf(first)}===undefined)break;${control}=${nameOf(first)};${ctx.moveToCells(s.variables)}${block(ctx, s.body)}`;
  return `${head}for(;;){${countSteps(body)}${next}${body}}}`;
}

type Call = Extract<Expression, { type: 'call' }>;

/**
 * Returns the code for `for k, v in pairs(t)` and `for i, v in ipairs(t)`, using a cursor instead of the iterator
 * function.
 */
function overTable(ctx: CodeContext, s: Of<'forIn'>, { args, line }: Call, path: 'pairs' | 'ipairs'): string {
  const cursor = `$c${s.variables[0].id}`;
  const head = `const ${cursor}=${atLine(line)}${path}Cursor(${valueList(ctx, args)})`;
  const values = [`${cursor}.key`, `${cursor}.value`];
  const names = s.variables.map((variable, i) => `${ctx.declare(variable)}=${values[i] ?? 'undefined'}`);
  const body = block(ctx, s.body);
  return `for(${head};${cursor}.advance();){${countSteps(body)}let ${names.join()};${ctx.moveToCells(s.variables)}${body}}`;
}
