/** Compares the commands on compressed strings with those of a server without compression. */
import { randomBytes } from 'node:crypto';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { Prefetcher } from '../../../../src/storage/keyspace/prefetcher.ts';
import { page, record } from '../../../support/record-kinds.ts';
import { CompressionRig } from './compression-rig.ts';

const key = fc.constantFrom('a', 'b', '{a}c', 'd', 'k'.repeat(300));
const LENGTHS = [63, 64, 400, 4095, 4096, 4097, 16_384, 16_385, 131_072, 140_000];
const TEXTS = [0, 1].map((n) => page(n, 140_000));
const value = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.tuple(fc.constantFrom(...TEXTS), fc.constantFrom(...LENGTHS)).map(([text, n]) => text.slice(0, n)),
  },
  fc.constantFrom(
    '0'.repeat(99) + '1.5',
    '\0'.repeat(140_000),
    `HYLL\x01${'\0'.repeat(10)}\x80${'\x40\x7f'.repeat(128)}`,
  ),
);
const offset = fc.constantFrom(0, 5, 4090, 131_071, 131_073, -1, -9000);
const bit = fc.constantFrom(7, 800, 8 * 131_072 - 3, 8 * 135_000);
const line = (...words: (string | number | fc.Arbitrary<string | number>)[]) =>
  fc.tuple(...words.map((word) => (typeof word === 'object' ? word : fc.constant(word))));

const command = fc.oneof(
  { weight: 8, arbitrary: line('SET', key, value, fc.constantFrom('GET', 'KEEPTTL')) },
  { weight: 2, arbitrary: line('MSET', key, value, key, value) },
  {
    weight: 3,
    arbitrary: line(fc.constantFrom('GET', 'STRLEN', 'DUMP', 'PERSIST', 'PFCOUNT', 'GETDEL', 'DIGEST'), key),
  },
  { weight: 2, arbitrary: line(fc.constantFrom('RENAME', 'MGET', 'COPY'), key, key) },
  { weight: 2, arbitrary: line(fc.constantFrom('GETRANGE', 'BITCOUNT'), key, offset, offset) },
  line('OBJECT', 'ENCODING', key),
  line('APPEND', key, 'more'),
  line('SETRANGE', key, offset, 'patch'),
  line('SETBIT', key, bit, 1),
  line('GETBIT', key, bit),
  line('BITPOS', key, 1, offset),
  line('BITFIELD_RO', key, 'GET', 'u32', bit, 'GET', 'i64', bit),
  line('BITOP', 'XOR', key, key, key),
  line('INCRBYFLOAT', key, 1),
  line('PEXPIREAT', key, fc.constantFrom(2 ** 42, 2 ** 43 + 1)),
  line('PEXPIRETIME', key),
  line('MOVE', key, 1),
  line('SWAPDB', 0, 1),
  line('SORT', 'names', 'BY', '*', 'ALPHA', 'GET', '*'),
  line('LCS', 'record:1', 'record:299', 'LEN'),
  line('EVAL', "redis.call('SET', KEYS[1], ARGV[1]); return redis.call('MGET', 'a', 'b', 'd')", 1, key, value),
);

test('no command notices the compression, and the counts return to zero', async () => {
  const [on, off] = [new CompressionRig(), new CompressionRig({ 'string-compression': 'no' })];
  for (const rig of [on, off]) {
    rig.fill('record:', 0);
    rig.run('RPUSH', 'names', 'a', 'b', 'd');
  }
  const property = fc.property(fc.array(command, { minLength: 30, maxLength: 40 }), (lines) => {
    for (const words of lines) expect(on.run(...words) === off.run(...words), String(words).slice(0, 80)).toBe(true);
    expect(on.digest()).toBe(off.digest());
    expect(on.run('INFO', 'keysizes')).toBe(off.run('INFO', 'keysizes'));
  });
  await fc.assert(property, { numRuns: 25, endOnFailure: true });
  expect(Number(on.info('compressed_strings_ratio'))).toBeGreaterThan(2);
  on.run('FLUSHALL');
  on.settle();
  const fields = ['', '_bytes', '_original_bytes'].map((end) => on.info(`compressed_strings${end}`));
  expect(fields).toEqual(['0', '0', '0']);
});

test('strings of 64 bytes to 1 MiB are compressed, unless they are random or have been edited', () => {
  const rig = new CompressionRig();
  const isCompressed = (...words: (string | Buffer)[]): boolean => {
    rig.run(...words);
    return rig.info('compressed_strings') === '1';
  };
  const lengths = [63, 64, 2 ** 20, 2 ** 20 + 1];
  expect(lengths.map((length) => isCompressed('SET', 'k', 'x'.repeat(length)))).toEqual([false, true, true, false]);
  expect([400, 100_000].map((length) => isCompressed('SET', 'k', randomBytes(length)))).toEqual([false, false]);
  rig.run('SET', 'k', page(0, 200_000));
  const payload = rig
    .run('DUMP', 'k')
    .replace(/^\$\d+\r\n/, '')
    .slice(0, -2);
  expect(isCompressed('APPEND', 'k', '!')).toBe(false);
  expect(isCompressed('RESTORE', 'k', '0', payload, 'REPLACE')).toBe(true);
  expect(rig.run('GET', 'k') === `$200000\r\n${page(0, 200_000)}\r\n`).toBe(true);
});

test('a server whose data keeps changing its kind reuses its slots, and learns the last kind as well as the first', () => {
  const rig = new CompressionRig();
  const costs: number[] = [];
  for (let kind = 0; kind < 130; kind++) {
    rig.fill('key:', kind, 800);
    costs.push(rig.costOf('probe', record(kind, 5000)));
    rig.settle();
  }
  expect(costs.filter((bytes) => bytes < 100).length).toBe(costs.length);
  expect(Number(rig.info('compression_dictionaries'))).toBeLessThanOrEqual(16);
});

test('the least used of too many dictionaries is retired, and its values stay readable', () => {
  const rig = new CompressionRig();
  for (let kind = 0; kind < 17; kind++) rig.fill(`key:${kind}:`, kind, kind === 3 ? 260 : 400);
  expect(rig.info('compression_dictionaries')).toBe('17');
  const digest = rig.digest();
  rig.settle();
  expect([rig.info('compression_dictionaries'), rig.info('compression_converting')]).toEqual(['16', '0']);
  expect(rig.digest()).toBe(digest);
});

test('BITFIELD_RO decompresses a short string once for all its fields', () => {
  const rig = new CompressionRig();
  rig.run('SET', 'k', 'a'.repeat(16_000));
  const decode = vi.spyOn(rig.access.compressor.decoder, 'decode');
  rig.run('BITFIELD_RO', 'k', 'GET', 'u8', 0);
  const callsForOne = decode.mock.calls.length;
  expect(rig.run('BITFIELD_RO', 'k', 'GET', 'u8', 0, 'GET', 'u8', 80_000)).toBe('*2\r\n:97\r\n:97\r\n');
  expect(decode).toHaveBeenCalledTimes(2 * callsForOne);
});

test.each(['k', 'ke', 'key', 'keys'])('a pipeline foresees a long reply by the original size of %s', (name) => {
  const rig = new CompressionRig();
  const isForeseen = (text: string): boolean => {
    rig.run('SET', name, text);
    const prefetcher = new Prefetcher(2);
    for (const ks of rig.access.spaces) prefetcher.add(ks, 0, ks.hasher.hash(Buffer.from(name), 0, name.length));
    prefetcher.run();
    return prefetcher.hasSeenLarge;
  };
  for (const bytes of [400, 16_000, 65_536, 65_537, 200_000])
    expect([page(0, bytes), 'x'.repeat(bytes)].map(isForeseen)).toEqual([bytes > 65_536, bytes > 65_536]);
});
