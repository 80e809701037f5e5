import * as fc from 'fast-check';
import { afterEach, describe, expect, test } from 'vitest';
import { jsonLibrary, jsonSettings } from '../../../../../src/lua/library/json/json-library.ts';
import { DEFAULT_SETTINGS } from '../../../../../src/lua/library/json/json-settings.ts';
import { run, SCRIPT_ENDED } from '../../../../../src/lua/runtime/limits.ts';
import { first, type LuaFunction, type LuaResults } from '../../../../../src/lua/runtime/lua-values.ts';
import { LuaTable } from '../../../../../src/lua/runtime/table.ts';
import { resultsOf } from '../lua-calls.ts';

const AT = 'user_script:1: ';
const encode = jsonLibrary.get('encode') as LuaFunction;
const decode = jsonLibrary.get('decode') as LuaFunction;
const { mayGoOn, maxHeapBytes } = run;

afterEach(() => {
  jsonSettings.load(DEFAULT_SETTINGS);
  Object.assign(run, { mayGoOn, maxHeapBytes });
});

const CASES: readonly [source: string, expected: readonly unknown[] | string][] = [
  // values
  [
    "return cjson.encode({1, 'a', true, false, cjson.null, {}}), cjson.encode(nil)",
    ['[1,"a",true,false,null,{}]', 'null'],
  ],
  ['return cjson.encode({2, x = 1, y = {z = 3}})', ['{"1":2,"x":1,"y":{"z":3}}']],
  ['return cjson.encode("a\\"\\\\/\\b\\t\\n\\f\\r\\1\\127\\200")', ['"a\\"\\\\\\/\\b\\t\\n\\f\\r\\u0001\\u007f\xc8"']],
  [
    'return cjson.encode({1.5, 1/3, 1e14, 1e100, 123456789012345, -7, -0.5, 1766460000000})',
    ['[1.5,0.33333333333333,1e+14,1e+100,1.2345678901234e+14,-7,-0.5,1766460000000]'],
  ],
  // arrays
  [
    'return cjson.encode({1, nil, 3}), cjson.encode({[3] = 1}), cjson.encode({[1.5] = 1}), cjson.encode({[0] = 1})',
    ['[1,null,3]', '[null,null,1]', '{"1.5":1}', '{"0":1}'],
  ],
  ['return cjson.encode({[11] = 1})', `${AT}Cannot serialise table: excessively sparse array`],
  ['return cjson.encode({[1e10] = 1})', ['{"10000000000":1}']],
  // values that cannot be encoded
  ['return cjson.encode(1/0)', `${AT}Cannot serialise number: must not be NaN or Inf`],
  ['return cjson.encode({tostring})', `${AT}Cannot serialise function: type not supported`],
  ['return cjson.encode({[true] = 1})', `${AT}Cannot serialise boolean: table key must be a number or string`],
  ['local t = {} t[1] = t return cjson.encode(t)', `${AT}Cannot serialise, excessive nesting (1001)`],
  ['return cjson.encode()', `${AT}bad argument #1 to 'encode' (expected 1 argument)`],
  // decoding
  [
    `local t = cjson.decode(' {"a" : [1, -2.5e3, true, null], "a/b":"\\\\/"} ') return t.a[2], t.a[3], t.a[4] == cjson.null, #t.a, t['a/b']`,
    [-2500, true, true, 4, '/'],
  ],
  [`return cjson.decode('"\\\\u00e9\\\\u20ac\\\\ud83d\\\\ude00\\\\n"')`, ['\xc3\xa9\xe2\x82\xac\xf0\x9f\x98\x80\n']],
  [
    "return cjson.decode('0x10'), cjson.decode('01'), cjson.decode('+1'), cjson.decode('-inf'), cjson.decode('1.')",
    [16, 1, 1, Number.NEGATIVE_INFINITY, 1],
  ],
  [
    "return cjson.decode('0.1'), cjson.decode('1234567.1234567891'), cjson.decode('1e23')",
    [0.1, 1234567.1234567892, 1e23],
  ],
  ["return cjson.decode('12\\0x')", [12]],
  // invalid JSON
  ["return cjson.decode('x')", `${AT}Expected value but found invalid token at character 1`],
  ["return cjson.decode('')", `${AT}Expected value but found T_END at character 1`],
  ["return cjson.decode('[1 2]')", `${AT}Expected comma or array end but found T_NUMBER at character 4`],
  ["return cjson.decode('{1:2}')", `${AT}Expected object key string but found T_NUMBER at character 2`],
  [`return cjson.decode('{"a" null}')`, `${AT}Expected colon but found T_NULL at character 6`],
  [`return cjson.decode('{"a":2 "b"}')`, `${AT}Expected comma or object end but found T_STRING at character 8`],
  ["return cjson.decode('{}]')", `${AT}Expected the end but found T_ARR_END at character 3`],
  [`return cjson.decode('"ab')`, `${AT}Expected value but found unexpected end of string at character 4`],
  [`return cjson.decode('"a\\\\x"')`, `${AT}Expected value but found invalid escape code at character 3`],
  [`return cjson.decode('"\\\\udc00"')`, `${AT}Expected value but found invalid unicode escape code at character 2`],
  ["return cjson.decode('-')", `${AT}Expected value but found invalid number at character 1`],
  ["return cjson.decode('\\0a')", `${AT}JSON parser does not support UTF-16 or UTF-32`],
  ["return cjson.decode(string.rep('[', 1001))", `${AT}Found too many nested data structures (1001) at character 1001`],
];

test.each(CASES)('%s gives the expected result or error', (source, expected) => {
  expect(resultsOf(source)).toEqual(expected);
});

describe('settings', () => {
  test.each<[string, readonly unknown[] | string]>([
    ['return cjson.encode_sparse_array()', [false, 2, 10]],
    ['cjson.encode_sparse_array(true) return cjson.encode({[11] = 1})', ['{"11":1}']],
    ['cjson.encode_sparse_array(false, 0) return #cjson.encode({[1000] = 1})', [1 + 999 * 5 + 2]],
    [
      'cjson.encode_max_depth(2) return pcall(cjson.encode, {{{}}})',
      [false, 'Cannot serialise, excessive nesting (3)'],
    ],
    [
      "cjson.decode_max_depth(1) return pcall(cjson.decode, '[[]]')",
      [false, 'Found too many nested data structures (2) at character 2'],
    ],
    ['return cjson.encode_number_precision(3), cjson.encode({2/3, 1234, -0.5, 0})', [3, '[0.667,1.23e+03,-0.5,0]']],
    ["return cjson.encode_invalid_numbers('null'), cjson.encode({0/0, -1/0})", ['null', '[null,null]']],
    ['return cjson.encode_invalid_numbers(true), cjson.encode({0/0, -1/0})', [true, '[nan,-inf]']],
    [
      "cjson.decode_invalid_numbers('off') return pcall(cjson.decode, '0x1')",
      [false, 'Expected value but found invalid number at character 1'],
    ],
    [
      'cjson.encode_max_depth(0)',
      `${AT}bad argument #1 to 'encode_max_depth' (expected integer between 1 and 2147483647)`,
    ],
    ["cjson.encode_keep_buffer('x')", `${AT}bad argument #1 to 'encode_keep_buffer' (invalid option 'x')`],
    ['cjson.encode_max_depth(1, 2)', `${AT}bad argument #2 to 'encode_max_depth' (found too many arguments)`],
  ])('%s gives the expected result or error', (source, expected) => {
    expect(resultsOf(source)).toEqual(expected);
  });

  test('persist across scripts until they are reset; cjson.new() has its own', () => {
    resultsOf('cjson.encode_max_depth(7)');
    expect(resultsOf('return cjson.encode_max_depth(), cjson.new().encode_max_depth()')).toEqual([7, 1000]);
    jsonSettings.load(DEFAULT_SETTINGS);
    expect(resultsOf('return cjson.encode_max_depth()')).toEqual([1000]);
  });
});

test('encode and decode round-trip', async () => {
  const json = fc.jsonValue();
  await fc.assert(
    fc.property(json, (value) => {
      const text = Buffer.from(JSON.stringify(value)).toString('latin1');
      const again = encode(first(decode(text))) as string;
      expect(encode(first(decode(again)))).toBe(again);
    }),
  );
  const bytes = fc.array(fc.nat(255), { maxLength: 200 }).map((codes) => String.fromCharCode(...codes));
  await fc.assert(
    fc.property(bytes, (text) => {
      expect(decode(first(encode(text)))).toBe(text);
    }),
  );
});

test('strings that are longer than the buffer round-trip', () => {
  for (const length of [8191, 8192, 8193, 65_535, 65_537, 300_000]) {
    for (const piece of ['x', '\x01"', 'ab/\xe9']) {
      const text = piece.repeat(length).slice(0, length);
      const table = new LuaTable([text, 1, text]);
      const back = decode(first(encode(table))) as LuaTable;
      expect([back.get(1) === text, back.get(2), back.get(3) === text]).toEqual([true, 1, true]);
    }
  }
});

describe('hostile input', () => {
  /** A slow algorithm would take minutes on these inputs. */
  const LARGE: Record<string, () => LuaResults> = {
    'many strings with escapes': () => decode(`[${'"\\n",'.repeat(500_000)}1]`),
    'many strings, and a backslash at the end': () => decode(`[${'"a",'.repeat(500_000)}"\\n"]`),
    'an open string of quotes': () => decode(`"${'\\"'.repeat(1_000_000)}`),
    'many blanks': () => decode(`${' '.repeat(1_000_000)}1`),
    'a long number': () => decode('1'.repeat(1_000_000)),
    'many empty tables': () => decode(`[${'{},[],'.repeat(200_000)}1]`),
    'a long list': () => encode(new LuaTable(new Array(1_000_000).fill(0.1))),
  };

  test.each(Object.entries(LARGE))('%s: finishes, and can be killed', (_, work) => {
    try {
      work();
    } catch {
      // The input may be invalid.
    }
    run.mayGoOn = () => false;
    expect(work).toThrow(expect.toSatisfy((thrown) => thrown === SCRIPT_ENDED));
  });

  test('CVE-2022-24834: a string that exceeds the memory limit when escaped is an error', () => {
    run.maxHeapBytes = 0;
    const text = '\x01'.repeat(8 * 1024 * 1024);
    expect(() => encode(text)).toThrow(expect.objectContaining({ value: 'not enough memory' }));
  });

  test('CVE-2021-32626: nesting deeper than the stack is an error', () => {
    const deep = "cjson.decode_max_depth(1e6) return cjson.decode(string.rep('[', 1e5))";
    expect(resultsOf(deep)).toMatch(/too many nested data structures \(7999\)|stack overflow/);
    const t = 'cjson.encode_max_depth(1e6) local t = {} for i = 1, 1e5 do t = {t} end return cjson.encode(t)';
    expect(resultsOf(t)).toMatch(/excessive nesting \(7998\)|stack overflow/);
  });
});
