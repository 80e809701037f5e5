/**
 * Checks that scripts cannot access JavaScript or leave state for the next script. CVEs that concern a single Lua
 * library are covered by that library's tests.
 */
import { expect, test } from 'vitest';
import { InProcess } from '../../commands/in-process.ts';

const server = new InProcess();
const run = (source: string): string => server.run('EVAL', source, '0');

test('CVE-2022-0543: there are no modules, and no names of JavaScript or of the compiled code', () => {
  const names =
    'package require io debug dofile setfenv newproxy globalThis process this arguments eval run G __proto__';
  for (const name of names.split(' ')) expect(run(`return ${name}`)).toContain(`nonexistent global variable '${name}'`);
});

test('Lua values expose no JavaScript properties such as constructor or __proto__', () => {
  for (const name of ['constructor', '__proto__', 'length', 'hash']) {
    for (const value of ['KEYS', "''", 'redis', "cjson.decode('{}')", 'setmetatable({}, {__index = string})'])
      expect(run(`return (${value}).${name} == nil`)).toBe(':1\r\n');
    for (const value of ['pcall', 'cjson.null', '1', 'coroutine.create(function() end)'])
      expect(run(`return (${value}).${name}`)).toContain('attempt to index');
  }
});

test('script text is never evaluated as JavaScript', () => {
  for (const text of ['"+process.exit()+"', '*/throw 1/*', '\x011\x01\x02\x03', "\\'`$&"]) {
    expect(run(`return [[${text}]]`)).toBe(`$${text.length}\r\n${text}\r\n`);
    expect(run(`local t = {[ [[${text}]] ] = function() return 7 end} return t[ [[${text}]] ]()`)).toBe(':7\r\n');
    expect(run(`return select(2, pcall(loadstring("error('no')", [[=${text}]])))`)).toContain(`${text}:1: no`);
  }
});

test('CVE-2015-4335: bytecode is not loaded', () => {
  expect(run('\x1bLuaQ\0')).toContain('Error compiling script');
  expect(run("return loadstring('\\27LuaQ\\0') == nil")).toBe(':1\r\n');
});

test.each([
  'redis.call = 1',
  "rawset(_G, 'pcall', 1)",
  'setmetatable(_G, nil)',
  'getmetatable(_G).__index = nil',
  "getmetatable('').__index = {}",
  "getmetatable('').__index.len = 1",
  'table.insert(string, 1)',
  'setmetatable(cjson, {})',
])('CVE-2022-24735 and CVE-2025-46818: what scripts share is read-only: %s', (source) => {
  expect(run(source)).toContain('Attempt to modify a readonly table');
});

test('CVE-2025-46817: unpack rejects a range whose length overflows', () => {
  for (const range of ['0, 2147483647', '-2147483648, 2147483647'])
    expect(run(`return {unpack({1}, ${range})}`)).toContain('too many results to unpack');
});

test('CVE-2025-46819 and CVE-2025-49844: parsing survives a huge long bracket and a garbage collection', () => {
  expect(run("local s = ('='):rep(1e6) return loadstring('return #[' .. s .. '[abc]' .. s .. ']')()")).toBe(':3\r\n');
  const reader = 'function() collectgarbage() return table.remove(parts) end';
  expect(run(`local parts = {'7', 'return '} return load(${reader})()`)).toBe(':7\r\n');
});

test.each([
  'pcall(fail)',
  'pcall(function() fail() went = true end)',
  'pcall(function() pcall(fail) fail() went = true end)',
  'pcall(table.sort, {1, 2}, fail)',
  "pcall(string.gsub, 'a', 'a', fail)",
  'pcall(tostring, setmetatable({}, {__tostring = fail}))',
  'pcall(setmetatable({}, {__call = fail}))',
  'pcall(fail, 3)',
])('an error caught by pcall aborts the protected call instead of becoming a return value: %s', (call) => {
  const fail = "local function fail(n) if n == 3 then fail() went = true end error('no') went = true end";
  const source = `local went ${fail} local ok, text = ${call} return tostring(ok) .. tostring(went) .. text`;
  expect(run(source)).toContain('\r\nfalseniluser_script:1: no\r\n');
});
