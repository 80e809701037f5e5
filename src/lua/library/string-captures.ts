/** The captures of the latest match. */
import { LuaError } from '../runtime/lua-errors.ts';
import type { Pattern } from './string-pattern-nodes.ts';

// The kinds of capture: a substring, a position capture `()`, or a capture that the pattern never closes.
export const TEXT = 0;
export const POSITION = 1;
export const UNFINISHED = 2;

export const MAX_CAPTURES = 32;
export const captureStarts = new Int32Array(MAX_CAPTURES);
export const captureEnds = new Int32Array(MAX_CAPTURES);

/**
 * Returns capture number `capture` (from 0) of the latest match, which spans `start` to `end`. If the pattern has no
 * captures, capture 0 is the whole match.
 */
export function captureOf(
  pattern: Pattern,
  subject: string,
  capture: number,
  start: number,
  end: number,
): string | number {
  const { captures } = pattern;
  if (capture >= captures.length || capture < 0) {
    if (capture === 0) return subject.slice(start, end);
    throw new LuaError('invalid capture index', 1);
  }
  if (captures[capture] === UNFINISHED) throw new LuaError('unfinished capture', 1);
  const from = captureStarts[capture]!;
  return captures[capture] === POSITION ? from + 1 : subject.slice(from, captureEnds[capture]);
}

/** Returns all captures of the latest match, or the whole match if the pattern has no captures. */
export function capturesOf(pattern: Pattern, subject: string, start: number, end: number): (string | number)[] {
  const values = [captureOf(pattern, subject, 0, start, end)];
  for (let i = 1; i < pattern.captures.length; i++) values.push(captureOf(pattern, subject, i, start, end));
  return values;
}
