/**
 * Generates Lua chunks with random calls of the basic functions, `table` and `math`. A chunk returns all results as one
 * string.
 */
import * as fc from 'fast-check';

/** The prelude formats any value as text. Tables appear without addresses and with sorted keys. */
const PRELUDE = `
local log = {}
local function show(v, depth)
  -- the sign of "not a number" is the processor's
  if v ~= v then return 'nan' end
  if v == redis then return 'redis' end
  if type(v) == 'number' then return string.format('%.13g', v) end
  if type(v) == 'string' then return "'" .. string.gsub(v, '0x%x%x%x%x+', '0x?'):gsub('-nan', 'nan') .. "'" end
  if type(v) ~= 'table' then return string.match(tostring(v), '^%a+') end
  if depth == 0 then return '{..}' end
  local keys = {}
  for key, value in pairs(v) do keys[#keys + 1] = show(key, 0) .. '=' .. show(value, depth - 1) end
  table.sort(keys)
  return '{' .. table.concat(keys, ',') .. '}'
end
local function note(...)
  local values, texts = {...}, {select('#', ...)}
  for i = 1, math.min(texts[1], 20) do texts[i + 1] = show(values[i], 3) end
  log[#log + 1] = table.concat(texts, ' ')
end
local function nothing() end
local function less(a, b) note('less', a, b) return a < b end
local function byFirst(a, b) note('byFirst', a, b) return a[1] < b[1] end
local function always(a, b) return true end
local function notGreater(a, b) return a <= b end
local function id(...) return ... end
local function fail(v) error(v) end
local function failAbove(v) error(v, 2) end
local function failAt(v) error(v, 0) end
-- a new one each time: the length of a table with gaps depends on how it has grown
local function withMetatable() return setmetatable({5, 6, 7}, {
  __index = function(t, k) return k end, __newindex = nothing, __tostring = function() return 'META' end,
  __call = function(self, ...) return 'called', ... end, __len = function() return 2 end, __metatable = 'locked',
}) end
local comparable = {__lt = function(a, b) return a.n < b.n end}
math.randomseed(7)
`;

const atom = fc.constantFrom(
  ...[
    'nil',
    'true',
    'false',
    '0',
    '1',
    '2',
    '3',
    '4',
    '-1',
    '-2',
    '1.5',
    '2.9',
    '-0.5',
    '10',
    '16',
    '36',
    '1e3',
    '7998',
    '2^31',
    '2^32+2',
  ],
  ...['2^53', '-2^31', '1e300', '1e-310', '1/0', '-1/0', '0.1', '100'],
  ...[
    "''",
    "'a'",
    "'b'",
    "'10'",
    "'0x1F'",
    "' 5 '",
    "'-7'",
    "'1e1'",
    "'zz'",
    "'#'",
    "'a\\0b'",
    "'count'",
    "'err'",
    "'0x'",
    "'99999999999999999999'",
  ],
  ...[
    'nothing',
    'id',
    'always',
    'fail',
    'failAbove',
    'failAt',
    'withMetatable()',
    'error',
    'tostring',
    '{}',
    "{err = 'E'}",
    '{err = {}}',
  ],
);
/** These indexes never span a huge range, because a loop over billions of them is slow in Redis too. */
const place = fc.constantFrom('nil', '0', '1', '2', '3', '4', '5', '-1', '2.9', "'2'", '7', "'x'", '{}', '2^32+1');

const list = (element: fc.Arbitrary<string>, maxLength: number) =>
  fc.array(element, { maxLength, size: 'max' }).map((elements) => `{${elements.join()}}`);
const number = fc.integer({ min: -20, max: 20 }).map((n) => (n % 3 === 0 ? `${n}.5` : String(n)));
const numbers = list(number, 40);
const texts = list(fc.constantFrom("'a'", "'b'", "'ab'", "''", "'B'", "'\\255'", "'a\\0'", "'10'", "'9'"), 20);
const mixed = list(fc.constantFrom('1', '2', "'a'", "'7'", 'true', '{}', '0.1'), 6);
const rows = list(
  fc.tuple(fc.integer({ min: 0, max: 5 }), fc.nat(99)).map(([key, id]) => `{${key}, ${id}}`),
  30,
);
const objects = list(
  fc.integer({ min: 0, max: 5 }).map((n) => `setmetatable({n = ${n}}, comparable)`),
  10,
);
/** These tables have no holes, because with holes the length in Redis depends on how the table has grown. */
const table = fc.oneof(
  ...[
    numbers,
    texts,
    mixed,
    fc.constantFrom('{}', '{x = 1}', '{1, 2, 3, x = 4}', 'withMetatable()', 'redis', 'nil', '5'),
  ],
);

const args = fc.array(atom, { maxLength: 4 }).map((values) => values.map((value) => `, ${value}`).join(''));
const places = fc.array(place, { maxLength: 3 }).map((values) => values.map((value) => `, ${value}`).join(''));

const call = (names: readonly string[], first: fc.Arbitrary<string>, more: fc.Arbitrary<string>) =>
  fc.tuple(fc.constantFrom(...names), first, more).map(([name, t, rest]) => ({ name, args: `${t}${rest}` }));

const anyArgs = fc.array(atom, { maxLength: 4 }).map((values) => values.join(', '));
const BASE = ['assert', 'error', 'getmetatable', 'ipairs', 'pairs', 'pcall', 'rawequal', 'rawget', 'rawset', 'select'];
const MORE_BASE = ['setmetatable', 'tonumber', 'tostring', 'type', 'unpack', 'xpcall', 'next'];
const MATH = [
  ...[
    'abs',
    'acos',
    'asin',
    'atan',
    'atan2',
    'ceil',
    'cos',
    'cosh',
    'deg',
    'exp',
    'floor',
    'fmod',
    'frexp',
    'ldexp',
    'log',
    'log10',
  ],
  ...['max', 'min', 'mod', 'modf', 'pow', 'rad', 'random', 'randomseed', 'sin', 'sinh', 'sqrt', 'tan', 'tanh'],
].map((name) => `math.${name}`);

const someCall = fc.oneof(
  call(['table.insert', 'table.remove'], table, places),
  call(
    ['table.concat', 'unpack', 'table.getn', 'table.maxn', 'table.setn', 'ipairs', 'rawset', 'setmetatable'],
    table,
    args,
  ),
  // The array of a long constructor has spare capacity, and `next` accepts those indexes as keys.
  call(['next'], fc.oneof(numbers, mixed), places),
  call(['table.foreach', 'table.foreachi'], fc.oneof(numbers, mixed), fc.constantFrom(', note', ', id', ', 5', '')),
  call(
    ['table.sort'],
    fc.oneof(numbers, texts),
    fc.constantFrom('', ', less', ', nil', ', always', ', notGreater', ', 5'),
  ),
  call(['table.sort'], rows, fc.constantFrom(', byFirst')),
  call(['table.sort'], fc.oneof(objects, mixed), fc.constantFrom('')),
  call([...BASE, ...MORE_BASE], anyArgs, fc.constant('')),
  call(MATH, anyArgs, fc.constant('')),
  call(
    ['math.fmod', 'math.pow', 'math.ldexp', 'math.random', 'math.max', 'math.min'],
    number,
    number.map((n) => `, ${n}`),
  ),
);

/** Generates a statement that calls a function, directly or through pcall, and then logs its table argument. */
export const someStatement = fc.tuple(someCall, fc.boolean()).map(([{ name, args }, byItself]) => {
  const [, table, rest] = /^(\{(?:[^{}]|\{[^{}]*\})*\})?(.*)$/s.exec(args)!;
  const passed = table === undefined ? args : `t${rest}`;
  const called = byItself
    ? `pcall(function() return ${name}(${passed}) end)`
    : `pcall(${[name, passed].filter(Boolean).join(', ')})`;
  return `do local t = ${table ?? 'nil'} note('${name}', ${called}) note(t) end`;
});

export function programOf(statements: readonly string[]): string {
  return `${PRELUDE}${statements.join('\n')}\nreturn table.concat(log, '\\n')`;
}
