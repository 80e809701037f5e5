/** Random calls of cjson, cmsgpack, struct and bit. */
import type { Arbitrary } from 'fast-check';
import * as fc from 'fast-check';
import { JSON_NULL } from '../../../src/lua/library/json/json-library.ts';
import type { LuaValue } from '../../../src/lua/runtime/lua-values.ts';
import { LuaTable } from '../../../src/lua/runtime/table.ts';
import type { Call } from './lua-data-calls.ts';

const byte = fc.oneof(
  { weight: 6, arbitrary: fc.constantFrom(...'abc019 ') },
  { weight: 2, arbitrary: fc.constantFrom(...'"\\/\0\n\x1f\x7f\x80\xff') },
  { weight: 1, arbitrary: fc.nat(255).map((code) => String.fromCharCode(code)) },
);
const bytes = (maxLength: number) => fc.array(byte, { maxLength }).map((letters) => letters.join(''));
const text = fc.oneof(
  { weight: 9, arbitrary: bytes(12) },
  { weight: 1, arbitrary: fc.nat(300).map((n) => 'x/'.repeat(n)) },
);

const nearPower = fc
  .tuple(fc.nat(70), fc.integer({ min: -2, max: 2 }), fc.constantFrom(1, -1))
  .map(([power, more, sign]) => sign * (2 ** power + more));
const number = fc.oneof(
  fc.integer({ min: -300, max: 300 }),
  nearPower,
  fc.double(),
  fc.integer({ min: -(10 ** 6), max: 10 ** 6 }).map((n) => n / 1000),
  fc.constantFrom(-0, 0.5, 1e14, 1e15, 123456789012345, 1e100, 1e-5, Number.MAX_VALUE, 5e-324),
);
const finite = number.filter(Number.isFinite);
const scalar: Arbitrary<LuaValue> = fc.oneof(text, finite, fc.boolean(), fc.constant(JSON_NULL));
const odd: Arbitrary<LuaValue> = fc.oneof(number, fc.constant(String), fc.constant(undefined));

function tableOf(key: LuaValue, value: LuaValue): LuaTable {
  const table = new LuaTable();
  if (!Number.isNaN(key) && key !== undefined) table.set(key, value);
  return table;
}

/**
 * Generates values whose tables have a fixed iteration order: lists, possibly with holes, and tables with one entry.
 */
const orderedWith = (key: Arbitrary<LuaValue>): Arbitrary<LuaValue> =>
  fc.letrec<{ value: LuaValue }>((tie) => ({
    value: fc.oneof(
      { depthSize: 'small', withCrossShrink: true },
      { weight: 8, arbitrary: scalar },
      { weight: 1, arbitrary: odd },
      { weight: 3, arbitrary: fc.array(tie('value'), { maxLength: 20 }).map((values) => new LuaTable(values)) },
      { weight: 3, arbitrary: fc.tuple(key, tie('value')).map((entry) => tableOf(...entry)) },
    ),
  })).value;
const anyKey = fc.oneof(text, number, scalar);
const ordered = orderedWith(anyKey);
/** With some settings of `encode_sparse_array`, Redis writes a null for each missing index, until memory runs out. */
const withLowIndexes = orderedWith(anyKey.filter((key) => !Number.isInteger(key) || (key as number) <= 10_000));

/**
 * Generates tables with several entries. None causes an error, because the first error would depend on the iteration
 * order.
 */
const unordered = fc
  .uniqueArray(fc.tuple(fc.oneof(text, fc.integer({ min: 1, max: 9 })), scalar), { selector: ([key]) => key })
  .map((entries) => {
    const table = new LuaTable();
    for (const [key, value] of entries) table.set(key, value);
    return table;
  });

const jsonNumber = fc.oneof(
  fc.double().map(String),
  fc.integer().map(String),
  fc.tuple(fc.integer(), fc.nat(99999)).map(([whole, fraction]) => `${whole}.${fraction}`),
  fc.constantFrom(
    ...'-0 01 -012 1e5 1E+3 2e-3 0x1F -0x.8p1 0X 1. 1.e2 -.5 .5 - + +1 -+1 nan -NaN nan(a1) inf -inf Infinity infinit'.split(
      ' ',
    ),
  ),
  fc.constantFrom(
    '1e999',
    '12345678901234567890',
    '0.12345678901234567',
    '123456789.1234567',
    '1e',
    '1.5e+',
    '4.9e-324',
  ),
);
const jsonString = fc
  .array(
    fc.oneof(
      { weight: 6, arbitrary: byte },
      { weight: 2, arbitrary: fc.constantFrom(...'nrtbf"\\/xu'.split('').map((letter) => `\\${letter}`)) },
      {
        weight: 2,
        arbitrary: fc.constantFrom(
          '\\u0041',
          '\\u00e9',
          '\\u20AC',
          '\\ud83d\\ude00',
          '\\ud83d',
          '\\ud83d\\u0041',
          '\\udc00',
          '\\u12',
          '\\u0000',
        ),
      },
    ),
    { maxLength: 10 },
  )
  .map((parts) => `"${parts.join('')}"`);
const blank = fc.constantFrom('', '', '', '', ' ', '\n', '\t\r', '\v');
const json = fc.letrec<{ value: string }>((tie) => ({
  value: fc.oneof(
    { depthSize: 'small', withCrossShrink: true },
    jsonNumber,
    jsonString,
    fc.constantFrom('true', 'false', 'null', 'nul', 'True', '[]', '{}', '{ }', '[ ]'),
    fc
      .tuple(blank, fc.array(tie('value'), { maxLength: 6 }))
      .map(([space, values]) => `[${values.join(`${space},`)}${space}]`),
    fc
      .tuple(blank, fc.array(fc.tuple(jsonString, tie('value')), { maxLength: 6 }))
      .map(
        ([space, fields]) => `{${fields.map(([key, value]) => `${key}${space}:${space}${value}`).join(`${space},`)}}`,
      ),
  ),
})).value;

/** Changes, removes or adds a few bytes. */
function damaged(valid: Arbitrary<string>, piece: Arbitrary<string>): Arbitrary<string> {
  const change = fc.tuple(fc.nat(), fc.nat(3), piece);
  return fc.tuple(valid, fc.array(change, { maxLength: 3 })).map(([whole, changes]) =>
    changes.reduce((rest, [place, removed, added]) => {
      const at = place % (rest.length + 1);
      return rest.slice(0, at) + added + rest.slice(at + removed);
    }, whole),
  );
}

const anyByte = fc.nat(255).map((code) => String.fromCharCode(code));
const headers: [string, number][] = [
  ['\xc0', 0],
  ['\xc2', 0],
  ['\xc3', 0],
  ['\xca', 4],
  ['\xcb', 8],
  ['\xcc', 1],
  ['\xcd', 2],
  ['\xce', 4],
  ['\xcf', 8],
  ['\xd0', 1],
  ['\xd1', 2],
  ['\xd2', 4],
  ['\xd3', 8],
];
const packedScalar = fc.oneof(
  anyByte.filter((one) => one < '\x80' || one >= '\xe0'),
  fc
    .tuple(fc.constantFrom(...headers), fc.array(anyByte, { minLength: 8, maxLength: 8 }))
    .map(([[type, size], random]) => type + random.slice(0, size).join('')),
  bytes(31).map((value) => String.fromCharCode(0xa0 | value.length) + value),
  fc
    .tuple(fc.constantFrom('\xd9', '\xda\0', '\xdb\0\0\0'), bytes(40))
    .map(([type, value]) => type + String.fromCharCode(value.length) + value),
);
const packed = fc.letrec<{ value: string }>((tie) => ({
  value: fc.oneof(
    { depthSize: 'small', withCrossShrink: true },
    { weight: 5, arbitrary: packedScalar },
    {
      weight: 2,
      arbitrary: fc
        .tuple(fc.constantFrom('', '\xdc\0', '\xdd\0\0\0'), fc.array(tie('value'), { maxLength: 15 }))
        .map(
          ([type, values]) => (type || '') + String.fromCharCode((type ? 0 : 0x90) | values.length) + values.join(''),
        ),
    },
    {
      weight: 2,
      arbitrary: fc
        .tuple(
          fc.constantFrom('', '\xde\0', '\xdf\0\0\0'),
          fc.array(fc.tuple(tie('value'), tie('value')), { maxLength: 15 }),
        )
        .map(
          ([type, fields]) =>
            (type || '') + String.fromCharCode((type ? 0 : 0x80) | fields.length) + fields.flat().join(''),
        ),
    },
  ),
})).value;

const option = fc.oneof(
  { weight: 8, arbitrary: fc.constantFrom(...'bBhHlLTiIfdsxc<>! ') },
  { weight: 4, arbitrary: fc.tuple(fc.constantFrom(...'iIc!'), fc.nat(36)).map(([letter, size]) => letter + size) },
  {
    weight: 1,
    arbitrary: fc.constantFrom('c0', 'Bc0', 'sc0', '=', 'z', 'i99999999999', 'c2147483647', '\0', '!16', '\xe9', '5'),
  },
);
const format = fc.array(option, { maxLength: 6 }).map((options) => options.join(''));
const anything: Arbitrary<LuaValue> = fc.oneof(
  { weight: 8, arbitrary: number },
  { weight: 2, arbitrary: text },
  odd,
  fc.constant('12'),
);

function calls(library: Call['library'], name: string | string[], ...args: Arbitrary<LuaValue>[]): Arbitrary<Call> {
  const names = fc.constantFrom(...[name].flat());
  return fc.record({ library: fc.constant(library), name: names, args: fc.tuple(...args) });
}

function manyArguments(
  library: Call['library'],
  name: string | string[],
  arg: Arbitrary<LuaValue>,
  maxLength: number,
): Arbitrary<Call> {
  const names = fc.constantFrom(...[name].flat());
  return fc.record({ library: fc.constant(library), name: names, args: fc.array(arg, { maxLength }) });
}

const JSON_SETTINGS =
  'encode_sparse_array encode_max_depth decode_max_depth encode_number_precision encode_keep_buffer encode_invalid_numbers decode_invalid_numbers'.split(
    ' ',
  );
const setting: Arbitrary<LuaValue> = fc.oneof(
  fc.integer({ min: -1, max: 20 }),
  fc.constantFrom('on', 'off', 'null', 'x'),
  fc.boolean(),
  odd,
);
const position = fc.oneof(fc.nat(12), fc.integer({ min: -3, max: 100 }), fc.constant(undefined));

export const DATA_CALLS: Record<string, Arbitrary<Call>> = {
  'cjson.decode': calls('cjson', 'decode', damaged(json, fc.oneof(byte, fc.constantFrom(...'[]{},:"\\')))),
  'cjson.encode': calls('cjson', 'encode', ordered),
  'the settings of cjson': fc.oneof(
    manyArguments('cjson', JSON_SETTINGS, setting, 3),
    calls('cjson', 'decode', json),
    calls('cjson', 'encode', withLowIndexes),
  ),
  'cmsgpack.unpack': fc.oneof(
    calls('cmsgpack', 'unpack', damaged(packed, anyByte)),
    calls(
      'cmsgpack',
      'unpack',
      fc.array(packed, { maxLength: 4 }).map((values) => values.join('')),
    ),
    calls('cmsgpack', ['unpack_one', 'unpack_limit'], damaged(packed, anyByte), position, position),
  ),
  'cmsgpack.pack': manyArguments('cmsgpack', 'pack', ordered, 3),
  'tables with several keys': fc
    .oneof(calls('cmsgpack', 'pack', unordered), calls('cjson', 'encode', unordered))
    .map((call) => ({ ...call, isUnordered: true })),
  'struct.pack': fc
    .tuple(format, fc.array(anything, { maxLength: 8 }))
    .map(([text, values]) => ({ library: 'struct', name: 'pack', args: [text, ...values] })),
  'struct.unpack': calls(
    'struct',
    'unpack',
    format,
    fc.array(anyByte, { maxLength: 60 }).map((all) => all.join('')),
    position,
  ),
  'struct.size': calls('struct', 'size', format),
  bit: manyArguments(
    'bit',
    'tobit bnot band bor bxor lshift rshift arshift rol ror bswap tohex'.split(' '),
    anything,
    4,
  ),
};
