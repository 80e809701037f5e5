import { expect, test } from 'vitest';
import { warmUpSnapshots } from '../../../../src/server/persistence/snapshot-warm-up.ts';

test('the warm-up writes its snapshots, and stops when it is no longer needed', () => {
  const ended = new Int32Array(new SharedArrayBuffer(4));
  const task = { ended: ended.buffer as SharedArrayBuffer };
  expect(warmUpSnapshots(task)).toBe(10);
  ended[0] = 1;
  expect(warmUpSnapshots(task)).toBe(0);
});
