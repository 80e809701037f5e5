/**
 * Lua's operators, for compiled code and for the library. Each starts with a fast path that involves no metatable.
 * Generated code calls the exports by name.
 *
 * `names` describes the operands for error messages: "local 'x'", or "local 'x'|field 'y'" for two operands. If the
 * error belongs to a different line than the generated call, the line number is prefixed: "17:local 'x'".
 */

import { withFirst } from './coroutine.ts';
import { joinedText } from './limits.ts';
import { callMetamethod, LuaError, where } from './lua-errors.ts';
import { first, isTrue, type LuaFunction, type LuaValue, typeName } from './lua-values.ts';
import { numberOf, textOfNumber } from './number-texts.ts';
import { checkKey, LuaTable } from './table.ts';

/** The maximum length of an __index or __newindex chain, after which Lua reports a loop. */
const MAX_LINKS = 100;

/** The methods of strings. */
export let stringMethods: LuaTable | null = null;

/** Sets the table in which indexing a string looks up its methods, for all scripts of this thread. */
export function setStringMethods(table: LuaTable): void {
  stringMethods = table;
}

/** Returns the value of a metatable's field, or undefined. */
export function metamethod(value: LuaValue, name: string): LuaValue {
  return value instanceof LuaTable && value.metatable !== null ? value.metatable.field(name) : undefined;
}

/** Throws an error about an operand. */
function operandError(text: string, value: LuaValue, name: string | undefined): never {
  const at = name === undefined || !/^\d+:/.test(name) ? -1 : name.indexOf(':');
  const called = name === undefined || name.length === at + 1 ? 'a' : `${name.slice(at + 1)} (a`;
  const message = `attempt to ${text} ${called} ${typeName(value)} value${called === 'a' ? '' : ')'}`;
  if (at < 0) throw new LuaError(message, 1);
  throw new LuaError(joinedText(where(1).replace(/\d+: $/, `${name!.slice(0, at)}: `) + message));
}

/** Returns the name of the first (0) or second (1) of two operands. */
function nameOf(names: string | undefined, operand: 0 | 1): string | undefined {
  if (names === undefined) return undefined;
  const line = /^\d+:/.exec(names)?.[0] ?? '';
  const both = names.slice(line.length);
  // A field name can contain the separator `|`, so search for it after a closing quote.
  const quoted = both.indexOf("'|");
  const end = both.startsWith('|') ? 0 : quoted < 0 ? both.length : quoted + 1;
  return line + (operand === 0 ? both.slice(0, end) : both.slice(end + 1));
}

// ---- tables

/** Returns `object[key]`, following __index. Throws LuaError if the object cannot be indexed. */
export function index(object: LuaValue, key: LuaValue, names?: string): LuaValue {
  if (object instanceof LuaTable) {
    const value = object.get(key);
    if (value !== undefined || object.metatable === null) return value;
  }
  return indexFurther(object, key, names);
}

/** Works like `index`, for a key that is a string. */
export function field(object: LuaValue, name: string, names?: string): LuaValue {
  if (object instanceof LuaTable) {
    const value = object.field(name);
    if (value !== undefined || object.metatable === null) return value;
  }
  return indexFurther(object, name, names);
}

function indexFurther(object: LuaValue, key: LuaValue, names?: string): LuaValue {
  for (let links = 0; links < MAX_LINKS; links++) {
    let handler: LuaValue;
    if (object instanceof LuaTable) {
      const value = object.get(key);
      if (value !== undefined) return value;
      handler = metamethod(object, '__index');
      if (handler === undefined) return undefined;
    } else {
      if (typeof object !== 'string') operandError('index', object, names);
      handler = stringMethods ?? undefined;
    }
    if (typeof handler === 'function') return first(callMetamethod(handler, object, key));
    object = handler;
    names = undefined;
  }
  throw new LuaError('loop in gettable', 1);
}

/** Runs `object[key] = value`, with `__newindex`. Throws LuaError if the object cannot be indexed. */
export function setIndex(object: LuaValue, key: LuaValue, value: LuaValue, names?: string): void {
  if (object instanceof LuaTable && object.metatable === null) object.set(key, value);
  else setFurther(object, key, value, names);
}

function setFurther(object: LuaValue, key: LuaValue, value: LuaValue, names?: string): void {
  for (let links = 0; links < MAX_LINKS; links++) {
    if (!(object instanceof LuaTable)) return operandError('index', object, names);
    checkKey(key);
    const handler = object.get(key) === undefined ? metamethod(object, '__newindex') : undefined;
    if (handler === undefined) return object.set(key, value);
    if (typeof handler === 'function') return void callMetamethod(handler, object, key, value);
    object = handler;
    names = undefined;
  }
  throw new LuaError('loop in settable', 1);
}

/** Implements the operator `#`. */
export function length(value: LuaValue, names?: string): number {
  if (value instanceof LuaTable) return value.length();
  return typeof value === 'string' ? value.length : operandError('get length of', value, names);
}

// ---- calls

/**
 * Returns the function to invoke when `value` is called, honoring __call. If `value` is not callable, returns a
 * function that throws, because Lua evaluates the arguments before it reports the error.
 */
export function callable(value: LuaValue, names?: string): LuaFunction {
  if (typeof value === 'function') return value;
  const handler = metamethod(value, '__call');
  if (typeof handler !== 'function') return () => operandError('call', value, names);
  return withFirst(handler, value);
}

/** Returns the function that `object:name()` calls. */
export function method(object: LuaValue, name: string, names?: string): LuaFunction {
  const found = field(object, name, names);
  return typeof found === 'function' ? found : callable(found, `method '${name}'`);
}

// ---- arithmetic

type Operation = (a: number, b: number) => number;

function arithmetic(event: string, compute: Operation, a: LuaValue, b: LuaValue, names?: string): LuaValue {
  const left = numberOf(a);
  const right = numberOf(b);
  if (left !== undefined && right !== undefined) return compute(left, right);
  const handler = metamethod(a, event) ?? metamethod(b, event);
  if (handler !== undefined) return first(callMetamethod(callable(handler), a, b));
  const operand = left === undefined ? 0 : 1;
  return operandError('perform arithmetic on', operand === 0 ? a : b, nameOf(names, operand));
}

const sum: Operation = (a, b) => a + b;
const difference: Operation = (a, b) => a - b;
const product: Operation = (a, b) => a * b;
const quotient: Operation = (a, b) => a / b;

/**
 * Returns `a % b` with the sign of b. Lua's formula rounds differently from JavaScript's % for fractions, so % is used
 * only for positive 32-bit integers.
 */
export function remainder(a: number, b: number): number {
  if (a > 0 && b > 0 && (a | 0) === a && (b | 0) === b) return a % b;
  return a - Math.floor(a / b) * b;
}

/** Computes C's pow, which returns 1 in some cases where JavaScript returns NaN. */
export function power(a: number, b: number): number {
  return a === 1 || (a === -1 && (b === Number.POSITIVE_INFINITY || b === Number.NEGATIVE_INFINITY)) ? 1 : a ** b;
}

/**
 * Returns `a + b`. Like all arithmetic operators here, it first coerces numeric strings, then tries the metamethod, and
 * otherwise throws.
 */
export function add(a: LuaValue, b: LuaValue, names?: string): LuaValue {
  return typeof a === 'number' && typeof b === 'number' ? a + b : arithmetic('__add', sum, a, b, names);
}

/** Returns `a - b`, or the result of `__sub`. */
export function subtract(a: LuaValue, b: LuaValue, names?: string): LuaValue {
  return typeof a === 'number' && typeof b === 'number' ? a - b : arithmetic('__sub', difference, a, b, names);
}

/** Returns `a * b`, or the result of `__mul`. */
export function multiply(a: LuaValue, b: LuaValue, names?: string): LuaValue {
  return typeof a === 'number' && typeof b === 'number' ? a * b : arithmetic('__mul', product, a, b, names);
}

/** Returns `a / b`, or the result of `__div`. Division by 0 is not an error. */
export function divide(a: LuaValue, b: LuaValue, names?: string): LuaValue {
  return typeof a === 'number' && typeof b === 'number' ? a / b : arithmetic('__div', quotient, a, b, names);
}

/** Returns Lua's `a % b`, which has the sign of `b`, or the result of `__mod`. */
export function modulo(a: LuaValue, b: LuaValue, names?: string): LuaValue {
  return typeof a === 'number' && typeof b === 'number' ? remainder(a, b) : arithmetic('__mod', remainder, a, b, names);
}

/** Returns `a ^ b`, or the result of `__pow`. */
export function raise(a: LuaValue, b: LuaValue, names?: string): LuaValue {
  return typeof a === 'number' && typeof b === 'number' ? power(a, b) : arithmetic('__pow', power, a, b, names);
}

/** Returns `-a`, or the result of `__unm`, which gets the operand twice. */
export function negate(a: LuaValue, names?: string): LuaValue {
  return typeof a === 'number' ? -a : arithmetic('__unm', (value) => -value, a, a, names);
}

// ---- strings

/**
 * Returns `a .. b`. Numbers are converted to strings. Any other operand requires `__concat`, and otherwise throws
 * LuaError.
 */
export function concat(a: LuaValue, b: LuaValue, names?: string): LuaValue {
  const left = typeof a === 'string' ? a : typeof a === 'number' ? textOfNumber(a) : null;
  const right = typeof b === 'string' ? b : typeof b === 'number' ? textOfNumber(b) : null;
  if (left === null || right === null) return concatOthers(a, b, names);
  return joinedText(left + right);
}

function concatOthers(a: LuaValue, b: LuaValue, names?: string): LuaValue {
  const handler = metamethod(a, '__concat') ?? metamethod(b, '__concat');
  if (handler !== undefined) return first(callMetamethod(callable(handler), a, b));
  const operand = typeof a === 'string' || typeof a === 'number' ? 1 : 0;
  return operandError('concatenate', operand === 0 ? a : b, nameOf(names, operand));
}

// ---- comparisons

/** Returns `a == b`. `__eq` is called only for two different tables that have the same handler. */
export function equal(a: LuaValue, b: LuaValue): boolean {
  if (a === b) return true;
  if (!(a instanceof LuaTable) || !(b instanceof LuaTable) || a.metatable === null) return false;
  const handler = metamethod(a, '__eq');
  return (
    handler !== undefined && handler === metamethod(b, '__eq') && isTrue(first(callMetamethod(callable(handler), a, b)))
  );
}

/**
 * Returns `a < b`, using __lt unless the operands are two numbers or two strings. Throws LuaError if they cannot be
 * compared.
 */
export function lessThan(a: LuaValue, b: LuaValue): boolean {
  if (typeof a === 'number' && typeof b === 'number') return a < b;
  if (typeof a === 'string' && typeof b === 'string') return a < b;
  return compareOthers('__lt', a, b) ?? comparisonError(a, b);
}

/** Returns `a <= b`, using __le, or else `not (b < a)` by __lt. Throws LuaError if the operands cannot be compared. */
export function lessOrEqual(a: LuaValue, b: LuaValue): boolean {
  if (typeof a === 'number' && typeof b === 'number') return a <= b;
  if (typeof a === 'string' && typeof b === 'string') return a <= b;
  const result = compareOthers('__le', a, b);
  if (result !== null) return result;
  const opposite = compareOthers('__lt', b, a);
  return opposite === null ? comparisonError(a, b) : !opposite;
}

/** Compares using the metamethod `event`. Returns null unless both operands have the same metamethod. */
function compareOthers(event: string, a: LuaValue, b: LuaValue): boolean | null {
  const handler = metamethod(a, event);
  if (handler === undefined || handler !== metamethod(b, event)) return null;
  return isTrue(first(callMetamethod(callable(handler), a, b)));
}

function comparisonError(a: LuaValue, b: LuaValue): never {
  const [left, right] = [typeName(a), typeName(b)];
  throw new LuaError(
    left === right ? `attempt to compare two ${left} values` : `attempt to compare ${left} with ${right}`,
    1,
  );
}
