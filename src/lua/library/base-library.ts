/** Lua's base library, except for the functions that compile code (load-library.ts). */
import { getHeapStatistics } from 'node:v8';
import { badArgument, checkAny, checkInt, checkTable, checkText, optionalInt } from '../runtime/arguments.ts';
import { spend } from '../runtime/limits.ts';
import { callFromLibrary, LuaError } from '../runtime/lua-errors.ts';
import {
  first,
  isTrue,
  LightUserdata,
  type LuaFunction,
  type LuaResults,
  type LuaValue,
  NO_RESULTS,
  typeName,
} from '../runtime/lua-values.ts';
import { numberOf, parseInteger, textOfNumber } from '../runtime/number-texts.ts';
import { metamethod, stringMethods } from '../runtime/operators.ts';
import { callValue, pcall, xpcall } from '../runtime/protected-call.ts';
import { LuaTable } from '../runtime/table.ts';
import { error } from './error-function.ts';

/** The arguments and results of a library function must fit into this many slots of Lua's C stack. */
const STACK_SLOTS = 8000;
/** Copying 8 values costs one step. */
const VALUES_PER_STEP_LOG2 = 3;

function assert(...values: readonly LuaValue[]): LuaResults {
  checkAny(1, 'assert', values.length);
  if (isTrue(values[0])) return values.length === 1 ? values[0] : values;
  const message = values[1] === undefined ? 'assertion failed!' : checkText(values[1], 2, 'assert', values.length);
  // Lua copies the message as a C string, so it is truncated at the first NUL byte.
  throw new LuaError(message.split('\0', 1)[0], 1);
}

function type(value: LuaValue): LuaResults {
  checkAny(1, 'type', arguments.length);
  return typeName(value);
}

// ---- tables

function rawequal(a: LuaValue, b: LuaValue): boolean {
  checkAny(1, 'rawequal', arguments.length);
  checkAny(2, 'rawequal', arguments.length);
  return a === b;
}

function rawget(table: LuaValue, key: LuaValue): LuaResults {
  const checked = checkTable(table, 1, 'rawget', arguments.length);
  checkAny(2, 'rawget', arguments.length);
  return checked.get(key);
}

function rawset(table: LuaValue, key: LuaValue, value: LuaValue): LuaResults {
  const checked = checkTable(table, 1, 'rawset', arguments.length);
  checkAny(2, 'rawset', arguments.length);
  checkAny(3, 'rawset', arguments.length);
  setFromLibrary(checked, key, value);
  return checked;
}

/**
 * Sets a key on behalf of a library function. As in Lua, the resulting errors (read-only table, nil or NaN key) have no
 * line prefix.
 */
export function setFromLibrary(table: LuaTable, key: LuaValue, value: LuaValue): void {
  if (table.isReadonly || key === undefined || Number.isNaN(key)) callFromLibrary(() => setInTable(table, key, value));
  else table.set(key, value);
}

function setInTable(table: LuaTable, key: LuaValue, value: LuaValue): LuaResults {
  table.set(key, value);
  return NO_RESULTS;
}

let stringMetatable: LuaTable | null = null;

function metatableOf(value: LuaValue): LuaTable | null {
  if (value instanceof LuaTable) return value.metatable;
  if (typeof value !== 'string' || stringMethods === null) return null;
  if (stringMetatable === null) {
    stringMetatable = LuaTable.of({ __index: stringMethods });
    stringMetatable.isReadonly = true;
  }
  return stringMetatable;
}

function getmetatable(value: LuaValue): LuaResults {
  checkAny(1, 'getmetatable', arguments.length);
  const metatable = metatableOf(value);
  return metatable === null ? undefined : (metatable.field('__metatable') ?? metatable);
}

function setmetatable(table: LuaValue, metatable: LuaValue): LuaResults {
  const checked = checkTable(table, 1, 'setmetatable', arguments.length);
  if (arguments.length < 2 || !(metatable === undefined || metatable instanceof LuaTable)) {
    badArgument(2, 'setmetatable', 'nil or table expected');
  }
  if (metamethod(checked, '__metatable') !== undefined) throw new LuaError('cannot change a protected metatable', 1);
  if (checked.isReadonly) setFromLibrary(checked, 1, undefined);
  checked.setMetatable(metatable);
  return checked;
}

/** The iterator of `pairs`. */
function next(table: LuaValue, key: LuaValue): LuaResults {
  const checked = checkTable(table, 1, 'next', arguments.length);
  return checked.next(key) ? [checked.nextKey, checked.nextValue] : undefined;
}

function pairs(table: LuaValue): LuaResults {
  return [next, checkTable(table, 1, 'pairs', arguments.length), undefined];
}

/** The iterator of `ipairs`. */
function inext(table: LuaValue, last: LuaValue): LuaResults {
  const key = (checkInt(last, 2, 'inext', arguments.length) + 1) | 0;
  const value = checkTable(table, 1, 'inext', arguments.length).get(key);
  return value === undefined ? NO_RESULTS : [key, value];
}

function ipairs(table: LuaValue): LuaResults {
  return [inext, checkTable(table, 1, 'ipairs', arguments.length), 0];
}

// ---- lists of values

function select(position: LuaValue, ...values: readonly LuaValue[]): LuaResults {
  if (typeof position === 'string' && position.startsWith('#')) return values.length;
  const given = checkInt(position, 1, 'select', arguments.length);
  const from = given < 0 ? values.length + given : given - 1;
  if (from < 0) badArgument(1, 'select', 'index out of range');
  return from === values.length - 1 ? values[from] : values.slice(from);
}

function unpack(table: LuaValue, from: LuaValue, to: LuaValue): LuaResults {
  const checked = checkTable(table, 1, 'unpack', arguments.length);
  const start = optionalInt(from, 1, 2, 'unpack');
  const end = to === undefined ? checked.length() : checkInt(to, 3, 'unpack', arguments.length);
  if (start > end) return NO_RESULTS;
  const count = end - start + 1;
  if (count + arguments.length > STACK_SLOTS) throw new LuaError('too many results to unpack', 1);
  if (count === 1) return checked.get(start);
  spend(count >> VALUES_PER_STEP_LOG2);
  const { array } = checked;
  if (start > 0 && end <= array.length) return array.slice(start - 1, end);
  return Array.from({ length: count }, (_, i) => checked.get(start + i));
}

// ---- conversions

function tonumber(value: LuaValue, base: LuaValue): LuaResults {
  if (typeof value === 'number' && base === undefined) return value;
  const checkedBase = optionalInt(base, 10, 2, 'tonumber');
  if (checkedBase === 10) {
    checkAny(1, 'tonumber', arguments.length);
    return numberOf(value);
  }
  const text = checkText(value, 1, 'tonumber', arguments.length);
  if (checkedBase < 2 || checkedBase > 36) badArgument(2, 'tonumber', 'base out of range');
  return parseInteger(text, checkedBase);
}

function tostring(value: LuaValue): LuaResults {
  if (typeof value === 'string') return value;
  if (typeof value === 'number') return textOfNumber(value);
  checkAny(1, 'tostring', arguments.length);
  const handler = metamethod(value, '__tostring');
  if (handler !== undefined) return first(callFromLibrary(callValue, handler, value));
  if (value === undefined || typeof value === 'boolean') return String(value ?? 'nil');
  return `${typeName(value)}: ${addressOf(value)}`;
}

/** `tostring` assigns synthetic addresses to objects, which resemble heap addresses of a C program. */
const FIRST_ADDRESS = 0x7f5a_0000_0000;
const ADDRESS_STEP = 0x40;
const addresses = new WeakMap<object, string>();
let given = 0;

function addressOf(value: LuaTable | LuaFunction | object): string {
  // C writes the null pointer as "(nil)".
  if (value instanceof LightUserdata) return value.address === 0 ? '(nil)' : `0x${value.address.toString(16)}`;
  let address = addresses.get(value);
  if (address === undefined) {
    address = `0x${(FIRST_ADDRESS + ++given * ADDRESS_STEP).toString(16)}`;
    addresses.set(value, address);
  }
  return address;
}

// ---- memory

/**
 * The parameters set through collectgarbage, in percent. They are only stored, and do not affect V8's garbage
 * collector.
 */
const collector = { setpause: 200, setstepmul: 200 };

function collectgarbage(option: LuaValue, value: LuaValue): LuaResults {
  const name = option === undefined ? 'collect' : checkText(option, 1, 'collectgarbage', arguments.length);
  const number = optionalInt(value, 0, 2, 'collectgarbage');
  switch (name) {
    case 'count':
      return getHeapStatistics().used_heap_size / 1024;
    case 'step':
      // Report that a collection cycle has finished, because a script may loop until it has.
      return true;
    case 'setpause':
    case 'setstepmul': {
      const before = collector[name];
      collector[name] = number;
      return before;
    }
    case 'collect':
    case 'stop':
    case 'restart':
      return 0;
    default:
      return badArgument(1, 'collectgarbage', `invalid option '${name}'`);
  }
}

function gcinfo(): LuaResults {
  return Math.floor(getHeapStatistics().used_heap_size / 1024);
}

export const baseFunctions: Record<string, LuaFunction> = {
  assert,
  collectgarbage,
  error,
  gcinfo,
  getmetatable,
  ipairs,
  next,
  pairs,
  pcall,
  rawequal,
  rawget,
  rawset,
  select,
  setmetatable,
  tonumber,
  tostring,
  type,
  unpack,
  xpcall,
};
