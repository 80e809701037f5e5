/** Writes MessagePack. */

import { spend } from '../../runtime/limits.ts';
import type { LuaValue } from '../../runtime/lua-values.ts';
import { floatBits, highWord, integerHigh, integerLow, lowWord } from '../../runtime/number-bits.ts';
import { LuaTable } from '../../runtime/table.ts';
import { reserve, writeByte, writeText, written } from '../byte-writer.ts';

/** Tables that are nested more deeply than this are encoded as nil. */
const MAX_DEPTH = 16;
const MAX_INT = 2 ** 31 - 1;

/** Writes a value. `depth` is the number of tables around it. */
export function packValue(value: LuaValue, depth: number): void {
  if (typeof value === 'string') packString(value);
  else if (typeof value === 'number') packNumber(value);
  else if (typeof value === 'boolean') writeByte(value ? 0xc3 : 0xc2);
  else if (value instanceof LuaTable && depth < MAX_DEPTH) packTable(value, depth + 1);
  else writeByte(0xc0);
}

function packString(text: string): void {
  const { length } = text;
  if (length < 32) writeByte(0xa0 | length);
  else if (length <= 0xff) writeInteger(0xd9, length, 1);
  else packLength(length, 0xda);
  writeText(text);
}

/**
 * Writes a type byte and a length. `type` is the MessagePack code for a 16-bit length, and `type + 1` the code for a
 * 32-bit length.
 */
function packLength(length: number, type: number): void {
  if (length <= 0xffff) writeInteger(type, length, 2);
  else writeInteger(type + 1, length, 4);
}

function writeInteger(type: number, n: number, size: number): void {
  const start = reserve(1 + size);
  const { bytes } = written;
  bytes[start] = type;
  for (let to = start + size, rest = n; to > start; to--, rest >>= 8) bytes[to] = rest;
  written.used = start + 1 + size;
}

function packNumber(n: number): void {
  if (n === (n | 0)) return n >= 0 ? packUnsigned(n) : packNegative(n);
  if (Math.floor(n) === n && n >= -(2 ** 63) && n < 2 ** 63) {
    if (n >= 0 && n < 2 ** 32) return writeInteger(0xce, n | 0, 4);
    return writeHalves(n > 0 ? 0xcf : 0xd3, integerHigh(n), integerLow(n));
  }
  if (Math.fround(n) === n) return writeInteger(0xca, floatBits(n) | 0, 4);
  writeHalves(0xcb, highWord(n), lowWord(n));
}

function packUnsigned(n: number): void {
  if (n < 0x80) writeByte(n);
  else if (n <= 0xff) writeInteger(0xcc, n, 1);
  else if (n <= 0xffff) writeInteger(0xcd, n, 2);
  else writeInteger(0xce, n, 4);
}

function packNegative(n: number): void {
  if (n >= -32) writeByte(n & 0xff);
  else if (n >= -0x80) writeInteger(0xd0, n, 1);
  else if (n >= -0x8000) writeInteger(0xd1, n, 2);
  else writeInteger(0xd2, n, 4);
}

function writeHalves(type: number, high: number, low: number): void {
  const start = reserve(9);
  const { bytes } = written;
  bytes[start] = type;
  for (let i = 0; i < 4; i++) {
    bytes[start + 4 - i] = high >>> (i * 8);
    bytes[start + 8 - i] = low >>> (i * 8);
  }
  written.used = start + 9;
}

function packTable(table: LuaTable, depth: number): void {
  const { array, hash } = table;
  spend(array.length);
  let count = 0;
  let max = 0;
  for (let i = 0; i < array.length; i++) {
    if (array[i] === undefined) continue;
    count++;
    max = i + 1;
  }
  if (count === array.length && (hash === null || hash.size === 0)) {
    packCount(count, 0x90, 0xdc);
    for (let i = 0; i < count; i++) packValue(array[i], depth);
    return;
  }
  let isArray = true;
  if (hash !== null) {
    spend(hash.size);
    for (const [key, value] of hash) {
      if (value === undefined) continue;
      count++;
      if (typeof key === 'number' && key > 0 && key <= MAX_INT && Number.isInteger(key)) max = Math.max(max, key);
      else isArray = false;
    }
  }
  if (isArray && max === count) {
    packCount(count, 0x90, 0xdc);
    for (let key = 1; key <= count; key++) packValue(table.get(key), depth);
  } else packMap(table, count, depth);
}

function packCount(count: number, short: number, long: number): void {
  if (count <= 15) writeByte(short | count);
  else packLength(count, long);
}

function packMap(table: LuaTable, count: number, depth: number): void {
  packCount(count, 0x80, 0xde);
  const { array, hash } = table;
  for (let i = 0; i < array.length; i++) {
    if (array[i] === undefined) continue;
    packNumber(i + 1);
    packValue(array[i], depth);
  }
  if (hash === null) return;
  for (const [key, value] of hash) {
    if (value === undefined) continue;
    packValue(key, depth);
    packValue(value, depth);
  }
}
