import { beforeEach, describe, expect, test } from 'vitest';
import { InProcess } from './in-process.ts';
import { keyInShard } from './seed-keys.ts';

let server: InProcess;
beforeEach(() => {
  server = new InProcess();
});
const run = (...words: (string | number)[]) => server.run(...words);

test('DELIFEQ deletes a key that holds the value', () => {
  run('SET', 'k', 'v');
  run('SADD', 's', 'v');
  expect(run('DELIFEQ', 'k', 'x')).toBe(':0\r\n');
  expect(run('DELIFEQ', 'none', 'x')).toBe(':0\r\n');
  expect(run('DELIFEQ', 's', 'v')).toContain('-WRONGTYPE');
  server.effects();
  expect(run('DELIFEQ', 'k', 'v')).toBe(':1\r\n');
  expect(server.effects()).toEqual(['0 0 DEL k']);
  expect(run('EXISTS', 'k')).toBe(':0\r\n');
});

test('DELEX deletes a key only if its IFEQ or IFNE condition holds, and any type without a condition', () => {
  run('MSET', 'a', 'v', 'b', 'v');
  run('SADD', 's', 'v');
  expect(run('DELEX', 'a', 'IFEQ', 'x')).toBe(':0\r\n');
  expect(run('DELEX', 'a', 'ifne', 'v')).toBe(':0\r\n');
  expect(run('DELEX', 'none', 'IFNE', 'v')).toBe(':0\r\n');
  expect(run('DELEX', 'a', 'IFEQ', 'v')).toBe(':1\r\n');
  expect(run('DELEX', 'b', 'IFNE', 'x')).toBe(':1\r\n');
  expect(run('DELEX', 's', 'IFEQ', 'v')).toBe('-ERR Key should be of string type if conditions are specified\r\n');
  expect(run('DELEX', 's')).toBe(':1\r\n');
  run('SET', 'a', 'v');
  expect(run('DELEX', 'a', 'IFXX', 'v')).toContain('-ERR Invalid condition.');
  expect(run('DELEX', 'a', 'IFEQ')).toBe("-ERR wrong number of arguments for 'delex' command\r\n");
  expect(run('DBSIZE')).toBe(':1\r\n');
});

test('SET and DELEX with IFDEQ or IFDNE take effect only if the condition on the digest holds', () => {
  run('SET', 'k', 'hello');
  expect(run('DIGEST', 'k')).toBe('$16\r\n9555e8555c62dcfd\r\n');
  expect(run('DIGEST', 'none')).toBe('$-1\r\n');
  expect(run('SET', 'k', 'a', 'IFDEQ', '0000000000000000')).toBe('$-1\r\n');
  expect(run('SET', 'k', 'a', 'IFDEQ', '95')).toBe('-ERR must be exactly 16 hexadecimal characters\r\n');
  expect(run('SET', 'k', 'a', 'IFDEQ', '9555E8555C62DCFD', 'GET')).toBe('$5\r\nhello\r\n');
  expect(run('SET', 'k', 'b', 'IFDNE', '9555e8555c62dcfd')).toBe('+OK\r\n');
  expect(run('SET', 'none', 'b', 'IFDEQ', '9555e8555c62dcfd')).toBe('$-1\r\n');
  expect(run('SET', 'new', 'hello', 'IFDNE', '9555e8555c62dcfd')).toBe('+OK\r\n');
  expect(run('DELEX', 'new', 'IFDNE', '9555e8555c62dcfd')).toBe(':0\r\n');
  expect(run('DELEX', 'new', 'IFDEQ', '9555e8555c62dcfd')).toBe(':1\r\n');
  run('SADD', 's', 'a');
  expect(run('DIGEST', 's')).toContain('-WRONGTYPE');
  expect(run('SET', 's', 'a', 'IFDNE', '9555e8555c62dcfd')).toContain('-WRONGTYPE');
});

describe('MSETEX', () => {
  test('sets all keys or none, with one expiry for all', () => {
    expect(run('MSETEX', 2, 'a', '1', 'b', '2', 'EX', 100)).toBe(':1\r\n');
    expect([run('MGET', 'a', 'b'), run('TTL', 'a'), run('TTL', 'b')]).toEqual([
      '*2\r\n$1\r\n1\r\n$1\r\n2\r\n',
      ':100\r\n',
      ':100\r\n',
    ]);
    const expiry = server.nowMs + 100_000;
    expect(server.effects()).toEqual([`0 0 SET a 1 PXAT ${expiry}`, `0 0 SET b 2 PXAT ${expiry}`]);
    expect(run('MSETEX', 2, 'c', '1', 'b', '3', 'NX')).toBe(':0\r\n');
    expect(run('MSETEX', 2, 'c', '1', 'b', '3', 'XX')).toBe(':0\r\n');
    expect(run('EXISTS', 'c')).toBe(':0\r\n');
    expect(run('MSETEX', 2, 'a', '4', 'b', '5', 'XX', 'KEEPTTL')).toBe(':1\r\n');
    expect(run('TTL', 'a')).toBe(':100\r\n');
    expect(server.effects()).toEqual(['0 0 SET a 4 KEEPTTL', '0 0 SET b 5 KEEPTTL']);
    expect(run('MSETEX', 1, 'a', '6')).toBe(':1\r\n');
    expect(run('TTL', 'a')).toBe(':-1\r\n');
    expect(run('MSETEX', 1, 'a', '7', 'PXAT', 5)).toBe(':1\r\n');
    expect(run('EXISTS', 'a')).toBe(':0\r\n');
  });

  test('rejects invalid and conflicting arguments', () => {
    expect(run('MSETEX', 'x', 'a', '1')).toBe('-ERR invalid numkeys value\r\n');
    expect(run('MSETEX', 0, 'a', '1')).toBe('-ERR invalid numkeys value\r\n');
    expect(run('MSETEX', '2147483648', 'a', '1')).toBe('-ERR invalid numkeys value\r\n');
    expect(run('MSETEX', 2, 'a', '1', 'b')).toBe('-ERR wrong number of key-value pairs\r\n');
    expect(run('MSETEX', 1, 'a', '1', 'NX', 'XX')).toBe('-ERR syntax error\r\n');
    expect(run('MSETEX', 1, 'a', '1', 'EX', 1, 'PX', 1)).toBe('-ERR syntax error\r\n');
    expect(run('MSETEX', 1, 'a', '1', 'GET')).toBe('-ERR syntax error\r\n');
    expect(run('MSETEX', 1, 'a', '1', 'EX', 0)).toBe("-ERR invalid expire time in 'msetex' command\r\n");
    expect(run('DBSIZE')).toBe(':0\r\n');
  });

  test('each of two shards journals its own keys', () => {
    server = new InProcess({ shards: 2 });
    const [a, b] = [keyInShard(server, 0, 'a'), keyInShard(server, 1, 'b')];
    expect(run('MSETEX', 2, a, '1', b, '2')).toBe(':1\r\n');
    expect(server.effects().sort()).toEqual([`0 0 SET ${a} 1`, `1 0 SET ${b} 2`]);
  });
});
