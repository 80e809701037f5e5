/**
 * Generates calls of Lua's string library with hostile arguments, for Redis and for src/lua. Both format their results
 * as text.
 */
import * as fc from 'fast-check';
import { stringLibrary } from '../../../src/lua/library/string-library.ts';
import { LuaError } from '../../../src/lua/runtime/lua-errors.ts';
import {
  all,
  first,
  type LuaFunction,
  type LuaResults,
  type LuaValue,
  typeName,
} from '../../../src/lua/runtime/lua-values.ts';
import { argumentText, numberOf, parseInteger, textOfNumber } from '../../../src/lua/runtime/number-texts.ts';
import { LuaTable } from '../../../src/lua/runtime/table.ts';

/** Functions and tables that both sides define; arguments name them. */
const SHARED: Readonly<Record<string, { lua: string; ours: LuaValue }>> = {
  count: { lua: "function(...) return select('#', ...) end", ours: (...args) => args.length },
  last: { lua: 'function(...) return (select(-1, ...)) end', ours: (...args) => args.at(-1) },
  someNil: {
    lua: "function(a) if a ~= 'a' then return a end end",
    ours: (a) => (a === 'a' ? undefined : a),
  },
  bad: { lua: 'function() return {} end', ours: () => new LuaTable() },
  fields: {
    lua: "{a = 'A', b = false, ab = 12.5, [1] = 'one', [2] = 2, ['1'] = true}",
    ours: LuaTable.of({ a: 'A', b: false, ab: 12.5, '1': true }),
  },
};
const { fields } = SHARED;
(fields!.ours as LuaTable).set(1, 'one');
(fields!.ours as LuaTable).set(2, 2);

class Shared {
  readonly name: string;

  constructor(name: string) {
    this.name = name;
  }
}

type Argument = undefined | boolean | number | string | Shared;

export interface Call {
  name: string;
  args: Argument[];
}

// ---- arguments

const HOSTILE_NUMBERS = [
  ...[
    0,
    -0,
    1,
    -1,
    2,
    3,
    -2,
    5,
    0.5,
    1.5,
    2.5,
    -2.5,
    0.1,
    1 / 3,
    1e-5,
    123456.789,
    99,
    100,
    255,
    256,
    65,
    1e14,
    1e15,
    1e17,
  ],
  ...[
    2 ** 31,
    2 ** 32 + 65,
    -(2 ** 31),
    2 ** 53,
    2 ** 53 + 2,
    2 ** 62,
    2 ** 63,
    2 ** 64,
    -(2 ** 63),
    1e21,
    1e22,
    1e100,
    1e300,
  ],
  ...[-1e300, 5e-324, 2.2250738585072014e-308, Number.MAX_VALUE, Number.NaN, Number.POSITIVE_INFINITY, -1 / 0],
  ...[12345678901234.5, 12345678901235.5, 0.00001234565, 1234565, 9.5, 99.5, 0.95, 999999.5, 4503599627370495.5],
];
const someNumber = fc.oneof(
  { arbitrary: fc.constantFrom(...HOSTILE_NUMBERS), weight: 4 },
  { arbitrary: fc.integer({ min: -12, max: 40 }), weight: 4 },
  { arbitrary: fc.double(), weight: 2 },
  { arbitrary: fc.tuple(fc.integer(), fc.integer({ min: 0, max: 40 })).map(([n, bits]) => n / 2 ** bits), weight: 2 },
  { arbitrary: fc.integer(), weight: 1 },
);

function textFrom(pieces: readonly string[], maxLength: number): fc.Arbitrary<string> {
  return fc.array(fc.constantFrom(...pieces), { maxLength }).map((parts) => parts.join(''));
}

const subject = textFrom([...'aaaabbbc  11AZ_.,-+()[]%^$\n\r\t"\\\0\x01\x7f\x80\xe9\xff', 'ab', 'aab', '(a(b)c)'], 16);
const pattern = textFrom(
  [
    ...[
      '%a',
      '%c',
      '%d',
      '%l',
      '%p',
      '%s',
      '%u',
      '%w',
      '%x',
      '%z',
      '%A',
      '%D',
      '%S',
      '%W',
      '%Z',
      '%q',
      '%%',
      '%.',
      '%]',
    ],
    ...[
      '[',
      '[^',
      ']',
      '[a-c]',
      '[%w_]',
      '[^%s]',
      '[]]',
      '[^]]',
      '[a-]',
      '[%a-z]',
      '[b-a]',
      '[\x80-\xff]',
      '[%',
      '[^a]',
    ],
    ...[
      '(',
      ')',
      '()',
      '(a)',
      '(%w+)',
      '(.-)',
      '%0',
      '%1',
      '%2',
      '%b()',
      '%bab',
      '%b',
      '%baa',
      '%f[%w]',
      '%f[^a]',
      '%f',
      '%f[',
    ],
    ...['^', '$', '*', '+', '-', '?', '%', '.', '.*', '.-', '\0', '\x80', 'a', 'a', 'b', 'ab', 'a*', 'a+', 'b-', 'a?'],
  ],
  6,
);
const replacement = fc.oneof(
  textFrom(['x', 'yz', '%0', '%1', '%2', '%%', '%', '%a', '\0'], 4),
  fc.constantFrom(...Object.keys(SHARED)).map((name) => new Shared(name)),
  someNumber,
);
const formatItem = fc
  .tuple(
    textFrom([...'-+ #0'], 3),
    fc.constantFrom('', '', '', '1', '5', '12', '20', '99', '100'),
    fc.constantFrom('', '', '', '.', '.0', '.1', '.2', '.3', '.10', '.14', '.17', '.20', '.99', '.100'),
    fc.constantFrom(...'cdiouxXeEfgGqsddssfgaFpn%\0', ''),
  )
  .map((parts) => `%${parts.join('')}`);
const formatText = fc.array(fc.oneof(formatItem, fc.constantFrom('a', ':', '%%', '\0', '%')), { maxLength: 3 });
const numberText = fc.oneof(
  textFrom(
    [...'0123456789', '0x', '.', 'e', 'E+', '-', '+', ' ', '\t', 'p', 'P-', 'f', 'A', 'inf', '\0', '\xa0', 'x'],
    7,
  ),
  someNumber.filter((n) => !Number.isNaN(n)).map(String),
  fc.constantFrom(
    'inf',
    '-Infinity',
    'nan',
    'nan(1_a)',
    'NAN(',
    '0x1p-1074',
    '0x1.8p-1075',
    '0x1fffffffffffff8',
    '1e400',
    '\v1\f',
  ),
  fc.constantFrom(
    'ffffffffffffffff',
    '10000000000000000',
    '-ff',
    '0xg',
    '0x',
    '-0x10',
    'zz',
    '1e-400',
    '-0',
    '0x.8',
    '0x1.',
  ),
);
const anything: fc.Arbitrary<Argument> = fc.oneof(
  fc.constantFrom(undefined, true, false),
  someNumber,
  subject,
  numberText.filter((text) => !/nan/i.test(text)),
  fc.constant(new Shared('fields')),
);

/** Generates a call whose arguments usually have the expected types. */
function call(name: string, ...expected: fc.Arbitrary<Argument>[]): fc.Arbitrary<Call> {
  const args = expected.map((one) => fc.oneof({ arbitrary: one, weight: 24 }, { arbitrary: anything, weight: 1 }));
  const given = fc.oneof(
    { arbitrary: fc.constant(expected.length), weight: 4 },
    { arbitrary: fc.nat(expected.length), weight: 1 },
  );
  return fc.tuple(given, ...args).map(([count, ...values]) => ({ name, args: values.slice(0, count) as Argument[] }));
}

/** Generates a call with exactly these arguments, none of them dropped or replaced. */
function exactCall(name: string, ...args: fc.Arbitrary<Argument>[]): fc.Arbitrary<Call> {
  return fc.tuple(...args).map((values) => ({ name, args: values }));
}

const optional = fc.option(someNumber, { nil: undefined });
const small = fc.integer({ min: -2, max: 20 });

export const someCall: fc.Arbitrary<Call> = fc.oneof(
  call('byte', subject, optional, optional),
  call('char', fc.nat(255), fc.nat(260), someNumber),
  call('find', subject, pattern),
  call('find', subject, pattern, optional, fc.constantFrom(undefined, false, true)),
  call('match', subject, pattern, optional),
  call('match', subject, pattern),
  call('gmatch', subject, pattern),
  call('gsub', subject, pattern, replacement),
  call('gsub', subject, pattern, replacement, optional),
  call('len', subject),
  call('lower', subject),
  call('upper', subject),
  call('reverse', subject),
  // The counts are fixed, because a large random count would use gigabytes in Redis.
  exactCall(
    'rep',
    fc.oneof(subject, small),
    fc.constantFrom(0, -1, 1, 3, 20, 2.9, '4', 2 ** 32 + 2, 2 ** 63, 1e300, 'x', undefined),
  ),
  call('sub', subject, someNumber, optional),
  call(
    'format',
    formatText.map((parts) => parts.join('')),
    someNumber,
    someNumber,
    subject,
  ),
  call('format', formatItem, someNumber),
  call(
    'format',
    formatItem,
    numberText.filter((text) => !/nan/i.test(text)),
  ),
  call('format', formatItem, subject),
  exactCall('tostring', someNumber),
  exactCall('argument', someNumber),
  exactCall('tonumber', numberText),
  exactCall('tonumber', numberText, fc.integer({ min: 2, max: 36 })),
);

// ---- on Redis

function literal(value: Argument): string {
  if (value === undefined) return 'nil';
  if (value instanceof Shared) return value.name;
  if (typeof value === 'boolean') return String(value);
  if (typeof value === 'string') return quote(value);
  if (Number.isNaN(value)) return '(0/0)';
  return Object.is(value, -0) ? "tonumber('-0')" : `tonumber('${value}')`;
}

function quote(text: string): string {
  const escaped = (byte: string) => `\\${String(byte.charCodeAt(0)).padStart(3, '0')}`;
  return `"${text.replace(/[^\w ]/g, escaped)}"`;
}

const PREAMBLE = `
local function show(ok, ...)
  local shown = {ok and '+' or '-'}
  for i = 1, select('#', ...) do
    local value = select(i, ...)
    local kind = type(value)
    if value ~= value then shown[i + 1] = 'nan'
    elseif kind == 'number' then shown[i + 1] = string.format('%.17g', value)
    elseif kind == 'string' then shown[i + 1] = "'" .. value .. "'"
    else shown[i + 1] = kind end
  end
  return table.concat(shown, ' ')
end
local function gmatch(...)
  local found = {}
  for a, b, c in string.gmatch(...) do
    found[#found + 1] = tostring(a) .. ',' .. tostring(b) .. ',' .. tostring(c)
  end
  return table.concat(found, ';')
end
local function argument(n) return redis.call('ECHO', n) end
${Object.entries(SHARED)
  .map(([name, { lua }]) => `local ${name} = ${lua}`)
  .join('\n')}
`;
const OWN_NAMES = new Set(['gmatch', 'argument', 'tostring', 'tonumber']);

/** A script that returns the results of the calls. */
export function scriptOf(calls: readonly Call[]): string {
  const lines = calls.map(({ name, args }) => {
    const f = OWN_NAMES.has(name) ? name : `string.${name}`;
    return `r[#r + 1] = show(pcall(function() return ${f}(${args.map(literal).join(', ')}) end))`;
  });
  return `${PREAMBLE}local r = {}\n${lines.join('\n')}\nreturn r`;
}

// ---- on Skein

const OWN: Readonly<Record<string, LuaFunction>> = {
  gmatch(...args) {
    const next = (stringLibrary.field('gmatch') as LuaFunction)(...args) as LuaFunction;
    const found: string[] = [];
    const text = (value: LuaValue) => (typeof value === 'number' ? textOfNumber(value) : String(value ?? 'nil'));
    for (let results = next(); first(results) !== undefined; results = next()) {
      const values = all(results);
      found.push([values[0], values[1], values[2]].map(text).join(','));
    }
    return found.join(';');
  },
  argument: (n) => argumentText(n as number),
  tostring: (n) => textOfNumber(n as number),
  tonumber: (text, base) =>
    base === undefined || base === 10 ? numberOf(text) : parseInteger(text as string, base as number),
};

/** Runs the call in src/lua, and formats the result as `show` does. */
export function resultOf({ name, args }: Call): string {
  const f = OWN[name] ?? (stringLibrary.field(name) as LuaFunction);
  try {
    return show('+', f(...args.map((value) => (value instanceof Shared ? SHARED[value.name]!.ours : value))));
  } catch (error) {
    if (error instanceof LuaError) return show('-', error.value);
    throw error;
  }
}

function show(mark: string, results: LuaResults): string {
  const shown = all(results).map((value) => {
    if (typeof value === 'string') return `'${value}'`;
    if (typeof value !== 'number') return typeName(value);
    return Number.isNaN(value) ? 'nan' : Object.is(value, -0) ? '-0' : exactText(value);
  });
  return [mark, ...shown].join(' ');
}

/** Formats a number with %.17g. */
function exactText(n: number): string {
  return (stringLibrary.field('format') as LuaFunction)('%.17g', n) as string;
}
