/** Functions that only compiled code calls. */
import { checkTable } from '../runtime/arguments.ts';
import { joinedText, run } from '../runtime/limits.ts';
import { callMetamethod, LuaError, raise } from '../runtime/lua-errors.ts';
import type { LuaFunction, LuaResults, LuaValue } from '../runtime/lua-values.ts';
import { numberOf, textOfNumber } from '../runtime/number-texts.ts';
import { callable, lessOrEqual, lessThan } from '../runtime/operators.ts';
import { LuaTable, TableCursor } from '../runtime/table.ts';

/** Computes a > b, where both operands have side effects and `a` comes first. */
export function lessThanSwapped(a: LuaValue, b: LuaValue): boolean {
  return lessThan(b, a);
}

/** Returns `b <= a` by Lua's rules. JavaScript still evaluates `a` first, as `a >= b` requires. */
export function lessOrEqualSwapped(a: LuaValue, b: LuaValue): boolean {
  return lessOrEqual(b, a);
}

/**
 * Converts a control value of a numeric `for` to a number, or throws LuaError. `what` is 'initial', 'limit' or 'step'.
 */
export function loopNumber(value: LuaValue, what: string): number {
  const found = numberOf(value);
  if (found === undefined) throw new LuaError(`'for' ${what}${what === 'initial' ? ' value' : ''} must be a number`, 1);
  return found;
}

/** Calls the iterator function of a generic `for` loop. */
export function callFromLoop(f: LuaValue, state: LuaValue, control: LuaValue): LuaResults {
  return callMetamethod(callable(f), state, control);
}

/** From this call depth on, tail calls use a trampoline. It is slower than a plain call, but needs no stack. */
const TRAMPOLINE_DEPTH = 200;
/** The `this` of a function that a trampoline has called. Only such a function may return a TailCall. */
const TRAMPOLINE = Symbol('trampoline');

class TailCall {
  readonly f: LuaFunction;
  readonly args: readonly LuaValue[];

  constructor(f: LuaFunction, args: readonly LuaValue[]) {
    this.f = f;
    this.args = args;
  }
}

/** Returns the function to call for the tail call `return f(…)`. `receiver` is the `this` of the calling function. */
export function tailTarget(receiver: unknown, f: LuaFunction): LuaFunction {
  return run.depth < TRAMPOLINE_DEPTH ? f : trampolined(receiver, f);
}

function trampolined(receiver: unknown, f: LuaFunction): LuaFunction {
  if (receiver === TRAMPOLINE) return (...args) => new TailCall(f, args) as unknown as LuaResults;
  return (...args) => {
    let results: unknown = new TailCall(f, args);
    while (results instanceof TailCall) results = results.f.call(TRAMPOLINE, ...results.args);
    return results as LuaResults;
  };
}

/** Creates the Lua 5.0 compatibility table `arg` of a vararg function. */
export function argTable(values: readonly LuaValue[]): LuaTable {
  return new LuaTable([...values]).with('n', values.length);
}

/** A placeholder key that marks a positional item for `mixedTable`. */
export const POSITION = Symbol('position');

/** Builds a table from `pairs`, which is [key, value, key, value …], and then stores `more` at the next positions. */
export function mixedTable(pairs: readonly (LuaValue | typeof POSITION)[], more: readonly LuaValue[]): LuaTable {
  const table = new LuaTable();
  const positions: LuaValue[] = [];
  for (let i = 0; i < pairs.length; i += 2) {
    const key = pairs[i];
    const value = pairs[i + 1] as LuaValue;
    if (key === POSITION) positions.push(value);
    else table.set(key as LuaValue, value);
  }
  // Store the positional items last, so that they overwrite explicit keys with the same index.
  for (const [i, value] of [...positions, ...more].entries()) table.set(i + 1, value);
  return table;
}

/**
 * Replaces a call of `pairs` in a `for` loop header. Throws the same error as `pairs` unless the first argument is a
 * table.
 */
export function pairsCursor(...args: readonly LuaValue[]): TableCursor {
  return new TableCursor(checkTable(args[0], 1, 'pairs', args.length), undefined);
}

/** Iterates over a table from index 1 up to the first nil, as `ipairs` does. */
export class SequenceCursor {
  key = 0;
  value: LuaValue = undefined;
  private readonly table: LuaTable;

  constructor(table: LuaTable) {
    this.table = table;
  }

  advance(): boolean {
    this.value = this.table.get(++this.key);
    return this.value !== undefined;
  }
}

/**
 * Replaces a call of `ipairs` in a `for` loop header. Throws the same error as `ipairs` unless the first argument is a
 * table.
 */
export function ipairsCursor(...args: readonly LuaValue[]): SequenceCursor {
  return new SequenceCursor(checkTable(args[0], 1, 'ipairs', args.length));
}

/**
 * Implements `error(value)` for compiled code, which passes its `location` ('chunk:line: ') so that no stack trace is
 * needed for the prefix. See `raise` in lua-errors.ts for `receiver`.
 */
export function errorAt(location: string, value: LuaValue, receiver?: unknown): LuaResults {
  const text = typeof value === 'number' ? textOfNumber(value) : value;
  return raise(receiver, new LuaError(typeof text === 'string' ? joinedText(location + text) : text));
}
