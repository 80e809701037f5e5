import { expect, test } from 'vitest';
import { argumentText, numberOf, parseInteger, textOfNumber } from '../../../../src/lua/runtime/number-texts.ts';

test.each([
  ...([
    [0, '0'],
    [-0, '-0'],
    [7, '7'],
    [-12, '-12'],
    [99999999999999, '99999999999999'],
    [1e14, '1e+14'],
  ] as const),
  ...([
    [2 ** 53, '9.007199254741e+15'],
    [0.1, '0.1'],
    [0.1 + 0.2, '0.3'],
    [1 / 3, '0.33333333333333'],
  ] as const),
  ...([
    [1e-4, '0.0001'],
    [1e-5, '1e-05'],
    [1e300, '1e+300'],
    [5e-324, '4.9406564584125e-324'],
  ] as const),
  // Ties round to the even digit.
  ...([
    [12345678901234.5, '12345678901234'],
    [12345678901235.5, '12345678901236'],
  ] as const),
  ...([
    [1 / 0, 'inf'],
    [-1 / 0, '-inf'],
    [Number.NaN, '-nan'],
  ] as const),
])('tostring(%f) is %s', (n, text) => {
  expect(textOfNumber(n)).toBe(text);
});

test.each([
  ...([
    [-0, '0'],
    [1e17, '100000000000000000'],
    [2 ** 62, '4611686018427387904'],
    [0.1, '0.1'],
  ] as const),
  ...([
    [2 ** 63, '9223372036854776000'],
    [1e21, '1e+21'],
    [-1 / 0, '-inf'],
    [Number.NaN, '-nan'],
  ] as const),
])('redis.call gets %f as %s', (n, text) => {
  expect(argumentText(n)).toBe(text);
});

test.each([
  ...([
    ['12', 12],
    [' \t12\v\r\n', 12],
    ['-1.5e1', -15],
    ['.5', 0.5],
    ['5.', 5],
    ['0x10', 16],
    ['-0X1p4', -16],
  ] as const),
  ...([
    ['0x.8', 0.5],
    ['inf', 1 / 0],
    ['-Infinity', -1 / 0],
    ['nan', Number.NaN],
    ['nan(a_1)', Number.NaN],
  ] as const),
  ...([
    ['12\0x', 12],
    ['1e999', 1 / 0],
    ['0x1p-1074', 5e-324],
    ['0x1p-1075', 0],
    ['0x1.8p-1075', 5e-324],
  ] as const),
  ...([
    ['0x1fffffffffffff8', 2 ** 57 - 8],
    ['0x3fffffffffffff', 2 ** 54],
    ['1234567890123456789', 1234567890123456800],
  ] as const),
  ...(['', ' ', '.', '-', 'e5', '1e', '1 2', '\xa01', '0x', '0b1', '0o7', '1_0', 'infinit', '--1'].map((text) => [
    text,
    undefined,
  ]) as [string, undefined][]),
])('%j is the number %s', (text, n) => {
  expect(numberOf(text)).toBe(n);
});

test('numberOf returns numbers unchanged, and undefined for booleans and nil', () => {
  expect([numberOf(1.5), numberOf(true), numberOf(undefined)]).toEqual([1.5, undefined, undefined]);
});

test('numbers of a million digits are parsed, and overflow to infinity or saturate', () => {
  expect(numberOf('1'.repeat(1e6))).toBe(1 / 0);
  expect(numberOf(`${'1'.repeat(1e6)}x`)).toBe(undefined);
  expect(numberOf(`0x1${'0'.repeat(1e6)}p-4000000`)).toBe(1);
  expect(numberOf(`0x${'f'.repeat(3e8)}`)).toBe(Infinity);
  expect(parseInteger('1'.repeat(1e6), 2)).toBe(2 ** 64);
});

test.each([
  ...([
    ['ff', 16, 255],
    ['0xFF', 16, 255],
    [' 101 ', 2, 5],
    ['zz', 36, 1295],
    ['-1', 16, 2 ** 64],
  ] as const),
  ...([
    ['12', 2, undefined],
    ['', 16, undefined],
    ['0x', 16, undefined],
    ['1 1', 8, undefined],
    ['1.5', 8, undefined],
  ] as const),
])('tonumber(%j, %i) is %s', (text, base, n) => {
  expect(parseInteger(text, base)).toBe(n);
});
