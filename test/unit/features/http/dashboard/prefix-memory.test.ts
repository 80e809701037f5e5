import { expect, test } from 'vitest';
import { groupByPrefix, type MeasuredKey } from '../../../../../src/features/http/dashboard/prefix-memory.ts';

function keys(count: number, nameOf: (i: number) => string, facts: Partial<MeasuredKey> = {}): MeasuredKey[] {
  const plain = { db: 0, bytes: 100, isOffered: false, compressedBytes: 100 };
  return Array.from({ length: count }, (_, i) => ({ ...plain, name: nameOf(i), ...facts }));
}

test('a key counts for its longest common prefix, in its database, scaled to all keys', () => {
  const sample = [
    ...keys(50, (i) => `app:user:${i}:name`),
    ...keys(30, (i) => `app:cart:${i}`),
    ...keys(10, (i) => `app:${i}:rare`),
    ...keys(6, (i) => `plain${i}`),
    ...keys(4, (i) => `app:user:${i}`, { db: 3 }),
  ];
  const { rows, rest } = groupByPrefix(sample, 1000);
  expect(rows.map(({ db, prefix, keys, bytes }) => [db, prefix, keys, bytes])).toEqual([
    [0, 'app:user:', 500, 50_000],
    [0, 'app:cart:', 300, 30_000],
    [0, 'app:', 100, 10_000],
    [0, '', 60, 6000],
    [3, 'app:', 40, 4000],
  ]);
  expect(rest).toBeNull();
});

test('the rows are limited, and the rest has all other keys', () => {
  const { rows, rest } = groupByPrefix(
    keys(500, (i) => `${i}:a`),
    500,
  );
  expect(rows).toHaveLength(20);
  expect(rest).toEqual({ sampledKeys: 480, keys: 480, bytes: 48_000, savedBytes: 0 });
});

test('the saving is measured after the compressor is trained, and applies only to strings', () => {
  const sample = [
    ...keys(5, (i) => `a:early${i}`, { isOffered: true }),
    ...keys(5, (i) => `a:late${i}`, { isOffered: true, compressedBytes: 25 }),
    ...keys(5, (i) => `a:hash${i}`),
  ];
  expect(groupByPrefix(sample, 15).rows).toMatchObject([{ bytes: 1500, savedBytes: 750 }]);
});
