import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { compile } from '../../../../src/lua/compiler/compile.ts';
import { resetLimits, run, SCRIPT_ENDED } from '../../../../src/lua/runtime/limits.ts';
import { LuaError } from '../../../../src/lua/runtime/lua-errors.ts';
import { attempt, errorOf } from '../../../../src/lua/runtime/protected-call.ts';
import { LuaTable } from '../../../../src/lua/runtime/table.ts';
import { LIBRARY, resultsOf } from '../library/lua-calls.ts';

const CASES: readonly [source: string, expected: readonly unknown[] | string][] = [
  ['return pcall(function(...) return ... end, 1, nil, 3)', [true, 1, undefined, 3]],
  ['return pcall(function() end)', [true]],
  ["return pcall(error, 'text')", [false, 'text']],
  ["return pcall(function() error('text') end)", [false, 'user_script:1: text']],
  ['return pcall()', [false, 'attempt to call a boolean value']],
  ['return pcall(5)', [false, 'attempt to call a number value']],
  ['return pcall(setmetatable({}, {__call = function(self, a) return a end}), 5)', [true, 5]],
  // An error thrown by redis.call is converted to its text.
  ["return pcall(error, {err = 'ERR text'})", [false, 'ERR text']],
  ["return select('#', pcall(error, {}))", [3]],
  ["return xpcall(function() error({err = 'x'}) end, function(e) return e.err .. 'y', 5 end)", [false, 'xy']],
  ['return xpcall(function() return 1, 2 end, 5)', [true, 1, 2]],
  ["return xpcall(function() error('x') end, function() error('y') end)", [false, 'error in error handling']],
  ["return xpcall(function() error('x') end, 5)", [false, 'error in error handling']],
  [
    "local function f() local _, result = xpcall(f, function() return 'handled' end) return result end return f()",
    ['handled'],
  ],
  ['xpcall(type)', "user_script:1: bad argument #2 to 'xpcall' (value expected)"],
  ["return pcall(string.rep, 'x', 2 ^ 30)", [false, 'not enough memory']],
];

test.each(CASES)('%s gives the expected result or error', (source, expected) => {
  expect(resultsOf(source)).toEqual(expected);
});

describe('infinite recursion', () => {
  test('is a catchable error, and later calls still work', () => {
    const source = 'local function f() return 1 + f() end local ok, text = pcall(f) return ok, text, pcall(type, 1)';
    expect(resultsOf(source)).toEqual([false, 'user_script:1: stack overflow', true, 'number']);
  });

  test('terminates when it goes through pcall and xpcall', () => {
    expect(resultsOf('local function f() return pcall(f) end f() return 1')).toEqual([1]);
    expect(resultsOf('local function f() return xpcall(f, f) end f() return 1')).toEqual([1]);
  });
});

describe('errorOf', () => {
  test('converts JavaScript stack and memory errors to Lua errors', () => {
    const overflow = (): number => 1 + overflow();
    const text = 'x'.repeat(2 ** 20);
    const thrownBy = (f: () => unknown): unknown => {
      try {
        f();
      } catch (error) {
        return errorOf(error).value;
      }
      return undefined;
    };
    expect(thrownBy(overflow)).toBe('stack overflow');
    expect(thrownBy(() => text.repeat(1024))).toBe('not enough memory');
    expect(thrownBy(() => new Array(2 ** 32))).toBe('not enough memory');
  });

  test('rethrows script termination and internal errors', () => {
    for (const thrown of [
      SCRIPT_ENDED,
      new TypeError('x is undefined'),
      new RangeError('radix must be between 2 and 36'),
    ]) {
      expect(() => errorOf(thrown)).toThrow();
    }
  });
});

describe('killing a script', () => {
  beforeEach(() => resetLimits());
  afterEach(() => {
    run.mayGoOn = () => true;
  });

  test.each([
    'pcall(function() while true do end end)',
    'xpcall(function() while true do end end, function() while true do end end)',
    "xpcall(function() error('x') end, function() while true do end end)",
    'while true do pcall(error) end',
    'table.sort({3, 1, 2}, function() while true do end end)',
  ])('terminates %s', (source) => {
    const f = compile(source, 'user_script', LIBRARY);
    let looks = 0;
    run.mayGoOn = () => ++looks < 5;
    let thrown: unknown;
    try {
      f();
    } catch (error) {
      thrown = error;
    }
    expect(thrown).toBe(SCRIPT_ENDED);
  });
});

describe('the location of an error', () => {
  test('is recorded for an uncaught error', () => {
    const f = compile("local x\n\nerror('text', 0)", 'user_script', LIBRARY);
    expect(() => f()).toThrow(expect.objectContaining({ location: { chunk: 'user_script', line: 3 } }));
  });

  test('is not computed inside pcall, and the guard is removed afterwards', () => {
    resetLimits();
    const inside = attempt(() => {
      throw new LuaError(new LuaTable());
    });
    expect(inside).toMatchObject({ location: null });
    expect(run.guards).toBe(0);
  });
});
