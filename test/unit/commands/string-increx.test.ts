/** INCREX. Expected replies, events and effects are those of Redis 8.8. */
import { beforeEach, expect, test } from 'vitest';
import { InProcess } from './in-process.ts';

let server: InProcess;
beforeEach(() => {
  server = new InProcess();
});
const run = (...words: (string | number)[]) => server.run('INCREX', ...words);
const pair = (value: number | string, applied: number | string) => `*2\r\n:${value}\r\n:${applied}\r\n`;

test('INCREX adds 1 or the BYINT value, and replies with the new value and the increment', () => {
  expect(run('k')).toBe(pair(1, 1));
  expect(run('k', 'BYINT', -5)).toBe(pair(-4, -5));
  expect(server.effects()).toEqual(['0 0 SET k 1 KEEPTTL', '0 0 SET k -4 KEEPTTL']);
});

test('INCREX does not exceed the bounds, or clamps to them with SATURATE', () => {
  server.run('SET', 'k', 10);
  server.effects();
  expect(run('k', 'BYINT', 5, 'UBOUND', 12, 'EX', 100)).toBe(pair(10, 0));
  expect(server.effects()).toEqual([]);
  expect(run('k', 'BYINT', 5, 'UBOUND', 12, 'SATURATE')).toBe(pair(12, 2));
  expect(run('k', 'BYINT', -50, 'LBOUND', 0, 'SATURATE')).toBe(pair(0, -12));
  expect(run('k', 'LBOUND', 2, 'UBOUND', 1)).toBe("-ERR LBOUND can't be greater than UBOUND\r\n");
  server.run('SET', 'k', '9223372036854775807');
  expect(run('k')).toBe(pair('9223372036854775807', 0));
  expect(run('k', 'UBOUND', -5, 'SATURATE')).toBe('-ERR applied increment would overflow\r\n');
});

test('INCREX BYFLOAT computes with long doubles', () => {
  server.run('SET', 'k', '0.1');
  expect(run('k', 'BYFLOAT', '0.2')).toBe('*2\r\n$3\r\n0.3\r\n$3\r\n0.2\r\n');
  server.run('HELLO', 3);
  expect(run('k', 'BYFLOAT', 5, 'UBOUND', '0.5', 'SATURATE')).toBe('*2\r\n,0.5\r\n,0.2\r\n');
  expect(run('k', 'BYFLOAT', 'inf')).toBe('-ERR BYFLOAT increment cannot be Infinity\r\n');
  expect(run('k')).toBe('-ERR value is not an integer or out of range\r\n');
});

test('INCREX sets, keeps or removes the expiry', () => {
  const expiry = server.nowMs + 100_000;
  run('k', 'EX', 100);
  expect(server.effects()).toEqual([`0 0 SET k 1 PXAT ${expiry}`]);
  run('k', 'EX', 500, 'ENX');
  expect(server.run('TTL', 'k')).toBe(':100\r\n');
  run('k', 'PERSIST');
  expect(server.run('TTL', 'k')).toBe(':-1\r\n');
  run('k', 'PX', 500_000, 'ENX');
  expect(server.run('TTL', 'k')).toBe(':500\r\n');
  server.effects();
  expect(run('k', 'PXAT', 5)).toBe(pair(5, 1));
  expect(server.effects()).toEqual(['0 0 DEL k']);
  expect(run('k', 'PXAT', 5)).toBe(pair(1, 1));
  expect(server.run('EXISTS', 'k')).toBe(':0\r\n');
});

test.each([
  [['ENX'], 'ERR ENX flag requires an expiration'],
  [['ENX', 'PERSIST'], 'ERR syntax error'],
  [['EX', 1, 'PX', 1], 'ERR syntax error'],
  [['SATURATE', 'SATURATE'], 'ERR syntax error'],
  [['BYINT'], 'ERR syntax error'],
  [['BYINT', 1, 'BYFLOAT', 1], 'ERR syntax error'],
  [['BYINT', '1.5'], 'ERR Increment is not an integer or out of range'],
  [['UBOUND', 'x', 'EX', 0], 'ERR UBOUND is not an integer or out of range'],
  [['BYFLOAT', 1, 'LBOUND', 'x'], 'ERR LBOUND is not a valid float'],
  [['EX', 0], "ERR invalid expire time in 'increx' command"],
])('INCREX rejects %j', (words, error) => {
  server.run('RPUSH', 'list', 1);
  expect(run('list', ...words)).toBe(`-${error}\r\n`);
  expect(run('list')).toMatch(/^-WRONGTYPE/);
});
