/** The value types that are registered in this thread, indexed by type id. */

import type { RdbReader } from '../types/encodings/rdb-reader.ts';
import type { DataType } from './data-type.ts';
import { HASH_TYPE } from './data-types/hash-type.ts';
import { LIST_TYPE } from './data-types/list-type.ts';
import { SET_TYPE } from './data-types/set-type.ts';
import { SORTED_SET_TYPE } from './data-types/sorted-set-type.ts';
import { STREAM_TYPE } from './data-types/stream-type.ts';
import { TYPE_MASK, TYPE_STRING } from './entry.ts';
import { RDB_TYPE } from './rdb/rdb-types.ts';
import { throwUnknownRdbType } from './rdb/rdb-unknown.ts';

const byId: (DataType | undefined)[] = [];
const byModuleId = new Map<bigint, DataType>();
const byRdbType = new Map<number, DataType>();

/** The registered value types, indexed by type id. Unused ids are `undefined`. */
export const DATA_TYPES: readonly (DataType | undefined)[] = byId;

/**
 * Registers value types. Every thread that accesses values must register the same types before it opens a keyspace.
 * Throws if a type id is invalid, or if a type id or RDB type is already registered.
 */
export function addDataTypes(types: readonly DataType[]): void {
  for (const type of types) {
    const { id, name, rdbTypes } = type;
    if (!(id > TYPE_STRING && id <= TYPE_MASK) || byId[id] !== undefined)
      throw new Error(`${name} cannot have the id ${id}: it is out of range or already registered`);
    const taken = rdbTypes.find((one) => one === RDB_TYPE.string || byRdbType.has(one));
    if (taken !== undefined) throw new Error(`${name} cannot have the RDB type ${taken}: it is already registered`);
    for (const one of moduleIdsOf(type)) byModuleId.set(one, type);
    byId[id] = type;
    for (const one of rdbTypes) byRdbType.set(one, type);
  }
}

/** Returns the ids of all Redis module value formats that the type can read. */
export function moduleIdsOf({ moduleId, otherModuleIds = [] }: DataType): bigint[] {
  return moduleId === undefined ? [] : [moduleId, ...otherModuleIds];
}

const CORE_TYPES = [LIST_TYPE, SET_TYPE, SORTED_SET_TYPE, HASH_TYPE, STREAM_TYPE];
addDataTypes(CORE_TYPES);

/** Returns the names of the types that features have added. */
export function featureTypeNames(): string[] {
  return byId.filter((type) => !CORE_TYPES.includes(type!)).map((type) => type!.name);
}

/** Returns the DataType for the type id of a non-string entry. Throws if the id is not registered. */
export function dataTypeOf(id: number): DataType {
  const type = byId[id];
  if (type === undefined) throw new Error(`there is no type of values with the id ${id}`);
  return type;
}

/** Returns the reply of the command TYPE for an entry's type. */
export function typeName(id: number): string {
  return id === TYPE_STRING ? 'string' : dataTypeOf(id).name;
}

/**
 * Returns the DataType that reads the non-string RDB type `rdbType`. If none is registered, throws an UnknownRdbError
 * whose message advises the user.
 */
export function dataTypeForRdbType(rdbType: number, from: RdbReader): DataType {
  return readerOf(rdbType, from) ?? throwUnknownRdbType(rdbType, from);
}

/**
 * Looks up the DataType for an RDB type. All module values share one RDB type and begin with their module id, which is
 * peeked without advancing `from`.
 */
function readerOf(rdbType: number, from: RdbReader): DataType | undefined {
  if (rdbType !== RDB_TYPE.moduleValue) return byRdbType.get(rdbType);
  return byModuleId.get(from.peekBigLength());
}

/** Returns true if a registered type can read the value at `from`, whose RDB type is `rdbType`. */
export function isKnownRdbType(rdbType: number, from: RdbReader): boolean {
  return rdbType === RDB_TYPE.string || readerOf(rdbType, from) !== undefined;
}

/** Advances `from` past a value of any supported RDB type. */
export function skipRdbValue(rdbType: number, from: RdbReader): void {
  if (rdbType === RDB_TYPE.string) from.skipString();
  else dataTypeForRdbType(rdbType, from).skip(rdbType, from);
}
