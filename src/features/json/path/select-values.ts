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
/** Limits the levels of a path and its filters together. A filter can restart at `$`, whatever the depth. */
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

/** Returns the next value with each call, and null after the last value. It must not be called again after that. */
type Cursor = () => JsonValue | null;

/** The values that are still to be followed, from segment number `at` on. `nesting` levels lead to these values. */
interface Branch {
  readonly next: Cursor;
  readonly at: number;
  readonly nesting: number;
}

/**
 * Evaluates a path against one document, depth first. The pending branches are on an explicit stack, because recursion
 * over the segments would exceed OPERATION_STACK_BYTES. Only nested filters recurse.
 */
class Selection {
  private readonly root: JsonValue;

  constructor(root: JsonValue) {
    this.root = root;
  }

  /** Visits the matches below `start`. Returns true if the visitor stopped the iteration. */
  follow(start: JsonValue, segments: readonly Segment[], nesting: number, visit: Visitor): boolean {
    const branches: Branch[] = [];
    let value: JsonValue | null = start;
    for (let at = 0; ;) {
      for (; value !== null && at < segments.length; at++)
        value = this.descend(value, segments[at], at, ++nesting, branches);
      if (value !== null && visit(value) === true) return true;
      if (branches.length === 0) return false;
      const branch = branches[branches.length - 1];
      ({ at, nesting } = branch);
      value = branch.next();
      if (value === null) branches.pop();
    }
  }

  /**
   * Applies segment number `at` to a value. Returns the child that a single name or index selects, or null. All other
   * results are added to `branches`.
   */
  private descend(
    value: JsonValue,
    segment: Segment,
    at: number,
    nesting: number,
    branches: Branch[],
  ): JsonValue | null {
    if (nesting > MAX_NESTING)
      throw new JsonError(`ERR the path and its filters descend more than ${MAX_NESTING} levels`);
    const { selectors, isDeep } = segment;
    if (isDeep) branches.push({ next: children(value, isContainer), at, nesting });
    const found =
      selectors.length === 1 ? this.select(value, selectors[0], nesting) : this.union(value, selectors, nesting);
    if (typeof found !== 'function') return found;
    branches.push({ next: found, at: at + 1, nesting });
    return null;
  }

  private union(value: JsonValue, selectors: readonly Selector[], nesting: number): Cursor {
    let index = 0;
    let cursor: Cursor | null = null;
    return () => {
      let child = cursor?.() ?? null;
      while (child === null && index < selectors.length) {
        const found = this.select(value, selectors[index++], nesting);
        cursor = typeof found === 'function' ? found : null;
        child = typeof found === 'function' ? found() : found;
      }
      return child;
    };
  }

  private select(value: JsonValue, selector: Selector, nesting: number): Cursor | JsonValue | null {
    value.place.budget.spend(WORK_PER_VALUE);
    if (selector.kind === 'all') return children(value, () => true);
    if (selector.kind === 'filter') return children(value, (child) => this.passes(child, selector.test, nesting));
    if (selector.kind === 'slice') return value.isArray ? slice(value, selector) : null;
    return selector.kind === 'name' ? value.member(selector.name) : value.element(selector.index);
  }

  private passes(value: JsonValue, test: Test, nesting: number): boolean {
    value.place.budget.spend(WORK_PER_VALUE);
    switch (test.kind) {
      case 'and':
        return test.tests.every((one) => this.passes(value, one, nesting));
      case 'or':
        return test.tests.some((one) => this.passes(value, one, nesting));
      case 'not':
        return !this.passes(value, test.test, nesting);
      case 'exists':
        return this.query(value, test.query, nesting, () => true);
      case 'compare':
        return compare(
          this.operand(value, test.left, nesting),
          test.comparison,
          this.operand(value, test.right, nesting),
        );
    }
  }

  private query(current: JsonValue, { kind, segments }: Query, nesting: number, visit: Visitor): boolean {
    return this.follow(kind === 'root' ? this.root : current, segments, nesting, visit);
  }

  /** Evaluates an operand of a comparison. Returns null unless it yields exactly one value. */
  private operand(current: JsonValue, operand: Operand, nesting: number): JsonValue | null {
    if (operand.kind === 'literal') return JsonValue.ofText(current.place.docs, operand.text, current.place.budget);
    const found: JsonValue[] = [];
    this.query(current, operand, nesting, (value) => found.push(value) > 1);
    return found.length === 1 ? found[0] : null;
  }
}

function isContainer(value: JsonValue): boolean {
  return value.isArray || value.isObject;
}

function children(parent: JsonValue, isSelected: (child: JsonValue) => boolean): Cursor {
  let child: JsonValue | null = null;
  return () => {
    do child = child === null ? parent.child(0) : child.nextSibling();
    while (child !== null && !isSelected(child));
    return child;
  };
}

function slice(array: JsonValue, { start, end, step }: Extract<Selector, { kind: 'slice' }>): Cursor | null {
  const length = array.length();
  const within = (index: number, min: number): number =>
    Math.min(Math.max(index < 0 ? index + length : index, min), length + min);
  if (step > 0) return elements(array, within(start ?? 0, 0), within(end ?? length, 0), step);
  const [last, before] = [within(start ?? length, -1), end === null ? -1 : within(end, -1)];
  if (step === 0 || last <= before) return null;
  const values: JsonValue[] = [];
  const next = elements(array, last + Math.floor((last - before - 1) / -step) * step, last + 1, -step);
  for (let value = next(); value !== null; value = next()) collect(values, value);
  return () => values.pop() ?? null;
}

/** Returns every `step`th element in [index, end). `end` must not exceed the length of the array. */
function elements(array: JsonValue, index: number, end: number, step: number): Cursor {
  let element: JsonValue | null = null;
  return () => {
    if (index >= end) return null;
    if (element === null) element = array.child(index);
    else for (let i = 0; i < step; i++) element = element!.nextSibling();
    index += step;
    return element;
  };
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
