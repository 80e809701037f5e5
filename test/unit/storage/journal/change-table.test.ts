/** The change table against a plain model: a map from hash to the end of the last change. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { CHANGE_BUCKETS, ChangeTable, createChangeTables } from '../../../../src/storage/journal/change-table.ts';

const LONE = [0, 7, -1];
const COLLIDING = [5, 5 + CHANGE_BUCKETS, 5 - 2 ** 31];
const HASHES = [...LONE, ...COLLIDING];

const operation = fc.record({
  bytes: fc.constantFrom(1, 40, 2 ** 31, 2 ** 32 - 40, 2 ** 32),
  kind: fc.constantFrom('keys', 'keys', 'keys', 'all', 'without the table'),
  keys: fc.subarray(HASHES),
});

test('the last-change position of a key is never too early, and exact without collisions, even beyond 2^32', async () => {
  await fc.assert(
    fc.property(
      fc.constantFrom(0, 2 ** 32 - 1, 2 ** 52),
      fc.array(operation, { maxLength: 20 }),
      (start, operations) => {
        const memory = createChangeTables(2);
        const [table, neighbour] = [0, 1].map((shard) => new ChangeTable(memory, shard));
        const model = new Map(HASHES.map((hash) => [hash, start]));
        let head: number = start;
        for (const { bytes, kind, keys } of operations) {
          if (kind !== 'without the table') table.cover(head, head + bytes);
          head += bytes;
          if (kind === 'all') table.setAll();
          if (kind === 'keys') for (const hash of keys) table.setKey(hash);
          for (const hash of kind === 'keys' ? keys : HASHES) model.set(hash, head);
          const shared = Math.max(...COLLIDING.map((hash) => model.get(hash)!));
          const expected = [...LONE.map((hash) => model.get(hash)), ...COLLIDING.map(() => shared)];
          expect(HASHES.map((hash) => table.lastChange(hash, head))).toEqual(expected);
        }
        expect(neighbour.lastChange(0, 0)).toBe(0);
      },
    ),
  );
});
