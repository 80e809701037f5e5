import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { structLibrary } from '../../../../src/lua/library/struct-library.ts';
import { first, type LuaFunction } from '../../../../src/lua/runtime/lua-values.ts';
import { resultsOf } from './lua-calls.ts';

const AT = 'user_script:1: ';
const pack = structLibrary.get('pack') as LuaFunction;
const unpack = structLibrary.get('unpack') as LuaFunction;

const CASES: readonly [source: string, expected: readonly unknown[] | string][] = [
  ["return struct.pack('>bhi', 1, 2, 3), struct.pack('<I3H', 1, 300)", ['\x01\0\x02\0\0\0\x03', '\x01\0\0,\x01']],
  [
    "return struct.pack('!bi', 1, 2), struct.pack('!2bi', 1, 2), struct.pack('bi', 1, 2)",
    ['\x01\0\0\0\x02\0\0\0', '\x01\0\x02\0\0\0', '\x01\x02\0\0\0'],
  ],
  ["return struct.pack('sc0c2x', 'ab', 'cd', 'efg')", ['ab\0cdef\0']],
  ["return struct.pack('>fd', 1.5, 0.1)", ['?\xc0\0\0?\xb9\x99\x99\x99\x99\x99\x9a']],
  [
    "return struct.pack('>l', 2^53), struct.pack('>L', 2^63), struct.pack('>l', -2), struct.pack('L', 2^64)",
    ['\0\x20\0\0\0\0\0\0', '\x80\0\0\0\0\0\0\0', `${'\xff'.repeat(7)}\xfe`, '\0'.repeat(8)],
  ],
  ["return struct.unpack('>bBhH', '\\255\\255\\255\\254\\255\\254')", [-1, 255, -2, 65534, 7]],
  ["return struct.unpack('l', string.rep('\\255', 8)), struct.unpack('I8', string.rep('\\255', 8))", [-1, 2 ** 64, 9]],
  ["return struct.unpack('Bc0sx', '\\2abcd\\0\\0')", ['ab', 'cd', 8]],
  ["return struct.unpack('b', 'abc', 3)", [99, 4]],
  ["return struct.size('!bi'), struct.size('c10d')", [8, 18]],
  // errors
  ["struct.pack('=i', 1)", `${AT}bad argument #1 to 'pack' (invalid format option '=')`],
  ["struct.pack('ii', 1)", `${AT}bad argument #3 to 'pack' (number expected, got nil)`],
  ["struct.pack('c5', 'abc')", `${AT}bad argument #3 to 'pack' (string too short)`],
  ["struct.pack('!3i', 1)", `${AT}alignment 3 is not a power of 2`],
  ["struct.pack('i33', 1)", `${AT}integral size 33 is larger than limit of 32`],
  ["struct.unpack('i', 'abc')", `${AT}bad argument #2 to 'unpack' (data string too short)`],
  ["struct.unpack('b', 'abc', 0)", `${AT}bad argument #3 to 'unpack' (offset must be 1 or greater)`],
  ["struct.unpack('c0', 'abc')", `${AT}format 'c0' needs a previous size`],
  ["struct.unpack('s', 'abc')", `${AT}unfinished string in data`],
  ["struct.size('s')", `${AT}bad argument #1 to 'size' (option 's' has no fixed size)`],
];

test.each(CASES)('%s gives the expected result or error', (source, expected) => {
  expect(resultsOf(source)).toEqual(expected);
});

test('integers of every size round-trip', async () => {
  const size = fc.integer({ min: 1, max: 8 });
  await fc.assert(
    fc.property(size, fc.constantFrom('<', '>'), fc.maxSafeInteger(), (bytes, order, n) => {
      const bits = BigInt(bytes * 8);
      const signed = Number(BigInt.asIntN(Number(bits), BigInt(n)));
      expect(unpack(`${order}i${bytes}`, first(pack(`${order}i${bytes}`, n)))).toEqual([signed, bytes + 1]);
    }),
  );
});

describe('published vulnerabilities', () => {
  test('CVE-2018-11219: sizes and offsets that overflow an integer are errors', () => {
    expect(resultsOf("struct.pack('>I2147483648', '10')")).toBe(`${AT}integral size overflow`);
    expect(resultsOf("struct.unpack('c2147483647', 'abc')")).toBe(
      `${AT}bad argument #2 to 'unpack' (data string too short)`,
    );
    expect(resultsOf("struct.unpack('i', 'abcd', -3)")).toBe(
      `${AT}bad argument #2 to 'unpack' (data string too short)`,
    );
    expect(resultsOf("struct.unpack('lc0', string.rep('\\255', 20))")).toBe(
      `${AT}bad argument #2 to 'unpack' (data string too short)`,
    );
  });

  test('CVE-2020-14147: a size in a format string that exceeds int32 is an error', () => {
    for (const number of ['2147483648', '4294967297', '99999999999999999999999']) {
      expect(resultsOf(`struct.size('c${number}')`)).toBe(`${AT}integral size overflow`);
    }
    expect(resultsOf("return struct.size('c2147483647')")).toEqual([2 ** 31 - 1]);
  });

  test('CVE-2021-32626: too many results give a stack overflow error', () => {
    const source = "return struct.unpack(string.rep('b', 9000), string.rep('a', 9000))";
    expect(resultsOf(source)).toBe(`${AT}stack overflow (too many results)`);
  });
});
