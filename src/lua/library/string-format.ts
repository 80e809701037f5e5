/** Implements string.format. */
import { badArgument, checkNumber, checkText } from '../runtime/arguments.ts';
import { allocate, allocateText, joinedText, spend } from '../runtime/limits.ts';
import { LuaError } from '../runtime/lua-errors.ts';
import type { LuaValue } from '../runtime/lua-values.ts';
import { type Conversion, formatFloat, formatSigned, formatUnsigned, padded } from './number-format.ts';
import { ParseCache } from './parse-cache.ts';
import { convertInSegments } from './segmented-conversion.ts';

/**
 * One segment of a format string: literal text followed by a conversion. Lua parses conversions one at a time, so
 * `error` is raised only after all earlier conversions have succeeded.
 */
interface FormatItem {
  /** The literal text before the conversion. */
  text: string;
  /** The conversion, or null at the end of the format. */
  conversion: Conversion | null;
  /** True if the conversion has no flags, width or precision. */
  isPlain: boolean;
  error: string;
}

const CONVERSION = /([-+ #0]*)(\d{0,2})(?:\.(\d{0,2}))?(\d?)/y;
const MAX_FLAGS = 5;
const ITEM_BYTES = 150;
const ITEM_STEPS = 50;
/**
 * As in Lua, %s without a precision copies a string of at least this length whole, instead of truncating it at a NUL
 * byte.
 */
const LONG_TEXT = 100;

const formats = new ParseCache(parseFormat);

function parseFormat(format: string): FormatItem[] {
  const items: FormatItem[] = [];
  let text = '';
  let start = 0;
  spend(format.length);
  for (;;) {
    const mark = format.indexOf('%', start);
    text += format.slice(start, mark < 0 ? format.length : mark);
    spend(ITEM_STEPS);
    allocate(ITEM_BYTES);
    if (mark < 0) {
      items.push({ text, conversion: null, isPlain: false, error: '' });
      return items;
    }
    if (format[mark + 1] === '%') {
      text += '%';
      start = mark + 2;
      continue;
    }
    const item = parseItem(format, mark + 1, text);
    items.push(item);
    if (item.error !== '') return items;
    text = '';
    start = CONVERSION.lastIndex + 1;
  }
}

function parseItem(format: string, start: number, text: string): FormatItem {
  CONVERSION.lastIndex = start;
  const [all, flags, width, precision, more] = CONVERSION.exec(format)!;
  const letter = format[start + all.length] ?? '';
  const conversion: Conversion = {
    letter,
    isLeft: flags!.includes('-'),
    hasPlus: flags!.includes('+'),
    hasSpace: flags!.includes(' '),
    isAlternate: flags!.includes('#'),
    hasZeros: flags!.includes('0'),
    width: Number(width),
    precision: precision === undefined ? -1 : Number(precision),
  };
  let error = '';
  if (flags!.length > MAX_FLAGS) error = 'invalid format (repeated flags)';
  else if (more !== '') error = 'invalid format (width or precision too long)';
  else if (letter === '' || !'cdiouxXeEfgGqs'.includes(letter)) {
    error = `invalid option '%${letter === '\0' ? '' : letter}' to 'format'`;
  }
  return { text, conversion, isPlain: all === '', error };
}

/**
 * Implements string.format. Throws LuaError for an invalid conversion, a missing argument or an argument of the wrong
 * type.
 */
export function format(formatText: LuaValue, ...values: LuaValue[]): string {
  const items = formats.get(checkText(formatText, 1, 'format', arguments.length));
  let result = '';
  for (let i = 0; ; i++) {
    const item = items[i]!;
    result += item.text;
    if (item.conversion === null) break;
    if (i >= values.length) badArgument(i + 2, 'format', 'no value');
    if (item.error !== '') throw new LuaError(item.error, 1);
    const value = values[i];
    if (item.isPlain && typeof value === 'number' && value === (value | 0) && item.conversion.letter === 'd') {
      result += value;
    } else {
      const text = formatValue(item.conversion, value, i + 2);
      allocateText(result.length + text.length, text.length);
      result += text;
    }
  }
  return joinedText(result);
}

function formatValue(conversion: Conversion, value: LuaValue, number: number): string {
  switch (conversion.letter) {
    case 's':
      return formatText(conversion, checkText(value, number, 'format', number));
    case 'q':
      return quoted(checkText(value, number, 'format', number));
  }
  const n = checkNumber(value, number, 'format', number);
  switch (conversion.letter) {
    case 'd':
    case 'i':
      return formatSigned(conversion, n);
    case 'o':
    case 'u':
    case 'x':
    case 'X':
      return formatUnsigned(conversion, n);
    case 'c':
      return formatCharacter(conversion, n);
    default:
      return formatFloat(conversion, n);
  }
}

function formatText(conversion: Conversion, text: string): string {
  const { precision, width } = conversion;
  if (precision < 0 && text.length >= LONG_TEXT) return text;
  const end = text.indexOf('\0');
  if (end >= 0) text = text.slice(0, end);
  if (precision >= 0) text = text.slice(0, precision);
  return text.length < width ? padded(conversion, text) : text;
}

/** Formats %c. Lua treats the result as a C string, so the character 0 truncates it. */
function formatCharacter(conversion: Conversion, n: number): string {
  // In C, casting an out-of-range number to 32 bits yields -2^31, whose low byte is 0.
  const byte = Math.trunc(n) === (n | 0) ? n & 0xff : 0;
  const text = padded(conversion, String.fromCharCode(byte));
  return byte === 0 ? text.slice(0, text.indexOf('\0')) : text;
}

const QUOTES: Readonly<Record<string, string>> = { '\r': '\\r', '\0': '\\000' };

const quotePiece = (piece: string) =>
  piece.replace(/["\\\n\r\0]/g, (character) => QUOTES[character] ?? `\\${character}`);

/** Quotes a string so that Lua can read it back (%q). */
function quoted(text: string): string {
  return `"${convertInSegments(text, quotePiece)}"`;
}
