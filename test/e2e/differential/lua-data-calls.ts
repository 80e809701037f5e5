/**
 * Calls Lua library functions in Redis and in src/lua, and formats the results as comparable text.
 *
 * In that text, table entries are sorted bytewise, and numbers appear as their 8 bytes.
 */

import { JSON_NULL } from '../../../src/lua/library/json/json-library.ts';
import { LuaError } from '../../../src/lua/runtime/lua-errors.ts';
import { all, type LuaFunction, type LuaValue, typeName } from '../../../src/lua/runtime/lua-values.ts';
import { LuaTable, TableCursor } from '../../../src/lua/runtime/table.ts';

export interface Call {
  readonly library: 'cjson' | 'cmsgpack' | 'struct' | 'bit';
  readonly name: string;
  readonly args: readonly LuaValue[];
  /** The result depends on the order of a table: only its bytes are compared, not their order. */
  readonly isUnordered?: boolean;
}

/** This script runs each argument as a chunk, with a fresh cjson, and returns a list of strings. */
export const CALLS_SCRIPT = `
local function text(value)
  local kind = type(value)
  if kind == 'string' then return #value .. ':' .. value end
  if kind == 'number' then return value ~= value and 'nan' or 'n' .. struct.pack('>d', value) end
  if kind == 'table' then
    local entries = {}
    for key, field in pairs(value) do entries[#entries + 1] = text(key) .. '=' .. text(field) end
    table.sort(entries)
    return '{' .. table.concat(entries, ' ') .. '}'
  end
  return kind == 'boolean' and tostring(value) or kind
end

local function texts(...)
  local all = {}
  for i = 1, select('#', ...) do all[i] = text((select(i, ...))) end
  return table.concat(all, ' ')
end

local json, answers = cjson.new(), {}
for i, source in ipairs(ARGV) do answers[i] = texts(assert(loadstring(source))(json)) end
return answers
`;

/** Returns a Lua chunk that makes the call. */
export function chunkOf({ library, name, args }: Call): string {
  return `local cjson = ... return pcall(${[`${library}.${name}`, ...args.map(sourceOf)].join(', ')})`;
}

/** Returns a Lua expression with this value. */
function sourceOf(value: LuaValue): string {
  if (value === undefined) return 'nil';
  if (value === JSON_NULL) return 'cjson.null';
  if (typeof value === 'function') return 'tostring';
  if (typeof value === 'string') return `"${Array.from(value, escaped).join('')}"`;
  if (typeof value === 'number') return sourceOfNumber(value);
  if (!(value instanceof LuaTable)) return String(value);
  const fields = value.array.map(sourceOf);
  for (const [key, field] of value.hash ?? []) fields.push(`[${sourceOf(key)}]=${sourceOf(field)}`);
  return `{${fields.join(',')}}`;
}

function escaped(letter: string): string {
  return `\\${letter.charCodeAt(0).toString().padStart(3, '0')}`;
}

function sourceOfNumber(n: number): string {
  if (Number.isNaN(n)) return '0/0';
  if (!Number.isFinite(n)) return n > 0 ? '1/0' : '-1/0';
  // Lua's compiler turns the constant -0 into 0 if it has seen 0 before.
  return Object.is(n, -0) ? "tonumber('-0')" : `${n}`;
}

/** Returns the result of the call in src/lua. */
export function answerOf(libraries: Record<Call['library'], LuaTable>, { library, name, args }: Call): string {
  const called = libraries[library].get(name) as LuaFunction;
  try {
    return ['true', ...all(called(...args)).map(textOf)].join(' ');
  } catch (error) {
    if (!(error instanceof LuaError)) throw error;
    // Functions that pcall calls have no name in error messages.
    const { value } = error;
    return `false ${textOf(typeof value === 'string' ? value.replace(/^(bad argument #\d+ to )'\w+'/, "$1'?'") : value)}`;
  }
}

function textOf(value: LuaValue): string {
  if (typeof value === 'string') return `${value.length}:${value}`;
  if (typeof value === 'number') return Number.isNaN(value) ? 'nan' : `n${bytesOf(value)}`;
  if (!(value instanceof LuaTable)) return typeof value === 'boolean' ? String(value) : typeName(value);
  const entries: string[] = [];
  const cursor = new TableCursor(value, undefined);
  while (cursor.advance()) entries.push(`${textOf(cursor.key)}=${textOf(cursor.value)}`);
  return `{${entries.sort().join(' ')}}`;
}

function bytesOf(n: number): string {
  const bytes = Buffer.alloc(8);
  bytes.writeDoubleBE(n);
  return bytes.toString('latin1');
}
