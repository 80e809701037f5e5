/**
 * Regular expressions for the `=~` operator. They run in linear time, as in RE2. A backtracking JavaScript RegExp could
 * take exponential time on a client-supplied pattern.
 */

import type { RE2JS } from 're2js';
import type { Budget } from '../../../engine/api/budget.ts';
import { afterEachServer } from '../../../env/module-state.ts';
import { JsonError } from '../json-error.ts';
import { loadRe2 } from './load-re2.ts';
import { PatternMatcher } from './pattern-matcher.ts';

const MAX_PATTERN_BYTES = 1024;
/** Counted repetitions multiply the size of a program, and the time to compile it. */
const MAX_EXPANDED_BYTES = 200_000;
/** RE2 rejects counted repetitions, including nested ones, that expand to more copies than this. */
const MAX_COPIES = 1000;
const CACHED_PATTERNS = 16;
const WORK_PER_COMPILED_STEP = 1024;
const WORK_PER_MATCH = 64;

let library: typeof RE2JS | null = null;
const cache = new Map<string, PatternMatcher>();
// Compiling counts towards a command's budget, so a server must not inherit the patterns of an earlier server.
afterEachServer(() => cache.clear());

/** Returns true if `pattern` matches somewhere in `subject`. Both are UTF-8. Throws JsonError. */
export function matchesPattern(subject: Buffer, pattern: Buffer, budget: Budget): boolean {
  if (pattern.length > MAX_PATTERN_BYTES)
    throw new JsonError(`ERR a regular expression can have at most ${MAX_PATTERN_BYTES} bytes`);
  const matcher = matcherFor(pattern.toString(), budget);
  budget.spend(WORK_PER_MATCH + pattern.length);
  return matcher.test(subject, budget);
}

/** Returns the matcher for a pattern in the syntax of RE2, whose length the caller has limited. Throws JsonError. */
export function matcherFor(source: string, budget: Budget): PatternMatcher {
  return cache.get(source) ?? compile(source, budget);
}

/** Returns an upper bound on the pattern's length after expanding its counted repetitions. */
function expandedLength(source: string): number {
  let { length } = source;
  let groupCopies = 1;
  // A repetition copies a single character or class, unless it follows `)` or `\E`. An empty `\Q\E` can stand between a
  // group and its repetition.
  for (const [, group, min, max] of source.matchAll(/(\)|\\E)?\{(\d+),?(\d*)\}/g)) {
    const copies = Math.min(Math.max(Number(min), Number(max), 1), MAX_COPIES);
    if (group === undefined) length += copies;
    else groupCopies *= copies;
  }
  return Math.min(length * groupCopies, source.length * MAX_COPIES);
}

function compile(source: string, budget: Budget): PatternMatcher {
  if (expandedLength(source) > MAX_EXPANDED_BYTES) throw new JsonError('ERR the regular expression is too large');
  library ??= loadRe2().RE2JS;
  let program: RE2JS;
  try {
    program = library.compile(source);
  } catch (error) {
    throw new JsonError(`ERR ${Buffer.from((error as Error).message).toString('latin1')}`);
  }
  budget.spend(program.programSize() * WORK_PER_COMPILED_STEP);
  if (cache.size === CACHED_PATTERNS) cache.clear();
  const matcher = new PatternMatcher(program);
  cache.set(source, matcher);
  return matcher;
}
