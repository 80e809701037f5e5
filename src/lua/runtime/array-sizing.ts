/**
 * Computes the size of a table's array part. As in Lua, the candidate sizes are powers of two, but here only a quarter
 * of the array must be in use instead of half.
 */
import type { LuaValue } from './lua-values.ts';

const MAX_SIZE_LOG2 = 26;

/**
 * Returns the upper bound of the integer keys that should move from `hash` to the array part, or 0 if none should.
 * `length` is the current length of the array.
 */
export function lastArrayKey(hash: ReadonlyMap<LuaValue, LuaValue>, length: number): number {
  // counts[i] is the number of keys in (2^(i - 1), 2^i].
  const counts = new Array<number>(MAX_SIZE_LOG2 + 1).fill(0);
  let largest = 0;
  for (const [key, value] of hash) {
    if (typeof key !== 'number' || value === undefined || key <= length || !Number.isInteger(key)) continue;
    const power = Math.ceil(Math.log2(key));
    if (power > MAX_SIZE_LOG2) continue;
    counts[power]++;
    largest = Math.max(largest, key);
  }
  let used = length;
  let end = 0;
  for (let power = 0; power <= MAX_SIZE_LOG2; power++) {
    used += counts[power];
    if (counts[power] > 0 && used * 4 >= 2 ** power) end = 2 ** power;
  }
  return Math.min(end, largest);
}
