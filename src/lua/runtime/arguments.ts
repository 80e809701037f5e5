/**
 * Checks the arguments of library functions, as Lua's C functions do.
 *
 *   sub(text, from) { … checkText(text, 1, 'sub', arguments.length) …
 *
 * `number` is the 1-based position of the argument. `given` is the number of arguments passed, which distinguishes nil
 * from "no value".
 */
import { calledAs, LuaError } from './lua-errors.ts';
import { type LuaFunction, type LuaValue, typeName } from './lua-values.ts';
import { numberOf, textOfNumber } from './number-texts.ts';
import { LuaTable } from './table.ts';

/**
 * Throws "bad argument #number to 'name' (reason)". If the script calls the function through an alias, the message
 * shows the alias.
 */
export function badArgument(number: number, name: string, reason: string): never {
  const call = calledAs();
  const shown = call === null ? '?' : call.name || name;
  // The object of a method does not count as an argument.
  const counted = call?.isMethod ? number - 1 : number;
  if (call?.isMethod && counted === 0) throw new LuaError(`calling '${shown}' on bad self (${reason})`, 1);
  throw new LuaError(`bad argument #${counted} to '${shown}' (${reason})`, 1);
}

function wrongType(value: LuaValue, number: number, name: string, given: number, expected: string): never {
  const found = number > given ? 'no value' : typeName(value);
  return badArgument(number, name, `${expected} expected, got ${found}`);
}

/** Returns the argument as a string. A number is converted. */
export function checkText(value: LuaValue, number: number, name: string, given: number): string {
  if (typeof value === 'string') return value;
  return typeof value === 'number' ? textOfNumber(value) : wrongType(value, number, name, given, 'string');
}

/** Returns the argument as a number. A string is converted. */
export function checkNumber(value: LuaValue, number: number, name: string, given: number): number {
  if (typeof value === 'number') return value;
  const found = numberOf(value);
  return found === undefined ? wrongType(value, number, name, given, 'number') : found;
}

/**
 * Returns the argument truncated to an integer, as a C cast does: NaN and numbers that do not fit into 64 bits become
 * -2^63.
 */
export function checkInteger(value: LuaValue, number: number, name: string, given: number): number {
  const found = Math.trunc(checkNumber(value, number, name, given));
  return found >= -(2 ** 63) && found < 2 ** 63 ? found + 0 : -(2 ** 63);
}

/** Returns the argument if it is a table, and throws "bad argument" otherwise. */
export function checkTable(value: LuaValue, number: number, name: string, given: number): LuaTable {
  return value instanceof LuaTable ? value : wrongType(value, number, name, given, 'table');
}

/** Returns the argument if it is a function, and throws "bad argument" otherwise. */
export function checkFunction(value: LuaValue, number: number, name: string, given: number): LuaFunction {
  return typeof value === 'function' ? value : wrongType(value, number, name, given, 'function');
}

/** Throws if the argument is missing. Accepts any value, including nil. */
export function checkAny(number: number, name: string, given: number): void {
  if (number > given) badArgument(number, name, 'value expected');
}

/** Returns the argument as a C `int`: the low 32 bits of its integer part. */
export function checkInt(value: LuaValue, number: number, name: string, given: number): number {
  // Fast path for numbers that are already 32-bit integers.
  return typeof value === 'number' && (value | 0) === value ? value : checkInteger(value, number, name, given) | 0;
}

/** Works like `checkInt`, but returns `otherwise` if the argument is missing or nil. */
export function optionalInt(value: LuaValue, otherwise: number, number: number, name: string): number {
  return value === undefined ? otherwise : checkInt(value, number, name, number);
}
