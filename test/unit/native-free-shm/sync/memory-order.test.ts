/**
 * Tests the logic of the version counter that validates optimistic reads. Memory ordering itself cannot be tested on a
 * CPU that never reorders these accesses.
 */
import { expect, test } from 'vitest';
import { beginChange, endChange, isUnchanged } from '../../../../native-free-shm/sync/memory-order.ts';

test.each([0, 2 ** 31 - 2, -2])('a seqlock at version %i validates only reads that overlap no write', (before) => {
  const words = new Int32Array(new SharedArrayBuffer(8));
  words[1] = before;
  expect([isUnchanged(words, 1, before), words[1]]).toEqual([true, before]);
  beginChange(words, 1);
  const during = words[1];
  expect([isUnchanged(words, 1, before), isUnchanged(words, 1, during)]).toEqual([false, false]);
  endChange(words, 1);
  const after = words[1];
  expect([before, during, after].map((version) => isUnchanged(words, 1, version))).toEqual([false, false, true]);
  expect([...words]).toEqual([0, after]);
});
