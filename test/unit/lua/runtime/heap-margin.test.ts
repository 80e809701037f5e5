import { afterEach, expect, test } from 'vitest';
import {
  allocate,
  BYTES_PER_MEASUREMENT,
  heapBytes,
  isHeapFull,
  resetLimits,
  run,
} from '../../../../src/lua/runtime/limits.ts';

const { maxHeapBytes } = run;
afterEach(() => {
  run.maxHeapBytes = maxHeapBytes;
  resetLimits();
});

test('a small script keeps running when other data has filled the heap beyond its limit', () => {
  const ofOthers = new Array(16 * 1024 * 1024).fill(0);
  run.maxHeapBytes = heapBytes() * 0.7;
  resetLimits();
  expect(isHeapFull()).toBe(false);
  allocate(BYTES_PER_MEASUREMENT + 1);
  expect(() => allocate(run.maxHeapBytes)).toThrow(expect.objectContaining({ value: 'not enough memory' }));
  ofOthers.length = 0;
});
