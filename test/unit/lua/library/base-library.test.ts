import { expect, test } from 'vitest';
import { resultsOf } from './lua-calls.ts';

const AT = 'user_script:1: ';

const CASES: readonly [source: string, expected: readonly unknown[] | string][] = [
  ['return assert(1, 2, nil)', [1, 2, undefined]],
  ['assert(false)', `${AT}assertion failed!`],
  ["assert(nil, 'a\\0b')", `${AT}a`],
  ['assert()', `${AT}bad argument #1 to 'assert' (value expected)`],
  ["error('text')", `${AT}text`],
  ["error('text', 0)", 'text'],
  ["local function f() error('text', 2) end\nf()", 'user_script:2: text'],
  ['error(5)', `${AT}5`],
  ["return getmetatable(setmetatable({}, {__metatable = 'locked'}))", ['locked']],
  ["setmetatable(setmetatable({}, {__metatable = 'locked'}), {})", `${AT}cannot change a protected metatable`],
  ['setmetatable({})', `${AT}bad argument #2 to 'setmetatable' (nil or table expected)`],
  ['setmetatable(string, {})', 'Attempt to modify a readonly table'],
  ["return getmetatable('').__index == string, getmetatable(5)", [true, undefined]],
  ["getmetatable('').__index = nil", `${AT}Attempt to modify a readonly table`],
  ['local t = {} for i, v in ipairs({5, 6, nil, 8}) do t[i] = v end return unpack(t)', [5, 6]],
  ['local n = 0 for k, v in pairs({1, 2, x = 3}) do n = n + v end return n', [6]],
  ['local f, s, c = pairs({7}) return f(s, c)', [1, 7]],
  ['return next({}), next({7}, nil)', [undefined, 1, 7]],
  ["next({}, 'x')", "invalid key to 'next'"],
  [
    'local t = setmetatable({}, {__index = {x = 1}, __newindex = error}) rawset(t, 1, 2) return rawget(t, 1), rawget(t, "x")',
    [2, undefined],
  ],
  ['rawset({}, nil, 1)', 'table index is nil'],
  [
    'local same = {__eq = function() return true end} return rawequal(setmetatable({}, same), setmetatable({}, same))',
    [false],
  ],
  ["return select('#', nil, nil), select(-1, 5, 6), select(2, 5, 6, 7)", [2, 6, 6, 7]],
  ['select(0)', `${AT}bad argument #1 to 'select' (index out of range)`],
  [
    "return tonumber('0x10'), tonumber('ff', 16), tonumber('z', 36), tonumber('8', 8), tonumber({})",
    [16, 255, 35, undefined, undefined],
  ],
  ["tonumber('1', 37)", `${AT}bad argument #2 to 'tonumber' (base out of range)`],
  ["return tostring(nil), tostring(true), tostring(1e15), tostring('x')", ['nil', 'true', '1e+15', 'x']],
  ['return tostring(setmetatable({}, {__tostring = function() return 5 end}))', [5]],
  ['return unpack({1, 2, 3}, 2), unpack({1, 2, 3}, -1, 1)', [2, undefined, undefined, 1]],
  ["return select('#', unpack({}, 1, 7997))", [7997]],
  ['unpack({}, 1, 7998)', `${AT}too many results to unpack`],
  ['unpack({}, 1, 2 ^ 31 - 1)', `${AT}too many results to unpack`],
  [
    "return collectgarbage(), collectgarbage('step'), collectgarbage('count') > 100, gcinfo() > 100",
    [0, true, true, true],
  ],
  ["local before = collectgarbage('setpause', 50) return collectgarbage('setpause', before)", [50]],
  ["collectgarbage('all')", `${AT}bad argument #1 to 'collectgarbage' (invalid option 'all')`],
];

test.each(CASES)('%s gives the expected result or error', (source, expected) => {
  expect(resultsOf(source)).toEqual(expected);
});

test('tostring gives each object a distinct address', () => {
  const [table, same, other, f] = resultsOf(
    'local t = {} return tostring(t), tostring(t), tostring({}), tostring(print or type)',
  ) as string[];
  expect(table).toMatch(/^table: 0x[0-9a-f]{12}$/);
  expect(f).toMatch(/^function: 0x[0-9a-f]{12}$/);
  expect(same).toBe(table);
  expect(other).not.toBe(table);
});
