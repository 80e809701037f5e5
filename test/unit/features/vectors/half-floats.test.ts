import { expect, test } from 'vitest';
import {
  decodeBfloat16,
  decodeFloat16,
  encodeBfloat16,
  encodeFloat16,
} from '../../../../src/features/vectors/half-floats.ts';

test.each([
  ['FLOAT16', decodeFloat16, encodeFloat16, 0x7c00, { 1: 2 ** -24, 1024: 2 ** -14, 15360: 1, 31743: 65504 }],
  ['BFLOAT16', decodeBfloat16, encodeBfloat16, 0x7f80, { 1: 2 ** -133, 16256: 1, 16457: 3.140625 }],
])('%s: each finite value survives a round trip, and ties round to even', (_, decode, encode, infinity, known) => {
  for (const [bits, value] of Object.entries(known)) expect(decode(Number(bits))).toBe(value);
  const wrong: number[] = [];
  for (let bits = 0; bits < infinity - 1; bits++) {
    const [low, step] = [decode(bits), decode(bits + 1) - decode(bits)];
    const found = [low, -low, low + step / 4, low + step / 2, low + 0.75 * step].map(encode);
    const expected = [bits, bits | 0x8000, bits, bits + (bits & 1), bits + 1];
    if (found.join() !== expected.join() || decode(bits | 0x8000) !== -low) wrong.push(bits);
  }
  expect(wrong).toEqual([]);
  expect([3.4e38, 1e300, -1e300].map(encode)).toEqual([infinity, infinity, infinity | 0x8000]);
  expect([infinity, infinity + 1].map(decode).filter(Number.isFinite)).toEqual([]);
});
