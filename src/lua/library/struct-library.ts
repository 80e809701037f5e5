/** The library struct. A C long has 8 bytes. */
import { badArgument, checkInteger, checkNumber, checkText } from '../runtime/arguments.ts';
import { LuaError } from '../runtime/lua-errors.ts';
import type { LuaResults, LuaValue } from '../runtime/lua-values.ts';
import {
  doubleOf,
  floatBits,
  floatOf,
  highWord,
  integerHigh,
  integerLow,
  lowWord,
  signed,
  unsigned,
} from '../runtime/number-bits.ts';
import { numberOf } from '../runtime/number-texts.ts';
import { LuaTable } from '../runtime/table.ts';
import { finishText, forgetText, reserve, startText, writeByte, writeText, written } from './byte-writer.ts';
import { StructFormat } from './struct-format.ts';

const MAX_RESULTS = 8000;
const MAX_SIGNED = 2 ** 63;
const TOO_SHORT = 'data string too short';

export const structLibrary = LuaTable.of({
  pack(text: LuaValue, ...values: LuaValue[]) {
    const format = new StructFormat(checkText(text, 1, 'pack', arguments.length), 'pack');
    startText();
    try {
      packAll(format, values);
      return finishText();
    } catch (thrown) {
      forgetText();
      throw thrown;
    }
  },

  unpack(text: LuaValue, source: LuaValue, offset: LuaValue) {
    const given = arguments.length;
    const format = new StructFormat(checkText(text, 1, 'unpack', given), 'unpack');
    const data = checkText(source, 2, 'unpack', given);
    const start = offset === undefined ? 1 : checkInteger(offset, 3, 'unpack', given);
    if (start === 0) badArgument(3, 'unpack', 'offset must be 1 or greater');
    return unpackAll(format, data, start - 1, MAX_RESULTS - given);
  },

  size(text: LuaValue) {
    const format = new StructFormat(checkText(text, 1, 'size', arguments.length), 'size');
    let position = 0;
    while (format.next()) {
      const { option, size } = format;
      position += format.padding(position) + size;
      if (option === 's' || (option === 'c' && size === 0)) {
        badArgument(1, 'size', `option '${option === 's' ? 's' : 'c0'}' has no fixed size`);
      }
      if (!/[\da-z]/i.test(option)) format.control();
    }
    return position;
  },
});

function packAll(format: StructFormat, values: readonly LuaValue[]): void {
  // There is a nil after the arguments, so none is missing.
  const given = values.length + 2;
  let number = 2;
  let position = 0;
  while (format.next()) {
    const { option, size } = format;
    const padding = format.padding(position);
    for (let i = 0; i < padding; i++) writeByte(0);
    position += padding + size;
    const value = values[number - 2];
    if (format.isInteger) {
      const n = wholeNumber(checkNumber(value, number++, 'pack', given));
      writeWords(integerHigh(n), integerLow(n), size, format.isBigEndian);
    } else if (option === 'f') {
      writeWords(0, floatBits(checkNumber(value, number++, 'pack', given)), size, format.isBigEndian);
    } else if (option === 'd') {
      const n = checkNumber(value, number++, 'pack', given);
      writeWords(highWord(n), lowWord(n), size, format.isBigEndian);
    } else if (option === 'x') writeByte(0);
    else if (option === 'c' || option === 's') {
      const packed = checkText(value, number++, 'pack', given);
      // The original library names the argument after it.
      if (packed.length < size) badArgument(number, 'pack', 'string too short');
      writeText(size === 0 ? packed : packed.substring(0, size));
      if (size === 0) position += packed.length;
      if (option === 's') {
        writeByte(0);
        position++;
      }
    } else format.control();
  }
}

/** Returns the 64-bit integer that C makes of a number on x86-64. */
function wholeNumber(n: number): number {
  if (Number.isNaN(n) || n < -MAX_SIGNED) return -MAX_SIGNED;
  return n < 2 * MAX_SIGNED ? Math.trunc(n) : 0;
}

/** Writes the lowest bytes of an integer; those after the eighth are 0. */
function writeWords(high: number, low: number, size: number, isBigEndian: boolean): void {
  const start = reserve(size);
  for (let i = 0; i < size; i++) {
    const byte = i < 4 ? low >>> (i * 8) : i < 8 ? high >>> (i * 8 - 32) : 0;
    written.bytes[isBigEndian ? start + size - 1 - i : start + i] = byte;
  }
  written.used = start + size;
}

/** Returns the values and then the next position. A negative `start` is far beyond the end, as in C. */
function unpackAll(format: StructFormat, data: string, start: number, max: number): LuaResults {
  const results: LuaValue[] = [];
  let position = start;
  while (format.next()) {
    const { option, isBigEndian } = format;
    let { size } = format;
    position += format.padding(position);
    if (position < 0 || position > data.length - size) badArgument(2, 'unpack', TOO_SHORT);
    if (results.length + 2 > max) throw new LuaError('stack overflow (too many results)', 1);
    if (format.isInteger) results.push(integerAt(data, position, size, isBigEndian, option >= 'a'));
    else if (option === 'f') results.push(floatOf(wordAt(data, position, 4, isBigEndian, 0)));
    else if (option === 'd') {
      results.push(doubleOf(wordAt(data, position, 8, isBigEndian, 4), wordAt(data, position, 8, isBigEndian, 0)));
    } else if (option === 'c') {
      if (size === 0) size = sizeBefore(results, data.length - position);
      results.push(data.substring(position, position + size));
    } else if (option === 's') {
      const end = data.indexOf('\0', position);
      if (end < 0) throw new LuaError('unfinished string in data', 1);
      results.push(data.substring(position, end));
      size = end + 1 - position;
    } else if (option !== 'x') format.control();
    position += size;
  }
  results.push(position + 1);
  return results;
}

/** Removes the last result and returns it as the size of a string. */
function sizeBefore(results: LuaValue[], max: number): number {
  const n = numberOf(results.at(-1));
  if (n === undefined) throw new LuaError("format 'c0' needs a previous size", 1);
  const size = wholeNumber(n);
  if (size < 0 || size > max) badArgument(2, 'unpack', TOO_SHORT);
  results.pop();
  return size;
}

/** Returns four bytes of an integer from its byte `index` on, counted from the lowest. */
function wordAt(data: string, start: number, size: number, isBigEndian: boolean, index: number): number {
  let word = 0;
  for (let i = Math.min(index + 4, size) - 1; i >= index; i--) {
    word = (word << 8) | data.charCodeAt(isBigEndian ? start + size - 1 - i : start + i);
  }
  return word;
}

/** Reads an integer. Only its lowest 8 bytes count. */
function integerAt(data: string, start: number, size: number, isBigEndian: boolean, isSigned: boolean): number {
  let low = wordAt(data, start, size, isBigEndian, 0);
  let high = wordAt(data, start, size, isBigEndian, 4);
  if (!isSigned) return unsigned(high, low);
  // An x86-64 shift uses the lowest 6 bits of the count, so integers of more than 8 bytes have their sign somewhere
  // below.
  const sign = (size * 8 - 1) & 63;
  const highMask = sign < 32 ? -1 : -1 << (sign - 32);
  const lowMask = sign < 32 ? -1 << sign : 0;
  if ((high & highMask) !== 0 || (low & lowMask) !== 0) {
    high |= highMask;
    low |= lowMask;
  }
  return signed(high, low);
}
