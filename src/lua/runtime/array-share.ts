/**
 * How far the array of a table should reach. As in Lua, the size is a power of two, but here a quarter of the array
 * must be in use, not half.
 */
import type { LuaValue } from './lua-values.ts';

const MAX_SIZE_LOG2 = 26;

/**
 * Returns the last of the integer keys in `hash` that the array should get. `length` is the current length of the
 * array.
 */
export function lastArrayKey(hash: ReadonlyMap<LuaValue, LuaValue>, length: number): number {
  // For each power of two, this counts the keys that are up to it and above the one before.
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
