/**
 * Lua tables, which consist of an array part and a hash part.
 *
 *   key     1 … array.length │ every other value
 *   value   array[key - 1]   │ hash.get(key)
 *
 * Invariant 1: `hash` never contains the key array.length + 1, so the array part never ends in the middle of a
 *              sequence.
 *
 * Invariant 2: a key that is set to nil stays in `hash` as a tombstone with the value undefined, so that `next` can
 *              continue from it. Tombstones are purged when they are the majority and a new key is added, and when a
 *              traversal starts with them.
 */

import { lastArrayKey } from './array-sizing.ts';
import { allocate, checkArrayLength, spend } from './limits.ts';
import { LuaError } from './lua-errors.ts';
import type { LuaValue } from './lua-values.ts';
import type { TableChange, TableObserver } from './observed-values.ts';
import { TableCursor } from './table-cursor.ts';

export { TableCursor };

const TABLE_BYTES = 100;
const ELEMENT_BYTES = 8;
const ENTRY_BYTES = 40;
/** The minimum number of integer keys before the array part may grow across gaps. */
const MIN_KEYS_FOR_GAPS = 16;
/** Up to this many tombstones are never purged. */
const KEPT_TOMBSTONES = 16;
/** Moving 32 values within an array costs one step. */
const MOVED_PER_STEP_LOG2 = 5;
const READONLY: TableObserver = {
  change() {
    throw new LuaError('Attempt to modify a readonly table', 1);
  },
};

/** What decides, apart from its contents, how a table grows and which keys `next` accepts. */
export type TableShape = [integers: number, gaps: number, removed: number, hasLostKeys: boolean];

/** Throws for nil and NaN, which cannot be keys. */
export function checkKey(key: LuaValue): void {
  if (key === undefined) throw new LuaError('table index is nil', 1);
  if (Number.isNaN(key)) throw new LuaError('table index is NaN', 1);
}

/** A Lua table. Its accessors are raw: operators.ts handles metatables. Its memory is charged to the running script. */
export class LuaTable {
  array: LuaValue[];
  hash: Map<LuaValue, LuaValue> | null = null;
  metatable: LuaTable | null = null;
  /** If set, it receives each change instead of the table. */
  observer: TableObserver | null = null;
  /**
   * The number of positive integer keys that were added to `hash`. Such keys move to the array part when it grows to
   * reach them.
   */
  private integers = 0;
  /** The approximate number of elements of the array that are nil. */
  private gaps = 0;
  /** The approximate number of tombstones: keys in `hash` whose value is undefined. */
  private removed = 0;
  /**
   * True if `next` may legitimately receive a key that is no longer in the table: a key that was in the array part, or
   * that preceded all current keys of `hash`.
   */
  hasLostKeys = false;
  /** The position of the most recent `next` call, so that the following call can continue without a search. */
  private cursor: TableCursor | null = null;

  /** `array` contains the values from key 1 on. The table takes ownership of the array. */
  constructor(array: LuaValue[] = []) {
    this.array = array;
    allocate(TABLE_BYTES + array.length * ELEMENT_BYTES);
  }

  /** Returns a new table with these fields, for libraries. */
  static of(fields: Readonly<Record<string, LuaValue>>): LuaTable {
    const table = new LuaTable();
    for (const [name, value] of Object.entries(fields)) table.set(name, value);
    return table;
  }

  /** True if Lua code cannot modify the table, even with rawset. */
  get isReadonly(): boolean {
    return this.observer === READONLY;
  }

  set isReadonly(isReadonly: boolean) {
    this.observer = isReadonly ? READONLY : null;
  }

  get shape(): TableShape {
    return [this.integers, this.gaps, this.removed, this.hasLostKeys];
  }

  /** Replaces the contents by those of a table on another thread. The observer is not told. */
  restore(array: LuaValue[], hash: Map<LuaValue, LuaValue> | null, shape: TableShape): void {
    this.array = array;
    [this.integers, this.gaps, this.removed, this.hasLostKeys] = shape;
    this.hash = hash ?? (this.integers > 0 ? new Map() : null);
    this.cursor = null;
  }

  /** Makes a change without telling the observer. */
  perform([method, a, b]: TableChange): void {
    const { observer } = this;
    this.observer = null;
    try {
      this[method](a as never, b);
    } finally {
      this.observer = observer;
    }
  }

  setMetatable(metatable: LuaTable | undefined): void {
    if (this.observer !== null) return this.observer.change(this, ['setMetatable', metatable]);
    this.metatable = metatable ?? null;
  }

  get(key: LuaValue): LuaValue {
    if (typeof key === 'number') {
      const { array } = this;
      // Only integers from 1 to array.length are stored in the array part.
      if (key > 0 && key <= array.length && Number.isInteger(key)) return array[key - 1];
    }
    return this.hash === null ? undefined : this.hash.get(key);
  }

  /** Works like `get`, for a key that is a string. */
  field(name: string): LuaValue {
    return this.hash === null ? undefined : this.hash.get(name);
  }

  set(key: LuaValue, value: LuaValue): void {
    if (this.observer !== null) return this.observer.change(this, ['set', key, value]);
    if (typeof key === 'number') {
      const { length } = this.array;
      if (key > 0 && key <= length && Number.isInteger(key)) {
        if (value === undefined && key === length) this.shorten();
        else this.array[key - 1] = value;
        return;
      }
      if (key === length + 1) return this.append(value);
      if (Number.isNaN(key)) checkKey(key);
      if (key > length && value !== undefined && Number.isInteger(key)) return this.setInteger(key, value);
    } else if (key === undefined) checkKey(key);
    this.setEntry(key, value);
  }

  /** Sets a field even though the table is read-only. For use by the engine, not by Lua code. */
  replace(name: string, value: LuaValue): void {
    this.hash!.set(name, value);
  }

  /** Sets a key and returns the table, so that table constructors can chain calls. */
  with(key: LuaValue, value: LuaValue): this {
    this.set(key, value);
    return this;
  }

  private setEntry(key: LuaValue, value: LuaValue): void {
    const { hash } = this;
    if (value === undefined) {
      if (hash === null || hash.get(key) === undefined) return;
      hash.set(key, undefined);
      this.removed++;
      return;
    }
    if (hash === null) {
      this.hash = new Map();
      this.hash.set(key, value);
      allocate(ENTRY_BYTES);
      return;
    }
    if (this.removed > KEPT_TOMBSTONES && this.removed * 2 > hash.size && !hash.has(key)) this.purgeTombstones(hash);
    const { size } = hash;
    hash.set(key, value);
    if (hash.size !== size) allocate(ENTRY_BYTES);
  }

  private purgeTombstones(hash: Map<LuaValue, LuaValue>): void {
    spend(hash.size);
    this.hasLostKeys = false;
    for (const [key, value] of hash) if (value === undefined) hash.delete(key);
    this.removed = 0;
  }

  /**
   * Deletes the tombstones before the first live key. Otherwise a loop that empties a table with `next(t)` would skip
   * over them on every call.
   */
  purgeLeadingTombstones(hash: Map<LuaValue, LuaValue>): void {
    if (this.removed <= KEPT_TOMBSTONES) return;
    for (const [key, value] of hash) {
      if (value !== undefined) break;
      spend(1);
      hash.delete(key);
      this.removed--;
      this.hasLostKeys = true;
    }
  }

  /** Sets the key array.length + 1. Does nothing if the value is nil. */
  private append(value: LuaValue): void {
    if (value === undefined) return;
    checkArrayLength(this.array.length);
    this.array.push(value);
    allocate(ELEMENT_BYTES);
    if (this.integers > 0) this.moveIntegers();
  }

  /**
   * Sets an integer key beyond array.length + 1. The array part grows across the gap if at least a quarter of it
   * remains in use, because the hash part would need more memory.
   */
  private setInteger(key: number, value: LuaValue): void {
    const { array } = this;
    const gap = key - array.length - 1;
    if (array.length >= MIN_KEYS_FOR_GAPS && (this.gaps + gap) * 4 <= key * 3) {
      checkArrayLength(key);
      spend(gap);
      allocate((gap + 1) * ELEMENT_BYTES);
      this.gaps += gap;
      this.growTo(key - 1);
      array.push(value);
      if (this.integers > 0) this.moveIntegers();
      return;
    }
    const size = this.hash?.size;
    this.setEntry(key, value);
    if (this.hash!.size === size) return;
    this.integers++;
    const isPowerOfTwo = (this.integers & (this.integers - 1)) === 0;
    if (isPowerOfTwo && this.integers >= MIN_KEYS_FOR_GAPS) this.gatherIntegers();
  }

  /** Moves all integer keys up to `last` into the array. */
  private growTo(last: number): void {
    const { array } = this;
    const hash = this.integers > 0 ? this.hash : null;
    for (let key = array.length + 1; key <= last; key++) {
      const value = hash?.get(key);
      array.push(value);
      if (value !== undefined) hash!.delete(key);
    }
    this.hasLostKeys = true;
  }

  private gatherIntegers(): void {
    const { array } = this;
    const { length } = array;
    spend(this.hash!.size);
    this.growTo(lastArrayKey(this.hash!, length));
    while (array.length > length && array[array.length - 1] === undefined) array.pop();
    this.gaps = array.filter((value) => value === undefined).length;
    allocate((array.length - length) * ELEMENT_BYTES);
    this.moveIntegers();
  }

  private moveIntegers(): void {
    const { array } = this;
    const hash = this.hash!;
    for (;;) {
      spend(1);
      const key = array.length + 1;
      const value = hash.get(key);
      if (value === undefined) break;
      hash.delete(key);
      array.push(value);
    }
  }

  /** Removes the last element of the array part, and any nil elements that then trail. */
  private shorten(): void {
    const { array } = this;
    array.pop();
    while (array.length > 0 && array[array.length - 1] === undefined) array.pop();
    this.hasLostKeys = true;
  }

  /** Inserts `value` at `position` (1 … length), shifting the following elements up by one. */
  insert(position: number, value: LuaValue): void {
    if (this.observer !== null) return this.observer.change(this, ['insert', position, value]);
    const { array } = this;
    spend((array.length - position) >> MOVED_PER_STEP_LOG2);
    checkArrayLength(array.length);
    array.splice(position - 1, 0, value);
    allocate(ELEMENT_BYTES);
    if (this.integers > 0) this.moveIntegers();
  }

  /** Removes the value at `position` (1 … length), and moves those after it down. */
  remove(position: number): void {
    if (this.observer !== null) return this.observer.change(this, ['remove', position]);
    const { array } = this;
    spend((array.length - position) >> MOVED_PER_STEP_LOG2);
    if (position === 1) array.shift();
    else array.splice(position - 1, 1);
    if (array.length > 0 && array[array.length - 1] === undefined) this.shorten();
  }

  /**
   * Returns the result of `#`: a border n, for which t[n] is not nil and t[n + 1] is nil. For tables created by a
   * constructor, it finds the same border as Lua.
   */
  length(): number {
    const { array } = this;
    let high = array.length;
    if (high === 0 || array[high - 1] !== undefined) return high;
    let low = 0;
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      if (array[middle - 1] === undefined) high = middle;
      else low = middle;
    }
    return low;
  }

  /**
   * Advances to the entry after `key`, or to the first entry if `key` is undefined, and exposes it as `nextKey` and
   * `nextValue`. Returns false if there is no such entry.
   */
  next(key: LuaValue): boolean {
    if (key === undefined || this.cursor === null || this.cursor.key !== key) this.cursor = new TableCursor(this, key);
    return this.cursor.advance();
  }

  get nextKey(): LuaValue {
    return this.cursor!.key;
  }

  get nextValue(): LuaValue {
    return this.cursor!.value;
  }
}
