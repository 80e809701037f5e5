/**
 * A stable merge sort of element indexes by numeric keys. Unlike `TypedArray.sort` it calls a function only for equal
 * keys, and finds the first k of n elements in O(n log k) time.
 */

/** Orders two elements with equal keys: negative if `a` comes first, positive if `b` does, 0 to keep their order. */
export type CompareTied = (a: number, b: number) => number;

/** The length of the initial runs, which are sorted by insertion sort. */
const RUN = 8;

/**
 * Sorts order[0, count), which are indexes of `keys`. `sign` is 1 for ascending order, or -1, which also reverses
 * `compareTied`. Only the first `limit` indexes are valid afterwards. order[count, 2 * count) is scratch space.
 */
export function sortIndexes(
  order: Uint32Array,
  count: number,
  keys: Float64Array,
  compareTied: CompareTied,
  sign: number,
  limit: number,
): void {
  for (let i = 1; i < count; i++) {
    const index = order[i];
    let at = i;
    for (; at % RUN !== 0 && precedes(index, order[at - 1], keys, compareTied, sign); at--) order[at] = order[at - 1];
    order[at] = index;
  }
  // Each pass merges pairs of runs into the other half of `order`, and keeps only `limit` indexes of each run.
  let from = 0;
  for (let width = RUN; width < count; width *= 2, from = count - from) {
    for (let start = 0; start < count; start += 2 * width) {
      let left = from + start;
      const leftEnd = Math.min(left + width, from + count);
      let right = leftEnd;
      const rightEnd = Math.min(right + width, from + count);
      let to = count - from + start;
      for (const end = to + Math.min(limit, rightEnd - left); to < end; to++) {
        const takesRight =
          left === leftEnd || (right < rightEnd && precedes(order[right], order[left], keys, compareTied, sign));
        order[to] = takesRight ? order[right++] : order[left++];
      }
    }
  }
  if (from !== 0) order.copyWithin(0, count, count + Math.min(limit, count));
}

function precedes(a: number, b: number, keys: Float64Array, compareTied: CompareTied, sign: number): boolean {
  if (keys[a] === keys[b]) return sign > 0 ? compareTied(a, b) < 0 : compareTied(a, b) > 0;
  return sign > 0 ? keys[a] < keys[b] : keys[a] > keys[b];
}
