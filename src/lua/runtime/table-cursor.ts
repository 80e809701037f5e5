import { spend } from './limits.ts';
import { LuaError } from './lua-errors.ts';
import type { LuaValue } from './lua-values.ts';
import type { LuaTable } from './table.ts';

/** Skipping more than this many consecutive nil elements is charged as steps. */
const FREE_GAP = 100;

/**
 * Iterates over a table: first the array part, then the hash part in insertion order. The traversal terminates even if
 * every iteration adds a key to the hash part.
 */
export class TableCursor {
  key: LuaValue;
  value: LuaValue = undefined;
  private readonly table: LuaTable;
  private index = 0;
  private entries: MapIterator<[LuaValue, LuaValue]> | null = null;
  /** The number of unvisited entries among those that the hash part contained when the cursor reached it. */
  private left = 0;

  /** Begins after `key`, or at the first entry if `key` is undefined. */
  constructor(table: LuaTable, key: LuaValue) {
    this.table = table;
    this.key = key;
    if (key !== undefined) this.find(key);
  }

  private find(key: LuaValue): void {
    const { array, hash, hasLostKeys } = this.table;
    this.index = array.length;
    if (typeof key === 'number' && key > 0 && key <= array.length && Number.isInteger(key)) {
      this.index = key;
    } else if (hash?.has(key)) {
      this.entries = hash.entries();
      this.left = hash.size;
      while (this.left-- > 0 && this.entries.next().value![0] !== key);
      spend(hash.size - this.left);
    } else if (!hasLostKeys) throw new LuaError("invalid key to 'next'");
  }

  /** Advances to the next entry. Returns false if there is none. */
  advance(): boolean {
    const { array } = this.table;
    if (this.entries === null && this.index < array.length) {
      const from = this.index;
      // Skip nil elements. The array can end with nil only if a table constructor created it.
      while (this.index < array.length && (this.value = array[this.index++]) === undefined);
      if (this.index - from > FREE_GAP) spend(this.index - from);
      if (this.value !== undefined) {
        this.key = this.index;
        return true;
      }
    }
    return this.advanceInHash();
  }

  private advanceInHash(): boolean {
    const { hash } = this.table;
    if (hash === null) return false;
    if (this.entries === null) {
      this.table.purgeLeadingTombstones(hash);
      this.entries = hash.entries();
      this.left = hash.size;
    }
    while (this.left-- > 0) {
      const step = this.entries.next();
      if (step.done) return false;
      const [key, value] = step.value;
      if (value !== undefined) {
        this.key = key;
        this.value = value;
        return true;
      }
      spend(1);
    }
    return false;
  }
}
