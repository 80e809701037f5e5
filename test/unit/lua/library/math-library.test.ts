import { describe, expect, test } from 'vitest';
import { resultsOf } from './lua-calls.ts';

const AT = 'user_script:1: ';

const CASES: readonly [source: string, expected: readonly unknown[] | string][] = [
  ["return math.floor(-1.5), math.ceil(1.2), math.abs('-3'), math.sqrt(16)", [-2, 2, 3, 4]],
  ["return math.max(1, '5', 3), math.min(4, 2, 3)", [5, 2]],
  ['return math.max(1, 0/0), math.max(0/0, 1)', [1, Number.NaN]],
  ['math.max()', `${AT}bad argument #1 to 'max' (number expected, got no value)`],
  ["math.floor('x')", `${AT}bad argument #1 to 'floor' (number expected, got string)`],
  ['math.pow(nil, nil)', `${AT}bad argument #2 to 'pow' (number expected, got nil)`],
  ['return math.fmod(-5, 3), math.mod(5, -3), math.pow(2, 10), math.pow(1, 0/0)', [-2, 2, 1024, 1]],
  ['return math.modf(-3.5)', [-3, -0.5]],
  ['return math.modf(-1/0)', [Number.NEGATIVE_INFINITY, -0]],
  ['return math.frexp(-3.5)', [-0.875, 2]],
  ['return math.frexp(2 ^ -1074)', [0.5, -1073]],
  ['return math.frexp(1/0)', [Number.POSITIVE_INFINITY, 0]],
  [
    'return math.ldexp(3, 4), math.ldexp(0.5, 1024), math.ldexp(1, 1024), math.ldexp(1, 2 ^ 31)',
    [48, 2 ** 1023, Number.POSITIVE_INFINITY, 0],
  ],
  ['return math.ldexp(3, -1075) == 2 ^ -1073, math.ldexp(1, -1075), math.ldexp(2 ^ -1074, 1074)', [true, 0, 1]],
  ['return math.deg(math.pi), math.rad(180) == math.pi, math.huge', [180, true, Number.POSITIVE_INFINITY]],
];

test.each(CASES)('%s gives the expected result or error', (source, expected) => {
  expect(resultsOf(source)).toEqual(expected);
});

describe('random numbers', () => {
  test('match Redis for the same seed', () => {
    const source =
      'return tostring(math.random()), tostring(math.random()), math.random(100), math.random(-2^31, 2^31 - 1), math.random(1, 2^31 - 1)';
    expect(resultsOf(`math.randomseed(5) ${source}`)).toEqual([
      '0.52483957937213',
      '0.27285430173988',
      79,
      -(2 ** 31),
      1_112_896_874,
    ]);
    expect(resultsOf('math.randomseed(-1) return tostring(math.random())')).toEqual(['0.30002572727391']);
  });

  test.each([
    ['math.random(0)', "bad argument #1 to 'random' (interval is empty)"],
    ['math.random(2, 1)', "bad argument #2 to 'random' (interval is empty)"],
    ['math.random(1, 2, 3)', 'wrong number of arguments'],
  ])('%s is an error', (source, text) => {
    expect(resultsOf(source)).toBe(AT + text);
  });
});
