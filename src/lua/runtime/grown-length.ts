/**
 * Computes the length (`#`) that Lua reports for a list with holes that was filled key by key. The result depends on
 * how Lua's table has grown: the table is rehashed only when its hash part is full, and the array part then gets the
 * largest size that is more than half used.
 *
 * Lua sometimes reuses the slot of a nil value in the hash part, which is not modelled. As a result, one in 1,000 lists
 * of more than 13 values gets a different, but still valid, length.
 */
import type { LuaValue } from './lua-values.ts';

/** Returns the length that Lua reports after `values` were stored at the keys 1, 2, … in order. Holes are undefined. */
export function grownLength(values: readonly LuaValue[]): number {
  /** counts[i] is the number of values with keys in (2^(i - 1), 2^i]. */
  const counts = new Array<number>(33).fill(0);
  let total = 0;
  let arraySize = 0;
  let hashSize = 0;
  let capacity = 0;
  for (let key = 1; key <= values.length; key++) {
    const isHere = values[key - 1] !== undefined;
    const slice = roundedLog2(key);
    if (key > arraySize) {
      if (capacity > 0) capacity--;
      else {
        // Lua's rehash counts the new key even if its value is nil.
        counts[slice]!++;
        const array = arrayPart(counts, total + 1);
        const others = total + 1 - array.used;
        counts[slice]!--;
        arraySize = array.size;
        hashSize = others === 0 ? 0 : 2 ** roundedLog2(others);
        capacity = hashSize - others;
      }
    }
    if (!isHere) continue;
    counts[slice]!++;
    total++;
  }
  return border(values, arraySize, hashSize);
}

function roundedLog2(n: number): number {
  return 32 - Math.clz32(n - 1);
}

/**
 * Returns the size of the array part, which is the largest power of 2 for which more than half of the slots are used,
 * and the number of used slots.
 */
function arrayPart(counts: readonly number[], total: number): { size: number; used: number } {
  const best = { size: 0, used: 0 };
  let used = 0;
  for (let i = 0, size = 1; size >> 1 < total; i++, size *= 2) {
    used += counts[i]!;
    if (counts[i] === 0 || used <= size >> 1) continue;
    best.size = size;
    best.used = used;
  }
  return best;
}

/**
 * Returns a border (a key with a non-nil value that is followed by a nil), using the same search as Lua's luaH_getn.
 */
function border(values: readonly LuaValue[], arraySize: number, hashSize: number): number {
  let low = 0;
  let high = arraySize;
  if (high === 0 || values[high - 1] !== undefined) {
    if (hashSize === 0) return high;
    low = high++;
    while (values[high - 1] !== undefined) {
      low = high;
      high *= 2;
    }
  }
  while (high - low > 1) {
    const middle = (low + high) >>> 1;
    if (values[middle - 1] === undefined) high = middle;
    else low = middle;
  }
  return low;
}
