import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { tableLibrary } from '../../../../src/lua/library/table-library.ts';
import type { LuaFunction, LuaValue } from '../../../../src/lua/runtime/lua-values.ts';
import { LuaTable } from '../../../../src/lua/runtime/table.ts';
import { resultsOf } from './lua-calls.ts';

const AT = 'user_script:1: ';
const JOINED = "local t = {1, 2, 3} local r = select('#', %) return r, table.concat(t, ',')";

const CASES: readonly [source: string, expected: readonly unknown[] | string][] = [
  [JOINED.replace('%', 'table.insert(t, 4)'), [0, '1,2,3,4']],
  [JOINED.replace('%', 'table.insert(t, 1, 0)'), [0, '0,1,2,3']],
  [JOINED.replace('%', "table.insert(t, '3', 'x')"), [0, '1,2,x,3']],
  [JOINED.replace('%', 'table.insert(t, 4, 4)'), [0, '1,2,3,4']],
  [JOINED.replace('%', 'table.remove(t)'), [1, '1,2']],
  [JOINED.replace('%', 'table.remove(t, 1)'), [1, '2,3']],
  [JOINED.replace('%', 'table.remove(t, 4)'), [0, '1,2,3']],
  ['local t = {1, 2} table.insert(t, 0, 9) return t[0], t[1], t[2], t[3]', [9, undefined, 1, 2]],
  ['local t = {1, 2} table.insert(t, 5, 9) return #t, t[5]', [2, 9]],
  ['return table.remove({7, 8, 9}, 2), table.remove({7, 8, 9}), table.remove({})', [8, 9]],
  ['table.insert({})', `${AT}wrong number of arguments to 'insert'`],
  ['table.insert({}, 1, 2, 3)', `${AT}wrong number of arguments to 'insert'`],
  ['table.insert(5, 1)', `${AT}bad argument #1 to 'insert' (table expected, got number)`],
  ['table.insert(string, 1)', 'Attempt to modify a readonly table'],
  [
    "return table.concat({1, 'a', 2.5}, ', '), table.concat({}), table.concat({1, 2, 3}, '', 2, 3)",
    ['1, a, 2.5', '', '23'],
  ],
  ['table.concat({1, {}})', `${AT}invalid value (table) at index 2 in table for 'concat'`],
  ["table.concat({}, ',', 1, 1)", `${AT}invalid value (nil) at index 1 in table for 'concat'`],
  ['return table.getn({1, 2}), table.maxn({1, 2, [7.5] = 1, x = 1})', [2, 7.5]],
  ['table.setn({}, 1)', `${AT}'setn' is obsolete`],
  ['return table.foreach({a = 5}, function(k, v) return k .. v end), table.foreachi({1, 2}, function() end)', ['a5']],
  ['table.sort({3, {}})', 'attempt to compare table with number'],
  ['table.sort({3, 1, 2, 5, 4}, function() return true end)', `${AT}invalid order function for sorting`],
  ["table.sort({}, 'x')", `${AT}bad argument #2 to 'sort' (function expected, got string)`],
];

test.each(CASES)('%s gives the expected result or error', (source, expected) => {
  expect(resultsOf(source)).toEqual(expected);
});

const sort = tableLibrary.get('sort') as LuaFunction;

describe('sort', () => {
  test.each<[string, fc.Arbitrary<LuaValue>]>([
    ['numbers', fc.double({ noNaN: true })],
    ['few different numbers', fc.integer({ min: 0, max: 3 })],
    ['strings', fc.string({ unit: 'binary-ascii' })],
  ])('sorts %s', async (_, element) => {
    await fc.assert(
      fc.property(fc.array(element, { size: 'large' }), (values) => {
        const table = new LuaTable([...values]);
        sort(table);
        const ordered = [...values].sort((a, b) => (a! < b! ? -1 : a! > b! ? 1 : 0));
        expect(table.array.every((value, i) => value === ordered[i])).toBe(true);
      }),
    );
  });

  test('orders equal elements as Lua 5.1 does', () => {
    const source = `
      local t = {}
      for i = 1, 12 do t[i] = {i % 3, i} end
      table.sort(t, function(a, b) return a[1] < b[1] end)
      for i = 1, 12 do t[i] = t[i][2] end
      return table.concat(t, ' ')`;
    expect(resultsOf(source)).toEqual(['12 9 3 6 1 4 7 10 2 8 11 5']);
  });
});

describe('a million elements', () => {
  test.each([
    [
      'are inserted, removed and joined',
      "for i = 1, n do table.insert(t, 'x') end local s = table.concat(t) for i = 1, n do table.remove(t) end return #s, #t",
      [1e6, 0],
    ],
    [
      'are sorted',
      'for i = 1, n do t[i] = (i * 7919) % n end table.sort(t) return t[1], t[n / 2], t[n]',
      [0, 499_999, 999_999],
    ],
    [
      'are sorted backwards',
      'for i = 1, n do t[i] = i end table.sort(t, function(a, b) return a > b end) return t[1], t[n]',
      [1e6, 1],
    ],
    [
      'are shifted by an insert at the front',
      'for i = 1, n do t[i] = i end for i = 1, 20 do table.insert(t, 1, 0) table.remove(t, 1) end return #t',
      [1e6],
    ],
  ])('%s', (_, source, expected) => {
    expect(resultsOf(`local t, n = {}, 1000000 ${source}`)).toEqual(expected);
  });
});
