import { createHash } from 'node:crypto';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Crc64 } from '../../../../../src/storage/types/encodings/crc64.ts';
import { isWorthCompressing, lzfCompress, lzfExpand } from '../../../../../src/storage/types/encodings/lzf.ts';

function crcOf(bytes: Buffer): string {
  const crc = new Crc64();
  crc.update(bytes, 0, bytes.length);
  const out = Buffer.alloc(8);
  crc.writeTo(out, 0);
  expect(crc.equals(out, 0)).toBe(true);
  return out.reverse().toString('hex');
}

/** Computes the CRC bit by bit, following the definition. */
function plainCrc(bytes: Buffer): string {
  let crc = 0n;
  for (const byte of bytes) {
    crc ^= BigInt(byte);
    for (let bit = 0; bit < 8; bit++) crc = crc & 1n ? (crc >> 1n) ^ 0x95ac9329ac4bc9b5n : crc >> 1n;
  }
  return crc.toString(16).padStart(16, '0');
}

describe('the CRC-64', () => {
  test('of a buffer equals the XOR of partial CRCs that treat the other blocks as zeros', async () => {
    await fc.assert(
      fc.property(
        fc.uint8Array({ maxLength: 400 }),
        fc.integer({ min: 1, max: 5 }),
        fc.integer({ min: 1, max: 150 }),
        (array, of, blockBytes) => {
          const bytes = Buffer.from(array);
          let [low, high] = [0, 0];
          for (let part = 0; part < of; part++) {
            const crc = new Crc64();
            for (let block = 0; block * blockBytes < bytes.length; block++) {
              const end = Math.min((block + 1) * blockBytes, bytes.length);
              if (block % of === part) crc.update(bytes, block * blockBytes, end);
              else crc.skip(end - block * blockBytes);
            }
            low ^= crc.low;
            high ^= crc.high;
          }
          const whole = new Crc64();
          whole.update(bytes, 0, bytes.length);
          expect([low, high]).toEqual([whole.low, whole.high]);
        },
      ),
    );
  });

  test('skips more than 2^40 bytes correctly', () => {
    const [near, far] = [new Crc64(), new Crc64()];
    near.low = far.low = 0x1234567;
    far.skip(2 ** 40 + 12_345);
    for (let i = 0; i < 2 ** 8; i++) near.skip(2 ** 32);
    near.update(Buffer.alloc(12_345), 0, 12_345);
    expect([near.low, near.high]).toEqual([far.low, far.high]);
  });

  test('matches the standard check value', () => {
    expect(crcOf(Buffer.from('123456789'))).toBe('e9c6d914c4b8d9ca');
  });

  test('matches the bitwise definition, also when computed in pieces', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 80 }), fc.nat(80), (array, cut) => {
        const bytes = Buffer.from(array);
        expect(crcOf(bytes)).toBe(plainCrc(bytes));
        const crc = new Crc64();
        const middle = Math.min(cut, bytes.length);
        crc.update(bytes, 0, middle);
        crc.update(bytes, middle, bytes.length);
        const out = Buffer.alloc(8);
        crc.writeTo(out, 0);
        expect(out.reverse().toString('hex')).toBe(plainCrc(bytes));
      }),
    );
  });

  test('of a long input, which is folded, equals that of its short pieces', async () => {
    const noise = createHash('shake128', { outputLength: 60_000 }).digest();
    // The lengths lie around the shortest folded input, and around the ends of the first blocks.
    const nearEdge = fc.tuple(fc.constantFrom(4032, 18_400, 34_784), fc.integer({ min: -9, max: 9 }));
    const lengths = fc.oneof(
      fc.nat(50_000),
      nearEdge.map(([edge, offset]) => edge + offset),
    );
    await fc.assert(
      fc.property(fc.nat(100), lengths, (start, length) => {
        const [whole, pieces, end] = [new Crc64(), new Crc64(), start + length];
        for (const crc of [whole, pieces]) crc.update(noise, 0, start);
        whole.update(noise, start, end);
        for (let at = start; at < end; at += 1000) pieces.update(noise, at, Math.min(at + 1000, end));
        expect([whole.low, whole.high]).toEqual([pieces.low, pieces.high]);
      }),
    );
    expect(crcOf(noise)).toBe(plainCrc(noise));
  });
});

describe('LZF', () => {
  const texts = fc.oneof(
    fc.uint8Array({ maxLength: 400 }),
    fc.array(fc.constantFrom(1, 2, 3), { maxLength: 2000 }).map((a) => Uint8Array.from(a)),
    fc.tuple(fc.nat(20000), fc.nat(255)).map(([n, byte]) => new Uint8Array(n).fill(byte)),
  );

  test('decompresses its compressed output to the original bytes', async () => {
    let shorter = 0;
    await fc.assert(
      fc.property(texts, (array) => {
        const bytes = Buffer.from(array);
        const packed = Buffer.alloc(Math.max(bytes.length - 4, 1));
        const length = lzfCompress(bytes, 0, bytes.length, packed);
        if (length === 0 || bytes.length <= 4) return;
        shorter++;
        const back = Buffer.alloc(bytes.length);
        expect(lzfExpand(packed, 0, length, back, bytes.length)).toBe(true);
        expect(back.equals(bytes)).toBe(true);
      }),
    );
    expect(shorter).toBeGreaterThan(10);
  });

  test('compresses a range of a buffer within the limit', async () => {
    const words = fc.array(
      fc.oneof(fc.constantFrom('abc', 'abcdefghi', 'x'.repeat(300)), fc.string({ maxLength: 70 })),
    );
    await fc.assert(
      fc.property(words, fc.nat(9), fc.nat(400), (parts, start, limit) => {
        const text = parts.join('');
        const bytes = Buffer.from('x'.repeat(start) + text + text);
        const [packed, back] = [Buffer.alloc(limit + 16, 7), Buffer.alloc(text.length)];
        const length = lzfCompress(bytes, start, start + text.length, packed, limit);
        expect(packed.subarray(limit)).toEqual(Buffer.alloc(16, 7));
        if (length === 0) return;
        expect(lzfExpand(packed, 0, length, back, text.length)).toBe(true);
        expect(String(back)).toBe(text);
      }),
    );
  });

  test('never writes or reads beyond its buffers, whatever it is given', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), fc.nat(300), (array, length) => {
        const out = Buffer.alloc(length + 8, 7);
        lzfExpand(Buffer.from(array), 0, array.length, out, length);
        expect(out.subarray(length).every((byte) => byte === 7)).toBe(true);
      }),
    );
  });
});

test('a long string is compressed only if a sample of it shrinks', () => {
  const noise = createHash('shake128', { outputLength: 100_000 }).digest();
  const isWorth = (bytes: Buffer): boolean => isWorthCompressing(bytes, 0, bytes.length);
  expect([noise, Buffer.from(noise.toString('base64'))].map(isWorth)).toEqual([false, false]);
  expect(isWorth(Buffer.concat([noise, Buffer.alloc(20_000, 'text'), noise]))).toBe(true);
  expect(isWorth(noise.subarray(0, 10_000))).toBe(true);
});
