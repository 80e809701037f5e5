/** The writes to the logs that are overwritten in place. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Files } from '../../../../src/env/files.ts';
import { BLOCK_BYTES, logBuffer, writeToLog } from '../../../../src/storage/journal/log-blocks.ts';
import { THRESHOLDS } from '../../../../src/thresholds.ts';

test('a write is filled up with zeros exactly if it begins a block', async () => {
  const nearBoundary = fc.tuple(fc.nat(3), fc.integer({ min: -2, max: 2 })).map(([n, by]) => n * BLOCK_BYTES + by);
  const size = fc.oneof(nearBoundary, fc.nat(3 * BLOCK_BYTES)).map(Math.abs);
  const property = fc.property(size, size.filter(Boolean), (position, bytes) => {
    const expected = new Array<number>(bytes).fill(1);
    if (expected.some((_, i) => (position + i) % BLOCK_BYTES === 0))
      while ((position + expected.length) % BLOCK_BYTES !== 0) expected.push(0);
    const writes: [number | null, string][] = [];
    const writeAt: Files['writeAt'] = (_, buf, offset, length, at) => {
      writes.push([at, buf.subarray(offset, offset + length).join('')]);
      return length;
    };
    writeToLog({ writeAt } as Files, 0, logBuffer(bytes).fill(1), bytes, position);
    expect(writes).toEqual([[position, expected.join('')]]);
  });
  await fc.assert(property);
});

test('both logs consist of whole blocks, so the zeros stay within them', () => {
  expect([THRESHOLDS.flushLogBytes % BLOCK_BYTES, THRESHOLDS.commitLogBytes % BLOCK_BYTES]).toEqual([0, 0]);
});
