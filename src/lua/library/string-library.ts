/** The table `string` of Lua 5.1. */
import { badArgument, checkFunction, checkInteger, checkText } from '../runtime/arguments.ts';
import { allocateText, joinedText, spend } from '../runtime/limits.ts';
import { LuaError } from '../runtime/lua-errors.ts';
import { isTrue, type LuaFunction, type LuaResults, type LuaValue, NO_RESULTS } from '../runtime/lua-values.ts';
import { Cell, NativeCode } from '../runtime/observed-values.ts';
import { LuaTable } from '../runtime/table.ts';
import { convertInSegments } from './segmented-conversion.ts';
import { captureOf, capturesOf } from './string-captures.ts';
import { format } from './string-format.ts';
import { patternOf } from './string-pattern-parser.ts';
import { search } from './string-patterns.ts';
import { gsub } from './string-replace.ts';

/** The maximum number of stack slots that a C function may use in Lua. */
const MAX_STACK = 8000;
/** Native code visits this many bytes in one step. */
const BYTES_PER_STEP = 32;
const REVERSED_BYTES = 64 * 1024;
/**
 * Longer search strings are not passed to `indexOf`: V8's search can then take time proportional to the product of both
 * lengths, and cannot be interrupted.
 */
const MAX_SEARCHED_BYTES = 250;
/** Matches one of ^$*+?.([%- before the first zero byte. */
const SPECIAL = /^[^\0^$*+?.([%-]*[\^$*+?.([%-]/;

/** Resolves a position in a string. Negative positions count from the end. */
function positionOf(position: number, length: number): number {
  return position >= 0 ? position : Math.max(position + length + 1, 0);
}

function len(text: LuaValue): number {
  return checkText(text, 1, 'len', arguments.length).length;
}

function sub(text: LuaValue, from: LuaValue, to: LuaValue): string {
  const given = arguments.length;
  const subject = checkText(text, 1, 'sub', given);
  const start = positionOf(checkInteger(from, 2, 'sub', given), subject.length);
  const end = to === undefined ? subject.length : positionOf(checkInteger(to, 3, 'sub', given), subject.length);
  return subject.substring(start < 1 ? 0 : start - 1, end < start ? start - 1 : end);
}

function byte(text: LuaValue, from: LuaValue, to: LuaValue): LuaResults {
  const given = arguments.length;
  const subject = checkText(text, 1, 'byte', given);
  const { length } = subject;
  const first = from === undefined ? 1 : positionOf(checkInteger(from, 2, 'byte', given), length);
  const end = Math.min(to === undefined ? first : positionOf(checkInteger(to, 3, 'byte', given), length), length);
  const start = Math.max(first, 1);
  if (start === end) return subject.charCodeAt(start - 1);
  if (start > end) return NO_RESULTS;
  if (given + end - start >= MAX_STACK) throw new LuaError('stack overflow (string slice too long)', 1);
  const bytes: number[] = [];
  for (let i = start; i <= end; i++) bytes.push(subject.charCodeAt(i - 1));
  return bytes;
}

function char(...codes: LuaValue[]): string {
  let text = '';
  for (let i = 0; i < codes.length; i++) {
    const code = checkInteger(codes[i], i + 1, 'char', codes.length) | 0;
    if (code < 0 || code > 255) badArgument(i + 1, 'char', 'invalid value');
    text += String.fromCharCode(code);
  }
  return joinedText(text);
}

function rep(text: LuaValue, times: LuaValue): string {
  const given = arguments.length;
  const subject = checkText(text, 1, 'rep', given);
  const count = checkInteger(times, 2, 'rep', given) | 0;
  if (count <= 0 || subject === '') return '';
  allocateText(subject.length * count);
  return joinedText(subject.repeat(count));
}

function reverse(text: LuaValue): string {
  const subject = checkText(text, 1, 'reverse', arguments.length);
  let result = '';
  // Reverse in segments, because Node.js allocates a long string from a Buffer outside the heap, where it is not
  // measured.
  for (let end = subject.length; end > 0; end -= REVERSED_BYTES) {
    const piece = subject.slice(Math.max(end - REVERSED_BYTES, 0), end);
    spend(piece.length);
    allocateText(piece.length);
    result += Buffer.from(piece, 'latin1').reverse().toString('latin1');
  }
  return joinedText(result);
}

/**
 * Detects non-ASCII bytes. C converts the case of ASCII letters only, whereas JavaScript also converts Latin-1 letters.
 */
const BEYOND_ASCII = /[\x80-\xff]/;

function lowerPiece(piece: string): string {
  return BEYOND_ASCII.test(piece) ? piece.replace(/[A-Z]+/g, (letters) => letters.toLowerCase()) : piece.toLowerCase();
}

function upperPiece(piece: string): string {
  return BEYOND_ASCII.test(piece) ? piece.replace(/[a-z]+/g, (letters) => letters.toUpperCase()) : piece.toUpperCase();
}

function lower(text: LuaValue): string {
  return convertInSegments(checkText(text, 1, 'lower', arguments.length), lowerPiece);
}

function upper(text: LuaValue): string {
  return convertInSegments(checkText(text, 1, 'upper', arguments.length), upperPiece);
}

/** Returns the offset, counted from 0, at which `find` and `match` begin. */
function startOf(from: LuaValue, name: string, given: number, length: number): number {
  if (from === undefined) return 0;
  const position = positionOf(checkInteger(from, 3, name, given), length);
  return position < 1 ? 0 : Math.min(position - 1, length);
}

function find(text: LuaValue, patternText: LuaValue, from: LuaValue, isPlain: LuaValue): LuaResults {
  const given = arguments.length;
  const subject = checkText(text, 1, 'find', given);
  const searched = checkText(patternText, 2, 'find', given);
  const start = startOf(from, 'find', given, subject.length);
  if (isTrue(isPlain) || !SPECIAL.test(searched)) return findPlain(subject, searched, start);
  const pattern = patternOf(searched);
  const end = search(pattern, subject, start);
  if (end < 0) return undefined;
  const first = pattern.matchStart + 1;
  return pattern.captures.length === 0 ? [first, end] : [first, end, ...capturesOf(pattern, subject, first, end)];
}

function findPlain(subject: string, searched: string, start: number): LuaResults {
  const found =
    searched.length > MAX_SEARCHED_BYTES ? indexOfLong(subject, searched, start) : subject.indexOf(searched, start);
  spend((found < 0 ? subject.length - start : found - start) / BYTES_PER_STEP);
  return found < 0 ? undefined : [found + 1, found + searched.length];
}

function indexOfLong(subject: string, searched: string, start: number): number {
  const head = searched.slice(0, MAX_SEARCHED_BYTES);
  for (let at = subject.indexOf(head, start); at >= 0; at = subject.indexOf(head, at + 1)) {
    if (subject.startsWith(searched, at)) return at;
    spend(searched.length / BYTES_PER_STEP);
  }
  return -1;
}

function match(text: LuaValue, patternText: LuaValue, from: LuaValue): LuaResults {
  const given = arguments.length;
  const subject = checkText(text, 1, 'match', given);
  const pattern = patternOf(checkText(patternText, 2, 'match', given));
  const end = search(pattern, subject, startOf(from, 'match', given, subject.length));
  if (end < 0) return undefined;
  return pattern.captures.length < 2
    ? captureOf(pattern, subject, 0, pattern.matchStart, end)
    : capturesOf(pattern, subject, pattern.matchStart, end);
}

/** The code of the iterators of string.gmatch. */
export const MATCHER_CODE = new NativeCode((upvalues: [subject: string, source: string, position: Cell]) => {
  let pattern: ReturnType<typeof patternOf> | undefined;
  return () => {
    const [subject, source, position] = upvalues;
    const from = position.value as number;
    pattern ??= patternOf(source);
    const end = from > subject.length ? -1 : search(pattern, subject, from);
    if (end < 0) return NO_RESULTS;
    position.set(end > pattern.matchStart ? end : end + 1);
    return pattern.captures.length < 2
      ? captureOf(pattern, subject, 0, pattern.matchStart, end)
      : capturesOf(pattern, subject, pattern.matchStart, end);
  };
});

function gmatch(text: LuaValue, patternText: LuaValue): LuaFunction {
  const given = arguments.length;
  const subject = checkText(text, 1, 'gmatch', given);
  const source = checkText(patternText, 2, 'gmatch', given);
  // gmatch does not support anchoring, so escape a leading ^ to match it literally.
  return MATCHER_CODE.closure([subject, source.startsWith('^') ? `%${source}` : source, new Cell(0)]);
}

/**
 * Implements string.dump by returning only the bytecode signature. Redis does not load bytecode, so a script could not
 * use the rest.
 */
function dump(f: LuaValue): string {
  checkFunction(f, 1, 'dump', arguments.length);
  return '\x1bLuaQ';
}

export const stringLibrary = LuaTable.of({
  byte,
  char,
  dump,
  find,
  format,
  gmatch,
  gsub,
  len,
  lower,
  match,
  rep,
  reverse,
  sub,
  upper,
  gfind: gmatch,
});
