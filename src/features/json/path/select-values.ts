/**
 * Evaluates paths according to RFC 9535. Evaluation needs no command context, so search indexes can also apply it to
 * stored documents.
 */
import { JsonError } from '../json-error.ts';
import { areEqual } from '../store/compare-values.ts';
import { JsonValue, type Visitor, WORK_PER_VALUE } from '../store/json-value.ts';
import { comparableNumber } from '../text/exact-numbers.ts';
import type { Comparison, Operand, Query, Segment, Selector, Test } from './path-syntax.ts';
import { matchesPattern } from './patterns.ts';

/** The number of matches is limited because each match is an object on the JavaScript heap. */
const MAX_MATCHES = 2 ** 20;
/** The estimated heap that a command retains per match: a result, and entries in lists and sets. */
const HEAP_BYTES_PER_MATCH = 128;
/**
 * The recursion limit of path evaluation. A filter can restart at `$`, so the document's depth does not bound the
 * stack. A command that succeeded on a master must also fit in the stack of every replay.
 */
const MAX_NESTING = 160;

/**
 * Visits the matches in order. Returns true if the visitor stopped the iteration early. Charges the budget of `root`.
 */
export function visitMatches(root: JsonValue, segments: readonly Segment[], visit: Visitor): boolean {
  return new Selection(root).follow(root, segments, 0, visit);
}

/** Returns all matches. Throws JsonError if there are more than MAX_MATCHES. */
export function allMatches(root: JsonValue, segments: readonly Segment[]): JsonValue[] {
  const matches: JsonValue[] = [];
  visitMatches(root, segments, (value) => collect(matches, value));
  return matches;
}

/** Returns the first match, or null. Evaluation stops at that match. */
export function firstMatch(root: JsonValue, segments: readonly Segment[]): JsonValue | null {
  let first: JsonValue | null = null;
  visitMatches(root, segments, (value) => {
    first = value;
    return true;
  });
  return first;
}

function collect(values: JsonValue[], value: JsonValue): void {
  value.hold();
  value.place.budget.hold(HEAP_BYTES_PER_MATCH);
  if (values.push(value) > MAX_MATCHES) throw new JsonError(`ERR a path can match at most ${MAX_MATCHES} values`);
}

/**
 * Evaluates a path against one document. Methods that take a visitor return true if the visitor stopped the iteration.
 */
class Selection {
  private readonly root: JsonValue;
  private nesting = 0;

  constructor(root: JsonValue) {
    this.root = root;
  }

  follow(value: JsonValue, segments: readonly Segment[], at: number, visit: Visitor): boolean {
    if (at === segments.length) return visit(value) === true;
    if (++this.nesting > MAX_NESTING)
      throw new JsonError(`ERR the path and its filters descend more than ${MAX_NESTING} levels`);
    const isEnded = this.followSegment(value, segments, at, visit);
    this.nesting--;
    return isEnded;
  }

  private followSegment(value: JsonValue, segments: readonly Segment[], at: number, visit: Visitor): boolean {
    const next: Visitor = (child) => this.follow(child, segments, at + 1, visit);
    for (const selector of segments[at].selectors) if (this.select(value, selector, next)) return true;
    if (!segments[at].isDeep) return false;
    return value.each((child) => (child.isArray || child.isObject) && this.follow(child, segments, at, visit));
  }

  private select(value: JsonValue, selector: Selector, visit: Visitor): boolean {
    value.place.budget.spend(WORK_PER_VALUE);
    if (selector.kind === 'all') return value.each(visit);
    if (selector.kind === 'filter') return value.each((child) => this.passes(child, selector.test) && visit(child));
    if (selector.kind === 'slice') return value.isArray && slice(value, selector, visit);
    const child = selector.kind === 'name' ? value.member(selector.name) : value.element(selector.index);
    return child !== null && visit(child) === true;
  }

  private passes(value: JsonValue, test: Test): boolean {
    value.place.budget.spend(WORK_PER_VALUE);
    switch (test.kind) {
      case 'and':
        return test.tests.every((one) => this.passes(value, one));
      case 'or':
        return test.tests.some((one) => this.passes(value, one));
      case 'not':
        return !this.passes(value, test.test);
      case 'exists':
        return this.query(value, test.query, () => true);
      case 'compare':
        return compare(this.operand(value, test.left), test.comparison, this.operand(value, test.right));
    }
  }

  private query(current: JsonValue, { kind, segments }: Query, visit: Visitor): boolean {
    return this.follow(kind === 'root' ? this.root : current, segments, 0, visit);
  }

  /** Evaluates an operand of a comparison. Returns null unless it yields exactly one value. */
  private operand(current: JsonValue, operand: Operand): JsonValue | null {
    if (operand.kind === 'literal') return JsonValue.ofText(current.place.docs, operand.text, current.place.budget);
    const found: JsonValue[] = [];
    this.query(current, operand, (value) => found.push(value) > 1);
    return found.length === 1 ? found[0] : null;
  }
}

function slice(array: JsonValue, { start, end, step }: Extract<Selector, { kind: 'slice' }>, visit: Visitor): boolean {
  const length = array.length();
  const within = (index: number, min: number): number =>
    Math.min(Math.max(index < 0 ? index + length : index, min), length + min);
  if (step > 0) return eachStep(array, within(start ?? 0, 0), within(end ?? length, 0), step, visit);
  const [last, before] = [within(start ?? length, -1), end === null ? -1 : within(end, -1)];
  if (step === 0 || last <= before) return false;
  const values: JsonValue[] = [];
  eachStep(array, last + Math.floor((last - before - 1) / -step) * step, last + 1, -step, (one) =>
    collect(values, one),
  );
  return values.reverse().some((value) => visit(value) === true);
}

function eachStep(array: JsonValue, first: number, end: number, step: number, visit: Visitor): boolean {
  let index = first;
  let isEnded = false;
  const take = (element: JsonValue): boolean => {
    isEnded = (index - first) % step === 0 && visit(element) === true;
    return isEnded || ++index >= end;
  };
  if (first < end) array.each(take, first);
  return isEnded;
}

function compare(a: JsonValue | null, comparison: Comparison, b: JsonValue | null): boolean {
  if (comparison === '!=') return !compare(a, '==', b);
  if (a === null || b === null) return a === b && ['==', '<=', '>='].includes(comparison);
  if (comparison === '=~') return a.isString && b.isString && matchesPattern(a.string(), b.string(), a.place.budget);
  if (comparison === '==') return areEqual(a, b);
  const isStrictly = comparison[0] === '<' ? isLess(a, b) : isLess(b, a);
  return isStrictly || (comparison.length === 2 && areEqual(a, b));
}

function isLess(a: JsonValue, b: JsonValue): boolean {
  if (!a.isNumber || !b.isNumber) return a.isString && b.isString && a.string().compare(b.string()) < 0;
  a.place.budget.spend(a.end - a.start + b.end - b.start + WORK_PER_VALUE);
  return comparableNumber(a) < comparableNumber(b);
}
