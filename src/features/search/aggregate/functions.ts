/**
 * The built-in expression functions that evaluate all their arguments. The lazily evaluated `exists` and `case` are in
 * expression.ts.
 */

import { newArray } from '../../../../native-free-shm/available-memory.ts';
import { RealDate } from '../../../env/real-time.ts';
import { distanceMeters } from '../../../storage/types/geo/geo-hash.ts';
import { SearchError } from '../search-error.ts';
import { decodeUtf8, encodeUtf8 } from '../utf8-text.ts';
import { asNumber, asText, ENTRY_BYTES, isList, type Value } from './row-values.ts';
import { dayOfYear, formatTime, ISO_FORMAT, parseTime } from './time-texts.ts';

/** The maximum length of the result of `format`. */
const MAX_FORMATTED_BYTES = 2 ** 20;
/** The maximum number of elements that `split` returns. */
const MAX_PARTS = 1024;
/** The work charged per element of `split`, each of which may be copied. */
const WORK_PER_PART = 512;
/**
 * The work charged per byte: for changing the case of a non-ASCII string, and for a format string, which may contain
 * many directives.
 */
const WORK_PER_BYTE = { unicodeCase: 12, format: 64, timeFormat: 512 } as const;

export type ExpressionFunction = readonly [
  minArguments: number,
  maxArguments: number,
  run: (...args: Value[]) => Value,
  /** Returns the extra work of a call that can cost more than reading its arguments. It is charged before the call. */
  workOf?: (...args: Value[]) => number,
];

/**
 * Returns text[start, end). A V8 sliced string keeps its whole parent alive while the budget counts only the slice, so
 * a slice that is much shorter than its parent is copied.
 */
function substringOf(text: string, start: number, end: number): string {
  const part = text.slice(start, end);
  return text.length - part.length > ENTRY_BYTES ? Buffer.from(part, 'latin1').toString('latin1') : part;
}

function ofNumber(run: (n: number) => number): ExpressionFunction {
  return [1, 1, (value) => run(asNumber(value) ?? Number.NaN)];
}

function dateOf(value: Value): Date | null {
  const date = new RealDate(Math.floor(asNumber(value) ?? Number.NaN) * 1000);
  return Number.isNaN(date.getTime()) ? null : date;
}

function ofDate(run: (date: Date) => number): ExpressionFunction {
  return [1, 1, (value) => mapNull(dateOf(value), run)];
}

function mapNull<From>(value: From | null, run: (value: From) => Value): Value {
  return value === null ? null : run(value);
}

const roundedTo = (seconds: number) => ofDate((date) => Math.floor(date.getTime() / 1000 / seconds) * seconds);

/**
 * Builds `upper` or `lower` from a case conversion. In a string that is not valid UTF-8, only ASCII letters are
 * converted.
 */
function changingCase(change: (text: string) => string): ExpressionFunction {
  const ascii = Uint8Array.from({ length: 128 }, (_, byte) => change(String.fromCharCode(byte)).charCodeAt(0));
  const run = (value: Value): Value => {
    if (typeof value !== 'string') return null;
    const text = decodeUtf8(value);
    if (text !== null) return encodeUtf8(change(text));
    const bytes = Buffer.from(value, 'latin1');
    for (let i = 0; i < bytes.length; i++) if (bytes[i] < 128) bytes[i] = ascii[bytes[i]];
    return bytes.toString('latin1');
  };
  const workOf = (value: Value): number =>
    typeof value === 'string' && /[\x80-\xff]/.test(value) ? value.length * WORK_PER_BYTE.unicodeCase : 0;
  return [1, 1, run, workOf];
}

function numberFor(value: Value, user: string): number {
  const n = asNumber(value);
  if (n === null) throw new SearchError(`Invalid type for ${user}: a number is needed`);
  return n;
}

/**
 * Counts the occurrences of `part` in `whole`, including overlapping ones. Uses Knuth-Morris-Pratt, which unlike
 * `indexOf` guarantees linear time.
 */
function contains(whole: Value, part: Value): number {
  const [text, wanted] = [asText(whole, 'contains'), asText(part, 'contains')];
  if (wanted === '') return text.length + 1;
  if (wanted.length > text.length) return 0;
  // The failure function: entry i is the length of the longest proper prefix of wanted[0, i) that is also its suffix.
  const borders = newArray(Int32Array, wanted.length + 1);
  const advanced = (matched: number, code: number): number => {
    while (matched > 0 && wanted.charCodeAt(matched) !== code) matched = borders[matched];
    return wanted.charCodeAt(matched) === code ? matched + 1 : 0;
  };
  for (let i = 1; i < wanted.length; i++) borders[i + 1] = advanced(borders[i], wanted.charCodeAt(i));
  let count = 0;
  for (let i = 0, matched = 0; i < text.length; i++) {
    matched = advanced(matched, text.charCodeAt(i));
    if (matched < wanted.length) continue;
    count++;
    matched = borders[matched];
  }
  return count;
}

/** Returns a `workOf` that charges `weight` per byte of the optional format string at index `argument`. */
function formatWork(argument: number, weight: number): (...args: Value[]) => number {
  return (...args) => (typeof args[argument] === 'string' ? args[argument].length * weight : 0);
}

/**
 * Returns `count` bytes from `offset` on. A negative offset counts from the end, and a negative count omits that many
 * bytes at the end.
 */
function substr(value: Value, offset: Value, count: Value): string {
  const text = asText(value, 'substr');
  const [from, length] = [Math.trunc(numberFor(offset, 'substr')), Math.trunc(numberFor(count, 'substr'))];
  const start = from < 0 ? text.length + from : from;
  return start < 0 ? '' : substringOf(text, start, length < 0 ? length : start + length);
}

function format(pattern: Value, ...args: Value[]): string {
  const text = asText(pattern, 'format');
  let [next, bytes] = [0, text.length];
  return text.replace(/%(.?)/gs, (_, letter) => {
    if (letter === '%') return '%';
    if (letter !== 's') throw new SearchError('Unknown format specifier passed');
    if (next === args.length) throw new SearchError('Not enough arguments for format');
    const part = asText(args[next++] ?? '(null)', 'format');
    bytes += part.length;
    if (bytes > MAX_FORMATTED_BYTES) throw new SearchError('The result of format is longer than 1 MiB');
    return part;
  });
}

/** Returns a 256-entry lookup table with a 1 for each byte that occurs in `text`. */
function byteSet(text: string): Uint8Array {
  const set = new Uint8Array(256);
  for (let i = 0; i < text.length; i++) set[text.charCodeAt(i)] = 1;
  return set;
}

/**
 * Splits at every character of `separators`, trims the characters of `stripped` from each element, and drops empty
 * elements.
 */
function split(value: Value, separators: Value = ',', stripped: Value = ' '): string[] {
  const text = asText(value, 'split');
  const [splits, strips] = [byteSet(asText(separators, 'split')), byteSet(asText(stripped, 'split'))];
  const parts: string[] = [];
  for (let start = 0, next = 0; start < text.length; start = ++next) {
    while (next < text.length && splits[text.charCodeAt(next)] === 0) next++;
    let end = next;
    while (start < end && strips[text.charCodeAt(start)] === 1) start++;
    while (start < end && strips[text.charCodeAt(end - 1)] === 1) end--;
    if (start < end) parts.push(substringOf(text, start, end));
    if (parts.length > MAX_PARTS) throw new SearchError(`The result of split has more than ${MAX_PARTS} parts`);
  }
  return parts;
}

/**
 * Returns the distance between two points in meters, rounded to centimeters. Each point is either a
 * `longitude,latitude` string or two numbers.
 */
function geodistance(...args: Value[]): number {
  const parts = args.flatMap((value): Value[] => (typeof value === 'string' ? value.split(/, *| +/, 3) : [value]));
  const [a, b, c, d] = parts.map((part) => asNumber(part) ?? Number.NaN);
  return parts.length === 4 ? Math.round(distanceMeters(a, b, c, d) * 100) / 100 : Number.NaN;
}

export const FUNCTIONS: ReadonlyMap<string, ExpressionFunction> = new Map(
  Object.entries<ExpressionFunction>({
    log: ofNumber(Math.log),
    log2: ofNumber(Math.log2),
    exp: ofNumber(Math.exp),
    sqrt: ofNumber(Math.sqrt),
    abs: ofNumber(Math.abs),
    ceil: ofNumber(Math.ceil),
    floor: ofNumber(Math.floor),
    upper: changingCase((text) => text.toUpperCase()),
    lower: changingCase((text) => text.toLowerCase()),
    startswith: [2, 2, (text, start) => Number(asText(text, 'startswith').startsWith(asText(start, 'startswith')))],
    contains: [2, 2, contains],
    strlen: [1, 1, (text) => asText(text, 'strlen').length],
    substr: [3, 3, substr],
    format: [1, 256, format, formatWork(0, WORK_PER_BYTE.format)],
    split: [1, 3, split, (text) => Math.min(asText(text, 'split').length, MAX_PARTS) * WORK_PER_PART],
    to_number: [1, 1, (value) => numberFor(value, 'to_number')],
    to_str: [1, 1, (value) => (value === null || isList(value) ? '' : asText(value, 'to_str'))],
    timefmt: [
      1,
      2,
      (time, form = ISO_FORMAT) => mapNull(dateOf(time), (date) => formatTime(date, asText(form, 'timefmt'))),
      formatWork(1, WORK_PER_BYTE.timeFormat),
    ],
    parsetime: [
      1,
      2,
      (text, form = ISO_FORMAT) => parseTime(asText(text, 'parsetime'), asText(form, 'parsetime')),
      formatWork(1, WORK_PER_BYTE.timeFormat),
    ],
    minute: roundedTo(60),
    hour: roundedTo(3600),
    day: roundedTo(86_400),
    month: ofDate((date) => new RealDate(date.setUTCDate(1)).setUTCHours(0, 0, 0) / 1000),
    year: ofDate((date) => date.getUTCFullYear()),
    monthofyear: ofDate((date) => date.getUTCMonth()),
    dayofyear: ofDate(dayOfYear),
    dayofmonth: ofDate((date) => date.getUTCDate()),
    dayofweek: ofDate((date) => date.getUTCDay()),
    geodistance: [2, 4, geodistance],
  }),
);
