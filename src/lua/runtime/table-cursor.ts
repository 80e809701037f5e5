import { spend } from './limits.ts';
import { LuaError } from './lua-errors.ts';
import type { LuaValue } from './lua-values.ts';
import type { LuaTable } from './table.ts';

/** A cursor may pass this many empty elements before it counts them as steps. */
const FREE_GAP = 100;

/**
 * Visits the entries of a table: first the array, then the others in the order in which they were added. It ends, even
 * if each turn adds a key that is not an array index.
 */
export class TableCursor {
  key: LuaValue;
  value: LuaValue = undefined;
  private readonly table: LuaTable;
  private index = 0;
  private entries: MapIterator<[LuaValue, LuaValue]> | null = null;
  /** The number of entries that the hash had when the cursor reached it, and that are not visited yet. */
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

  /** Goes to the next entry. Returns false if there is none. */
  advance(): boolean {
    const { array } = this.table;
    if (this.entries === null && this.index < array.length) {
      const from = this.index;
      // The array has a last value, unless a constructor has made it.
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
      this.table.forgetFirstRemoved(hash);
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
