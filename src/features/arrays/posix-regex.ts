/**
 * The RE predicate of ARGREP. Redis uses POSIX extended regular expressions on bytes, with the escapes of the TRE
 * library. They are translated to the syntax of RE2, and run by the linear-time matcher that JSONPath uses.
 *
 * That matcher works on UTF-8. Each byte from 128 on becomes a private-use character, which has no class and no case.
 */
import { newPooledBuffer } from '../../../native-free-shm/available-memory.ts';
import type { Budget } from '../../engine/api/budget.ts';
import { CommandError } from '../../engine/api/command-error.ts';
import { hexEscape } from '../../resp/ascii.ts';
import { matcherFor } from '../json/path/patterns.ts';
import type { Element } from './slices.ts';

export const MAX_REGEX_BYTES = 2048;
const MAX_REPETITIONS = 255;
const PRIVATE_USE = 0xe000;
const WORK_PER_MATCH = 64;
const WORK_PER_CONVERTED_BYTE = 4;

const CLASS_NAMES = /^\[:(?:alnum|alpha|blank|cntrl|digit|graph|lower|print|punct|space|upper|xdigit):\]$/;
const ESCAPES: Readonly<Record<string, string>> = {
  ...Object.fromEntries([...'dDwWafnrt'].map((letter) => [letter, `\\${letter}`])),
  s: '[[:space:]]',
  S: '[^[:space:]]',
  e: '\\x1b',
  // In Redis, both ends of the text are word boundaries.
  b: '(?:\\b|\\A|\\z)',
};
/** One token: an escape, a bracket expression, the opening of a group, a repetition, or any other character. */
const TOKEN = new RegExp(
  [
    String.raw`\\(?:Q.*?(?:\\E|$)|x\{[^}]*\}?|x[\da-fA-F]{0,2}|.?)`,
    String.raw`\[\^?\]?(?:\[:\w*:\]|[^\]])*\]?`,
    String.raw`\((?:\?(?:-?i[:)]|:)?)?`,
    String.raw`(?:[*+?]|\{[^}]*\}?)\??`,
    '.',
  ].join('|'),
  'gs',
);

/** Compiles a regular expression into a test of elements. Both throw CommandError. */
export function regexPredicate(pattern: Buffer, ignoresCase: boolean, budget: Budget): (element: Element) => boolean {
  if (pattern.length === 0) throw new CommandError('ERR regular expression is empty');
  const matcher = matcherFor((ignoresCase ? '(?is)' : '(?s)') + translate(pattern.toString('latin1')), budget);
  return ({ buf, start, end }) => {
    budget.spend(WORK_PER_MATCH + end - start);
    // Most elements are short, and a view of one would cost more than matching it.
    for (let at = start; at < end; at++)
      if (buf[at] >= 128) return matcher.test(toUtf8(buf.subarray(start, end), budget), budget);
    return matcher.test(buf, budget, start, end);
  };
}

function toUtf8(bytes: Buffer, budget: Budget): Buffer {
  budget.spend(WORK_PER_CONVERTED_BYTE * bytes.length);
  const text = newPooledBuffer(3 * bytes.length);
  let end = 0;
  for (const byte of bytes) {
    if (byte >= 128) end = text.writeUInt16BE(0xee80 | (byte >> 6), end);
    text[end++] = byte < 128 ? byte : 0x80 | (byte & 63);
  }
  return text.subarray(0, end);
}

function invalid(reason: string): CommandError {
  return new CommandError(`ERR invalid regular expression: ${reason}`);
}

function translate(pattern: string): string {
  let result = '';
  let depth = 0;
  let previous = '(';
  for (const [token] of pattern.matchAll(TOKEN)) {
    const first = token[0];
    if (first === '\\') result += translateEscape(token.slice(1));
    else if (first === '[') result += translateBrackets(token);
    else if ('*+?{'.includes(first)) result += translateRepetition(token, previous);
    else if (token === '(?') throw invalid('Skein supports only (?:, (?i and (?-i after a parenthesis');
    else if (first === '(' || (first === ')' && depth > 0)) {
      depth += Number(first === '(') - Number(token.endsWith(')'));
      result += token;
    } else result += '.^$|'.includes(first) ? token : literal(token);
    previous = token;
  }
  if (depth > 0) throw invalid("Missing ')'");
  return result;
}

/** Returns the RE2 syntax that matches exactly the bytes of `text`, also within brackets. */
function literal(text: string): string {
  return text.replace(/\W/g, (character) => {
    const code = character.charCodeAt(0);
    return code < 128 ? hexEscape(character) : String.fromCharCode(PRIVATE_USE + code);
  });
}

/** Translates what follows a backslash. */
function translateEscape(rest: string): string {
  if (rest === '') throw invalid('Trailing backslash');
  if (/^\d/.test(rest)) throw new CommandError('ERR regular expression backreferences are not supported');
  if (/^[<>B]/.test(rest)) throw invalid(`Skein does not support \\${rest}`);
  if (rest[0] === 'Q') return literal(rest.slice(1).replace(/\\E$/, ''));
  if (rest[0] !== 'x') return ESCAPES[rest] ?? literal(rest);
  const [, plain, braced] = /^x(?:([\da-f]*)|\{0*([\da-f]{0,2})\})$/i.exec(rest) ?? [];
  if ((plain ?? braced) === undefined) throw invalid('\\x{} must contain one byte');
  return literal(String.fromCharCode(Number.parseInt(`0${plain ?? braced}`, 16)));
}

/** Translates a bracket expression, in which a backslash is an ordinary character. */
function translateBrackets(token: string): string {
  const [, negation, members] = /^\[(\^|(?!\^))(.+)\]$/s.exec(token) ?? [];
  if (members === undefined) throw invalid("Missing ']'");
  const translated = members.replace(/(.)-(.)|\[:(?:\w*:\])?|\[[.=]|./gs, (member, from, to, at) => {
    if (member[0] === '-' && at > 0 && at < members.length - 1) throw invalid('Invalid character range');
    if (from !== undefined && from > to) throw invalid('Invalid character range');
    if (from !== undefined) return `${literal(from)}-${literal(to)}`;
    if (member.length === 1) return literal(member);
    if (CLASS_NAMES.test(member)) return member;
    throw invalid(member[1] === ':' ? 'Unknown character class name' : 'Unknown collating element');
  });
  return `[${negation}${translated}]`;
}

/** Translates a repetition that follows the token `previous`. Without an operand it repeats the empty string. */
function translateRepetition(token: string, previous: string): string {
  if (/^([*+?{]|\\Q)/.test(previous)) throw invalid('Invalid use of repetition operators');
  const operand = /^[(|]/.test(previous) ? '(?:)' : '';
  if (token[0] !== '{') return operand + token;
  if (!token.includes('}')) throw invalid("Missing '}'");
  const [, min, comma, max] = /^\{(?!\})(\d*)(?:(,)(\d*))?\}/.exec(token) ?? [];
  if (min === undefined || (max && Number(max) < Number(min))) throw invalid('Invalid contents of {}');
  if (Math.max(Number(min), Number(max ?? 0)) > MAX_REPETITIONS)
    throw invalid(`Maximum repetition in {} larger than ${MAX_REPETITIONS}`);
  return `${operand}{${Number(min)}${comma ?? ''}${max ? Number(max) : ''}}`;
}
