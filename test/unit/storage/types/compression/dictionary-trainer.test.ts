/** How soon a compressor has a dictionary for a new kind of value, and how many it makes. */
import { hash } from 'node:crypto';
import { expect, test } from 'vitest';
import { createDictionaryMemory, STATE } from '../../../../../src/storage/types/compression/dictionary-store.ts';
import { StringCompressor } from '../../../../../src/storage/types/compression/string-compressor.ts';
import { record } from '../../../../support/record-kinds.ts';

/** Compresses the first `count` records of a kind, and returns the size of the last one. */
function write(compressor: StringCompressor, kind: number, count: number): number {
  let bytes = 0;
  for (let n = 0; n < count; n++) {
    const value = Buffer.from(record(kind, n));
    bytes = compressor.compress(value, 0, value.length, 0) || value.length;
  }
  return bytes;
}

test('a kind gets one dictionary, and the next kind gets its own soon, however long the first has lasted', () => {
  const compressor = new StringCompressor(createDictionaryMemory());
  expect(write(compressor, 0, 30_000)).toBeLessThan(70);
  expect(compressor.store.list(STATE.active)).toHaveLength(1);
  expect(write(compressor, 1, 400)).toBeLessThan(70);
  expect(compressor.store.list(STATE.active)).toHaveLength(2);
});

test('a trial ends soon if its kind has disappeared', () => {
  const compressor = new StringCompressor(createDictionaryMemory());
  // These fill the candidate, but are too few for its trial.
  expect(write(compressor, 0, 190)).toBeGreaterThan(200);
  expect(write(compressor, 1, 600)).toBeLessThan(70);
});

test('a rare value that suits a candidate does not give its kind another dictionary', () => {
  const compressor = new StringCompressor(createDictionaryMemory());
  // One record in 61 has one of six long notes, of which each dictionary contains only some.
  const noteOf = (n: number): string =>
    hash('shake256', `${hash('md5', `${n}`, 'buffer')[0] % 6}`, { outputLength: 128 });
  for (let n = 0; n < 30_000; n++) {
    const value = Buffer.from(record(0, n) + (n % 61 === 0 ? noteOf(n) : ''));
    compressor.compress(value, 0, value.length, 0);
  }
  expect(compressor.store.list(STATE.active)).toHaveLength(1);
});
