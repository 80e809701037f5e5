/** How often the quick test for random bytes errs, in both directions. */
import { hash } from 'node:crypto';
import { expect, test } from 'vitest';
import { looksRandom } from '../../../../../src/storage/types/compression/incompressible.ts';

const VALUES = 5000;

/** Returns bytes that are as good as random, and the same in each run. */
function noise(seed: string, length: number): Buffer {
  return hash('shake256', seed, { outputLength: length, outputEncoding: 'buffer' });
}

/** Returns how many of VALUES values look random. Each lies in the middle of a buffer, as in a request. */
function countRandom(make: (n: number) => Buffer): number {
  const margin = Buffer.alloc(100);
  let count = 0;
  for (let n = 0; n < VALUES; n++) {
    const buf = Buffer.concat([margin, make(n), margin]);
    if (looksRandom(buf, margin.length, buf.length - margin.length)) count++;
  }
  return count;
}

test.each([64, 127, 400, 4096])('nearly all random values of %i bytes look random', (length) => {
  expect(countRandom((n) => noise(`${n}`, length))).toBeGreaterThanOrEqual(VALUES - 5);
});

test('JSON records with Chinese text do not look random', () => {
  const chinese = (seed: string, characters: number): string => {
    const bytes = noise(seed, 2 * characters);
    const codes = Array.from({ length: characters }, (_, i) => 0x4e00 + (bytes.readUInt16LE(2 * i) % 0x5000));
    return String.fromCodePoint(...codes);
  };
  const article = (n: number): object => ({
    id: 7919 * n,
    title: chinese(`title ${n}`, 8 + (n % 9)),
    summary: chinese(`summary ${n}`, 30 + (n % 20)),
    published: new Date(1e12 + 1e8 * n),
    url: `https://example.com/news/${n}`,
  });
  expect(countRandom((n) => Buffer.from(JSON.stringify(article(n))))).toBe(0);
});

test('binary records that are mostly Base64 do not look random', () => {
  const field = (seed: string): Buffer => Buffer.from(`\x01\xd9\x18${noise(seed, 18).toString('base64')}`, 'latin1');
  const record = (n: number): Buffer =>
    Buffer.concat(Array.from({ length: 10 + (n % 7) }, (_, i) => field(`${n} ${i}`)));
  expect(countRandom(record)).toBeLessThanOrEqual(5);
});
