/** Tests that a snapshot stops compressing strings that do not shrink, and loses little by that. */
import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { RdbOutput } from '../../../../../src/storage/files/rdb/rdb-output.ts';
import { CompressionBackoff } from '../../../../../src/storage/types/encodings/compression-backoff.ts';
import { RdbWriter } from '../../../../../src/storage/types/encodings/rdb-writer.ts';

const noise = (n: number, outputLength = 200) => createHash('shake128', { outputLength }).update(String(n)).digest();
const text = (bytes = 200) => Buffer.alloc(bytes, 'text');

/** Returns the size of 5,000 strings in a snapshot, relative to their size if every string is tried. */
function relativeSize(stringOf: (n: number) => Buffer): number {
  const strings = Array.from({ length: 5000 }, (_, n) => stringOf(n));
  const [adaptive, complete] = [new RdbOutput({ write() {} }, true, false).out, new RdbWriter()].map((out) => {
    out.clear();
    for (const bytes of strings) out.string(bytes, 0, bytes.length);
    return out.pos;
  });
  return adaptive / complete;
}

test.each([21, 200, 16_383])('few strings of %i bytes are tried while none shrinks', (bytes) => {
  const backoff = new CompressionBackoff();
  const tried = Array.from({ length: 10_000 }).filter(() => backoff.admits(bytes)).length;
  expect(tried).toBeGreaterThan(300);
  expect(tried).toBeLessThan(400);
});

test.each([1, 5, 13, 26, 128, 256])('the file grows by less than 3 percent if %i in 256 strings shrink', (share) => {
  expect(relativeSize((n) => (noise(n)[0] < share ? text() : noise(n)))).toBeLessThan(1.03);
});

test('strings of another size class are all compressed', () => {
  expect(relativeSize((n) => (n % 100 === 99 ? text(300) : noise(n)))).toBe(1);
});

test('compression resumes soon after the strings begin to shrink', () => {
  const size = relativeSize((n) => (n < 2500 ? noise(n) : text()));
  expect(size).toBeGreaterThan(1);
  expect(size).toBeLessThan(1.02);
});
