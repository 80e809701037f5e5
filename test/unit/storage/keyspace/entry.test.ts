/**
 * Tests strings at the size limits of the short entry header, where commands convert an entry between the short and the
 * long header.
 */
import { expect, test } from 'vitest';
import { bulkBytes } from '../../../../src/resp/reply-writer.ts';
import { InProcess } from '../../commands/in-process.ts';

const KEY_BYTES = [1, 254, 255, 256];
const VALUE_BYTES = [0, 255, 256, 4094, 4095, 4096, 4097];
const EXPIRIES = [-1, 2 ** 42, 2 ** 43 - 1, 2 ** 43, Number.MAX_SAFE_INTEGER];

const textOf = (bytes: number): string => 'abcdefg'.repeat(1000).slice(0, bytes);

function expectKey(server: InProcess, key: string, value: string, expiry: number): void {
  expect([server.run('GET', key), server.run('STRLEN', key), server.run('PEXPIRETIME', key)]).toEqual([
    `$${value.length}\r\n${value}\r\n`,
    `:${value.length}\r\n`,
    `:${expiry}\r\n`,
  ]);
}

test.each(KEY_BYTES)('a key of %i bytes keeps its value through every change of its expiry time', (keyBytes) => {
  const server = new InProcess({ shards: 1 });
  const key = textOf(keyBytes);
  for (const value of VALUE_BYTES.map(textOf))
    for (const from of EXPIRIES)
      for (const to of EXPIRIES) {
        server.run('SET', key, value, ...(from < 0 ? [] : ['PXAT', from]));
        expectKey(server, key, value, from);
        server.run(...(to < 0 ? ['PERSIST', key] : ['PEXPIREAT', key, to]));
        expectKey(server, key, value, to);
        server.access.spaces[0].expiries.check(0);
      }
});

test.each(EXPIRIES)('a key keeps the expiry time %i while its name and value change their lengths', (expiry) => {
  const server = new InProcess({ shards: 1 });
  let key = 'first';
  server.run('SET', key, '', ...(expiry < 0 ? [] : ['PXAT', expiry]));
  for (const value of [...VALUE_BYTES, ...VALUE_BYTES.toReversed()].map(textOf))
    for (const name of KEY_BYTES.map(textOf)) {
      server.run('SET', key, value, 'KEEPTTL');
      server.run('RENAME', key, (key = name));
      expectKey(server, key, value, expiry);
      server.run('APPEND', key, '!');
      expectKey(server, key, `${value}!`, expiry);
      expect(server.run('KEYS', '*')).toHaveLength(4 + bulkBytes(key.length));
    }
});

test('a short string has a header of 12 bytes, or 20 with an expiry time', () => {
  const server = new InProcess({ shards: 1 });
  const [ks] = server.access.spaces;
  const blockBytes = (valueBytes: number, ...options: (string | number)[]): number => {
    server.run('DEL', 'four');
    server.run('SET', 'four', textOf(valueBytes), ...options);
    let bytes = 0;
    ks.forEach(0, (h) => (bytes = ks.memoryOf(h, 0)));
    return bytes;
  };
  expect([blockBytes(16), blockBytes(17)]).toEqual([32, 48]);
  expect([blockBytes(8, 'EX', 10), blockBytes(9, 'EX', 10)]).toEqual([32, 48]);
});
