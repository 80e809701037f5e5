import { expect, test } from 'vitest';
import type { Latch } from '../../../../native-free-shm/sync/latch.ts';
import { LatchSet } from '../../../../src/storage/shard/latch-set.ts';

test('borrowAll leaves the set empty after its operation throws, so that no borrowed latch is released later', () => {
  const released: number[] = [];
  const set = new LatchSet([0, 1].map((shard) => ({ release: () => void released.push(shard) }) as unknown as Latch));
  const fail = (): void => {
    throw new Error('the operation failed');
  };
  expect(() => set.borrowAll(fail)).toThrow('the operation failed');
  expect([set.has(0), set.has(1)]).toEqual([false, false]);
  set.add(1);
  set.release();
  expect(released).toEqual([1]);
});
