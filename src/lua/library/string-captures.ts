/** The captures of the latest match. */
import { LuaError } from '../runtime/lua-errors.ts';
import type { Pattern } from './string-pattern-nodes.ts';

// What a capture is when the match is complete.
export const TEXT = 0;
export const POSITION = 1;
export const UNFINISHED = 2;

export const MAX_CAPTURES = 32;
export const captureStarts = new Int32Array(MAX_CAPTURES);
export const captureEnds = new Int32Array(MAX_CAPTURES);

/**
 * Returns a capture of the latest match, which goes from `start` to `end`. Without captures the whole match counts as
 * the first one.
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

/** Returns all captures of the latest match, or else the whole match. */
export function capturesOf(pattern: Pattern, subject: string, start: number, end: number): (string | number)[] {
  const values = [captureOf(pattern, subject, 0, start, end)];
  for (let i = 1; i < pattern.captures.length; i++) values.push(captureOf(pattern, subject, i, start, end));
  return values;
}
