import { expect, test } from 'vitest';
import { createHotKeyTable, HOT_KEY_ENTRIES, HotKeyTable, METRIC } from '../../../../src/engine/stats/hot-key-table.ts';

/** Adds a sample for `key`. All keys of even length get the same hash, to force collisions. */
function add(table: HotKeyTable, key: string, micros: number, bytes = 1): void {
  const name = Buffer.from(`..${key}.`, 'latin1');
  const hash = key.length % 2 === 0 ? 7 : name.reduce((sum, byte) => (Math.imul(sum, 31) + byte) | 0, 0);
  table.add(hash, name, 2, name.length - 1, micros, bytes);
}

test('the hot key table sums each metric by key, and ranks the keys by each metric', () => {
  const memory = createHotKeyTable();
  const table = new HotKeyTable(memory);
  for (const key of ['aa', 'bb', 'c', 'aa', 'bb', 'bb', '\xff'])
    add(table, key, key === 'aa' ? 5 : 2, key === 'c' ? 50 : 1);
  const other = new HotKeyTable(memory);
  expect(other.top(3, METRIC.micros)).toEqual([
    { name: 'aa', sum: 10 },
    { name: 'bb', sum: 6 },
    { name: 'c', sum: 2 },
  ]);
  expect(other.top(1, METRIC.netBytes)).toEqual([{ name: 'c', sum: 50 }]);
  table.clear();
  expect(other.top(3, METRIC.micros)).toEqual([]);
});

test('a full table keeps the most expensive keys', () => {
  const table = new HotKeyTable(createHotKeyTable());
  for (let i = 0; i < HOT_KEY_ENTRIES * 5; i++) {
    add(table, `key ${i}`, 1);
    if (i % 10 === 0) add(table, 'slow', 3);
    if (i % 10 === 5) add(table, 'large', 0, 100);
  }
  expect(table.top(1, METRIC.micros)).toEqual([{ name: 'slow', sum: (HOT_KEY_ENTRIES / 2) * 3 }]);
  expect(table.top(1, METRIC.netBytes)).toEqual([{ name: 'large', sum: (HOT_KEY_ENTRIES / 2) * 100 }]);
});
