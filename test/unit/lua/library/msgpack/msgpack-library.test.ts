import * as fc from 'fast-check';
import { afterEach, describe, expect, test } from 'vitest';
import { msgpackLibrary } from '../../../../../src/lua/library/msgpack/msgpack-library.ts';
import { run, SCRIPT_ENDED } from '../../../../../src/lua/runtime/limits.ts';
import { first, type LuaFunction, type LuaResults } from '../../../../../src/lua/runtime/lua-values.ts';
import { LuaTable } from '../../../../../src/lua/runtime/table.ts';
import { resultsOf } from '../lua-calls.ts';

const AT = 'user_script:1: ';
const pack = msgpackLibrary.get('pack') as LuaFunction;
const unpack = msgpackLibrary.get('unpack') as LuaFunction;
const { mayGoOn } = run;

afterEach(() => {
  run.mayGoOn = mayGoOn;
});

const MANY_RESULTS = 'too many return values at once; use unpack_one or unpack_limit instead.';

const CASES: readonly [source: string, expected: readonly unknown[] | string][] = [
  ["return cmsgpack.pack(1, -1, 'a', true, false, nil)", ['\x01\xff\xa1a\xc3\xc2\xc0']],
  [
    'return cmsgpack.pack(128, 256, 65536, 2^32, 2^63)',
    ['\xcc\x80\xcd\x01\0\xce\0\x01\0\0\xcf\0\0\0\x01\0\0\0\0\xca_\0\0\0'],
  ],
  [
    'return cmsgpack.pack(-33, -129, -32769, -2^31 - 1)',
    ['\xd0\xdf\xd1\xff\x7f\xd2\xff\xff\x7f\xff\xd3\xff\xff\xff\xff\x7f\xff\xff\xff'],
  ],
  ['return cmsgpack.pack(1.5, 0.1, 0/0)', ['\xca?\xc0\0\0\xcb?\xb9\x99\x99\x99\x99\x99\x9a\xcb\xff\xf8\0\0\0\0\0\0']],
  [
    'return cmsgpack.pack({}, {1, 2}, {a = 1}, {[2] = 1}, {1, nil, 3})',
    ['\x90\x92\x01\x02\x81\xa1a\x01\x81\x02\x01\x82\x01\x01\x03\x03'],
  ],
  ['local t = {} t[1] = t return cmsgpack.pack(t)', [`${'\x91'.repeat(16)}\xc0`]],
  ['cmsgpack.pack()', `${AT}bad argument #0 to 'pack' (MessagePack pack needs input.)`],
  ["return cmsgpack.unpack('\\1\\255\\161a')", [1, -1, 'a']],
  ["return cmsgpack.unpack('')", []],
  ["return cmsgpack.unpack('\\207\\255\\255\\255\\255\\255\\255\\255\\255')", [-1]],
  ["local t = cmsgpack.unpack('\\131\\161a\\1\\2\\195\\161a\\192') return t.a, t[2]", [undefined, true]],
  ["return cmsgpack.unpack('\\204')", `${AT}Missing bytes in input.`],
  ["return cmsgpack.unpack('\\193')", `${AT}Bad data format in input.`],
  ["return cmsgpack.unpack('\\129\\192\\1')", 'table index is nil'],
  ["return cmsgpack.unpack_one('\\1\\2\\3'), cmsgpack.unpack_one('\\1\\2\\3', 2)", [1, -1, 3]],
  ["return cmsgpack.unpack_limit('\\1\\2\\3', 2)", [2, 1, 2]],
  ["cmsgpack.unpack_limit('\\1', 1, 5)", `${AT}Start offset 5 greater than input length 1.`],
  ["cmsgpack.unpack_one('\\1', -1)", `${AT}Invalid request to unpack with offset of -1 and limit of 1.`],
];

test.each(CASES)('%s gives the expected result or error', (source, expected) => {
  expect(resultsOf(source)).toEqual(expected);
});

test('pack and unpack round-trip', async () => {
  const text = fc.array(fc.nat(255), { maxLength: 300 }).map((codes) => String.fromCharCode(...codes));
  const value = fc.oneof(text, fc.double({ noNaN: true }), fc.maxSafeInteger(), fc.boolean());
  await fc.assert(
    fc.property(fc.array(value), fc.dictionary(text, value), (list, fields) => {
      const table = LuaTable.of(fields);
      table.set('a list', new LuaTable([...list]));
      const back = unpack(first(pack(table))) as LuaTable;
      for (const [name, field] of Object.entries(fields)) expect(back.get(name)).toBe(Object.is(field, -0) ? 0 : field);
      expect((back.get('a list') as LuaTable).array).toEqual(list.map((one) => (Object.is(one, -0) ? 0 : one)));
    }),
  );
});

describe('hostile input', () => {
  test('a header that claims 2^32 elements or bytes is rejected', () => {
    for (const type of ['\xdb', '\xdd', '\xdf']) {
      expect(() => unpack(`${type}\xff\xff\xff\xff\x01`)).toThrow(
        expect.objectContaining({ value: 'Missing bytes in input.' }),
      );
    }
  });

  test.each<[string, () => LuaResults]>([
    ['many empty tables', () => unpack(`\xdd\0\x04\x93\xe0${'\x80'.repeat(300_000)}`)],
    ['a list of nil', () => unpack(`\xdd\0\x0f\x42\x40${'\xc0\x01'.repeat(500_000)}`)],
    ['a long list', () => pack(new LuaTable(new Array(1_000_000).fill(0.1)))],
  ])('%s: finishes, and can be killed', (_, work) => {
    work();
    run.mayGoOn = () => false;
    expect(work).toThrow(expect.toSatisfy((thrown) => thrown === SCRIPT_ENDED));
  });

  test('CVE-2018-11218 and CVE-2021-32626: too many values or too deep tables give a stack overflow error', () => {
    expect(resultsOf("return cmsgpack.unpack(string.rep('\\1', 8000))")).toBe(`${AT}stack overflow (${MANY_RESULTS})`);
    for (const type of ['\\145', '\\129', '\\129\\1']) {
      expect(resultsOf(`return cmsgpack.unpack(string.rep('${type}', 1e5))`)).toMatch(/stack overflow/);
    }
  });
});
