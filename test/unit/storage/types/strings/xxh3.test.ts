import { expect, it } from 'vitest';
import { digestText } from '../../../../../src/storage/types/strings/xxh3.ts';
import { DIGESTS, input } from './xxh3-vectors.ts';

it('matches the digests of Redis for each input length class', () => {
  const found = Object.keys(DIGESTS).map((length) => [length, digestText(input, 0, Number(length))]);
  expect(Object.fromEntries(found)).toEqual(DIGESTS);
});

it('reads a range of a buffer, aligned or not', () => {
  const shifted = Buffer.concat([Buffer.from('abc'), input]);
  for (const length of [0, 3, 8, 16, 128, 240, 241, 3000]) {
    expect(digestText(shifted, 3, 3 + length)).toBe(digestText(input, 0, length));
  }
});
