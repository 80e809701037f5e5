import { expect, test } from 'vitest';
import { grownLength } from '../../../../src/lua/runtime/grown-length.ts';

/** The expected values are the results of `#cmsgpack.unpack(…)` in Redis. 0 stands for nil. */
test.each<[list: number[], length: number]>([
  [[1, 0, 3], 1],
  [[1, 2, 0, 4], 4],
  [[0, 2, 3, 4], 4],
  [[0, 2, 0, 4], 0],
  [[1, 2, 3, 0, 0], 3],
  [[0, 0], 0],
])('a table filled in order with %j (0 is nil) has the length %i', (list, length) => {
  expect(grownLength(list.map((one) => one || undefined))).toBe(length);
});
