/**
 * Implements table.sort with Lua 5.1's algorithm, a median-of-three quicksort. Scripts can observe the order of equal
 * elements and every call of the comparison function, so elements are compared and swapped in exactly the same sequence
 * as in Lua.
 */
import { checkFunction, checkTable } from '../runtime/arguments.ts';
import { spend } from '../runtime/limits.ts';
import { callFromLibrary, LuaError } from '../runtime/lua-errors.ts';
import { first, isTrue, type LuaFunction, type LuaResults, type LuaValue, NO_RESULTS } from '../runtime/lua-values.ts';
import { lessThan } from '../runtime/operators.ts';
import type { LuaTable } from '../runtime/table.ts';
import { setFromLibrary } from './base-library.ts';

type Order = (a: LuaValue, b: LuaValue) => boolean;

/** The default comparison, `<`. As in Lua, its errors have no line prefix, because a library function raises them. */
function naturalOrder(a: LuaValue, b: LuaValue): boolean {
  if (typeof a === 'number' && typeof b === 'number') return a < b;
  if (typeof a === 'string' && typeof b === 'string') return a < b;
  return callFromLibrary(lessThan as LuaFunction, a, b) as boolean;
}

/** Sorts the elements 1 to #table in place, by `<` if `order` is nil. An error leaves them partly sorted. */
export function sort(table: LuaValue, order: LuaValue): LuaResults {
  const checked = checkTable(table, 1, 'sort', arguments.length);
  const length = checked.length();
  const less = order === undefined ? naturalOrder : orderOf(checkFunction(order, 2, 'sort', arguments.length));
  sortBetween(checked, 1, length, less);
  return NO_RESULTS;
}

function orderOf(f: LuaFunction): Order {
  return (a, b) => isTrue(first(callFromLibrary(f, a, b)));
}

/** Swaps the elements at `i` and `j`, whose values the caller has already read. */
function exchange(table: LuaTable, i: number, valueAtI: LuaValue, j: number, valueAtJ: LuaValue): void {
  setFromLibrary(table, i, valueAtJ);
  setFromLibrary(table, j, valueAtI);
}

function sortBetween(table: LuaTable, low: number, high: number, less: Order): void {
  while (low < high) {
    const pivotAt = medianToMiddle(table, low, high, less);
    if (high - low <= 2) return;
    const middle = partition(table, low, high, pivotAt, less);
    // Recurse only into the smaller partition, to limit the recursion depth.
    if (middle - low < high - middle) {
      sortBetween(table, low, middle - 1, less);
      low = middle + 1;
    } else {
      sortBetween(table, middle + 1, high, less);
      high = middle - 1;
    }
  }
}

/** Sorts the first, the middle and the last element. Returns the position of the middle one. */
function medianToMiddle(table: LuaTable, low: number, high: number, less: Order): number {
  spend(3);
  let lowest = table.get(low);
  let highest = table.get(high);
  if (less(highest, lowest)) {
    exchange(table, low, lowest, high, highest);
    [lowest, highest] = [highest, lowest];
  }
  const middle = Math.floor((low + high) / 2);
  if (high - low === 1) return middle;
  const between = table.get(middle);
  if (less(between, (lowest = table.get(low)))) exchange(table, middle, between, low, lowest);
  else if (less((highest = table.get(high)), between)) exchange(table, middle, between, high, highest);
  return middle;
}

/**
 * Partitions the range around the pivot and returns the pivot's final position. No element before that position is
 * greater than the pivot, and no element after it is less.
 */
function partition(table: LuaTable, low: number, high: number, pivotAt: number, less: Order): number {
  const pivot = table.get(pivotAt);
  exchange(table, pivotAt, pivot, high - 1, table.get(high - 1));
  let i = low;
  let j = high - 1;
  for (;;) {
    let left: LuaValue;
    let right: LuaValue;
    while (less((left = table.get(++i)), pivot)) pass(i <= high);
    while (less(pivot, (right = table.get(--j)))) pass(j >= low);
    spend(2);
    if (j < i) break;
    exchange(table, i, left, j, right);
  }
  exchange(table, high - 1, table.get(high - 1), i, table.get(i));
  return i;
}

/**
 * Charges a step for an element that is already on the correct side of the pivot. Throws if an inconsistent comparison
 * function has moved the scan out of range.
 */
function pass(isInRange: boolean): void {
  spend(1);
  if (!isInRange) throw new LuaError('invalid order function for sorting', 1);
}
