import { expect, test } from 'vitest';
import {
  exactNumber,
  percent,
  shortBytes,
  shortDuration,
  shortMicros,
  shortNumber,
  wholeNumber,
} from '../../../../../src/features/http/dashboard/page/units.ts';

test('numbers are formatted with about three significant digits and a unit', () => {
  expect([0, 7, 1.234, 12.34, 999, 999.7, 1000, 152_340, 1e6].map(shortNumber)).toEqual([
    '0',
    '7',
    '1.23',
    '12.3',
    '999',
    '1 k',
    '1 k',
    '152 k',
    '1 M',
  ]);
  expect([0, 1023, 1024, 1536, 1024 ** 3 * 4.04].map(shortBytes)).toEqual([
    '0 B',
    '1023 B',
    '1 KB',
    '1.5 KB',
    '4.04 GB',
  ]);
  expect([0.5, 12, 999.7, 1500, 2_100_000].map(shortMicros)).toEqual(['0.5 µs', '12 µs', '1 ms', '1.5 ms', '2.1 s']);
  expect([0, 0.973, 1].map(percent)).toEqual(['0 %', '97.3 %', '100 %']);
  expect(wholeNumber(1_234_567)).toBe('1\u202f234\u202f567');
});

test('durations are formatted with their two largest units', () => {
  expect([0, 59.6, 3600, 3700, 90_000].map(shortDuration)).toEqual(['0 s', '1 min', '1 h', '1 h 1 min', '1 d 1 h']);
});

test('a measured value keeps its digits at any magnitude', () => {
  expect([-0, 0.1 + 0.2, 0.00012, -1_234_567.5, 2.5e-9, 1e21].map(exactNumber)).toEqual([
    '0',
    '0.3',
    '0.00012',
    '-1\u202f234\u202f567.5',
    '2.5e-9',
    '1e+21',
  ]);
});
