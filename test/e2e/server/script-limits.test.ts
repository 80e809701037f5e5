/** A script that exhausts the stack or memory fails with an error, and the server keeps running. */
import { afterEach, expect, test } from 'vitest';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** Long argument lists fill most of the stack, so that the small calls after them overflow it inside a command. */
const FULL_STACK = `
local values = {} for i = 1, 7100 do values[i] = i end
local function small(n) redis.call('HSET', 'h' .. n % 7, n, n) small(n + 1) return 1 end
local function large(n, ...) if n == 0 then small(1) return 1 end large(n - 1, ...) return 1 end
large(576, unpack(values, 1, ARGV[1]))`;
/**
 * Fills the stack with a few calls that have very long argument lists, then attempts a command repeatedly, each time
 * with slightly more free stack.
 */
const FULL_STACK_OF_FEW_CALLS = `
local values = {} for i = 1, 5000 do values[i] = i end
local function long(n) if n == 0 then return end return ${'1, '.repeat(200)}long(n - 1) end
local written, errors = 0, {}
local function write() redis.call('HSET', 'h', written, 1) written = written + 1 end
local function tries()
  for count = 5000, 1, -10 do
    local ok, text = pcall(write, unpack(values, 1, count))
    if not ok and not text:find('stack overflow') then errors[#errors + 1] = text end
  end
end
local function fine(...) if not pcall(fine, ...) then tries() end end
local function coarse(...) if not pcall(coarse, ...) then fine(unpack(values)) end end
coarse(long(200))
return {written, errors}`;
/** Reads each string after creating it, because V8 allocates the contents of a repeated string only when it is read. */
const FULL_HEAP = `
local texts = {} for i = 1, 12 do texts[i] = ('x'):rep(5e8) end
for i = 1, 12 do texts[i]:byte(-1) end`;

describeSkein('limits of scripts', () => {
  test('a stack overflow leaves no command half done', async () => {
    const client = await (await servers.start({ command: serverUnderTest() })).connect();
    for (let count = 7000; count < 7005; count++) {
      const reply = await client.call('EVAL', FULL_STACK, '0', `${count}`);
      expect(reply).toMatchObject({ message: expect.stringContaining('stack overflow') });
    }
    expect(await client.call('PING')).toBe('PONG');
  });

  test('a stack overflow from a few large calls leaves no command half done', async () => {
    const client = await (await servers.start({ command: serverUnderTest() })).connect();
    const reply = await client.call('EVAL', FULL_STACK_OF_FEW_CALLS, '0');
    const written = await client.must('HLEN', 'h');
    // The periodic timeout check aborts the script if it finds the stack full.
    expect([[written, []], 'ERR stack overflow']).toContainEqual(
      Array.isArray(reply) ? reply : (reply as { message: string }).message.replace(/ script: .*/, ''),
    );
  });

  test('a command that indexes a deep document either starts with enough stack or not at all', async () => {
    const client = await (await servers.start({ command: serverUnderTest() })).connect();
    const path = `$${'[0:1]'.repeat(125)}[?$${'[0:1]'.repeat(32)}[?$==$]]`;
    await client.must('FT.CREATE', 'i', 'ON', 'JSON', 'SCHEMA', path, 'AS', 't', 'TAG');
    const script = `for i = 1, #KEYS do redis.call('JSON.SET', KEYS[i], '$', i == 1 and '1' or ARGV[1]) end
      local values = {} for i = 1, 2000 do values[i] = i end
      local function fill(n, ...) if n == 0 then redis.call(unpack(ARGV, 3)) else fill(n - 1, ...) end return 1 end
      return fill(tonumber(ARGV[2]), unpack(values))`;
    // Search for the greatest depth at which a command starts. Each level takes 16 KB of the stack's 32 MiB.
    let depth = 1920;
    for (let step = 128; step >= 1; step /= 2)
      if ((await client.call('EVAL', script, '0', '', `${depth + step}`, 'PING')) === 1) depth += step;
    const array = `${'['.repeat(126)}"a"${']'.repeat(126)}`;
    // The depth can have become too great, because frame sizes change when V8 optimizes the code.
    for (; ; depth -= 4) {
      const words = [script, '2', '{j}1', '{j}2', array, `${depth}`, 'FT.DROPINDEX', 'i', 'DD'];
      const reply = await client.call('EVAL', ...words);
      if (reply === 1) break;
      expect(reply).toMatchObject({ message: expect.stringContaining('stack overflow') });
      // The periodic timeout check can also abort the script after the command.
      if ((await client.must('DBSIZE')) === 0) break;
    }
    expect([await client.call('DBSIZE'), await client.call('FT._LIST')]).toEqual([0, []]);
  });

  test('a full heap aborts the script', async () => {
    const client = await (await servers.start({ command: serverUnderTest() })).connect();
    expect(await client.call('EVAL', FULL_HEAP, '0')).toMatchObject({
      message: expect.stringContaining('not enough memory'),
    });
    expect(await client.call('EVAL', 'return 1', '0')).toBe(1);
  });

  test('functions do not see the arguments of scripts', async () => {
    const client = await (await servers.start({ command: serverUnderTest() })).connect();
    await client.must('FUNCTION', 'LOAD', "#!lua name=l\nredis.register_function('f', function() return KEYS end)");
    await client.must('EVAL', 'return 1', '1', 'secret');
    expect(await client.call('FCALL', 'f', '0')).toMatchObject({
      message: expect.stringContaining("global variable 'KEYS'"),
    });
  });
});
