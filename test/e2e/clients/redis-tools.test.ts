/** redis-cli and redis-benchmark as a user calls them. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { frame } from '../../support/resp-client.ts';
import { run } from '../../support/run-program.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { SHAPES, startShape } from './client-shapes.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

describeWith(['redis-cli', 'redis-benchmark'], 'the tools of Redis', () => {
  describe.each(SHAPES)('reader $reader', (shape) => {
    let server: ServerProcess;
    beforeAll(async () => {
      server = await startShape(servers, shape);
    });

    const cli = (args: readonly string[], input?: Buffer | string) =>
      run('redis-cli', ['-p', String(server.port), ...args], input);
    const says = async (...args: string[]) => (await cli(args)).stdout.trimEnd();

    test('redis-cli prints the expected replies to string, counter and expiry commands', async () => {
      expect(await says('SET', 'greeting', 'hello world')).toBe('OK');
      expect(await says('GET', 'greeting')).toBe('hello world');
      expect(await says('APPEND', 'greeting', '!')).toBe('12');
      expect(await says('SET', 'greeting', 'x', 'NX')).toBe('');
      expect(await says('INCRBY', 'count', '41')).toBe('41');
      expect(await says('INCR', 'count')).toBe('42');
      expect(await says('INCR', 'greeting')).toBe('ERR value is not an integer or out of range');
      expect(await says('MSET', 'a', '1', 'b', '2')).toBe('OK');
      expect(await says('MGET', 'a', 'none', 'b')).toBe('1\n\n2');
      expect(await says('EXPIRE', 'a', '100')).toBe('1');
      expect(Number(await says('TTL', 'a'))).toBeGreaterThan(95);
      expect(await says('-n', '3', 'SET', 'a', 'third')).toBe('OK');
      expect(await says('-n', '3', 'GET', 'a')).toBe('third');
      expect(await says('GET', 'a')).toBe('1');
    });

    test('redis-cli runs commands from standard input, and binary values round-trip', async () => {
      expect((await cli([], 'SET piped 1\nINCR piped\nGET piped\n')).stdout).toBe('OK\n2\n2\n');
      const bytes = Buffer.from(Array.from({ length: 256 }, (_, i) => i));
      expect((await cli(['-x', 'SET', 'bytes'], bytes)).stdout).toBe('OK\n');
      expect((await cli(['--raw', 'GET', 'bytes'])).stdout).toBe(`${bytes.toString('latin1')}\n`);
    });

    test('redis-cli -3 negotiates RESP3 and prints its null and map replies', async () => {
      expect(await says('-3', '--no-raw', 'GET', 'none')).toBe('(nil)');
      expect(await says('-3', '--no-raw', 'HELLO')).toMatch(/\d# "proto" => \(integer\) 3/);
      expect(await says('-3', '--no-raw', 'CONFIG', 'GET', 'maxmemory')).toBe('1# "maxmemory" => "0"');
    });

    test('redis-cli --pipe loads a file of commands', async () => {
      const commands = Array.from({ length: 5000 }, (_, i) => frame(['SET', `pipe:${i}`, `value ${i}`]));
      const { stdout, code } = await cli(['--pipe'], Buffer.concat(commands));
      expect(stdout).toMatch(/errors: 0, replies: 5000/);
      expect(code).toBe(0);
      expect(await says('GET', 'pipe:4999')).toBe('value 4999');
    });

    test('redis-cli --scan finds every key', async () => {
      await cli(['--pipe'], Buffer.concat(Array.from({ length: 500 }, (_, i) => frame(['SET', `scan:${i}`, '']))));
      const found = (await says('--scan', '--pattern', 'scan:*')).split('\n');
      expect(new Set(found).size).toBe(500);
    });

    test('redis-cli INFO shows a Redis 7 version, the role, the keyspace and growing memory use', async () => {
      const info = await says('INFO');
      expect(info).toMatch(/^# Server\r?$/m);
      expect(info).toMatch(/^redis_version:7\.\d+\.\d+\r?$/m);
      expect(info).toMatch(/^role:master\r?$/m);
      expect(info).toMatch(/^db0:keys=\d+,expires=\d+/m);
      const used = (text: string) => Number(/^used_memory:(\d+)/m.exec(text)?.[1]);
      await says('SET', 'much', 'x'.repeat(100_000));
      expect(used(await says('INFO', 'memory'))).toBeGreaterThan(used(info) + 90_000);
    });

    test.each([
      ['one command at a time', ['-n', '4000', '-c', '20']],
      ['pipelines of 16 over random keys', ['-n', '40000', '-c', '20', '-P', '16', '-r', '10000']],
    ])('redis-benchmark completes without errors: %s', async (_, options) => {
      const asked = ['-p', String(server.port), '-t', 'ping,set,get,incr,mset', '-d', '40', '--csv', ...options];
      const { stdout, stderr, code } = await run('redis-benchmark', asked);
      expect(stderr).toBe('');
      expect(stdout).not.toMatch(/error/i);
      expect(stdout.split('\n').filter((line) => /^"(PING|SET|GET|INCR|MSET)/.test(line))).toHaveLength(6);
      expect(code).toBe(0);
    });
  });
});
