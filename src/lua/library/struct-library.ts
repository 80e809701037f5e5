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
import { discardText, finishText, reserve, startText, writeByte, writeText, written } from './byte-writer.ts';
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
      discardText();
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
  // The C library pushes a nil after the arguments, so a missing argument is reported as nil instead of "no value".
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
      // The C library reports the number of the following argument, so use the already incremented `number`.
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

/** Converts a number to a 64-bit integer as a C cast does on x86-64. */
function wholeNumber(n: number): number {
  if (Number.isNaN(n) || n < -MAX_SIGNED) return -MAX_SIGNED;
  return n < 2 * MAX_SIGNED ? Math.trunc(n) : 0;
}

/** Writes the low `size` bytes of a 64-bit integer. Bytes beyond the eighth are 0. */
function writeWords(high: number, low: number, size: number, isBigEndian: boolean): void {
  const start = reserve(size);
  for (let i = 0; i < size; i++) {
    const byte = i < 4 ? low >>> (i * 8) : i < 8 ? high >>> (i * 8 - 32) : 0;
    written.bytes[isBigEndian ? start + size - 1 - i : start + i] = byte;
  }
  written.used = start + size;
}

/**
 * Returns the unpacked values, followed by the next position. A negative `start` is out of range, as it is for C's
 * unsigned offsets.
 */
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

/** Pops the previous result and returns it as the string length for the option `c0`. */
function sizeBefore(results: LuaValue[], max: number): number {
  const n = numberOf(results.at(-1));
  if (n === undefined) throw new LuaError("format 'c0' needs a previous size", 1);
  const size = wholeNumber(n);
  if (size < 0 || size > max) badArgument(2, 'unpack', TOO_SHORT);
  results.pop();
  return size;
}

/** Returns up to four bytes of a packed integer, starting at byte `index`, where 0 is the least significant byte. */
function wordAt(data: string, start: number, size: number, isBigEndian: boolean, index: number): number {
  let word = 0;
  for (let i = Math.min(index + 4, size) - 1; i >= index; i--) {
    word = (word << 8) | data.charCodeAt(isBigEndian ? start + size - 1 - i : start + i);
  }
  return word;
}

/** Reads a packed integer. Only its 8 least significant bytes are used. */
function integerAt(data: string, start: number, size: number, isBigEndian: boolean, isSigned: boolean): number {
  let low = wordAt(data, start, size, isBigEndian, 0);
  let high = wordAt(data, start, size, isBigEndian, 4);
  if (!isSigned) return unsigned(high, low);
  // Sign-extend as the C library does. An x86-64 shift uses only the low 6 bits of the count, so for integers wider
  // than 8 bytes the position of the sign bit wraps around.
  const sign = (size * 8 - 1) & 63;
  const highMask = sign < 32 ? -1 : -1 << (sign - 32);
  const lowMask = sign < 32 ? -1 << sign : 0;
  if ((high & highMask) !== 0 || (low & lowMask) !== 0) {
    high |= highMask;
    low |= lowMask;
  }
  return signed(high, low);
}
