/**
 * Selects the members that a geo search with COUNT keeps in Redis and Valkey. They propagate such a search as a
 * command, and sort with an unstable quicksort, so among members at equal distances the result depends on the
 * algorithm: Bentley and McIlroy, "Engineering a Sort Function" (1993). This file applies the same pivots and
 * partitions as a quickselect.
 *
 * The worst case takes quadratic time, so it must run only for commands that Redis or Valkey has already executed.
 */

/** Shorter ranges are sorted by insertion, which is stable. A range of exactly this length pivots on its middle. */
const MIN_PARTITIONED = 7;
/** Longer ranges pivot on Tukey's ninther, the median of three medians. */
const MAX_MEDIAN_OF_THREE = 40;

/** Returns the sort key of the element that is currently at `position`. */
type KeyAt = (position: number) => number;

/**
 * Permutes order[0, count), which are indexes of `keys`, so that the first `limit` of them are the selected elements,
 * in no particular order. `sign` is 1 to select the smallest keys, or -1 to select the largest.
 */
export function selectAsPeers(
  order: Uint32Array,
  count: number,
  keys: Float64Array,
  sign: number,
  limit: number,
): void {
  const keyAt: KeyAt = (position) => sign * keys[order[position]];
  let [start, end] = [0, count];
  while (start < limit && limit < end) {
    if (end - start < MIN_PARTITIONED) {
      order.subarray(start, end).sort((a, b) => sign * (keys[a] - keys[b]));
      return;
    }
    swapRanges(order, start, choosePivot(keyAt, start, end), 1);
    const { less, greater } = partition(order, keyAt, start, end);
    if (limit < start + less) end = start + less;
    else start = end - greater;
  }
}

function choosePivot(keyAt: KeyAt, start: number, end: number): number {
  const length = end - start;
  const middle = start + (length >>> 1);
  if (length === MIN_PARTITIONED) return middle;
  const step = length > MAX_MEDIAN_OF_THREE ? length >>> 3 : 0;
  const around = (centre: number): number => medianOf(keyAt, centre - step, centre, centre + step);
  return medianOf(keyAt, around(start + step), around(middle), around(end - 1 - step));
}

/** Returns the position with the median key. The order of the comparisons decides among equal keys. */
function medianOf(keyAt: KeyAt, first: number, second: number, third: number): number {
  const [a, b, c] = [keyAt(first), keyAt(second), keyAt(third)];
  if (a < b ? b < c : b > c) return second;
  return a < b === a < c ? third : first;
}

/**
 * Split-end partitioning around the key at `start`: collects equal keys at both ends, then moves them to the middle.
 * Returns the numbers of smaller and greater elements, which are then at the start and at the end of the range.
 */
function partition(order: Uint32Array, keyAt: KeyAt, start: number, end: number): { less: number; greater: number } {
  const pivot = keyAt(start);
  let [equalLeft, equalRight] = [1, 0];
  let [left, right] = [start + 1, end - 1];
  while (left <= right) {
    if (keyAt(left) <= pivot) {
      if (keyAt(left) === pivot) swapRanges(order, start + equalLeft++, left, 1);
      left++;
    } else if (keyAt(right) >= pivot) {
      if (keyAt(right) === pivot) swapRanges(order, end - ++equalRight, right, 1);
      right--;
    } else swapRanges(order, left++, right--, 1);
  }
  const less = left - start - equalLeft;
  const greater = end - left - equalRight;
  const [movedLeft, movedRight] = [Math.min(equalLeft, less), Math.min(equalRight, greater)];
  swapRanges(order, start, left - movedLeft, movedLeft);
  swapRanges(order, left, end - movedRight, movedRight);
  return { less, greater };
}

function swapRanges(order: Uint32Array, a: number, b: number, length: number): void {
  for (let i = 0; i < length; i++) {
    const moved = order[a + i];
    order[a + i] = order[b + i];
    order[b + i] = moved;
  }
}
