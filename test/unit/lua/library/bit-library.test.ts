import { expect, test } from 'vitest';
import { resultsOf } from './lua-calls.ts';

const AT = 'user_script:1: ';

const CASES: readonly [source: string, expected: readonly unknown[] | string][] = [
  ['return bit.band(7, 3, 2), bit.bor(1, 2, 4), bit.bxor(7, 1, 2), bit.bnot(0)', [2, 7, 4, -1]],
  [
    "return bit.tobit(2^31), bit.tobit(2^32 + 5), bit.tobit(1.5), bit.tobit(2.5), bit.tobit('12')",
    [-(2 ** 31), 5, 2, 2, 12],
  ],
  ['return bit.tobit(0/0), bit.tobit(1/0), bit.tobit(1e300), bit.tobit(2^53 + 2)', [0, 0, -2013235812, 1]],
  [
    'return bit.lshift(1, 31), bit.lshift(1, 33), bit.rshift(-1, 1), bit.rshift(-1, 0), bit.arshift(-8, 2)',
    [-(2 ** 31), 2, 2 ** 31 - 1, -1, -2],
  ],
  [
    'return bit.rol(0x12345678, 12), bit.ror(0x12345678, 12), bit.rol(5, 32), bit.bswap(0x12345678)',
    [0x45678123, 0x67812345, 5, 0x78563412],
  ],
  [
    'return bit.tohex(-1), bit.tohex(255, 4), bit.tohex(0xabcdef, -4), bit.tohex(1, 0), bit.tohex(1, 100)',
    ['ffffffff', '00ff', 'CDEF', '', '00000001'],
  ],
  ["bit.band(1, 'x', {})", `${AT}bad argument #3 to 'band' (number expected, got table)`],
  ['bit.lshift(1)', `${AT}bad argument #2 to 'lshift' (number expected, got no value)`],
];

test.each(CASES)('%s gives the expected result or error', (source, expected) => {
  expect(resultsOf(source)).toEqual(expected);
});

test('CVE-2024-31449: tohex accepts INT_MIN as the number of digits', () => {
  expect(resultsOf('return bit.tohex(65535, -2147483648)')).toEqual(['0000FFFF']);
});
