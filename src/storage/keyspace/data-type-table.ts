/** The types of values that this thread knows. */

import type { RdbReader } from '../types/encodings/rdb-reader.ts';
import type { DataType } from './data-type.ts';
import { HASH_TYPE } from './data-types/hash-type.ts';
import { LIST_TYPE } from './data-types/list-type.ts';
import { SET_TYPE } from './data-types/set-type.ts';
import { SORTED_SET_TYPE } from './data-types/sorted-set-type.ts';
import { STREAM_TYPE } from './data-types/stream-type.ts';
import { TYPE_MASK, TYPE_STRING } from './entry.ts';
import { RDB_TYPE } from './rdb/rdb-types.ts';
import { refuseRdbType } from './rdb/rdb-unknown.ts';

const byId: (DataType | undefined)[] = [];
const byModuleId = new Map<bigint, DataType>();
const byRdbType = new Map<number, DataType>();

/** The types by their ids, with gaps. */
export const DATA_TYPES: readonly (DataType | undefined)[] = byId;

/** Registers types. Every thread that uses values must have added the same ones before it opens a keyspace. */
export function addDataTypes(types: readonly DataType[]): void {
  for (const type of types) {
    const { id, name, rdbTypes } = type;
    if (!(id > TYPE_STRING && id <= TYPE_MASK) || byId[id] !== undefined)
      throw new Error(`${name} cannot have the id ${id}`);
    const taken = rdbTypes.find((one) => one === RDB_TYPE.string || byRdbType.has(one));
    if (taken !== undefined) throw new Error(`${name} cannot have the RDB type ${taken}`);
    for (const one of moduleIdsOf(type)) byModuleId.set(one, type);
    byId[id] = type;
    for (const one of rdbTypes) byRdbType.set(one, type);
  }
}

/** Returns the ids of all forms of a module's value that the type reads. */
export function moduleIdsOf({ moduleId, otherModuleIds = [] }: DataType): bigint[] {
  return moduleId === undefined ? [] : [moduleId, ...otherModuleIds];
}

const CORE_TYPES = [LIST_TYPE, SET_TYPE, SORTED_SET_TYPE, HASH_TYPE, STREAM_TYPE];
addDataTypes(CORE_TYPES);

/** Returns the names of the types that features have added. */
export function featureTypeNames(): string[] {
  return byId.filter((type) => !CORE_TYPES.includes(type!)).map((type) => type!.name);
}

/** Returns the type of an entry that is no string. Throws if there is none. */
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
 * Returns the type that reads this form, which is not that of strings. Throws UnknownRdbError with advice if there is
 * none.
 */
export function dataTypeReading(rdbType: number, from: RdbReader): DataType {
  return readerOf(rdbType, from) ?? refuseRdbType(rdbType, from);
}

/** The values of all modules have one form, and begin with the id of their type. `from` stays before it. */
function readerOf(rdbType: number, from: RdbReader): DataType | undefined {
  if (rdbType !== RDB_TYPE.moduleValue) return byRdbType.get(rdbType);
  return byModuleId.get(from.peekBigLength());
}

/** Returns true if the value at `from`, which has this form, can be read. */
export function isKnownRdbType(rdbType: number, from: RdbReader): boolean {
  return rdbType === RDB_TYPE.string || readerOf(rdbType, from) !== undefined;
}

/** Moves `from` behind a value of any form. */
export function skipRdbValue(rdbType: number, from: RdbReader): void {
  if (rdbType === RDB_TYPE.string) from.skipString();
  else dataTypeReading(rdbType, from).skip(rdbType, from);
}
