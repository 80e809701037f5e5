/**
 * Tests the compact encodings from before Redis 7: valid data is read, and any wrong length, end marker or count is
 * detected.
 */
import { describe, expect, test } from 'vitest';
import { DamagedRdbError } from '../../../../../src/storage/types/encodings/rdb-reader.ts';
import { ZipWalk } from '../../../../../src/storage/types/encodings/ziplist.ts';
import { ziplistOf, zipmapOf } from '../../../../compat/old-forms.ts';

const LONG = 'x'.repeat(300);
const HUGE = 'y'.repeat(20_000);
const ELEMENTS = [
  'a',
  0,
  12,
  13,
  -1,
  127,
  -128,
  30_000,
  -8_000_000,
  2 ** 31 - 1,
  -(2 ** 40),
  LONG,
  'after',
  HUGE,
  'end',
  '',
];

function elementsOf(bytes: Buffer, isMap: boolean): string[] {
  const walk = new ZipWalk(bytes, 0, bytes.length, isMap);
  const found: string[] = [];
  while (walk.next()) found.push(walk.vBuf.toString('latin1', walk.vStart, walk.vEnd));
  return found;
}

describe('a ziplist', () => {
  test('is read with elements of every encoding', () => {
    expect(elementsOf(ziplistOf(ELEMENTS), false)).toEqual(ELEMENTS.map(String));
    expect(elementsOf(ziplistOf([]), false)).toEqual([]);
  });

  test('is read completely if it has more elements than its 16-bit header count can hold', () => {
    const many = Array.from({ length: 70_000 }, (_, i) => i % 10);
    expect(elementsOf(ziplistOf(many), false)).toHaveLength(70_000);
  });

  test('is rejected if its header has a wrong length, tail offset or count', () => {
    for (const at of [0, 1, 4, 5, 8, 9]) {
      const bytes = ziplistOf(['a', 'b', 5]);
      bytes[at] ^= 1;
      expect(() => elementsOf(bytes, false), `byte ${at}`).toThrow(DamagedRdbError);
    }
  });

  test('is rejected if a previous-entry length is wrong, in both encodings', () => {
    const short = ziplistOf(['a', 'b', 'c']);
    for (const at of [10, 13, 16]) {
      const bytes = Buffer.from(short);
      bytes[at] ^= 2;
      expect(() => elementsOf(bytes, false), `byte ${at}`).toThrow(DamagedRdbError);
    }
    const long = ziplistOf([LONG, 'b']);
    const at = long.length - 1 - 2 - 4;
    expect(long.readUInt32LE(at)).toBe(1 + 2 + LONG.length);
    long.writeUInt32LE(7, at);
    expect(() => elementsOf(long, false)).toThrow(DamagedRdbError);
  });

  test('is rejected if it is truncated at any byte', () => {
    const whole = ziplistOf(['abc', 700, 'de']);
    for (let end = 0; end < whole.length; end++) {
      expect(() => elementsOf(whole.subarray(0, end), false), `${end} bytes`).toThrow(DamagedRdbError);
    }
  });
});

describe('a zipmap', () => {
  test('is read with short and long fields and values, and with spare bytes after a value', () => {
    expect(elementsOf(zipmapOf(['f', 'v', LONG, LONG, '', '']), true)).toEqual(['f', 'v', LONG, LONG, '', '']);
    expect(elementsOf(zipmapOf(['f', 'v', 'g', 'w'], 3), true)).toEqual(['f', 'v', 'g', 'w']);
  });

  test('is rejected if it is truncated or lacks its last value', () => {
    const whole = zipmapOf(['field', 'value', 'f', 'v']);
    for (let end = 0; end < whole.length; end++) {
      expect(() => elementsOf(whole.subarray(0, end), true), `${end} bytes`).toThrow(DamagedRdbError);
    }
    expect(() => elementsOf(zipmapOf(['field']), true)).toThrow(DamagedRdbError);
  });
});
