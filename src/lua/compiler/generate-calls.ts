/**
 * Generates JavaScript for calls and expression lists. The code for a call evaluates to all results: a single result as
 * a bare value, and zero or several results as an array.
 */
import type { Call, Expression } from './ast.ts';
import { atLine, type CodeContext, literal, withoutLine } from './code-context.ts';
import { expression } from './generate-expressions.ts';

/** `isConstant` treats code of this length or more as not constant, to avoid scanning it again. */
const LONG_CODE = 1000;

/** Returns true if an expression may have any number of values at the end of a list. */
export function isMultiple(ctx: CodeContext, e: Expression): boolean {
  if (e.type === 'call') return ctx.bindings.resultOf(e.callee) === undefined;
  return e.type === 'vararg' || e.type === 'method';
}

/** Returns the code for the elements of an array or for arguments. The last expression contributes all its values. */
export function valueList(ctx: CodeContext, values: readonly Expression[]): string {
  return values
    .map((value, i) => {
      if (i < values.length - 1 || !isMultiple(ctx, value)) return expression(ctx, value);
      return value.type === 'vararg' ? '...counted(va)' : `...counted(all(${results(ctx, value as Call)}))`;
    })
    .join();
}

/** Returns the code for all values of an expression, as an array or as one bare value. */
export function resultsOf(ctx: CodeContext, e: Expression, isLast = false): string {
  if (e.type === 'vararg') return 'va';
  return e.type === 'call' || e.type === 'method' ? results(ctx, e, isLast) : expression(ctx, e);
}

/**
 * Returns the code for all results of a call. `isLast` marks a tail call, for which Lua removes the calling function
 * from its stack.
 */
export function results(ctx: CodeContext, e: Call, isLast = false): string {
  if (isPlainError(ctx, e)) return errorCall(ctx, e, 'undefined');
  if (ctx.hasCoroutines) return inCoroutine(ctx, e, isLast);
  const last = e.args.at(-1);
  if (last !== undefined && last.type !== 'vararg' && isMultiple(ctx, last))
    return withLastCall(ctx, e, last as Call, isLast);
  const [target, self] = plainTargetOf(ctx, e, isLast);
  return `${target}(${callAnnotation(ctx, e, isLast)}${[self, valueList(ctx, e.args)].filter(Boolean).join()})`;
}

/** Returns true for a call of the form `error(value)`. */
function isPlainError(ctx: CodeContext, e: Call): boolean {
  if (e.type !== 'call' || e.args.length !== 1) return false;
  return ctx.resolve(e.callee)?.path === 'error' && !isMultiple(ctx, e.args[0]);
}

function errorCall(ctx: CodeContext, e: Call, receiver: string): string {
  return `${atLine(e.line)}errorAt(${literal(`${ctx.name}:${e.line}: `)},${expression(ctx, e.args[0])},${receiver})`;
}

/** Returns the code for a call as a statement. */
export function statementCall(ctx: CodeContext, e: Call): string {
  // `errorAt` throws unless pcall is the direct caller. Pcall restores `run.depth`, so a plain `return` is safe here.
  if (!ctx.hasCoroutines && isPlainError(ctx, e)) return `return(${errorCall(ctx, e, 'this')})`;
  const known = e.type === 'call' ? ctx.bindings.calledByStatement(e.callee) : null;
  const last = e.args.at(-1);
  const isPlain = !ctx.hasCoroutines && (last === undefined || last.type === 'vararg' || !isMultiple(ctx, last));
  if (known === null || !isPlain || ctx.resolve((e as { callee: Expression }).callee)!.path === 'error')
    return results(ctx, e);
  return `${atLine(e.line)}${ctx.constant(known)}(${callAnnotation(ctx, e, false)}${valueList(ctx, e.args)})`;
}

/**
 * Returns the JavaScript comment that annotates a call for error messages (parsed by src/lua/runtime/code-files.ts). It
 * contains `>` for a tail call, `:` for a method call, and the function's name.
 */
function callAnnotation(ctx: CodeContext, e: Call, isLast: boolean): string {
  const last = isLast ? '>' : '';
  if (e.type === 'method') return `/*${last}:${e.name}*/`;
  const isOwn = ctx.types.typeOf(e.callee) === 'function';
  const text = last + (isOwn ? '' : (/'(\w+)'$/.exec(ctx.describe(e.callee))?.[1] ?? ''));
  return text === '' ? '' : `/*${text}*/`;
}

/**
 * Returns the code for the function to call, including its line marker, and the code for the implicit `self` argument
 * ('' unless it is a method call).
 */
function targetOf(ctx: CodeContext, e: Call): [target: string, self: string] {
  const line = atLine(e.line);
  if (e.type === 'method') {
    ctx.current.mayRecurse = true;
    const object = expression(ctx, e.object);
    return [`(t=${object},${line}method(t,${literal(e.name)},${literal(ctx.describe(e.object))}))${line}`, 't'];
  }
  const { callee } = e;
  const known = ctx.resolve(callee)?.value;
  if (typeof known === 'function') return [line + ctx.constant(known), ''];
  ctx.current.mayRecurse = true;
  const code = expression(ctx, callee);
  if (ctx.types.typeOf(callee) === 'function') return [line + code, ''];
  const names = literal(ctx.describe(callee));
  if (callee.type === 'local')
    return [`(typeof ${code}==='function'?${code}:${line}callable(${code},${names}))${line}`, ''];
  return [`(typeof(t=${code})==='function'?t:${line}callable(t,${names}))${line}`, ''];
}

/** Like `targetOf` outside generators, where a tail call that may reach Lua code must not use up the stack. */
function plainTargetOf(ctx: CodeContext, e: Call, isLast: boolean): [target: string, self: string] {
  const [target, self] = targetOf(ctx, e);
  const isLibrary = e.type === 'call' && typeof ctx.resolve(e.callee)?.value === 'function';
  return [isLast && !isLibrary ? `(tailTarget(this,${target}))${atLine(e.line)}` : target, self];
}

/**
 * Returns the code for a call whose last argument is a call, as in f(a, g()). It avoids allocating an array in the
 * common case that g returns one value. Operands that are evaluated before g are stored in temporaries.
 */
function withLastCall(ctx: CodeContext, e: Call, last: Call, isLast: boolean): string {
  const names = ctx.take(e.args.length + 2);
  const result = names.pop()!;
  const assignments: string[] = [];
  const keep = (code: string): string => {
    if (isConstant(code)) return code;
    const name = names.pop()!;
    assignments.push(`${name}=${code}`);
    return name;
  };
  const [target, self] = plainTargetOf(ctx, e, isLast);
  const callee = keep(target);
  const args = [...(self === '' ? [] : [self]), ...e.args.slice(0, -1).map((arg) => expression(ctx, arg))].map(keep);
  assignments.push(`${result}=${results(ctx, last)}`);
  ctx.release(e.args.length + 2);
  const call = (end: string): string =>
    `${atLine(e.line)}${callee}(${callAnnotation(ctx, e, isLast)}${[...args, end].join()})`;
  return `(${assignments.join()},Array.isArray(${result})?${call(`...counted(${result})`)}:${call(result)})`;
}

/** Returns true if `code` is a literal or a reference to a library value (L0, L1 …). */
function isConstant(code: string): boolean {
  return code.length < LONG_CODE && /^(?:[\d.]+|"[^"\\]*"|true|false|undefined|L\d+)$/.test(withoutLine(code));
}

/**
 * Returns the code for a call inside a generator function. `begin` returns either the results or, if the callee can
 * yield, a generator to which the code delegates with `yield*`.
 */
function inCoroutine(ctx: CodeContext, e: Call, isLast: boolean): string {
  const [target, self] = targetOf(ctx, e);
  const args = [self, valueList(ctx, e.args)].filter(Boolean);
  return `(isGenerator(t=${atLine(e.line)}begin(${callAnnotation(ctx, e, isLast)}${[target, ...args].join()}))?yield*t:t)`;
}
