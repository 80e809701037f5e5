import * as fc from 'fast-check';
import { beforeEach, describe, expect, test } from 'vitest';
import { resetLimits, run, SCRIPT_ENDED } from '../../../../src/lua/runtime/limits.ts';
import { LuaError } from '../../../../src/lua/runtime/lua-errors.ts';
import type { LuaValue } from '../../../../src/lua/runtime/lua-values.ts';
import { LuaTable, TableCursor } from '../../../../src/lua/runtime/table.ts';

beforeEach(() => resetLimits());

/** All entries, as `next` visits them. */
function entries(table: LuaTable): [LuaValue, LuaValue][] {
  const found: [LuaValue, LuaValue][] = [];
  for (let key: LuaValue; table.next(key);) {
    key = table.nextKey;
    found.push([key, table.nextValue]);
  }
  return found;
}

function sequence(length: number): LuaTable {
  const table = new LuaTable();
  for (let i = 1; i <= length; i++) table.set(i, i);
  return table;
}

test('two keys refer to the same entry only if they are equal in Lua', () => {
  const table = new LuaTable()
    .with(0, 'zero')
    .with('1', 'text')
    .with(1, 'number')
    .with(1.5, 'fraction')
    .with(true, 'true');
  expect([-0, '1', 1, 1.5, true, 'true', -1, 2, undefined].map((key) => table.get(key))).toEqual([
    ...['zero', 'text', 'number', 'fraction', 'true'],
    ...[undefined, undefined, undefined, undefined],
  ]);
});

test('JavaScript property names are ordinary keys', () => {
  const names = ['__proto__', 'constructor', 'length', 'prototype', 'hasOwnProperty', 'toString'];
  const table = new LuaTable();
  for (const name of names) expect(table.get(name)).toBeUndefined();
  for (const name of names) table.set(name, name);
  expect(entries(table)).toEqual(names.map((name) => [name, name]));
});

test('nil and NaN keys are rejected, as are writes to a read-only table', () => {
  const table = new LuaTable([1, 2]).with('a', 1);
  expect(() => table.set(undefined, 1)).toThrow(expect.objectContaining({ value: 'table index is nil' }));
  expect(() => table.set(Number.NaN, 1)).toThrow(expect.objectContaining({ value: 'table index is NaN' }));
  expect(table.get(Number.NaN)).toBeUndefined();
  table.isReadonly = true;
  for (const key of [1, 2, 3, 'a', 'b']) expect(() => table.set(key, 5)).toThrow(LuaError);
  expect(entries(table)).toEqual([
    [1, 1],
    [2, 2],
    ['a', 1],
  ]);
});

describe('length', () => {
  test('counts a sequence that was filled in any order', async () => {
    const order = fc.shuffledSubarray(
      Array.from({ length: 40 }, (_, i) => i + 1),
      { minLength: 40 },
    );
    await fc.assert(
      fc.property(order, (keys) => {
        const table = new LuaTable();
        for (const key of keys) table.set(key, 'x');
        expect(table.length()).toBe(40);
        expect(table.array).toHaveLength(40);
      }),
    );
  });

  test('matches Lua for constructors with holes', () => {
    expect(new LuaTable([1, undefined, 3, undefined]).length()).toBe(1);
    expect(new LuaTable([undefined, undefined, 3]).length()).toBe(3);
    expect(new LuaTable([1, 2, undefined]).length()).toBe(2);
    expect(new LuaTable([undefined]).length()).toBe(0);
  });

  test('decreases when the last elements are set to nil', () => {
    const table = sequence(5);
    table.set(4, undefined);
    table.set(5, undefined);
    expect(table.length()).toBe(3);
    table.set(4, 'again');
    expect(table.length()).toBe(4);
  });
});

describe('compared with a Map', () => {
  const key = fc.oneof(
    { weight: 6, arbitrary: fc.integer({ min: -1, max: 12 }) },
    fc.constantFrom<LuaValue>('a', 'b', '1', true, false, 0.5, 1e15, 2 ** 53, -(2 ** 31), Number.POSITIVE_INFINITY),
  );
  const value = fc.oneof({ weight: 2, arbitrary: fc.nat(99) }, fc.constant(undefined));
  const step = fc.record({ key, value });

  test('random changes leave the same entries', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200, size: 'max' }), (steps) => {
        const table = new LuaTable();
        const model = new Map<LuaValue, LuaValue>();
        for (const { key, value } of steps) {
          table.set(key, value);
          if (value === undefined) model.delete(key);
          else model.set(key, value);
          expect(table.get(key)).toBe(value);
        }
        const found = entries(table);
        expect(new Map(found)).toEqual(model);
        expect(found).toHaveLength(model.size);
        const length = table.length();
        expect([length === 0 || model.has(length), model.has(length + 1)]).toEqual([true, false]);
      }),
      { numRuns: 500 },
    );
  });

  test('entries can be changed and removed during a traversal, and another traversal can start', async () => {
    const initial = fc.array(key, { maxLength: 60, size: 'max' });
    const actions = fc.array(fc.constantFrom('keep', 'change', 'remove', 'remove all', 'begin'), { minLength: 1 });
    await fc.assert(
      fc.property(initial, actions, (keys, chosen) => {
        const table = new LuaTable();
        for (const key of keys) table.set(key, 1);
        const left = new Set(keys);
        let turn = 0;
        for (let at: LuaValue; table.next(at); turn++) {
          at = table.nextKey;
          expect(left.delete(at)).toBe(true);
          const action = chosen[turn % chosen.length];
          if (action === 'change') table.set(at, 2);
          if (action === 'remove' || action === 'remove all') table.set(at, undefined);
          if (action === 'begin') table.next(undefined);
          if (action === 'remove all') {
            for (const other of left) table.set(other, undefined);
            left.clear();
          }
        }
        expect(left.size).toBe(0);
      }),
      { numRuns: 500 },
    );
  });
});

test('next rejects keys that the table has never had', () => {
  for (const key of [1, 'a', 2.5]) {
    expect(() => new LuaTable().next(key)).toThrow(expect.objectContaining({ value: "invalid key to 'next'" }));
  }
});

test('a traversal terminates even if each iteration adds a field', () => {
  const table = LuaTable.of({ a: 1, b: 2, c: 3 });
  const cursor = new TableCursor(table, undefined);
  let turns = 0;
  while (cursor.advance()) table.set(`new${turns++}`, 1);
  expect(turns).toBe(3);
});

test('insert and remove at any position match an array model', async () => {
  const change = fc.record({ isInsert: fc.boolean(), at: fc.nat(), value: fc.nat() });
  await fc.assert(
    fc.property(fc.array(change), (changes) => {
      const table = new LuaTable(['first']);
      const model: LuaValue[] = ['first'];
      table.set(30, 'far');
      for (const { isInsert, at, value } of changes) {
        const position = (at % Math.max(model.length, 1)) + 1;
        if (model.length === 0) break;
        if (isInsert && model.length < 28) {
          table.insert(position, value);
          model.splice(position - 1, 0, value);
        } else if (!isInsert) {
          table.remove(position);
          model.splice(position - 1, 1);
        }
      }
      expect([table.array, table.get(30)]).toEqual([model, 'far']);
    }),
  );
});

describe('a table with very many elements', () => {
  const MILLION = 1_000_000;

  test('stores a sequence of a million in its array part, whichever end it is filled from', () => {
    const table = sequence(MILLION);
    expect([table.length(), table.get(MILLION), table.get(MILLION + 1)]).toEqual([MILLION, MILLION, undefined]);
    const reversed = new LuaTable();
    for (let i = MILLION; i > 0; i--) reversed.set(i, i);
    expect(reversed.array).toHaveLength(MILLION);
  });

  test('can be emptied by starting a new traversal for each removal', () => {
    const table = new LuaTable();
    const size = MILLION / 20;
    for (let i = 0; i < size; i++) table.set(`field${i}`, i);
    let removed = 0;
    for (; table.next(undefined); removed++) table.set(table.nextKey, undefined);
    expect(removed).toBe(size);
  });

  test('a script can be killed while next skips a million nil slots', () => {
    const table = new LuaTable(new Array(MILLION).fill(undefined));
    run.mayGoOn = () => false;
    let thrown: unknown;
    try {
      table.next(undefined);
    } catch (error) {
      thrown = error;
    } finally {
      run.mayGoOn = () => true;
    }
    expect(thrown).toBe(SCRIPT_ENDED);
  });
});
