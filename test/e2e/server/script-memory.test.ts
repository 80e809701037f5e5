/** No script can fill a small heap or cause keys to be evicted. All tests share one server, so that leaks add up. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';

const MIB = 1024 * 1024;
const KEYS = 100;
const NO_MEMORY = 'not enough memory';
const TOO_LARGE = /not enough memory|too large to compile|too long to compile/;
const SHARED = 'local t = {} for i = 1, 40 do t = {t, t} end';
const LONG = "local s = ('x'):rep(2e7)";
const each = (count: number, code: (i: number) => string): string =>
  Array.from({ length: count }, (_, i) => code(i + 1)).join(' ');
/** Creates 30 strings, then reads them without a loop, because a loop would trigger a heap check. */
const readAtOnce = (make: string): string =>
  `${LONG} local t = {} for i = 1, 30 do t[i] = ${make} end ${each(30, (i) => `string.byte(t[${i}], -1)`)}`;

const servers = new ServerGroup();
let server: ServerProcess;
let client: RespClient;

async function info(field: string): Promise<number> {
  return Number(new RegExp(`^${field}:(\\d+)`, 'm').exec(String(await client.must('INFO')))?.[1]);
}

async function errorOf(...words: string[]): Promise<string> {
  const reply = await client.call(...words);
  return typeof reply === 'object' && reply !== null && 'message' in reply ? String(reply.message) : `no error`;
}

async function expectUnharmed(): Promise<void> {
  expect(await client.call('EVAL', "return #('x'):rep(2e7)", '0')).toBe(2e7);
  expect(await client.call('DBSIZE')).toBe(KEYS + 1);
}

describeSkein('memory of scripts', () => {
  beforeAll(async () => {
    server = await servers.start({
      command: serverUnderTest(),
      nodeOptions: ['--max-old-space-size=256'],
      options: { maxmemory: '20mb', 'maxmemory-policy': 'allkeys-lru' },
      skeinOptions: { workers: 1 },
    });
    client = await server.connect();
    await client.must('SET', 'large', 'x'.repeat(MIB));
    for (let i = 0; i < KEYS; i++) await client.must('SET', `key:${i}`, 'value');
  });
  afterAll(() => servers.removeAll());

  test('the last 500 scripts of EVAL are kept, and used_memory shows them', async () => {
    const before = await info('used_memory');
    const loaded = String(await client.must('SCRIPT', 'LOAD', 'return 1'));
    const used = String(
      await client.must('EVAL', 'return redis.sha1hex(ARGV[1])', '0', 'return redis.sha1hex(ARGV[1])'),
    );
    for (let round = 0; round < 10; round++) {
      const source = (i: number): string => `return ${round * 250 + i} --${'x'.repeat(10_000)}`;
      await Promise.all(Array.from({ length: 250 }, (_, i) => client.must('EVAL', source(i), '0')));
      await client.must('EVALSHA', used, '0', '');
    }
    expect(await info('number_of_cached_scripts')).toBe(501);
    expect(await info('evicted_scripts')).toBe(2001);
    expect(await client.call('SCRIPT', 'EXISTS', loaded, used)).toEqual([1, 1]);
    expect((await info('used_memory')) - before).toBeGreaterThan(499 * 10_000);
    await client.must('SCRIPT', 'FLUSH');
    expect((await info('used_memory')) - before).toBeLessThan(100_000);
    await expectUnharmed();
  });

  test('large scripts and libraries evict no key, and replaced ones do not count', async () => {
    const filler = `\n--${'x'.repeat(MIB)}`;
    const library = (name: string): string =>
      `#!lua name=${name}\nredis.register_function('${name}', function() end)${filler}`;
    for (let i = 0; i < 25; i++) await client.must('EVAL', `return ${i}${filler}`, '0');
    expect(await client.call('EVAL', `return 7${filler.repeat(21)}`, '0')).toBe(7);
    await client.must('SCRIPT', 'FLUSH');
    for (let i = 0; i < 7; i++) await client.must('SCRIPT', 'LOAD', `return ${i}${filler}`);
    expect(await errorOf('SCRIPT', 'LOAD', `return 7${filler}`)).toMatch(/^OOM/);
    await client.must('SCRIPT', 'FLUSH');
    for (let i = 0; i < 25; i++) await client.must('FUNCTION', 'LOAD', 'REPLACE', library('f0'));
    for (let i = 1; i < 7; i++) await client.must('FUNCTION', 'LOAD', library(`f${i}`));
    expect(await errorOf('FUNCTION', 'LOAD', library('f7'))).toMatch(/^OOM/);
    expect(await errorOf('FCALL', 'f7', '0')).toBe('ERR Function not found');
    await client.must('FUNCTION', 'FLUSH');
    await expectUnharmed();
  });

  test('compiled code is dropped when it uses too much memory, and recompiled on demand', async () => {
    const source = (i: number): string => `local f = type ${'f(KEYS.a) '.repeat(5000)} return ${i}`;
    const names: string[] = [];
    for (let i = 0; i < 20; i++) names.push(String(await client.must('SCRIPT', 'LOAD', source(i))));
    const library = (i: number): string =>
      `#!lua name=l${i}\nlocal s = ('x'):rep(2e7) redis.register_function('f${i}', function() return #s + ${i} end)`;
    // A busy machine may exceed the 500 ms timeout of FUNCTION LOAD.
    for (let i = 0; i < 15; i++) {
      await waitUntil(`library ${i} loads without a timeout`, async () => {
        const error = await errorOf('FUNCTION', 'LOAD', library(i));
        expect(error).toMatch(/^no error$|timeout/);
        return error === 'no error';
      });
    }
    expect(await client.call('EVALSHA', names[0], '0')).toBe(0);
    for (let i = 0; i < 15; i++) expect(await client.call('FCALL', `f${i}`, '0')).toBe(2e7 + i);
    await client.must('FUNCTION', 'FLUSH');
    await client.must('SCRIPT', 'FLUSH');
    await expectUnharmed();
  });

  test('short calls cannot fill the heap through the variables of their library', async () => {
    const keep = "kept[#kept + 1] = redis.call('GET', 'large')";
    await client.must(
      'FUNCTION',
      'LOAD',
      `#!lua name=l\nlocal kept = {} redis.register_function('f', function() ${keep} return #kept end)
      redis.register_function('size', function() return #kept end)`,
    );
    let count = 0;
    for (let reply = await client.call('FCALL', 'f', '0'); typeof reply === 'number';) {
      expect(reply).toBe(++count);
      expect(count).toBeLessThan(100);
      reply = await client.call('FCALL', 'f', '0');
    }
    expect(await errorOf('FCALL', 'f', '0')).toMatch(/^ERR not enough memory for the library's variables/);
    expect(await client.call('FCALL', 'size', '0')).toBe(count);
    await client.must('FUNCTION', 'FLUSH');
    await expectUnharmed();
  });

  test.each([
    ['many calls', () => 'f()'.repeat(3e6)],
    ['many escapes', () => `return '${'\\n'.repeat(8e6)}'`],
    ['many lines', () => `${'\n'.repeat(2e7)}f()`],
    [
      'code that repeats names',
      () =>
        `local function f(${each(190, (i) => `${'a'.repeat(1000)}${i},`)} z) ${'do return f() end '.repeat(5000)} end`,
    ],
  ])('an oversized source is an error in EVAL, FUNCTION LOAD and loadstring: %s', async (_, make) => {
    const source = make();
    expect(await errorOf('EVAL', source, '0')).toMatch(TOO_LARGE);
    expect(await errorOf('FUNCTION', 'LOAD', `#!lua name=l\n${source}`)).toMatch(TOO_LARGE);
    expect(await errorOf('EVAL', 'assert(loadstring(ARGV[1]))', '0', source)).toMatch(TOO_LARGE);
    await expectUnharmed();
  });

  test.each([
    ['a result of shared tables', `${SHARED} return t`],
    ['a result of shared maps', 'local t = {} for i = 1, 40 do t = {map = {t, t}} end return t'],
    ['a result of shared strings', `${LONG} local t = {} for i = 1, 1000 do t[i] = {ok = s} end return t`],
    ['cjson of shared strings', `${LONG} local t = {s} for i = 1, 40 do t = {t, t} end return cjson.encode(t)`],
    ['cmsgpack of shared strings', `${LONG} return cmsgpack.pack({s, s, s, s, s, s, s, s, s, s, s, s, s, s, s})`],
    ['strings of ..', readAtOnce('s .. i')],
    ['strings of table.concat', readAtOnce('table.concat({s, i})')],
    ['strings of format', readAtOnce("('%s%d'):format(s, i)")],
    ['strings of gsub', readAtOnce("s:gsub('^x', i)")],
    ['strings of struct', readAtOnce("struct.pack('c0i', s, i)")],
    [
      'texts of errors',
      `${LONG} for i = 1, 30 do local _, text = pcall(function() error(s) end) ARGV[i] = text end ${each(30, (i) => `string.byte(ARGV[${i}], -1)`)} error(ARGV[30])`,
    ],
    ['replies that are kept', "local t = {} for i = 1, 1000 do t[i] = redis.call('GET', 'large') end"],
    [
      'one long reply',
      "local keys = {} for i = 1, 1500 do keys[i] = 'large' end return redis.call('MGET', unpack(keys))",
    ],
    ['a table that grows', 'local t = {} for i = 1, 1e9 do t[i] = i end'],
    ['closures', 'local f while true do local g = f f = function() return g end end'],
    ['an error that is caught', 'local t = {} while true do pcall(function() while true do t = {t} end end) end'],
  ])('a script fails with an out-of-memory error: %s', async (_, source) => {
    expect(await errorOf('EVAL', source, '0')).toContain(NO_MEMORY);
    await expectUnharmed();
  });

  test('an argument that is too large for the heap is an error', async () => {
    expect(await errorOf('EVAL', 'return #ARGV[1]', '0', 'x'.repeat(110 * MIB))).toContain(NO_MEMORY);
    await expectUnharmed();
  });

  test('garbage does not count toward the limit', async () => {
    expect(await client.call('EVAL', `${LONG} for i = 1, 30 do local t = s .. i end return 1`, '0')).toBe(1);
  });
});
