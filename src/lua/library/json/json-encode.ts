/** Implements cjson.encode. */

import { COLON, COMMA } from '../../../resp/ascii.ts';
import { spend } from '../../runtime/limits.ts';
import { LightUserdata, type LuaValue, typeName } from '../../runtime/lua-values.ts';
import { generalDigits } from '../../runtime/number-digits.ts';
import { textOfNumber } from '../../runtime/number-texts.ts';
import { LuaTable } from '../../runtime/table.ts';
import { discardText, finishText, startText, writeByte, writeText } from '../byte-writer.ts';
import { NestedError, withLocation } from '../nested-error.ts';
import { ARRAY_MARK, type JsonSettings, STACK_SLOTS, toInt } from './json-settings.ts';
import { writeInteger, writeString } from './json-writer.ts';

const DEFAULT_PRECISION = 14;
/** %.14g writes larger numbers with an exponent. */
const MAX_PLAIN = 1e14;

/** Returns the JSON text in latin1, or throws a Lua error. It uses the shared writer (byte-writer.ts). */
export function encodeJson(value: LuaValue, settings: JsonSettings): string {
  startText();
  try {
    write(value, settings, 0, 1);
    return finishText();
  } catch (thrown) {
    discardText();
    throw withLocation(thrown);
  }
}

/**
 * Writes a value. `slots` is the number of slots that cjson would be using on Lua's C stack: one per enclosing table,
 * plus one per object key.
 */
function write(value: LuaValue, settings: JsonSettings, depth: number, slots: number): void {
  if (typeof value === 'string') writeString(value);
  else if (typeof value === 'number') writeNumber(value, settings);
  else if (value instanceof LuaTable) writeTable(value, settings, depth + 1, slots);
  else if (value === true) writeText('true');
  else if (value === false) writeText('false');
  else if (value === undefined || (value instanceof LightUserdata && value.address === 0)) writeText('null');
  else cannot(value, 'type not supported');
}

function cannot(value: LuaValue, reason: string): never {
  throw new NestedError(`Cannot serialise ${typeName(value)}: ${reason}`);
}

function writeNumber(n: number, settings: JsonSettings): void {
  if (n > -MAX_PLAIN && n < MAX_PLAIN && Math.floor(n) === n && settings.precision === DEFAULT_PRECISION) {
    return n === 0 && 1 / n < 0 ? writeText('-0') : writeInteger(n);
  }
  if (!Number.isFinite(n) && settings.encodeInvalid !== true) {
    if (settings.encodeInvalid === false) cannot(n, 'must not be NaN or Inf');
    return writeText('null');
  }
  if (Number.isNaN(n)) return writeText('nan');
  if (settings.precision === DEFAULT_PRECISION || !Number.isFinite(n)) return writeText(textOfNumber(n));
  writeText((n < 0 || Object.is(n, -0) ? '-' : '') + generalDigits(Math.abs(n), settings.precision));
}

function writeTable(table: LuaTable, settings: JsonSettings, depth: number, slots: number): void {
  if (depth > settings.encodeDepth || slots + 3 > STACK_SLOTS) {
    throw new NestedError(`Cannot serialise, excessive nesting (${depth})`);
  }
  const mark = table.metatable?.field(ARRAY_MARK);
  if (mark !== undefined && mark !== false) return writeArray(table, table.length(), settings, depth, slots + 1);
  const length = arrayLength(table, settings);
  if (length > 0) writeArray(table, length, settings, depth, slots + 1);
  else writeObject(table, settings, depth, slots + 2);
}

/**
 * Returns the largest key if all keys are positive integers. Returns 0 or less if the table must be encoded as an
 * object.
 */
function arrayLength(table: LuaTable, settings: JsonSettings): number {
  const { array, hash } = table;
  let max = 0;
  let found = 0;
  spend(array.length);
  for (let i = 0; i < array.length; i++) {
    if (array[i] === undefined) continue;
    max = i + 1;
    found++;
  }
  if (hash !== null) {
    for (const [key, value] of hash) {
      if (value === undefined) continue;
      if (typeof key !== 'number' || key < 1 || !Number.isInteger(key)) return -1;
      if (key > max) max = toInt(key);
      found++;
    }
    spend(hash.size);
  }
  const { sparseRatio } = settings;
  if (sparseRatio > 0 && max > Math.imul(found, sparseRatio) && max > settings.safeLength) {
    if (!settings.sparseAsObject) cannot(table, 'excessively sparse array');
    return -1;
  }
  return max;
}

function writeArray(table: LuaTable, length: number, settings: JsonSettings, depth: number, slots: number): void {
  writeByte(0x5b);
  for (let key = 1; key <= length; key++) {
    if (key > 1) writeByte(COMMA);
    write(table.get(key), settings, depth, slots);
  }
  writeByte(0x5d);
}

function writeObject(table: LuaTable, settings: JsonSettings, depth: number, slots: number): void {
  const { array, hash } = table;
  let isFirst = true;
  writeByte(0x7b);
  for (let i = 0; i < array.length; i++) {
    const value = array[i];
    if (value === undefined) continue;
    if (isFirst) isFirst = false;
    else writeByte(COMMA);
    writeKey(i + 1, settings);
    write(value, settings, depth, slots);
  }
  if (hash !== null) {
    for (const [key, value] of hash) {
      if (value === undefined) continue;
      if (isFirst) isFirst = false;
      else writeByte(COMMA);
      writeKey(key, settings);
      write(value, settings, depth, slots);
    }
  }
  writeByte(0x7d);
}

function writeKey(key: LuaValue, settings: JsonSettings): void {
  if (typeof key === 'string') writeString(key);
  else if (typeof key === 'number') {
    writeByte(0x22);
    writeNumber(key, settings);
    writeByte(0x22);
  } else cannot(key, 'table key must be a number or string');
  writeByte(COLON);
}
