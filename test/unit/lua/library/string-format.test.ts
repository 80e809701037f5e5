import { expect, test } from 'vitest';
import { format } from '../../../../src/lua/library/string-format.ts';
import type { LuaError } from '../../../../src/lua/runtime/lua-errors.ts';

/** The expected values are what Redis returns for the same calls. */
test.each([
  ...([
    ['%d:%s', [5, 'a'], '5:a'],
    ['%%%s%%', ['x'], '%x%'],
    ['%d', [-0], '0'],
    ['%d', ['0x10'], '16'],
    ['%s', [1e15], '1e+15'],
  ] as const),
  ...([
    ['%d', [2.9], '2'],
    ['%d', [1e300], '-9223372036854775808'],
    ['%d', [2 ** 53 + 2], '9007199254740994'],
  ] as const),
  ...([
    ['%5.3d|%-5d|%+d|% d|%05d', [7, 7, 7, 7, -7], '  007|7    |+7| 7|-0007'],
    ['%.0d', [0], ''],
    ['%+.0d', [0], '+'],
  ] as const),
  ...([
    ['%x %X %#x %#o %o', [255, 255, 255, 8, 8], 'ff FF 0xff 010 10'],
    ['%x', [-1], 'ffffffffffffffff'],
    ['%#x', [0], '0'],
  ] as const),
  ...([
    ['%u', [2 ** 63], '9223372036854775808'],
    ['%u', [1e300], '0'],
    ['%u', [Number.NaN], '9223372036854775808'],
  ] as const),
  ...([
    ['%.0f', [2.5], '2'],
    ['%.0f', [3.5], '4'],
    ['%.2f', [0.125], '0.12'],
    ['%f', [-0], '-0.000000'],
    ['%#.0f', [3], '3.'],
  ] as const),
  ...([
    ['%.3f', [1e22], '10000000000000000000000.000'],
    ['%f', [-1 / 0], '-inf'],
    ['%05f', [1 / 0], '  inf'],
    ['%E', [0 / 0], '-NAN'],
  ] as const),
  ...([
    ['%g', [1e20], '1e+20'],
    ['%g', [0.0001], '0.0001'],
    ['%g', [0.00001], '1e-05'],
    ['%#g', [1], '1.00000'],
    ['%.3g', [1234.5], '1.23e+03'],
  ] as const),
  ...([
    ['%e', [12345.678], '1.234568e+04'],
    ['%.0e', [2.5], '2e+00'],
    ['%.0e', [9.5], '1e+01'],
    ['%G', [1e-10], '1E-10'],
  ] as const),
  ...([
    ['%.20f', [0.1], '0.10000000000000000555'],
    ['%.99f', [5e-324], `0.${'0'.repeat(99)}`],
  ] as const),
  ...([
    ['%5s|%-5s|%.2s', ['a', 'b', 'abc'], '    a|b    |ab'],
    ['%s', ['a\0b'], 'a'],
    ['%5s', ['a'.repeat(100)], 'a'.repeat(100)],
  ] as const),
  ...([
    ['%c%c', [65, 0], 'A'],
    ['%3c|', [66], '  B|'],
    ['%c', [256 + 65], 'A'],
    ['%q', ['a"\\\n\r\0\xff'], '"a\\"\\\\\\\n\\r\\000\xff"'],
  ] as const),
])('format(%j, %j) is %j', (text, values, expected) => {
  expect(format(text, ...values)).toBe(expected);
});

test('long strings keep their zero bytes', () => {
  const long = 'a\0'.repeat(50);
  expect(format('%s', long)).toBe(long);
  expect(format('%.3s', long)).toBe('a');
});

test.each([
  ['%d', [], "bad argument #2 to 'format' (no value)"],
  ['%d', ['x'], "bad argument #2 to 'format' (number expected, got string)"],
  ['%s %s', ['a', undefined], "bad argument #3 to 'format' (string expected, got nil)"],
  ['%y', [1], "invalid option '%y' to 'format'"],
  ['%', [1], "invalid option '%' to 'format'"],
  ['%------d', [1], 'invalid format (repeated flags)'],
  ['%100d', [1], 'invalid format (width or precision too long)'],
  ['%.100f', [1], 'invalid format (width or precision too long)'],
])('format(%j, %j) fails: %s', (text, values, message) => {
  try {
    format(text, ...values);
  } catch (error) {
    expect((error as LuaError).value).toBe(message);
    return;
  }
  expect.unreachable();
});
