/**
 * A backtracking matcher for Lua patterns.
 *
 * The matcher follows the list of nodes. An item that could also match fewer or more bytes records a choice point in
 * its node. When an item fails, the matcher resumes at the most recent choice point with its next alternative. Each
 * node has at most one choice point at a time, so neither recursion nor a separate stack is needed.
 *
 * Invariant: no Lua code runs during a match, so the choice points and captures belong to a single match. Callers must
 *            read the results that they need before they call a function of the script.
 */

import { spend } from '../runtime/limits.ts';
import { LuaError } from '../runtime/lua-errors.ts';
import type { ByteSet } from './character-classes.ts';
import { captureEnds, captureStarts } from './string-captures.ts';
import {
  BACK_REFERENCE,
  BALANCED,
  BYTE,
  CLOSE,
  END,
  FRONTIER,
  GREEDY,
  LAZY,
  MALFORMED,
  ONE,
  OPEN,
  OPTIONAL,
  type Pattern,
  type PatternNode,
  SUBJECT_END,
} from './string-pattern-nodes.ts';

const STEPS_PER_COUNT = 1000;
/** Native code visits this many bytes in one step. */
const BYTES_PER_STEP = 32;

/** Looks for the first match that begins at `from` or later. Sets `matchStart` and returns the end, or -1. */
export function search(pattern: Pattern, subject: string, from: number): number {
  const { first, isAnchored, firstSet } = pattern;
  const last = isAnchored ? from : subject.length;
  for (let start = from; start <= last; start++) {
    if (firstSet !== null && !isAnchored) {
      start = first.kind === BYTE ? indexOfByte(first, subject, start) : skip(firstSet, 0, subject, start);
      if (start >= last) return -1;
    }
    const end = matchAt(first, subject, start);
    if (end >= 0) {
      pattern.matchStart = start;
      return end;
    }
  }
  return -1;
}

/** Returns the next position of the byte of `item`, or the subject's length. */
function indexOfByte(item: PatternNode, subject: string, from: number): number {
  if (subject.charCodeAt(from) === item.byte) return from;
  const found = subject.indexOf(item.text, from);
  const end = found < 0 ? subject.length : found;
  spend((end - from) / BYTES_PER_STEP);
  return end;
}

/** Returns the end of the match that begins at `start`, or -1. */
function matchAt(first: PatternNode, subject: string, start: number): number {
  const { length } = subject;
  let item = first;
  let at = start;
  let steps = 0;
  /** The most recent item that still has an alternative to try. */
  let choicePoint: PatternNode | null = null;
  for (;;) {
    if (++steps > STEPS_PER_COUNT) {
      spend(steps);
      steps = 0;
    }
    switch (item.kind) {
      case END:
        spend(steps);
        return at;
      case BYTE:
        if (at >= length || subject.charCodeAt(at) !== item.byte) break;
        at++;
        item = item.next;
        continue;
      case ONE:
        if (at >= length || item.set[subject.charCodeAt(at)] === 0) break;
        at++;
        item = item.next;
        continue;
      case GREEDY: {
        const lowest = at + item.min;
        at = skip(item.set, 1, subject, at);
        if (at < lowest) break;
        if (at > lowest && !item.isFinal) {
          item.lowest = lowest;
          item.position = at;
          item.previousChoice = choicePoint;
          choicePoint = item;
        }
        item = item.next;
        continue;
      }
      case OPTIONAL:
        if (at < length && item.set[subject.charCodeAt(at)] !== 0) {
          item.position = at++;
          item.previousChoice = choicePoint;
          choicePoint = item;
        }
        item = item.next;
        continue;
      case LAZY:
        item.position = at;
        item.previousChoice = choicePoint;
        choicePoint = item;
        item = item.next;
        continue;
      case OPEN:
        captureStarts[item.capture] = at;
        item = item.next;
        continue;
      case CLOSE:
        captureEnds[item.capture] = at;
        item = item.next;
        continue;
      default: {
        const end = matchRare(item, subject, at);
        if (end < 0) break;
        at = end;
        item = item.next;
        continue;
      }
    }
    // The item failed: backtrack to the most recent choice point.
    for (;;) {
      if (choicePoint === null) {
        spend(steps);
        return -1;
      }
      item = choicePoint;
      if (item.kind === GREEDY) {
        at = --item.position;
        if (at === item.lowest) choicePoint = item.previousChoice;
        break;
      }
      if (item.kind === OPTIONAL) {
        at = item.position;
        choicePoint = item.previousChoice;
        break;
      }
      if (item.position < length && item.set[subject.charCodeAt(item.position)] !== 0) {
        at = ++item.position;
        break;
      }
      choicePoint = item.previousChoice;
    }
    item = item.next;
  }
}

/** Advances from `at` while `set[byte]` equals `bit`, and returns the position at which it stops. */
function skip(set: ByteSet, bit: 0 | 1, subject: string, at: number): number {
  const { length } = subject;
  while (at < length) {
    const end = Math.min(at + STEPS_PER_COUNT, length);
    const start = at;
    while (at < end && set[subject.charCodeAt(at)] === bit) at++;
    spend(at - start);
    if (at < end) break;
  }
  return at;
}

/** Matches an item of a rare kind. Returns the position after it, or -1. */
function matchRare(item: PatternNode, subject: string, at: number): number {
  switch (item.kind) {
    case BACK_REFERENCE:
      return matchBackReference(item.capture, subject, at);
    case BALANCED:
      return matchBalanced(item, subject, at);
    case FRONTIER: {
      // Both ends of the subject count as zero bytes.
      const before = at === 0 ? 0 : subject.charCodeAt(at - 1);
      const after = at === subject.length ? 0 : subject.charCodeAt(at);
      return item.set[before] === 0 && item.set[after] !== 0 ? at : -1;
    }
    case SUBJECT_END:
      return at === subject.length ? at : -1;
    case MALFORMED:
      throw new LuaError(item.text, 1);
    default:
      return -1;
  }
}

function matchBackReference(capture: number, subject: string, at: number): number {
  const start = captureStarts[capture]!;
  const length = captureEnds[capture]! - start;
  if (subject.length - at < length) return -1;
  spend(length);
  return subject.startsWith(subject.slice(start, start + length), at) ? at + length : -1;
}

function matchBalanced(item: PatternNode, subject: string, at: number): number {
  const { byte, lastByte } = item;
  if (subject.charCodeAt(at) !== byte) return -1;
  let open = 1;
  let steps = 0;
  for (let i = at + 1; i < subject.length; i++) {
    const found = subject.charCodeAt(i);
    if (found === lastByte) {
      if (--open === 0) return i + 1;
    } else if (found === byte) open++;
    if (++steps < STEPS_PER_COUNT) continue;
    spend(steps);
    steps = 0;
  }
  return -1;
}
