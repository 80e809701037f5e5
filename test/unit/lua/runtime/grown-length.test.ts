import { expect, test } from 'vitest';
import { grownLength } from '../../../../src/lua/runtime/grown-length.ts';

/** What `#cmsgpack.unpack(…)` is in Redis. 0: nil. */
test.each<[list: number[], length: number]>([
  [[1, 0, 3], 1],
  [[1, 2, 0, 4], 4],
  [[0, 2, 3, 4], 4],
  [[0, 2, 0, 4], 0],
  [[1, 2, 3, 0, 0], 3],
  [[0, 0], 0],
])('%j: %i', (list, length) => {
  expect(grownLength(list.map((one) => one || undefined))).toBe(length);
});
