/** Tests the time that scripts observe, and the log lines written by scripts and for function libraries. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const TWO_TIMES = "local before = redis.call('TIME') for i = 1, 1e6 do end return {before, redis.call('TIME')}";

describeSkein('time and log of scripts', () => {
  test('TIME is frozen within a script and within EXEC, and advances between them', async () => {
    const client = await (await servers.start({ command: serverUnderTest() })).connect();
    const [first, second] = (await client.must('EVAL', TWO_TIMES, '0')) as unknown[];
    expect(second).toEqual(first);
    expect(((await client.must('EVAL', TWO_TIMES, '0')) as unknown[])[0]).not.toEqual(first);
    await client.must('MULTI');
    await client.must('TIME');
    await client.must('EVAL', TWO_TIMES, '0');
    const [outer, inner] = (await client.must('EXEC')) as unknown[];
    expect(inner).toEqual([outer, outer]);
    expect(outer).not.toEqual(first);
    expect(await client.must('TIME')).not.toEqual(outer);
  });

  test('TIME advances in a script after busy-reply-threshold, but no key expires', async () => {
    const server = await servers.start({ command: serverUnderTest(), options: { 'busy-reply-threshold': 100 } });
    const waits = `local function now() local t = redis.call('TIME') return t[1] * 1000 + t[2] / 1000 end
      redis.call('SET', KEYS[1], 'v', 'PX', 50)
      local start, first = now()
      repeat first = now() until first > start
      repeat until now() > start + 150
      return {first - start, redis.call('GET', KEYS[1]), redis.call('PTTL', KEYS[1])}`;
    const [firstStep, ...key] = (await (await server.connect()).must('EVAL', waits, '1', 'k')) as unknown[];
    expect(firstStep).toBeGreaterThanOrEqual(99);
    expect(key).toEqual(['v', 50]);
  });

  test('redis.log obeys loglevel, and truncates long lines', async () => {
    const server = await servers.start({ command: serverUnderTest() });
    const client = await server.connect();
    const logged = async (word: string): Promise<string[]> => {
      await client.must('EVAL', 'for level = 0, 3 do redis.log(level, ARGV[1], level) end', '0', word);
      await waitUntil('the warning', () => server.log().includes(`${word} 3`));
      return server.log().match(new RegExp(`. ${word} \\d`, 'g')) ?? [];
    };
    expect(await logged('first')).toEqual(['* first 2', '# first 3']);
    await client.must('CONFIG', 'SET', 'loglevel', 'warning');
    expect(await logged('second')).toEqual(['# second 3']);
    await client.must('CONFIG', 'SET', 'loglevel', 'debug');
    expect(await logged('third')).toEqual(['. third 0', '- third 1', '* third 2', '# third 3']);
    await client.must('EVAL', "redis.log(3, ('y'):rep(1e6))", '0');
    await waitUntil('the long line', () => server.log().includes(`# ${'y'.repeat(1023)}\n`));
  });

  test('a library that fails to load at startup is logged, named in errors, and saved again', async () => {
    const options = { rdbchecksum: 'no', rdbcompression: 'no' };
    const first = await servers.start({ command: serverUnderTest(), options });
    const writer = await first.connect();
    await writer.must('FUNCTION', 'LOAD', "#!lua name=broken\nredis.register_function('f', function() end)");
    await writer.must('SAVE');
    await first.kill();
    const path = join(first.directory, 'dump.rdb');
    const file = Buffer.from(readFileSync(path, 'latin1').replace('redis.register', 'redos.register'), 'latin1');
    // A checksum of zero is not verified.
    writeFileSync(path, file.fill(0, file.length - 8));
    const server = await servers.start({ command: serverUnderTest(), options, directory: first.directory });
    await waitUntil('the warning', () => server.log().includes("The function library 'broken' could not be loaded"));
    const client = await server.connect();
    expect(await client.call('FCALL', 'f', '0')).toMatchObject({ message: expect.stringMatching(/'broken'.*redos/) });
    expect(((await client.must('FUNCTION', 'LIST')) as unknown[][])[0].map(String)).toContain('load_error');
    await client.must('SAVE');
    expect(readFileSync(path, 'latin1')).toContain('redos.register');
  });
});
