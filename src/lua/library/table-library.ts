/** The library `table`. None of its functions calls metamethods of the table itself. */
import { checkFunction, checkInt, checkTable, checkText, optionalInt } from '../runtime/arguments.ts';
import { joinedText, spend } from '../runtime/limits.ts';
import { callFromLibrary, LuaError } from '../runtime/lua-errors.ts';
import { first, type LuaResults, type LuaValue, NO_RESULTS, typeName } from '../runtime/lua-values.ts';
import { textOfNumber } from '../runtime/number-texts.ts';
import { LuaTable, TableCursor } from '../runtime/table.ts';
import { setFromLibrary } from './base-library.ts';
import { sort } from './table-sort.ts';

// ---- changes

function insert(table: LuaValue, position: LuaValue, value: LuaValue): LuaResults {
  const checked = checkTable(table, 1, 'insert', arguments.length);
  const end = checked.length() + 1;
  if (arguments.length === 2) setFromLibrary(checked, end, position);
  else if (arguments.length === 3) insertAt(checked, checkInt(position, 2, 'insert', 3), value, end);
  else throw new LuaError("wrong number of arguments to 'insert'", 1);
  return NO_RESULTS;
}

function insertAt(table: LuaTable, position: number, value: LuaValue, end: number): void {
  if (position > 0 && position < end && isPlain(table, end - 1) && value !== undefined) {
    return table.insert(position, value);
  }
  for (let i = end; i > position; i--) {
    spend(1);
    setFromLibrary(table, i, table.get(i - 1));
  }
  setFromLibrary(table, position, value);
}

function remove(table: LuaValue, position: LuaValue): LuaResults {
  const checked = checkTable(table, 1, 'remove', arguments.length);
  const end = checked.length();
  const from = optionalInt(position, end, 2, 'remove');
  if (from < 1 || from > end) return NO_RESULTS;
  const value = checked.get(from);
  if (from < end && isPlain(checked, end)) checked.remove(from);
  else {
    for (let i = from; i < end; i++) {
      spend(1);
      setFromLibrary(checked, i, checked.get(i + 1));
    }
    setFromLibrary(checked, end, undefined);
  }
  return value;
}

/**
 * Returns true if the table is writable and its array part has exactly `length` elements, so elements can be shifted
 * directly in the array.
 */
function isPlain(table: LuaTable, length: number): boolean {
  return table.array.length === length && !table.isReadonly;
}

function setn(table: LuaValue): never {
  checkTable(table, 1, 'setn', arguments.length);
  throw new LuaError("'setn' is obsolete", 1);
}

// ---- traversal

function foreach(table: LuaValue, f: LuaValue): LuaResults {
  const cursor = new TableCursor(checkTable(table, 1, 'foreach', arguments.length), undefined);
  const called = checkFunction(f, 2, 'foreach', arguments.length);
  while (cursor.advance()) {
    spend(1);
    const result = first(callFromLibrary(called, cursor.key, cursor.value));
    if (result !== undefined) return result;
  }
  return NO_RESULTS;
}

function foreachi(table: LuaValue, f: LuaValue): LuaResults {
  const checked = checkTable(table, 1, 'foreachi', arguments.length);
  const called = checkFunction(f, 2, 'foreachi', arguments.length);
  const length = checked.length();
  for (let i = 1; i <= length; i++) {
    spend(1);
    const result = first(callFromLibrary(called, i, checked.get(i)));
    if (result !== undefined) return result;
  }
  return NO_RESULTS;
}

function getn(table: LuaValue): number {
  return checkTable(table, 1, 'getn', arguments.length).length();
}

/** Returns the largest positive key. */
function maxn(table: LuaValue): number {
  const cursor = new TableCursor(checkTable(table, 1, 'maxn', arguments.length), undefined);
  let max = 0;
  while (cursor.advance()) {
    spend(1);
    if (typeof cursor.key === 'number' && cursor.key > max) max = cursor.key;
  }
  return max;
}

// ---- text

function concat(table: LuaValue, separator: LuaValue, from: LuaValue, to: LuaValue): string {
  const between = separator === undefined ? '' : checkText(separator, 2, 'concat', arguments.length);
  const checked = checkTable(table, 1, 'concat', arguments.length);
  const start = optionalInt(from, 1, 3, 'concat');
  const end = to === undefined ? checked.length() : checkInt(to, 4, 'concat', arguments.length);
  let text = '';
  for (let i = start; i <= end; i++) {
    const value = checked.get(i);
    const part = typeof value === 'string' ? value : textOfElement(value, i);
    text = i === start ? part : text + between + part;
    spend(1);
  }
  return joinedText(text);
}

function textOfElement(value: LuaValue, index: number): string {
  if (typeof value === 'number') return textOfNumber(value);
  throw new LuaError(`invalid value (${typeName(value)}) at index ${index} in table for 'concat'`, 1);
}

export const tableLibrary = LuaTable.of({ concat, foreach, foreachi, getn, insert, maxn, remove, setn, sort });
