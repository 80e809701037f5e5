/**
 * The regular expressions of `=~`. They run in RE2's linear time; a RegExp of JavaScript could take years for a
 * client's pattern.
 */
import type { RE2JS } from 're2js';
import type { Budget } from '../../../engine/api/budget.ts';
import { JsonError } from '../json-error.ts';
import { loadRe2 } from './load-re2.ts';

const MAX_PATTERN_BYTES = 1024;
/** Counted repetitions multiply the size of a program, and the time to compile it. */
const MAX_EXPANDED_BYTES = 200_000;
const CACHED_PATTERNS = 16;
const WORK_PER_COMPILED_STEP = 1024;
const WORK_PER_MATCH = 512;
const WORK_PER_STEP = 4;

let library: typeof RE2JS | null = null;
const cache = new Map<string, RE2JS>();

/** Returns true if `pattern` matches somewhere in `subject`. Both are UTF-8. Throws JsonError. */
export function matchesPattern(subject: Buffer, pattern: Buffer, budget: Budget): boolean {
  if (pattern.length > MAX_PATTERN_BYTES)
    throw new JsonError(`ERR a regular expression can have at most ${MAX_PATTERN_BYTES} bytes`);
  const source = pattern.toString();
  const program = cache.get(source) ?? compile(source, budget);
  budget.spend(WORK_PER_MATCH + subject.length * program.programSize() * WORK_PER_STEP);
  return program.matcher(subject).find();
}

function compile(source: string, budget: Budget): RE2JS {
  let copies = 1;
  for (const [, count] of source.matchAll(/(\d+),?\}/g)) copies = Math.min(copies * Math.max(Number(count), 1), 1000);
  if (source.length * copies > MAX_EXPANDED_BYTES) throw new JsonError('ERR the regular expression is too large');
  library ??= loadRe2().RE2JS;
  let program: RE2JS;
  try {
    program = library.compile(source);
  } catch (error) {
    throw new JsonError(`ERR ${Buffer.from((error as Error).message).toString('latin1')}`);
  }
  budget.spend(program.programSize() * WORK_PER_COMPILED_STEP);
  if (cache.size === CACHED_PATTERNS) cache.clear();
  cache.set(source, program);
  return program;
}
