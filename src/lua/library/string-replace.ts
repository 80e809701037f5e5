/** Implements string.gsub. */
import { badArgument, checkInteger, checkText } from '../runtime/arguments.ts';
import { allocate, allocateText, joinedText, spend } from '../runtime/limits.ts';
import { callFromLibrary, LuaError } from '../runtime/lua-errors.ts';
import { first, isTrue, type LuaFunction, type LuaValue, typeName } from '../runtime/lua-values.ts';
import { textOfNumber } from '../runtime/number-texts.ts';
import { index } from '../runtime/operators.ts';
import { LuaTable } from '../runtime/table.ts';
import { captureOf, capturesOf } from './string-captures.ts';
import type { Pattern } from './string-pattern-nodes.ts';
import { patternOf } from './string-pattern-parser.ts';
import { search } from './string-patterns.ts';

/** The memory charged per replacement in addition to its length. */
const REPLACEMENT_BYTES = 64;
/** The steps and bytes charged per segment of a replacement string. */
const PART_STEPS = 10;
const PART_BYTES = 50;
const WHOLE_MATCH = -1;

/** Returns [text, number of matches]. A replacement that is a function or table can run Lua code. */
export function gsub(text: LuaValue, patternText: LuaValue, replacement: LuaValue, max: LuaValue): readonly LuaValue[] {
  const given = arguments.length;
  const subject = checkText(text, 1, 'gsub', given);
  const patternSource = checkText(patternText, 2, 'gsub', given);
  const limit = max === undefined ? subject.length + 1 : checkInteger(max, 4, 'gsub', given) | 0;
  if (typeof replacement === 'number') replacement = textOfNumber(replacement);
  const isText = typeof replacement === 'string';
  if (!isText && typeof replacement !== 'function' && !(replacement instanceof LuaTable)) {
    badArgument(3, 'gsub', 'string/function/table expected');
  }
  const pattern = patternOf(patternSource);
  /** The replacement string if it contains no `%` and is therefore the same for every match, otherwise null. */
  const same = isText && !(replacement as string).includes('%') ? (replacement as string) : null;
  const parts = isText && same === null ? replacementParts(replacement as string) : null;
  let result = '';
  /** The subject has been copied to the result up to this offset. */
  let copied = 0;
  let from = 0;
  let count = 0;
  while (count < limit) {
    const end = search(pattern, subject, from);
    if (end < 0) break;
    const start = pattern.matchStart;
    count++;
    let added: string;
    if (same !== null) added = same;
    else if (parts !== null) added = textOfParts(parts, pattern, subject, start, end);
    else added = replacementOf(replacement as LuaTable | LuaFunction, pattern, subject, start, end);
    allocateText(result.length + start - copied + added.length, added.length + REPLACEMENT_BYTES);
    result += start > copied ? subject.slice(copied, start) + added : added;
    copied = end;
    from = end > start ? end : end + 1;
    if (pattern.isAnchored || from > subject.length) break;
  }
  if (count === 0) return [subject, 0];
  return [joinedText(result + subject.slice(copied)), count];
}

/**
 * A parsed replacement string: literal segments and capture indexes. Captures are numbered from 0, and -1 is the whole
 * match.
 */
type ReplacementParts = readonly (string | number)[];

function replacementParts(replacement: string): ReplacementParts {
  const parts: (string | number)[] = [];
  let start = 0;
  for (let mark = replacement.indexOf('%'); mark >= 0; mark = replacement.indexOf('%', start)) {
    if (mark > start) parts.push(replacement.slice(start, mark));
    // If the replacement ends with %, Lua reads the terminating NUL byte of the C string as the escaped character.
    const escaped = replacement[mark + 1] ?? '\0';
    parts.push(escaped >= '0' && escaped <= '9' ? Number(escaped) - 1 : escaped);
    start = mark + 2;
    spend(PART_STEPS);
    allocate(PART_BYTES);
  }
  parts.push(replacement.slice(start));
  return parts;
}

function textOfParts(parts: ReplacementParts, pattern: Pattern, subject: string, start: number, end: number): string {
  let text = '';
  for (const part of parts) {
    let added = part;
    if (part === WHOLE_MATCH) added = subject.slice(start, end);
    else if (typeof part === 'number') added = captureOf(pattern, subject, part, start, end);
    if (typeof added === 'number') added = textOfNumber(added);
    spend(PART_STEPS);
    allocateText(text.length + added.length, 0);
    text += added;
  }
  return text;
}

/**
 * Returns the replacement that a table lookup or function call yields for the match. Nil or false keeps the original
 * match.
 */
function replacementOf(
  source: LuaTable | LuaFunction,
  pattern: Pattern,
  subject: string,
  start: number,
  end: number,
): string {
  const value =
    typeof source === 'function'
      ? first(callFromLibrary(source, ...capturesOf(pattern, subject, start, end)))
      : index(source, captureOf(pattern, subject, 0, start, end));
  if (typeof value === 'string') return value;
  if (typeof value === 'number') return textOfNumber(value);
  if (!isTrue(value)) return subject.slice(start, end);
  throw new LuaError(`invalid replacement value (a ${typeName(value)})`, 1);
}
