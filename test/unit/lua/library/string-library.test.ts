import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { stringLibrary } from '../../../../src/lua/library/string-library.ts';
import { resetLimits, run, SCRIPT_ENDED } from '../../../../src/lua/runtime/limits.ts';
import { LuaError } from '../../../../src/lua/runtime/lua-errors.ts';
import { all, type LuaFunction, type LuaValue } from '../../../../src/lua/runtime/lua-values.ts';
import { LuaTable } from '../../../../src/lua/runtime/table.ts';

function call(name: string, ...args: LuaValue[]): readonly LuaValue[] {
  return all((stringLibrary.field(name) as LuaFunction)(...args));
}

function errorOf(name: string, ...args: LuaValue[]): LuaValue {
  try {
    call(name, ...args);
  } catch (error) {
    if (error instanceof LuaError) return error.value;
    throw error;
  }
  return 'no error';
}

type Case = [name: string, args: LuaValue[], results: LuaValue[]];

test.each<Case>([
  ...([
    ['len', [5], [1]],
    ['len', ['a\0b'], [3]],
    ['lower', ['AÄ\xc4z'], ['aÄ\xc4z']],
    ['upper', ['a\xdf\xb5\xff'], ['A\xdf\xb5\xff']],
  ] as Case[]),
  ...([
    ['reverse', ['abc'], ['cba']],
    ['rep', ['ab', 3], ['ababab']],
    ['rep', ['a', -1], ['']],
    ['rep', ['a', 2 ** 32 + 2], ['aa']],
  ] as Case[]),
  ...([
    ['sub', ['hello', 2, 3], ['el']],
    ['sub', ['hello', -3], ['llo']],
    ['sub', ['hello', 4, 2], ['']],
    ['sub', ['hello', -99, 99], ['hello']],
  ] as Case[]),
  ...([
    ['sub', ['hello', '2', -2], ['ell']],
    ['sub', ['hello', 6], ['']],
    ['sub', ['hello', 0, 0], ['']],
    ['sub', [12345, 2, 2.9], ['2']],
  ] as Case[]),
  ...([
    ['byte', ['abc'], [97]],
    ['byte', ['abc', 1, -1], [97, 98, 99]],
    ['byte', ['abc', 9], []],
    ['byte', ['abc', 0], []],
    ['byte', ['abc', -1], [99]],
  ] as Case[]),
  ...([
    ['char', [], ['']],
    ['char', [72, '105', 255], ['Hi\xff']],
  ] as Case[]),
  ...([
    ['find', ['hello', 'l'], [3, 3]],
    ['find', ['hello', 'xyz'], [undefined]],
    ['find', ['hello', ''], [1, 0]],
    ['find', ['hello', '', 99], [6, 5]],
  ] as Case[]),
  ...([
    ['find', ['a.b', '.', 2], [2, 2]],
    ['find', ['a.b', '.', 1, true], [2, 2]],
    ['find', ['k=v', '(%w)=(%w)'], [1, 3, 'k', 'v']],
  ] as Case[]),
  ...([
    ['match', ['hello', 'l+'], ['ll']],
    ['match', ['key = 12', '^(%w+)%s*=%s*(%d+)$'], ['key', '12']],
    ['match', ['ab', '()b()'], [2, 3]],
  ] as Case[]),
  ...([
    ['match', ['hello', '^l'], [undefined]],
    ['match', ['f(a(b)c)d', '%b()'], ['(a(b)c)']],
    ['match', ['THE (quick) fox', '%f[%a]%a+%f[%A]', 5], ['quick']],
  ] as Case[]),
  ...([
    ['match', ['aaa', 'a-$'], ['aaa']],
    ['match', ['aXb', '%u'], ['X']],
    ['match', ['say "x"', '(["\'])(.-)%1'], ['"', 'x']],
    ['match', ['a\0b', '%z'], ['\0']],
  ] as Case[]),
  ...([
    ['gsub', ['hello', 'l', 'L'], ['heLLo', 2]],
    ['gsub', ['hello', '', '-'], ['-h-e-l-l-o-', 6]],
    ['gsub', ['hello', 'l', 'L', 1], ['heLlo', 1]],
  ] as Case[]),
  ...([
    ['gsub', ['a b', '(%w) (%w)', '%2 %1 %0 %%'], ['b a a b %', 1]],
    ['gsub', ['aaa', '^a', 'b'], ['baa', 1]],
    ['gsub', ['abc', 'b', '%'], ['a\0c', 1]],
  ] as Case[]),
  ...([
    ['gsub', ['abc', '%w', '%1%1'], ['aabbcc', 3]],
    ['gsub', ['abc', '()', '%1'], ['1a2b3c4', 4]],
    ['gsub', ['abc', 'x*', 7], ['7a7b7c7', 4]],
  ] as Case[]),
])('%s(%j) gives %j', (name, args, results) => {
  expect(call(name, ...args)).toEqual(results);
});

test('gsub takes replacements from tables and functions', () => {
  const table = LuaTable.of({ a: 'A', b: false, c: 3 });
  expect(call('gsub', 'abcd', '%w', table)).toEqual(['Ab3d', 4]);
  expect(call('gsub', 'k1 k2', '(%w)(%d)', (a, b) => `${b}${a}`)).toEqual(['1k 2k', 2]);
  // A replacement function may itself use patterns.
  expect(call('gsub', 'ab cd', '(%w)(%w)', (a) => call('gsub', a, '(.)', '<%1>'))).toEqual(['<a> <c>', 2]);
  expect(errorOf('gsub', 'a', 'a', () => table)).toBe('invalid replacement value (a table)');
});

test('dump returns only a header, without bytecode', () => {
  expect(call('dump', () => 1)).toEqual(['\x1bLuaQ']);
});

test('gmatch iterates over all matches, and treats ^ as a literal', () => {
  const collect = (...args: LuaValue[]) => {
    const next = call('gmatch', ...args)[0] as LuaFunction;
    const found: (readonly LuaValue[])[] = [];
    for (let results = all(next()); results.length > 0; results = all(next())) found.push(results);
    return found;
  };
  expect(collect('a=1, b=2', '(%w)=(%w)')).toEqual([
    ['a', '1'],
    ['b', '2'],
  ]);
  expect(collect('ab', '')).toEqual([[''], [''], ['']]);
  expect(collect('^a^a', '^a')).toEqual([['^a'], ['^a']]);
  expect(stringLibrary.field('gfind')).toBe(stringLibrary.field('gmatch'));
});

test.each([
  ['match', ['a', '%'], "malformed pattern (ends with '%')"],
  ['match', ['a', '[a'], "malformed pattern (missing ']')"],
  ['match', ['a', '%f'], "missing '[' after '%f' in pattern"],
  ['match', ['a', '(a'], 'unfinished capture'],
  ['match', ['a', 'a)'], 'invalid pattern capture'],
  ['match', ['a', '%1'], 'invalid capture index'],
  ['match', ['a', '%b'], 'unbalanced pattern'],
  ['match', ['a', '()'.repeat(33)], 'too many captures'],
  ['match', ['b', 'a%'], 'no error'],
  ['gsub', ['a', 'a', '%2'], 'invalid capture index'],
  ['gsub', ['a', 'a'], "bad argument #3 to 'gsub' (string/function/table expected)"],
  ['char', [256], "bad argument #1 to 'char' (invalid value)"],
  ['rep', ['a'], "bad argument #2 to 'rep' (number expected, got no value)"],
  ['rep', ['ab', 2 ** 30], 'not enough memory'],
  ['byte', ['a'.repeat(9000), 1, -1], 'stack overflow (string slice too long)'],
  ['dump', [1], "bad argument #1 to 'dump' (function expected, got number)"],
] as [string, LuaValue[], string][])('%s(%j) reports: %s', (name, args, message) => {
  expect(errorOf(name, ...args)).toBe(message);
});

test('results above the max string length are errors', () => {
  const long = 'a'.repeat(1e6);
  expect(errorOf('gsub', long, 'a', long)).toBe('not enough memory');
  expect(errorOf('gsub', 'a', 'a', '%0%0'.repeat(1e5))).toBe('no error');
});

test('patterns of a hundred thousand items match without a stack overflow', () => {
  const count = 1e5;
  expect(call('find', 'a'.repeat(count), 'a?'.repeat(count))).toEqual([1, count]);
  expect(call('find', 'a'.repeat(count), 'a-'.repeat(count))).toEqual([1, 0]);
  expect(call('match', `${'('.repeat(count)}${')'.repeat(count)}`, '%b()')[0]).toHaveLength(2 * count);
});

describe('killing a script', () => {
  const { mayGoOn } = run;
  let looks = 0;
  beforeEach(() => {
    resetLimits();
    looks = 0;
    run.mayGoOn = () => ++looks < 50;
  });
  afterEach(() => {
    run.mayGoOn = mayGoOn;
  });

  test.each([
    ['find', ['a'.repeat(1000), `${'a*'.repeat(20)}b`]],
    ['match', ['a'.repeat(1e6), '.-b']],
    ['gsub', ['a'.repeat(1000), `${'.-'.repeat(10)}b`, '']],
    ['match', ['('.repeat(1e6), '%b()']],
    ['find', ['a'.repeat(3e6), 'a*b']],
    ['gsub', ['a'.repeat(3e6), 'a', (a: LuaValue) => a]],
  ] as [string, LuaValue[]][])('interrupts %s', (name, args) => {
    expect(() => call(name, ...args)).toThrow(SCRIPT_ENDED as never);
    expect(looks).toBe(50);
  });
});
