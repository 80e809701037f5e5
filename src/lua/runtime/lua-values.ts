/**
 * Lua values are represented by JavaScript values:
 *
 *   nil        undefined                       table      LuaTable
 *   boolean    boolean                         function   function
 *   number     number                          thread     Coroutine
 *   string     string, one character per byte  userdata   LightUserdata
 *
 * A function returns a single result as a bare value, and any other number of results as an array. This is unambiguous
 * because no Lua value is an array. Arrays of results and of varargs are shared and must not be modified.
 */
import type { Coroutine } from './coroutine.ts';
import { LuaTable } from './table.ts';

/** The only kind of userdata that Redis scripts can encounter: cjson.null. */
export class LightUserdata {
  readonly address: number;

  constructor(address: number) {
    this.address = address;
  }
}

export type LuaFunction = (...args: LuaValue[]) => LuaResults;
export type LuaValue = undefined | boolean | number | string | LuaTable | LuaFunction | Coroutine | LightUserdata;
export type LuaResults = LuaValue | readonly LuaValue[];

/** The return value of a function that has no results. */
export const NO_RESULTS: readonly LuaValue[] = Object.freeze([]);

/** Returns the first result, or nil. */
export function first(results: LuaResults): LuaValue {
  return Array.isArray(results) ? results[0] : (results as LuaValue);
}

/** Returns all results as an array. */
export function all(results: LuaResults): readonly LuaValue[] {
  return Array.isArray(results) ? results : [results as LuaValue];
}

/** Returns true if a value is truthy in Lua, where only nil and false are falsy. */
export function isTrue(value: LuaValue): boolean {
  return value !== undefined && value !== false;
}

/** Returns the name of a value's type, as `type` does. */
export function typeName(value: LuaValue): string {
  if (value === undefined) return 'nil';
  if (typeof value !== 'object') return typeof value;
  if (value instanceof LuaTable) return 'table';
  return value instanceof LightUserdata ? 'userdata' : 'thread';
}
