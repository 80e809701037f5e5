/** Generates JavaScript for functions. */
import type { Expression, FunctionBody } from './ast.ts';
import { type CodeContext, type FunctionCode, nameOf } from './code-context.ts';
import { isMultiple } from './generate-calls.ts';
import { expression } from './generate-expressions.ts';
import { block, countSteps } from './generate-statements.ts';

/**
 * A call adds one extra unit to `run.depth` per this many variables and temporaries, as an estimate of the size of its
 * stack frame.
 */
const NAMES_PER_DEPTH = 32;
/** Each level of expression nesting beyond this depth is counted as NAMES_PER_LEVEL values on the stack. */
const MAX_UNCOUNTED_NESTING = 32;
const NAMES_PER_LEVEL = 4;
/**
 * Placeholders around the value of a `return`. They are replaced once it is known whether the function must restore
 * `run.depth`.
 */
const RETURN = '\u0002';
const END = '\u0003';

/** Returns a function expression, which is a generator if the chunk uses coroutines. */
export function functionCode(ctx: CodeContext, body: FunctionBody): string {
  const outer = ctx.current;
  const own: FunctionCode = {
    body,
    isLoop: false,
    mayRecurse: false,
    owned: new Set(),
    temporaries: 0,
    maxTemporaries: 0,
    nesting: 0,
    maxNesting: 0,
  };
  ctx.current = own;
  const parameters = body.parameters.map((parameter) => ctx.declare(parameter));
  const argTable = body.argTable === null ? '' : `let ${ctx.declare(body.argTable)}=argTable(va);`;
  if (body.isVararg) parameters.push('...va');
  const code = block(ctx, body.body) + (body.body.at(-1)?.type === 'return' ? '' : returnCode('NONE'));
  ctx.current = outer;
  // A function with a large stack frame tracks its depth even if it calls only library functions, because the library
  // can call it again.
  if (own.maxNesting > MAX_UNCOUNTED_NESTING) own.mayRecurse = true;
  const temporaries = ['t', ...Array.from({ length: own.maxTemporaries }, (_, i) => `t${i}`)].join();
  const cells = ctx.moveToCells(body.argTable === null ? body.parameters : [...body.parameters, body.argTable]);
  const start = `${own.mayRecurse ? enter(own) : ''}let ${temporaries};${argTable}${cells}`;
  const turns = `${own.isLoop ? `${BEGIN}:for(;;){` : ''}${countSteps(code)}`;
  const inner = turns + withReturns(code, own.mayRecurse) + (own.isLoop ? '}' : '');
  const text = `(${parameters.join()}){${start}${inner}}`;
  const closure = ctx.hasCoroutines ? `generator(function*${text})` : `(function${text})`;
  return ctx.closureCode === null ? closure : described(ctx, closure, body);
}

/** Returns the code of a closure together with its ClosureParts, and adds it to `ctx.functions`. */
function described(ctx: CodeContext, closure: string, body: FunctionBody): string {
  const upvalues = body.upvalues.map(nameOf).join();
  const code = `described(${closure},()=>[${ctx.constant(ctx.closureCode)},${ctx.functions.length},${upvalues}])`;
  ctx.functions.push({ code, upvalues });
  return code;
}

/** The label of the loop around a function body. A self tail call jumps to it. */
const BEGIN = 'begin';

/**
 * Compiles a self tail call (`return f(…)` inside f) as a jump, because a tail call uses no stack in Lua. Returns null
 * if that is not possible, for example because a closure would observe the reassignment of the parameters.
 */
export function jumpToBegin(ctx: CodeContext, value: Expression): string | null {
  const { current } = ctx;
  const { parameters, isVararg } = current.body;
  if (ctx.hasCoroutines || isVararg || value.type !== 'call' || value.callee.type !== 'local') return null;
  const called = ctx.types.constantValue(value.callee.variable);
  if (called?.type !== 'function' || called.body !== current.body || parameters.some((one) => one.isCaptured))
    return null;
  const last = value.args.at(-1);
  if (last !== undefined && isMultiple(ctx, last) && value.args.length < parameters.length) return null;
  current.isLoop = true;
  const names = ctx.take(value.args.length);
  const values = value.args.map((arg, i) => `${names[i]}=${expression(ctx, arg)};`);
  ctx.release(names.length);
  const stores = parameters.map((parameter, i) => `${nameOf(parameter)}=${names[i] ?? 'undefined'};`);
  return `{${[...values, ...stores].join('')}continue ${BEGIN};}`;
}

/**
 * Returns a `return` statement for the code `value` with placeholders, which `functionCode` replaces after it has
 * generated the whole function.
 */
export function returnCode(value: string): string {
  return `${RETURN}(${value})${END}`;
}

function enter({ owned, maxTemporaries, maxNesting }: FunctionCode): string {
  const operands = Math.max(maxNesting - MAX_UNCOUNTED_NESTING, 0) * NAMES_PER_LEVEL;
  const depth = 1 + Math.floor((owned.size + maxTemporaries + operands) / NAMES_PER_DEPTH);
  return `const depth=run.depth;if((run.depth=depth+${depth})>MAX_DEPTH)overflow();`;
}

function withReturns(code: string, mayRecurse: boolean): string {
  const [before, after] = mayRecurse ? ['{const r=', ';run.depth=depth;return r;}'] : ['return', ';'];
  return code.replaceAll(RETURN, before).replaceAll(END, after);
}
